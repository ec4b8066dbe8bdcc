"""A pipeline that ran on a release continues with the present code, by the steps of docs/about/upgrading.md."""

from __future__ import annotations

import shutil
from collections import Counter
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from surecount.answers.view.answers import Answers
from surecount.answers.view.memory import memories_of
from surecount.answers.view.migrations import VERSION
from surecount.answers.view.queries import parse
from surecount.model.config import View
from tests.released.checkout import PRESENT, extracted, has_commit
from tests.released.events import (
    APPENDED,
    BAD,
    BEFORE,
    CLOSED,
    CLOSING,
    COPIES,
    FILE,
    LATE_AFTER,
    MINUTE,
    NEW,
    POSTED,
    SCENARIOS,
    WAITING,
    Scenario,
    on_real_stacks,
    time_of,
)
from tests.released.scenario import PERIOD, Shop, run_release
from tests.savepoints.records import T0
from tests.support.pipelines import KEPT_LOGS
from tests.support.postgres import PASSWORD, Postgres, needs_postgres, running_postgres

pytestmark = [pytest.mark.timeout(1_800), needs_postgres]
VIEW_VERSIONS = {"0.1.0": 1, "0.2.0": 4, "0.3.0": 5, "0.4.0": 5, "0.5.0": 5, "0.6.0": 7}


@pytest.fixture
def postgres(monkeypatch: pytest.MonkeyPatch) -> Iterator[Postgres]:
    """The view's second database. The first one is SQLite."""
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    with running_postgres() as server:
        yield server


# Each takes minutes. These are the oldest, the last on Flink 2.3, and the newest. The soak runs the others.
@pytest.mark.parametrize("scenario", on_real_stacks([SCENARIOS[0], SCENARIOS[-3], SCENARIOS[-1]]), ids=str)
def test_jobs_spool_view_and_audit_of_the_release_continue(
    scenario: Scenario, postgres: Postgres, tmp_path: Path
) -> None:
    if not has_commit(commit := scenario.release.commit):
        pytest.skip(f"the clone lacks {commit}: run `git fetch --unshallow`")
    release = extracted(commit, tmp_path)
    release.build_jars()
    folder = tmp_path / "shop"
    folder.mkdir()
    alternate = f'[view.alternate]\nstore = "{postgres.url}"\npassword_env = "VIEW_PASSWORD"\n'

    def edit(text: str) -> str:
        # Most of the time the jobs are idle, and their checkpoints slow the commands down.
        return text.replace('interval = "1 s"', 'interval = "2 s"') + alternate

    shop = Shop(folder, PRESENT, scenario, edit)
    try:
        run_release(Shop(folder, release, scenario, edit), wait_for_positions)
        assert postgres.rows("SELECT version FROM shop._view") == [(VIEW_VERSIONS[scenario.release.version],)]
        continue_and_check(shop)
        assert postgres.rows("SELECT version FROM shop._view") == [(VERSION,)]
        if scenario.amends and not scenario.is_inline:
            rebuild_inline(shop)
    except BaseException:
        if shop.stack.logs_dir.exists():
            shutil.copytree(shop.stack.logs_dir, KEPT_LOGS / "released", dirs_exist_ok=True)
        raise
    finally:
        shop.stack.down(purge=True)


def wait_for_positions(shop: Shop) -> None:
    """Wait until both databases have read as much. The present code reads no more of an earlier release's tables."""
    pipeline = shop.pipeline
    views = [View(store=f"sqlite:///{shop.folder}/shop.db"), View(**pipeline.view.alternate.model_dump())]

    def are_equal() -> bool:
        first, second = (memories_of(pipeline.model_copy(update={"view": view})) for view in views)
        return bool(first and second) and first[0].offsets == second[0].offsets

    shop.wait(are_equal, "the same offsets in PostgreSQL and SQLite")


def wait_for_postgres(shop: Shop) -> None:
    """Wait until both databases have the same windows."""
    pipeline = shop.pipeline
    views = [View(store=f"sqlite:///{shop.folder}/shop.db"), View(**pipeline.view.alternate.model_dump())]
    in_sqlite, in_postgres = (Answers(pipeline.model_copy(update={"view": view})) for view in views)

    def windows(answers: Answers) -> list[Any]:
        return [answers.ask(parse(pipeline, name)).rows for name in pipeline.spec().by_name]

    shop.wait(lambda: windows(in_postgres) == windows(in_sqlite), "the same windows in PostgreSQL and SQLite")


