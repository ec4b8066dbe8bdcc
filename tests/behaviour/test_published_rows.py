"""A published topic stays right where its tables no longer say what it has, or where the pipeline has changed."""

import json
from contextlib import closing

import pytest
from confluent_kafka import murmur2

from surecount.answers.view.database import Database
from surecount.answers.view.fill import Session, fill_once
from surecount.answers.view.publishing.publisher import LEASE_S
from surecount.cluster.kafka import clients
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.headers import PUBLISHED_HEADER
from tests.behaviour.test_publish import DAILY, TOPIC, Publishing
from tests.support.examples import cases_in_ci, full_suite_only
from tests.support.published import table_of

pytestmark = full_suite_only

KEEP = 'keep = "2 d"\n'
PUBLISH = f'publish = "{TOPIC}"\n'
RUNNING = 'running = "10 s"\n'
AGGREGATE = f'[[aggregate]]\nname = "daily"\nkey = ["customer"]\nsum = ["amount"]\n{DAILY}{PUBLISH}{RUNNING}'


def viewed(owner, topic=TOPIC):
    """Fill the view. Returns each row by customer and day, as its amount and its marks."""
    owner.wait()
    owner.command("view", "--once")
    return rows_of(owner, topic)


def rows_of(owner, topic=TOPIC):
    return {
        (row.get("customer") or row["env"], int(row["window_start"][8:10])): (
            row["amount"],
            *(mark for mark in ("open", "partial", "incomplete") if row[mark]),
        )
        for row in table_of(owner.world.kafka.records(topic))
        if row["amount"]
    }


def in_both_orders(owner):
    """The sums of two readers of upserts, which take the partitions in opposite orders."""
    records = owner.world.kafka.records(TOPIC)
    sums = []
    for sign in (1, -1):
        newest = {record.key(): record.value() for record in sorted(records, key=lambda one: sign * one.partition())}
        sums.append(sum(json.loads(value)["amount"] or 0 for value in newest.values() if value))
    return sums


def forget_positions(owner):
    owner.world.kafka.groups[f"shop.publish.{TOPIC}"].offsets.clear()


def as_earlier_release(owner, partitions, **changes):
    """Write the topic's rows as 0.6.0 did: without their origin, and hashed over all partitions."""
    producer = clients.producer({"bootstrap.servers": owner.kafka.bootstrap_servers})
    for key, value in {record.key(): record.value() for record in owner.world.kafka.records(TOPIC)}.items():
        row = json.dumps(json.loads(value) | changes)
        producer.produce(TOPIC, row, key, murmur2(key, partitions), headers=[(PUBLISHED_HEADER, b"shop")])
    assert producer.flush() == 0
    forget_positions(owner)


def with_deleted_first_day(simulate, settings=""):
    """Returns the owner, and the ids of ada's events of 100 and 9,000."""
    owner = Publishing(simulate, KEEP + settings)
    ids = owner.send(100), owner.send(9_000)
    for day in (2, 5):
        owner.skip_to(f"2025-01-0{day}")
    owner.skip_to("2025-01-06")
    viewed(owner)
    assert viewed(owner) == {("ada", 1): (9_100,)}
    assert owner.ask("query", "daily", "--key", "customer=ada", expect=1)["rows"] == []
    return owner, ids


def test_keys_stay_in_their_partitions_also_without_the_position_and_the_database(simulate):
    owner = Publishing(simulate)
    for round_number in (1, 2, 3):
        for customer in "abcdef":
            owner.send(10, customer=customer)
        viewed(owner)
        assert in_both_orders(owner) == [60 * round_number] * 2
        owner.world.kafka.add_partitions(TOPIC, len(owner.world.kafka.topics[TOPIC].logs) + 1)
        if round_number == 2:
            forget_positions(owner)
            owner.lose_database()
    owner.command("audit", "--view")


@pytest.mark.release
def test_keys_that_an_earlier_release_has_moved_are_right_in_each_partition(simulate):
    owner = Publishing(simulate)
    for customer in "abcdef":
        owner.send(10, customer=customer)
    viewed(owner)
    as_earlier_release(owner, partitions := len(owner.world.kafka.topics[TOPIC].logs), amount=1)
    owner.world.kafka.add_partitions(TOPIC, partitions + 1)
    as_earlier_release(owner, partitions + 1, amount=10)
    assert "has amount 1, but the view has 10" in " ".join(owner.command("audit", "--view", expect=1).split())
    viewed(owner)
    for customer in "abcdef":
        owner.send(10, customer=customer)
    viewed(owner)
    assert in_both_orders(owner) == [120, 120]
    owner.command("audit", "--view")


