"""The output of commands on a terminal of 80 columns."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from io import StringIO

from hypothesis import given
from hypothesis import strategies as st
from rich.console import RenderableType

from surecount.cli import console, doctor, rejects, status, watch
from surecount.cli.watch import ClosedWindows, JobProgress
from surecount.doctor.checks import CHECKS
from surecount.doctor.findings import Finding, Row, State
from surecount.doctor.health import JobHealth
from surecount.local.status import StackStatus
from surecount.rejects.reading import Reject

WIDE = "a text that goes on " * 9


def printed(view: RenderableType, width: int = 80) -> list[str]:
    """The lines on a terminal without colours."""
    found = StringIO()
    console.SafeConsole(file=found, width=width).print(view)
    lines = found.getvalue().splitlines()
    assert max(map(len, lines)) <= width
    return lines


def rows(*states: State) -> list[Row]:
    return [Row(check, (Finding(state, WIDE, mend=WIDE),)) for check, state in zip(CHECKS, states, strict=False)]


def test_doctor_lists_the_worst_findings_first_and_omits_good_ones() -> None:
    found = rows("ok", "warn", "fail", "unknown", "ok")
    lines = printed(doctor.view(found, show_all=False))
    heads = [line.split() for line in lines if not line.startswith(" ")]
    assert heads[:-1] == [[row.state, row.check.id] for row in (found[2], found[1], found[3])]
    assert lines[-1] == "2 ok, 1 unknown, 1 warn, 1 fail; --all shows all"


def test_doctor_shows_all_findings_on_request() -> None:
    lines = printed(doctor.view(rows("ok", "fail"), show_all=True))
    assert CHECKS[0].id in "".join(lines)
    assert lines[-1] == "1 ok, 1 fail"


def test_a_reject_takes_few_lines_and_shows_more_on_a_wide_terminal() -> None:
    headers = {"reason": "mistyped_field", "detail": WIDE, "topic": "t", "partition": "3", "offset": "7", "job": "p.a"}
    stored = tuple((f"surecount.{name}", text.encode()) for name, text in headers.items())
    reject = Reject(0, 9, 1, b"key\x1b[2J", WIDE.encode(), stored)
    lines = printed(rejects.view(reject))
    assert lines[0].startswith("mistyped_field  a text")
    assert "t-3@7  p.a" in lines[2]
    assert r"key key\x1b[2J" in lines[3]
    assert len(lines) == 4
    assert len(printed(rejects.view(reject), 120)[-1]) == 120


def test_a_wide_table_of_jobs_shows_whole_numbers() -> None:
    jobs = [JobProgress("relay.frankfurt", "INITIALIZING", 123_456_789_012, 1_234_567, 4_000, 999_900_000_000, 1_000)]
    output = " ".join(printed(watch.view(jobs, {"corrections": 0, "rejects": 0}, ClosedWindows())))
    for number in ("123,456,789,012", "1,234,567", "4000 s ago", "999.9 GB", "1000"):
        assert number in output


def test_the_id_of_a_job_is_on_one_line() -> None:
    stack = StackStatus(".surecount", True, True, None, None, None, (), ())
    job = JobHealth("0123456789abcdef" * 2, "orders-of-europe.relay.frankfurt-am-main", "RUNNING", 0)
    assert job.id in " ".join(printed(status.view(stack, [job], [], 1_000_000)))


WINDOW = st.tuples(st.sampled_from("ab"), st.integers(0, 3))


@given(st.lists(st.lists(WINDOW, max_size=4), max_size=8))
def test_a_window_is_shown_once_it_gets_no_more_results(polls: list[list[tuple[str, int]]]) -> None:
    """A window that gets more results later is shown again, with its new total."""
    closed, before = ClosedWindows(), set[tuple[str, str]]()
    counts: dict[tuple[str, str], int] = {}
    for poll in [*polls, [], []]:
        windows = {(name, f"{start}") for name, start in poll}
        for name, start in poll:
            counts[name, f"{start}"] = counts.get((name, f"{start}"), 0) + 2
            closed.add(json.dumps({"aggregate": name, "start": f"{start}", "count": 2}).encode())
        named = closed.settled()
        assert {row[:2] for row in named} == before - windows
        assert all(counts[row[:2]] == row[3] == 2 * row[2] for row in named)
        before = windows


def test_an_interrupt_that_an_import_drops_ends_the_process() -> None:
    program = """
import os, signal
from surecount.cli.console import ending_at_once
with ending_at_once():
    try:
        os.kill(os.getpid(), signal.SIGTERM)
    except KeyboardInterrupt:
        pass
print("the command goes on")
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (128 + signal.SIGTERM, "", "interrupted\n")


def test_a_signal_during_a_finalizer_ends_the_command_after_its_clean_up() -> None:
    program = """
import signal, threading, typer, weakref
from surecount.cli.console import run
app = typer.Typer()
@app.command()
def follow():
    try:
        weakref.finalize(set(), lambda: signal.raise_signal(signal.SIGTERM))
        threading.Event().wait(20)
        print("the command goes on")
    finally:
        print("cleaned up")
run(app)
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (128 + signal.SIGTERM, "cleaned up\n", "interrupted\n")