def continue_and_check(shop: Shop) -> None:
    scenario = shop.scenario
    assert shop.audited.windows == scenario.rows
    shop.up()
    shop.ask("start", FILE, "--parallelism", scenario.rescaled)
    events = [*BEFORE, *WAITING]
    with shop.spool(), shop.readers():
        shop.wait_for_passed(len(events))
        # The spool still knows the requests that the release has accepted.
        assert shop.post(POSTED[1], "second").headers["Idempotent-Replayed"] == "true"

        with (shop.folder / "events.jsonl").open("ab") as file:
            file.write(scenario.lines(APPENDED))
        assert shop.ask("send", FILE, "events.jsonl", "--id", "events", "--resume")["records"] == len(APPENDED)
        # The job still knows the ids of earlier events, and the void ones.
        shop.post([*scenario.again, *NEW], "new")
        events += [*APPENDED, *NEW]
        for number, closing in enumerate(CLOSING):
            shop.wait_for_passed(len(events) + number)
            shop.post([closing], f"closing {number}")

        # The release has replayed the first two rejects, and recounted the backfill. Those of its replay are left.
        replay = shop.ask("rejects replay", FILE)
        assert sum(row["count"] for row in replay["replayed"]) == len(BAD)
        shop.wait_for("rejects", 3 * len(BAD) + len(scenario.backfill))
        shop.wait_for_duplicates(len(COPIES) + len(scenario.again))
        shop.wait_for("results", 3 * scenario.rows)
        scenario.check_outputs(shop.pipeline, events)
        if scenario.amends:
            continue_the_journal(shop)
        on_time, events = len(events) - 1 - len(LATE_AFTER), scenario.counted(events)
        shop.wait_for_readers(3 * scenario.rows, len(events))
        if scenario.has_running:
            shop.wait_for_running(CLOSING)
        wait_for_postgres(shop)
        shop.inspect()
        rows = shop.rows()

    audit = shop.printed["audit"]
    assert audit["balanced"], audit
    [_sqlite, _postgres], [_spool] = audit["views"], audit["spools"]
    accounts = {(books["results"], books["corrections"], books["open"]) for books in audit["books"]}
    assert accounts == {(on_time, len(events) - on_time, len(CLOSING))}
    assert (shop.audited.windows, shop.audited.differences, shop.audited.unjudged) == (3 * scenario.rows, 0, 0)
    counts: Counter[str] = Counter()
    for row in rows:
        counts[row["key"]["who"]] += row["count"]
    assert counts == Counter(event["who"] for event in events)
    assert sum(row["sum"]["amount"] for row in rows) == sum(event["amount"] for event in events)
    assert sum(Decimal(row["sum"]["tax"]) for row in rows) == sum(Decimal(event["tax"]) for event in events)
    shop.ask("query", FILE, "sums")
    shop.ask("stop", FILE)
    shop.ask("backup", FILE, "second-backup")


def continue_the_journal(shop: Shop) -> None:
    """Close the minute that had an unsettled void at the upgrade, and ask about the period that the release closed."""
    minute = ("--from", time_of(T0 + MINUTE), "--to", time_of(T0 + 2 * MINUTE))
    # The junk has no event time, so it holds up the periods that began before it came. Later steps need it open.
    shop.ask("close", FILE, *minute, "--name", "second", "--accept", "open_rejects")
    frozen = shop.version.json(shop.folder, "query", FILE, "sums", "--period", PERIOD)["rows"]
    assert sum(row["count"] for row in frozen) == len(shop.scenario.counted(CLOSED))
    later = shop.version.json(shop.folder, "query", FILE, "sums", "--period", PERIOD, "--adjustments")["totals"]
    assert later["adjustments"]["count"] == len(LATE_AFTER)


def rebuild_inline(shop: Shop) -> None:
    """The pipeline loses its ingest job and gets the even placement. Voids, statements and numbers stay."""

    def statement() -> bytes:
        shop.version.run(shop.folder, "periods", "export", FILE, PERIOD, "--output", "statement.jsonl")
        return (shop.folder / "statement.jsonl").read_bytes()

    def totals() -> list[Any]:
        return [(row["key"], row["start"], row["count"], row["sum"]) for row in shop.ask("query", FILE, "sums")["rows"]]

    before, file = (statement(), totals()), shop.folder / FILE
    text = file.read_text().replace('[topics]\nduplicates = "shop.duplicates"\n\n', "")
    file.write_text("generation = 2\n" + text.replace("[source]\n", '[source]\ndeduplicate = "inline"\n'))
    assert shop.ask("rebuild", FILE, "--reason", "inline", "--yes")["changed"]
    shop.version.run(shop.folder, "view", FILE, "--once")
    assert (statement(), totals()) == before
    wait_for_postgres(shop)
    [job] = shop.ask("snapshots list", FILE)
    assert (job["name"], [run["placement"] for run in job["runs"]]) == ("shop.g2.aggregate", ["even"])
