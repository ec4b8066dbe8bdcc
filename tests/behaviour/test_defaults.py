"""The shortest file counts each event once, and a pipeline that has run with the defaults of 0.5.0 continues."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import pytest

import surecount
from surecount.errors import SurecountError
from surecount.history.ledger import history
from surecount.model.config import loading
from tests.simulation import commands
from tests.simulation.histories.rules import DAY, ms_of
from tests.simulation.launcher import Launcher, RefusedError
from tests.simulation.losses import lose_state
from tests.simulation.pipelines import Simulated
from tests.support.examples import cases_in_ci

Simulate = Callable[[str], Simulated]

MINUTE, HOUR = 60_000, 3_600_000
JANUARY = ("--from", "2025-01-01", "--to", "2025-02-01")
INLINE, INGEST = 'deduplicate = "inline"', 'deduplicate = "ingest"'
SHORTEST = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"

[[aggregate]]
name = "monthly"
key = ["customer"]
sum = ["amount"]
window = "1 month"
"""
HOURLY = '\n[[aggregate]]\nname = "hourly"\nkey = ["customer"]\nwindow = "1 h"\n'


@contextmanager
def defaults_of_0_5() -> Iterator[None]:
    """Let commands and jobs read a pipeline file as that release did, which is how its stored runs are read."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(loading, "_from_file", partial(loading._validate, stored=True))
        yield


def with_line(toml: str, line: str) -> str:
    return toml.replace("[source]\n", f"[source]\n{line}\n")


def send(run: Simulated, event_id: str, amount: int, at_ms: int | None = None, **more: object) -> None:
    event = {"id": event_id, "ts": at_ms or run.world.now_ms, "customer": "ada", "amount": amount, **more}
    run.produce("shop.in", json.dumps(event))
    assert run.cluster.settle()


def skip_to(run: Simulated, date: str) -> int:
    """Let time pass until noon, and send an event without an amount. Returns that time."""
    noon_ms = ms_of(f"{date}T12:00:00Z")
    run.world.advance(noon_ms - run.world.now_ms)
    send(run, date, 0)
    return noon_ms


def ask(run: Simulated, command: str, *arguments: object) -> Any:
    done = run.attempt(command, *arguments, "--json")
    assert done.code == 0, done.out + done.err
    return done.json()


def january(run: Simulated) -> int:
    """Close the month, which must be proven, and return its amount."""
    skip_to(run, "2025-02-02")
    run.command("close", *JANUARY, "--name", "jan")
    [period] = ask(run, "periods list")
    assert period["proven"]
    return int(period["totals"]["monthly"]["sum"]["amount"])


def values_of_runs(run: Simulated) -> list[tuple[int, int | None, int]]:
    sources = [one.pipeline().source for one in history(run.pipeline, run.flink)["aggregate"].runs]
    return [(source.horizon, source.remember, source.max_ahead) for source in sources]


def test_a_late_event_counts_and_an_old_copy_does_not(simulate: Simulate) -> None:
    run = simulate(SHORTEST)
    run.command("submit")
    first_ms = skip_to(run, "2025-01-03")
    send(run, "first", 1, first_ms)
    today_ms = skip_to(run, "2025-01-30")
    send(run, "two hours late", 20, today_ms - 2 * HOUR)
    send(run, "weeks late", 300, first_ms)
    send(run, "first", 1, first_ms)
    assert january(run) == 321


def test_a_retry_with_a_new_kafka_timestamp_counts_once(simulate: Simulate) -> None:
    run = simulate(SHORTEST.replace('event_time = { field = "ts", unit = "ms" }\n', ""))
    run.command("submit")
    first_ms = skip_to(run, "2025-01-10")
    send(run, "retried", 100, first_ms)
    for hour in range(3):
        run.world.advance(HOUR)
        send(run, f"hour {hour}", 0)
    send(run, "retried", 100, first_ms)
    assert january(run) == 100


def test_a_fast_clock_is_billed_and_closes_no_window_early(simulate: Simulate) -> None:
    run = simulate(SHORTEST + HOURLY)
    run.command("submit")
    skip_to(run, "2025-01-10")
    run.world.advance(20 * MINUTE)
    for minute in range(10):
        send(run, f"fast {minute}", 1, run.world.now_ms + 55 * MINUTE)
        send(run, f"right {minute}", 100)
        run.world.advance(MINUTE)
    assert run.world.kafka.records("shop.results") == []
    assert commands.run(run.world, run.cluster, "status").code == 0
    assert january(run) == 1_010
    assert run.world.kafka.records("shop.corrections") == []


@pytest.mark.parametrize("how", ["upgrade", "start"])
def test_ids_are_kept_when_the_longest_window_is_removed(simulate: Simulate, how: str) -> None:
    run = simulate(SHORTEST + HOURLY)
    run.command("submit")
    first_ms = skip_to(run, "2025-01-03")
    send(run, "first", 1, first_ms)
    skip_to(run, "2025-01-20")
    text = run.file.read_text()
    run.file.write_text(text[: text.index("[[aggregate]]")] + HOURLY)
    said = run.command("upgrade", "--yes") if how == "upgrade" else run.command("stop") + run.command("start")
    assert "remember" not in said and "another version" not in said
    assert [remember for _, remember, _ in values_of_runs(run)] == [69 * DAY] * 2
    assert "remember" not in run.command("upgrade", "--dry-run")

    skip_to(run, "2025-01-21")
    send(run, "first", 1, first_ms)
    [books] = [books for books in ask(run, "audit")["books"] if books["aggregate"] == "hourly"]
    assert (books["duplicates"], books["rejected"]) == (1, 0)


def test_a_longer_window_lengthens_the_memory_and_mixes_no_rules(simulate: Simulate) -> None:
    run = simulate(SHORTEST)
    run.command("submit")
    send(run, "first", 1, skip_to(run, "2025-01-03"))
    run.file.write_text(run.file.read_text() + HOURLY.replace("hourly", "yearly").replace("1 h", "1 year"))
    assert "source.remember: 69 d → 739 d" in run.command("upgrade", "--yes")
    skip_to(run, "2025-02-02")
    run.command("close", *JANUARY, "--name", "jan", "--aggregate", "monthly")


@pytest.fixture(params=[INLINE, INGEST], ids=["inline", "ingest"])
def released(request: pytest.FixtureRequest, simulate: Simulate) -> Simulated:
    """A meter that runs with the old defaults on 12 January. Its job has forgotten the event "first", of 1."""
    with defaults_of_0_5():
        run = simulate(with_line(SHORTEST + HOURLY, request.param) + "[state]\nbuckets = 1\n")
        run.command("submit")
        send(run, "first", 1, skip_to(run, "2025-01-10"))
        send(run, "first", 1, ms_of("2025-01-10T12:00:00Z"), sent="again")
        send(run, "void", 9_000)
        skip_to(run, "2025-01-11")
        skip_to(run, "2025-01-12")
        run.command("view", "--once")
        assert not any(line["new_differences"] for line in run.follow())
    return run


@cases_in_ci(1)
def test_commands_work_with_the_unchanged_file_until_the_next_start(released: Simulated) -> None:
    run, day = released, ("--from", "2025-01-10", "--to", "2025-01-11", "--aggregate", "hourly")
    assert commands.run(run.world, run.cluster, "status").code == 0
    assert not any(line["new_differences"] for line in run.follow())
    run.command("void", "--id", "void", "--reason", "a test event", "--yes", "--wait", 0)
    run.command("recount", *day, "--reason", "a test", "--yes")
    run.command("explain", "hourly", "--key", "customer=ada", *day[:4])
    assert january(run) == 1
    run.command("view", "--once")
    assert ask(run, "audit", "--view")["balanced"]
    assert values_of_runs(run) == [(HOUR, None, MINUTE)]


@cases_in_ci(1)
@pytest.mark.parametrize("how", ["upgrade", "start"])
def test_the_next_start_takes_the_new_values_and_its_month_is_proven(released: Simulated, how: str) -> None:
    run = released
    said = run.command("upgrade", "--yes") if how == "upgrade" else run.command("stop") + run.command("start")
    said = " ".join(said.split())
    for change in ("horizon: 1 h → 1 d", "remember: not set → 69 d", "max_ahead: 1 min → 1 h"):
        assert f"source.{change}" in said
    assert "recount" not in said
    assert values_of_runs(run) == [(HOUR, None, MINUTE), (DAY, 69 * DAY, HOUR)]

    today_ms = skip_to(run, "2025-01-20")
    send(run, "late", 20, today_ms - 2 * DAY)
    send(run, "fast", 300, today_ms + 10 * MINUTE)
    assert not any(line["new_differences"] for line in run.follow())
    assert january(run) == 9_321
    run.command("view", "--once")
    assert ask(run, "audit", "--view")["balanced"]


def test_a_copy_of_a_forgotten_event_does_not_count_after_the_upgrade(released: Simulated) -> None:
    run = released
    run.command("upgrade", "--yes")
    send(run, "first", 1, ms_of("2025-01-10T12:00:00Z"))
    skip_to(run, "2025-02-02")
    report = ask(run, "audit")
    assert (report["balanced"], report["rejected_by_reason"]) == (True, {"beyond_horizon": 1})
    run.command("recount", *JANUARY, "--reason", "an old copy", "--yes")
    run.command("view", "--once")
    assert [row["sum"]["amount"] for row in ask(run, "query", "monthly", *JANUARY)["rows"]] == [9_001]


@cases_in_ci(1)
def test_the_audit_judges_a_fast_clock_of_the_past_by_the_old_limit(released: Simulated) -> None:
    run = released
    send(run, "fast", 300, run.world.now_ms + 10 * MINUTE)
    run.command("upgrade", "--yes")
    skip_to(run, "2025-02-02")
    report = ask(run, "audit")
    assert (report["balanced"], report["rejected_by_reason"]) == (True, {"event_time_ahead": 1})
    run.command("close", *JANUARY, "--name", "jan", expect=1)

    run.command("recount", *JANUARY, "--reason", "a fast clock", "--yes")
    send(run, "fast", 300, ms_of("2025-01-12T12:10:00Z"))
    run.command("close", *JANUARY, "--name", "jan")
    assert ask(run, "periods list")[0]["totals"]["monthly"]["sum"]["amount"] == 9_301


REACHING = [
    *[(name,) for name in ("submit", "start", "stop", "savepoint", "doctor", "audit", "journal", "watch")],
    *[(name,) for name in ("rejects list", "rejects count", "rejects replay", "periods list", "snapshots list")],
    ("upgrade", "--yes"),
    ("rescale", "--parallelism", 2),
    ("topics", "--apply"),
    ("send", "events.jsonl"),
    ("generate", "--events", 10),
    ("spool run", "--dir", "spooled"),
    ("query", "monthly"),
    ("backup", "backed-up"),
    ("close", *JANUARY, "--name", "jan"),
    ("recount", *JANUARY, "--reason", "a test", "--yes"),
    ("void", "--id", "first", "--reason", "a test", "--yes"),
    ("explain", "monthly", *JANUARY),
    ("rebuild", "--reason", "a test", "--yes"),
]


@pytest.fixture
def with_ingest(simulate: Simulate) -> Simulated:
    """A meter whose file has left the ingest job to the old default."""
    with defaults_of_0_5():
        run = simulate(SHORTEST)
        run.command("submit")
        send(run, "first", 1, skip_to(run, "2025-01-10"))
    (run.world.folder / "events.jsonl").write_text('{"id": "sent"}\n')
    return run


def check_names_the_line(run: Simulated, command: str, *arguments: object) -> None:
    done = run.attempt(command, *arguments, kill_after_ms=MINUTE)
    assert (done.code, done.writes) == (1, 0), f"{command}: {done.out}{done.err}"
    assert f"`{INGEST}`" in " ".join(done.err.split()), command


def test_each_command_names_the_line_that_an_ingest_job_needs(with_ingest: Simulated) -> None:
    run = with_ingest
    for words in REACHING:
        check_names_the_line(run, *words)
    with pytest.raises(SurecountError, match=INGEST):
        surecount.Client(run.file, directory=run.stack.directory).stop()
    # Services take the ingest job from the run ledger.
    run.command("view", "--once")
    assert 'check="deployed",pipeline="shop"} 2' in run.command("monitor", "--once")

    run.file.write_text(with_line(run.file.read_text(), INGEST))
    run.command("upgrade", "--yes")
    assert january(run) == 1


def test_kafka_and_the_ledger_each_tell_of_an_ingest_job(with_ingest: Simulated) -> None:
    run = with_ingest
    clean = run.world.kafka.topics.pop("shop.clean")
    check_names_the_line(run, "stop")
    run.world.kafka.topics["shop.clean"] = clean
    lose_state(run.cluster)
    check_names_the_line(run, "submit")


def test_a_rebuild_drops_the_ingest_job_only_if_the_file_says_so(with_ingest: Simulated) -> None:
    run = with_ingest
    unstated = "generation = 2\n" + run.file.read_text()
    run.file.write_text(unstated)
    check_names_the_line(run, "rebuild", "--reason", "inline", "--yes")
    run.file.write_text(with_line(unstated, INLINE))
    run.command("rebuild", "--reason", "inline", "--yes")
    run.file.write_text(unstated)
    assert january(run) == 1


def test_an_application_names_the_line_and_then_takes_the_new_values(simulate: Simulate) -> None:
    with defaults_of_0_5():
        run = simulate(SHORTEST)
        launchers = [Launcher(run, job) for job in ("ingest", "aggregate")]
        for launcher in launchers:
            launcher.deploy()
        send(run, "first", 1, skip_to(run, "2025-01-10"))
        savepoints = [launcher.suspend() for launcher in launchers]
    for launcher, savepoint in zip(launchers, savepoints, strict=True):
        with pytest.raises(RefusedError, match=INGEST):
            launcher.deploy(savepoint)
    assert values_of_runs(run) == [(HOUR, None, MINUTE)]

    run.file.write_text(with_line(run.file.read_text(), INGEST))
    for launcher, savepoint in zip(launchers, savepoints, strict=True):
        launcher.deploy(savepoint)
    assert values_of_runs(run)[1:] == [(DAY, 69 * DAY, HOUR)]
    assert january(run) == 1


@cases_in_ci(1)
def test_the_continuous_audit_proves_a_month_across_the_upgrade_without_its_records(released: Simulated) -> None:
    run = released
    run.world.kafka.topics["shop.in"].own["retention.ms"] = str(7 * DAY)
    run.command("upgrade", "--yes")
    for day in range(13, 32, 3):
        skip_to(run, f"2025-01-{day}")
        run.command("view", "--once")
        assert not any(line["new_differences"] for line in run.follow())
        run.world.kafka.apply_retention()
    assert run.world.kafka.records("shop.in")[0].offset() > 5
    skip_to(run, "2025-02-01")
    run.follow()
    assert january(run) == 9_001