def test_late_events_and_voids_beyond_keep_reach_their_rows_once(simulate):
    owner, (_, load_test) = with_deleted_first_day(simulate, 'max = ["amount"]\n')
    owner.send(900, at="2025-01-01")
    only_one = owner.send(7, at="2025-01-01", customer="bob")
    assert viewed(owner) == {("ada", 1): (10_000,), ("bob", 1): (7,)}

    forget_positions(owner)
    owner.void(load_test)
    owner.void(only_one)
    assert viewed(owner) == {("ada", 1): (1_000,)}
    [row] = [row for row in owner.table() if row["customer"] == "ada"]
    assert (row["count"], row["late"], row["max_amount"]) == (2, 0, 900)

    [view] = owner.ask("audit", "--view")["views"]
    assert view["uncompared_published"] == 2
    assert "2 published rows are not compared" in owner.command("audit", "--view").splitlines()[-1]


@pytest.mark.release
def test_a_view_may_be_killed_at_each_write_of_a_late_event(simulate):
    owner, _ = with_deleted_first_day(simulate)
    for writes in range(1, 100):
        owner.send(1, at="2025-01-01")
        is_killed = owner.run.attempt("view", "--once", kill_at=writes).killed
        assert viewed(owner) == {("ada", 1): (9_100 + writes,)}
        if not is_killed:
            break
    assert 3 < writes < 99


def lose_the_correction(owner):
    owner.keep(1, "corrections")
    owner.skip_to("2025-01-08")
    owner.world.kafka.apply_retention()
    owner.lose_database()
    owner.keep(1, "results")
    owner.world.kafka.apply_retention()


@pytest.mark.parametrize(
    ("settings", "before", "after", "row"),
    [
        ("", lambda owner: as_earlier_release(owner, 1), None, (9_100, "incomplete")),
        ("", None, lose_the_correction, (9_100, "incomplete")),
        ('distinct = [{ field = "env", type = "string" }]\n', None, None, (10_000, "incomplete")),
        ("", lambda owner: owner.world.kafka.delete_topic(TOPIC) or viewed(owner), None, (900, "incomplete")),
    ],
    ids=["a row of 0.6.0", "a deleted correction", "a distinct count", "a deleted topic"],
)
@cases_in_ci(1)
def test_a_row_beyond_keep_that_cannot_be_made_right_is_marked(simulate, settings, before, after, row):
    owner, _ = with_deleted_first_day(simulate, settings)
    (before or id)(owner)
    owner.wait()
    owner.send(900, at="2025-01-01")
    (after or id)(owner)
    assert viewed(owner) == {("ada", 1): row}


@pytest.mark.parametrize("loss", [forget_positions, Publishing.lose_database], ids=["position", "database"])
@cases_in_ci(1)
def test_a_removed_aggregate_gets_its_last_results(simulate, loss):
    owner = Publishing(simulate)
    owner.send(10)
    assert viewed(owner) == {("ada", 1): (10, "open")}
    owner.upgrade(AGGREGATE, "")
    loss(owner)
    owner.send(5)
    assert viewed(owner)["ada", 1] == (10, "open" if loss is forget_positions else "incomplete")
    owner.skip_to("2025-01-02")
    assert viewed(owner) == {("ada", 1): (10, "partial")}
    owner.command("audit", "--view")

    owner.run.produce(TOPIC, "somebody's", key="else")
    assert "no view has written" in " ".join(owner.command("audit", "--view", expect=1).split())
    forget_positions(owner)
    owner.command("view", "--once")
    owner.world.kafka.delete_topic(TOPIC)
    owner.command("view", "--once")
    assert TOPIC not in owner.world.kafka.topics


@pytest.mark.release
def test_a_rebuild_without_the_aggregate_ends_its_open_rows(simulate):
    owner = Publishing(simulate)
    owner.send(1)
    owner.skip_to("2025-01-02")
    owner.send(10)
    viewed(owner)
    owner.edit(AGGREGATE, "")
    owner.rebuild()
    assert viewed(owner) == {("ada", 1): (1,), ("ada", 2): (10, "incomplete")}


@pytest.mark.parametrize("key", ["customer", "env"])
@cases_in_ci(1)
def test_a_renamed_aggregate_keeps_the_earlier_rows_and_counts_no_window_twice(simulate, key):
    owner = Publishing(simulate)
    owner.send(1)
    owner.skip_to("2025-01-02")
    owner.send(10)
    viewed(owner)
    owner.upgrade('name = "daily"\nkey = ["customer"]', f'name = "days"\nkey = ["{key}"]')
    assert viewed(owner) == {("ada", 1): (1,), ("ada", 2): (10, "incomplete")}
    owner.send(5)
    owner.skip_to("2025-01-03")
    viewed(owner)
    owner.command("recount", "--from", "2025-01-02", "--to", "2025-01-03", "--reason", "a test", "--yes")
    assert viewed(owner) == {("ada", 1): (1,), ("ada" if key == "customer" else "live", 2): (15,)}
    assert owner.ask("audit", "--view")["views"][0]["uncompared_published"] == 1


