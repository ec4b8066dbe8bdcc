"""A published topic equals `query`, whatever changes the numbers and whatever happens to the view."""

import json
import shutil

import pytest

from surecount.answers.view.database import Database
from surecount.answers.view.fill import Session
from surecount.answers.view.publishing.publisher import LEASE_S
from surecount.errors import SurecountError
from surecount.model import config
from tests.simulation.meter import JANUARY
from tests.simulation.owner import Owner
from tests.support.examples import full_suite_only
from tests.support.published import differences, published

pytestmark = full_suite_only

TOPIC = "shop.totals"
DAILY = 'window = "1 d"\n'
PUBLISHED = f'{DAILY}publish = "{TOPIC}"\n'


class Publishing(Owner):
    """Its days are published, with the open one."""

    def __init__(self, simulate, settings='running = "10 s"\n'):
        super().__init__(lambda toml: simulate(toml.replace(DAILY, PUBLISHED + settings)), has_past=False)
        self._options = ["--open"] if "running" in settings else []

    @property
    def pipeline(self):
        return config.load(self.run.file)

    def wait(self):
        self.world.advance(30_000)
        assert self.cluster.settle()

    def table(self):
        return published(self.pipeline, "daily")

    def amounts(self):
        """By the day of the month, for ada."""
        return {int(row["window_start"][8:10]): row["amount"] for row in self.table() if row["customer"] == "ada"}

    def expect(self, amounts):
        self.wait()
        self.command("view", "--once")
        assert differences(self.table(), self.ask("query", "daily", *self._options)["rows"]) == ([], [])
        assert self.amounts() == amounts

    def lose_database(self):
        for file in self.world.folder.glob("shop.db*"):
            file.unlink()

    def records(self):
        return len([*self.world.kafka.records(TOPIC)])


def test_the_topic_follows_late_events_voids_a_recount_and_a_rebuild(simulate):
    owner = Publishing(simulate)
    owner.send(1)
    owner.send(400, env="eu")
    owner.expect({1: 1})
    assert [row["open"] for row in owner.table()] == [True]

    owner.skip_to("2025-01-02")
    only_one = owner.send(20)
    owner.skip_to("2025-01-03")
    owner.send(2, at="2025-01-01")
    still_open = owner.send(300)
    owner.expect({1: 3, 2: 20, 3: 300})

    owner.void(only_one)
    owner.void(still_open)
    owner.expect({1: 3})

    owner.upgrade('["live"]', '["live", "eu"]')
    owner.skip_to("2025-02-03")
    owner.command("recount", *JANUARY, "--reason", "a test", "--yes")
    owner.expect({1: 403})

    owner.edit('key = ["customer"]', 'key = ["customer", "env"]')
    owner.rebuild()
    owner.wait()
    owner.command("view", "--once")
    assert differences(owner.table(), owner.ask("query", "daily", "--open")["rows"]) == ([], [])
    assert {row["env"]: row["amount"] for row in owner.table() if row["customer"] == "ada"} == {"live": 3, "eu": 400}
    owner.command("audit", "--view")


def test_only_changed_rows_are_written(simulate):
    owner = Publishing(simulate, "")
    for day in range(2, 6):
        owner.send(day)
        owner.skip_to(f"2025-01-0{day}")
    owner.expect({1: 2, 2: 3, 3: 4, 4: 5})
    before = owner.records()
    owner.command("view", "--once")
    owner.send(10, at="2025-01-04")
    owner.expect({1: 2, 2: 3, 3: 4, 4: 15})
    assert owner.records() == before + 1


@pytest.mark.release
def test_a_view_may_be_killed_at_each_write(simulate):
    owner = Publishing(simulate)
    owner.skip_to("2025-01-02")
    for writes in range(1, 100):
        owner.send(1, at="2025-01-01")
        if writes % 3 == 0:
            owner.lose_database()
        if not owner.run.attempt("view", "--once", kill_at=writes).killed:
            break
        if writes % 2:
            owner.expect({1: writes})
    assert 5 < writes < 99
    owner.expect({1: writes})


def test_a_restored_or_copied_database_writes_no_older_row(simulate):
    owner = Publishing(simulate, "")
    owner.send(1)
    owner.skip_to("2025-01-02")
    owner.expect({1: 1})
    database = owner.world.folder / "shop.db"
    shutil.copy(database, owner.world.folder / "backup")
    owner.send(10, at="2025-01-01")
    owner.expect({1: 11})
    (owner.world.folder / "backup").replace(database)
    owner.send(100, at="2025-01-01")
    owner.expect({1: 111})
    amounts = [json.loads(record.value())["amount"] for record in owner.world.kafka.records(TOPIC)]
    assert amounts == [1, 11, 111]


def test_a_new_database_that_lacks_old_results_leaves_their_rows(simulate):
    owner = Publishing(simulate, "")
    owner.send(500)
    owner.skip_to("2025-01-02")
    owner.expect({1: 500})
    owner.keep(1, "results")
    owner.skip_to("2025-01-04")
    owner.world.kafka.apply_retention()
    owner.lose_database()
    owner.send(1, at="2025-01-01")
    owner.skip_to("2025-01-06")
    owner.send(7)
    owner.skip_to("2025-01-07")
    owner.command("view", "--once")
    [lacking, _] = owner.ask("query", "daily", "--key", "customer=ada", expect=1)["rows"]
    assert (lacking["sum"]["amount"], lacking["incomplete"]) == (1, True)
    assert owner.amounts() == {1: 501, 6: 7}


