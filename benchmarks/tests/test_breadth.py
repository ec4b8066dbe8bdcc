"""The input, the checks, the costs and the verdicts of the benchmark ``breadth``."""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path

import pyarrow as pa
import pytest

from benchmarks.breadth import checks, report
from benchmarks.breadth.cases import CASES, GOALS, UNTIMED, Case, Program
from benchmarks.breadth.costs import Cost, measure
from benchmarks.breadth.log import draw_shape, write_log
from benchmarks.breadth.run import run
from benchmarks.breadth.workload import Workload
from benchmarks.pages import with_tables
from benchmarks.session import Session
from surecount import testing
from surecount._util.places import PROJECT
from surecount.cli import main
from surecount.errors import SurecountError

pytestmark = pytest.mark.release


def counted(seed: int, folder: Path) -> tuple[Workload, list[checks.Row]]:
    work = Workload(draw_shape(seed), 300, folder / "work", lambda: pytest.fail("it needs no stack"))
    records = [testing.Record(line) for line in checks.json_lines(work.jsonl)]
    return work, checks.flat(testing.run(work.offline, records).results).to_pylist()


def test_a_seed_repeats_its_log_and_others_have_other_fields(tmp_path: Path) -> None:
    logs = []
    for seed in (1, 1, 2):
        write_log(draw_shape(seed), 50, tmp_path / "log")
        logs.append((tmp_path / "log").read_text(encoding="utf-8").splitlines())
    assert logs[0] == logs[1]
    assert json.loads(logs[0][0]).keys() != json.loads(logs[2][0]).keys()


@pytest.mark.parametrize("seed", range(6))
def test_the_right_answers_are_those_of_the_engine(seed: int, tmp_path: Path) -> None:
    work, rows = counted(seed, tmp_path)
    checks.customer_days(work, pa.Table.from_pylist(rows))
    assert sum(row["count"] for row in rows) == 300


def test_a_missing_doubled_or_changed_row_is_found(tmp_path: Path) -> None:
    work, [first, *others] = counted(1, tmp_path)
    changes = {"count": 0, work.shape.units: 0, work.shape.price: "0", work.shape.customer: "nobody"}
    changed: list[list[checks.Row]] = [[{**first, column: value}] for column, value in changes.items()]
    wrongs: list[list[checks.Row]] = [[], [first, first], others[:1], *changed]
    for wrong in wrongs:
        with pytest.raises(SurecountError, match="instead of"):
            checks.customer_days(work, pa.Table.from_pylist([*wrong, *others]))


def test_the_peak_memory_is_the_commands_own(tmp_path: Path) -> None:
    def peak_mb(code: str) -> float:
        return measure([sys.executable, "-S", "-c", code], tmp_path, tmp_path / "output").peak_mb

    assert peak_mb("pass") < 30
    assert 100 < peak_mb("b'x' * 100_000_000") < 130
    with pytest.raises(SurecountError, match="ZeroDivisionError"):
        peak_mb("1 / 0")


@pytest.mark.parametrize(
    ("name", "large", "goals"),
    [
        ("void", Cost(8, 200), []),
        ("void", Cost(9, 201), ["2 ×", "MB 2 ×"]),
        ("query-csv", Cost(8, 101), ["MB growth 2"]),
        ("http-pages", Cost(2, 50), ["growth 1.5"]),
        ("test", Cost(1, 50), []),
        ("test", Cost(1.1, 50), ["0.1 ms"]),
        ("audit", Cost(12, 500), []),
        ("audit", Cost(13, 500), ["growth 12"]),
    ],
)
def test_missed_goals_are_named(name: str, large: Cost, goals: list[str]) -> None:
    own = report.Sizes(Cost(1, 50), large)
    assert report.missed_goals(CASES[name], 10_000, own, report.Sizes(Cost(2, 50), Cost(4, 100))) == goals


def test_one_ratio_includes_the_start_and_one_does_not() -> None:
    own = report.Sizes(Cost(3, 50), Cost(12, 50))
    of_baseline = report.Sizes(Cost(1, 10), Cost(10, 10))
    assert report.cells(CASES["send-jsonl"], 1_000, own, of_baseline)[-2:] == ["1.20", "1.00"]


def test_the_table_has_medians_and_a_wrong_answer_fails_at_the_end(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    factors = {10: [1, 9, 2], 100: [3, 1, 8]}
    once = iter([1, 1])

    def right(work: Workload) -> Cost:
        return Cost(work.events * factors[work.events].pop(), 50)

    def wrong(_: Workload) -> Cost:
        raise SurecountError("a wrong answer")

    monkeypatch.setitem(CASES, "wrong", Case(Program("wrong", wrong)))
    monkeypatch.setitem(CASES, "right", Case(Program("right", right)))
    monkeypatch.setitem(GOALS, "right", CASES["right"])
    monkeypatch.setitem(
        CASES, "once", Case(Program("once", lambda work: Cost(next(once) * work.events, 50)), is_tenth=True)
    )
    with pytest.raises(SurecountError, match=r"failed: wrong\n"):
        run(Session(), ["wrong", "right", "once"], size=10, rounds=3, seed=1)
    page = with_tables("<!-- bench breadth -->\n<!-- end -->", "breadth", capsys.readouterr().out, "here")
    assert "--- |\n| right | 20.00 | 50 | 300.00 | 50 | 15.0; MB 1.0 |" in page
    assert "| once (a tenth) | 1.00 | 50 | 10.00 | 50 |" in page


def interfaces() -> set[str]:
    """The commands, the paths in the code of the view and of the spool, and the functions of the Python reference."""
    names = {"testing.run", "/"}
    for name, (path, _) in main.COMMANDS.items():
        if path.endswith(".app"):
            names |= {f"{name} {subcommand}" for subcommand in main.load(name).commands}
        else:
            names.add(name)
    for file in ("answers/view/server.py", "feed/spool/http.py", "feed/spool/run.py"):
        code = (PROJECT / "surecount" / file).read_text(encoding="utf-8")
        names |= {*re.findall(r'"(/[a-z][\w/.]*)"', code.replace("{aggregate}", "AGGREGATE"))}
    reference = (PROJECT / "docs/reference/python.md").read_text(encoding="utf-8")
    return names | {*re.findall(r"^#+ `(\w+\.[a-z_]+)`", reference, re.MULTILINE)}


def test_each_interface_has_a_case_or_a_reason() -> None:
    titles = " ".join(case.program.title for case in CASES.values())
    timed = {call.partition(" --")[0] for call in re.findall("`(.+?)`", titles)}
    untimed = {name for names in UNTIMED.values() for name in names}
    assert timed | untimed == interfaces()
    assert not timed & untimed