@pytest.mark.release
def test_a_topic_that_publish_has_left_keeps_no_open_row_and_is_right_again_later(simulate):
    owner = Publishing(simulate)
    owner.send(1)
    owner.skip_to("2025-01-02")
    owner.send(10)
    viewed(owner)
    owner.edit(TOPIC, "shop.other")
    owner.send(5)
    assert viewed(owner, "shop.other") == {("ada", 1): (1,), ("ada", 2): (15, "open")}
    assert rows_of(owner) == {("ada", 1): (1,), ("ada", 2): (10, "incomplete")}

    owner.edit('publish = "shop.other"\n', "")
    written = owner.records()
    assert viewed(owner, "shop.other") == {("ada", 1): (1,), ("ada", 2): (15, "incomplete")}
    assert owner.records() == written

    owner.edit(DAILY, DAILY + PUBLISH)
    assert viewed(owner) == {("ada", 1): (1,), ("ada", 2): (15, "open")}


def test_an_emptied_row_has_a_count_of_0_and_a_greater_version(simulate):
    owner = Publishing(simulate)
    closed = owner.send(9_000)
    owner.skip_to("2025-01-02")
    still_open = owner.send(8_000)
    viewed(owner)
    owner.void(closed)
    owner.void(still_open)
    viewed(owner)
    values = [json.loads(record.value()) for record in owner.world.kafka.records(TOPIC)]
    newest = {
        row["window_start"]: row for row in sorted(values, key=lambda row: row["version"]) if row["customer"] == "ada"
    }
    assert [(row["count"], row["amount"], row["open"]) for row in newest.values()] == [(0, None, False)] * 2
    owner.command("audit", "--view")


@pytest.mark.parametrize("is_lost", [False, True], ids=["same database", "new database"])
@cases_in_ci(1)
def test_a_pipeline_that_no_job_runs_empties_no_row(simulate, is_lost):
    owner = Publishing(simulate)
    owner.send(1)
    owner.skip_to("2025-01-02")
    owner.send(10)
    right = viewed(owner)
    text = owner.run.file.read_text()

    def fill(old, new):
        """A session takes the pipeline that it is given, as without a run ledger."""
        owner.run.file.write_text(text.replace(old, new))
        if is_lost:
            owner.lose_database()
        with closing(Database("shop", config.Store(store=f"sqlite:///{owner.world.folder}/shop.db"))) as database:
            fill_once(owner.pipeline, database)

    with pytest.raises(SurecountError, match="the job counts daily by the key"):
        fill('key = ["customer"]', 'key = ["customer", "env"]')
    assert rows_of(owner) == right
    for old, new in ((RUNNING, ""), ('name = "daily"', 'name = "days"')):
        fill(old, new)
        assert {at: row[0] for at, row in rows_of(owner).items()} == {("ada", 1): 1, ("ada", 2): 10}
    owner.run.file.write_text(text)
    assert viewed(owner) == right


@pytest.mark.release
def test_a_running_view_follows_more_partitions_and_late_events_beyond_keep(simulate):
    owner, _ = with_deleted_first_day(simulate)
    database = Database("shop", config.Store(store=f"sqlite:///{owner.world.folder}/shop.db"))
    with closing(database), Session(owner.pipeline, database, duty="follow") as session:
        for late_events in (1, 2, 3):
            owner.world.kafka.add_partitions(TOPIC, len(owner.world.kafka.topics[TOPIC].logs) + 1)
            owner.send(100, at="2025-01-01")
            until_ms = owner.world.now_ms + 15_000
            while owner.world.now_ms < until_ms:
                session.step()
            assert in_both_orders(owner) == [9_100 + 100 * late_events] * 2


@pytest.mark.release
def test_a_database_that_waits_for_the_topic_deletes_no_unpublished_window(simulate):
    owner = Publishing(simulate, KEEP)

    def follow(name, seconds):
        database = Database("shop", config.Store(store=f"sqlite:///{owner.world.folder / name}"))
        with closing(database), Session(owner.pipeline, database, duty="follow") as session:
            until_ms = owner.world.now_ms + seconds * 1_000
            while owner.world.now_ms < until_ms:
                session.step()

    follow("lost.db", 10)
    owner.send(1)
    for day in (2, 5, 6):
        owner.skip_to(f"2025-01-0{day}")
    follow("new.db", LEASE_S + 20)
    assert rows_of(owner) == {("ada", 1): (1,)}