def test_keep_deletes_nothing_there_not_even_of_a_backlog(simulate):
    owner = Publishing(simulate, 'keep = "2 d"\n')
    for day in range(1, 9):
        owner.send(day)
        owner.skip_to(f"2025-01-0{day + 1}")
    for _ in range(2):
        owner.command("view", "--once")
        assert owner.amounts() == {day: day for day in range(1, 9)}
        assert len(owner.ask("query", "daily", "--key", "customer=ada", expect=1)["rows"]) < 4
        expired = len(owner.table()) - len(owner.ask("query", "daily", expect=1)["rows"])
        assert any(f"not compared: {expired} rows of {TOPIC}" in note for note in owner.ask("audit", "--view")["notes"])
        owner.command("view", "--rebuild")


def test_windows_of_two_lengths_with_one_start_both_stay(simulate):
    owner = Publishing(simulate, "")
    owner.send(1)
    owner.upgrade(DAILY, 'window = "2 d"\nanchor = "2025-01-01T00:00"\n')
    owner.send(20)
    owner.skip_to("2025-01-04")
    owner.command("view", "--once")
    assert sorted(row["amount"] for row in owner.table() if row["customer"] == "ada") == [1, 20]


def test_a_second_database_waits_for_the_first_and_then_takes_over(simulate):
    owner = Publishing(simulate, "")
    owner.send(1)
    owner.skip_to("2025-01-02")
    pipeline = owner.pipeline
    first, second = (
        Session(pipeline, Database("shop", config.Store(store=f"sqlite:///{owner.world.folder / name}")), duty="follow")
        for name in ("first.db", "second.db")
    )

    def step(seconds, *sessions):
        until_ms = owner.world.now_ms + seconds * 1_000
        while owner.world.now_ms < until_ms:
            for session in sessions:
                session.step()

    with first, second:
        step(10, first)
        written = owner.records()
        step(2 * LEASE_S, first, second)
        assert (owner.amounts(), owner.records()) == ({1: 1}, written)

        owner.send(10, at="2025-01-01")
        step(LEASE_S + 20, second)
        assert owner.amounts() == {1: 11}

        written = owner.records()
        step(2 * LEASE_S, first, second)
        assert (owner.amounts(), owner.records()) == ({1: 11}, written)


def test_a_deleted_topic_is_filled_again(simulate):
    owner = Publishing(simulate)
    owner.send(1)
    owner.expect({1: 1})
    del owner.world.kafka.topics[TOPIC]
    assert "lacks a row with count 1" in owner.command("audit", "--view", expect=1)
    owner.expect({1: 1})


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"amount": 2}, "has amount 2, but the view has 1"),
        ({"open": False}, "has open False"),
        ({"version": 1}, "has version 1 after"),
        ({"customer": "nobody"}, "has a row that the view lacks"),
        (None, "lacks a row"),
    ],
)
def test_the_audit_compares_the_topic(simulate, change, problem):
    owner = Publishing(simulate)
    owner.send(1)
    owner.expect({1: 1})
    owner.command("audit", "--view")
    [row] = owner.table()
    row |= change or {}
    key = {name: row[name] for name in ("customer", "window_start", "window_end")}
    owner.run.produce(TOPIC, change and json.dumps(row), key=json.dumps(key))
    [difference] = owner.ask("audit", "--view", expect=1)["differences"]
    assert (difference["kind"], problem in difference["detail"]) == ("publish_differs", True)


def test_a_topic_with_retention_or_with_foreign_records_is_refused(simulate):
    owner = Publishing(simulate)
    assert f"created {TOPIC}" in owner.run.attempt("topics", "--apply").err
    owner.world.kafka.topics[TOPIC].own["cleanup.policy"] = "delete"
    assert "retention would delete the totals" in owner.command("view", "--once", expect=2)
    owner.command("topics", "--apply")
    owner.run.produce(TOPIC, "somebody's", key="else")
    assert "was not published by a view of shop" in owner.command("view", "--once", expect=2)
    assert owner.records() == 1
    assert TOPIC in owner.command("acls", "--role", "reader")


@pytest.mark.parametrize("topic", ["shop.in", "shop.results", "shop.journal", "same"])
def test_a_published_topic_has_no_other_use(topic):
    aggregates = [
        {"name": "daily", "key": [], "window": "1 d", "publish": topic},
        {"name": "hourly", "key": [], "window": "1 h", "publish": "same"},
    ]
    with pytest.raises(SurecountError, match="is named twice"):
        config.parse({"name": "shop", "source": {"topics": ["shop.in"]}, "aggregate": aggregates}, "a test")


def test_fields_keep_their_names_and_all_digits(simulate):
    fields = 'sum = [{ field = "open", type = "decimal", scale = 2 }]\nlatest = [{ field = "note", type = "string" }]\n'
    run = simulate(
        '[source]\ntopics = ["NAME.in"]\nevent_time = { field = "ts", unit = "ms" }\n[[aggregate]]\nname = "daily"\n'
        f'key = [{{ field = "version", optional = true }}]\n{fields}{PUBLISHED}running = "1 s"\n'
    )
    run.command("submit")
    for version in ("a\0␀", None, "x" * 3_000):
        event = {"ts": run.world.now_ms, "version": version, "open": "12345678901234567890.10", "note": "\0\1"}
        run.produce("shop.in", json.dumps(event))
    for _ in range(30):
        run.world.advance(1_000)
    run.command("view", "--once")
    rows = [json.loads(record.value()) for record in run.world.kafka.records(TOPIC)]
    assert {row["version"] and row["version"][:3] for row in rows} == {"a\0␀", None, "xxx"}
    assert {(row["open"], row["open_2"], row["latest_note"]) for row in rows} == {
        ("12345678901234567890.10", True, "\0\1")
    }
    assert all(row["version_2"] > 0 for row in rows)
    run.command("audit", "--view")
