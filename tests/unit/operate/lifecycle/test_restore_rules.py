"""Rules that refuse to start a job from a snapshot if records would be lost or counted twice."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from surecount.cluster.flink import snapshots
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.flink.snapshots import Snapshot
from surecount.cluster.flink.storage import Folder
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from surecount.model.config.stored import config_of
from surecount.model.refusals import check_codes, codes_of
from surecount.operate.lifecycle.restore_rules import EARLIEST, refused_successor, statement
from tests.support.snapshots import CONTENT, HELD, NEWEST, RUN, check_restore, checkpoint, pipeline, run

JOB = pipeline().aggregate_job
ACCEPTABLE = codes_of("start")
FIXED = (
    "sources",
    "buckets",
    "max_parallelism",
    "parallelism",
    "event_id",
    "outputs",
    "aggregate_key",
    "aggregate_sum",
)


def codes(
    snapshot: Snapshot = NEWEST,
    held: Mapping[TopicPartition, tuple[int, int]] | None = HELD,
    job: str = "aggregate",
    parallelism: int = 1,
    now: Pipeline | None = None,
) -> set[str]:
    """The codes of all refusals. For each code, all others are accepted."""
    refused, now = set(), now or pipeline()
    for code in (*ACCEPTABLE, *FIXED):
        others = {*ACCEPTABLE, *FIXED} - {code}
        try:
            check_restore(now, now.job(job), snapshot, NEWEST, held, parallelism, others)
        except SurecountError as error:
            assert error.exit_code == 1
            refused.add(code)
    return refused


def test_the_newest_snapshot_is_accepted() -> None:
    assert codes() == set()
    assert codes(replace(NEWEST, drained=True, keeps_drain=True)) == set()


@pytest.mark.parametrize(
    ("snapshot", "code"),
    [
        (checkpoint(RUN, 6), "not_newest"),
        (checkpoint(run(2), 9), "not_newest"),  # a fork
        (replace(NEWEST, drained=True), "drained"),
        (replace(NEWEST, offsets={("in", 1): 4}), "records_gone"),
        (replace(NEWEST, offsets={("in", 1): 51}), "topic_made_anew"),
        (replace(NEWEST, offsets={("in", 2): 1}), "topic_made_anew"),
        (replace(NEWEST, offsets={("other", 0): 1}), "sources"),
        (replace(NEWEST, max_parallelism=64), "max_parallelism"),
    ],
)
def test_a_snapshot_that_would_lose_or_repeat_records_is_refused(snapshot: Snapshot, code: str) -> None:
    assert codes(snapshot) == {code}


COMMITTABLE = ("p.results-0-1", 40, 5)
PENDING = replace(NEWEST, committables=(COMMITTABLE,))


@pytest.mark.parametrize(
    ("outcome", "stopped_with", "refused"),
    [
        ("OPEN", None, None),
        ("COMMITTED", None, None),
        ("ABORTED", None, None),
        ("LOST", None, "results-0-1: aborted"),
        ("LOST", "a later savepoint", "results-0-1: aborted"),
        ("UNKNOWN", None, "not found in its topic"),
        ("UNKNOWN", "a later savepoint", None),
    ],
)
def test_a_transaction_is_refused_if_it_can_be_neither_committed_nor_copied(outcome, stopped_with, refused) -> None:
    snapshot = replace(PENDING, run=replace(RUN, stopped_with=stopped_with))
    with pytest.raises(SurecountError, match=refused) if refused else nullcontext():
        check_restore(pipeline(), JOB, snapshot, snapshot, HELD, 1, outcomes={COMMITTABLE: outcome})
    check_restore(pipeline(), JOB, snapshot, snapshot, HELD, 1, ["transactions_gone"], outcomes={COMMITTABLE: outcome})


def test_the_sinks_are_told_what_the_ledger_knows_or_the_user_accepts() -> None:
    def stated(snapshot, *accepted):
        return statement(snapshot, accepted)["SURECOUNT_TRANSACTIONS"]

    stopped = replace(PENDING, run=replace(RUN, stopped_with=PENDING.path))
    assert stated(stopped) == f"{PENDING.id}:committed"
    assert stated(PENDING, "transactions_gone") == stated(stopped, "transactions_gone") == f"{PENDING.id}:lost"
    assert stated(PENDING, "not_newest") == stated(None, "transactions_gone") == ""


def test_a_snapshot_of_a_bounded_run_is_only_for_a_bounded_run() -> None:
    ending = checkpoint(replace(RUN, bounded=True), 7)
    for snapshot, bounded in ((NEWEST, True), (ending, False)):
        with pytest.raises(SurecountError, match="end"):
            check_restore(pipeline(), JOB, snapshot, snapshot, HELD, 1, ACCEPTABLE, bounded=bounded)
    check_restore(pipeline(), JOB, ending, ending, HELD, 1, bounded=True)


def test_offsets_that_kafka_still_has_are_accepted() -> None:
    assert codes(replace(NEWEST, offsets={("in", 0): 0, ("in", 1): 5})) == set()
    assert codes(replace(NEWEST, offsets={("in", 0): 100, ("in", 1): -2})) == set()


def test_a_recreated_topic_is_refused_if_its_first_records_would_be_skipped() -> None:
    snapshot = replace(NEWEST, run=replace(RUN, topic_ids={"in": "A"}), offsets={("in", 0): 70, ("in", 1): 0})

    def check(ids: dict[str, str] | None, chosen: Snapshot = snapshot) -> None:
        check_restore(pipeline(), JOB, chosen, chosen, {("in", 0): (0, 99), ("in", 1): (0, 9)}, 1, ids=ids)

    with pytest.raises(
        SurecountError, match=r"records before offset 70 of partition 0 would be skipped(?s:.*)topic_made_anew"
    ):
        check({"in": "B"})
    check({"in": "A"})
    check(None)  # the cluster does not answer
    check({"in": "B"}, replace(snapshot, offsets={("in", 0): 0}))
    check({"in": "B"}, replace(snapshot, run=RUN))  # earlier versions stored no topic ids


def test_offsets_are_unchecked_if_kafka_does_not_answer() -> None:
    assert codes(held=None) == {"unchecked"}
    check_restore(pipeline(), JOB, NEWEST, NEWEST, None, 1, ["unchecked:unread_records"])
    check_codes("start", ["unchecked:unread_records"])
    with pytest.raises(SurecountError, match="no such check"):
        check_codes("start", ["unchecked:journal"])


def test_the_missing_records_are_named() -> None:
    with pytest.raises(SurecountError, match=r"in partition 1: offsets 2 to 4 are deleted, 3 that"):
        check_restore(pipeline(), JOB, replace(NEWEST, offsets={("in", 1): 2}), NEWEST, HELD, 1)


@pytest.mark.parametrize(
    ("changes", "job", "code"),
    [
        ({"state": {"buckets": 8}}, "aggregate", "buckets"),
        ({"state": {"buckets": 8}}, "ingest", "buckets"),
        ({"state": {"max_parallelism": 64}}, "aggregate", "max_parallelism"),
        ({"source": {**CONTENT["source"], "event_id": "other"}}, "ingest", "event_id"),
        ({"topics": {"results": "elsewhere"}}, "aggregate", "outputs"),
    ],
)
def test_settings_that_the_state_depends_on_cannot_change(changes: dict[str, Any], job: str, code: str) -> None:
    assert codes(job=job, now=pipeline(**changes)) == {code}


def test_a_removed_aggregate_cannot_be_added_again() -> None:
    without = [CONTENT["aggregate"][0]]
    ended = replace(run(2, NEWEST.path), config=config_of(pipeline(aggregate=without)))
    fork = replace(run(3, NEWEST.path), config=config_of(pipeline(aggregate=without)))
    snapshot = checkpoint(ended, 9)
    check_restore(pipeline(aggregate=without), JOB, snapshot, snapshot, HELD, 1, (), [RUN, ended])
    with pytest.raises(SurecountError, match="aggregate 'b' existed in run 1 and was removed later"):
        check_restore(pipeline(), JOB, snapshot, snapshot, HELD, 1, ACCEPTABLE, [RUN, ended])
    # Run 2 added the aggregate and was undone. The snapshot continues run 1, so the aggregate is new.
    taken_back = replace(run(2, NEWEST.path), config=config_of(pipeline()))
    back = replace(fork, number=3)
    snapshot = checkpoint(back, 9)
    before = replace(RUN, config=config_of(pipeline(aggregate=without)))
    check_restore(pipeline(), JOB, snapshot, snapshot, HELD, 1, (), [before, taken_back, back])


@pytest.mark.parametrize(
    ("change", "part"),
    [
        ({"key": ["k", "l"]}, "key"),
        ({"sum": [{"field": "x", "type": "decimal", "scale": 2}]}, "sum"),
        ({"sum": []}, "sum"),
    ],
)
def test_an_aggregate_keeps_its_key_and_sums(change: dict[str, Any], part: str) -> None:
    changed = pipeline(aggregate=[{**CONTENT["aggregate"][0], **change}, CONTENT["aggregate"][1]])
    with pytest.raises(SurecountError, match=f"aggregate 'a' had {part}"):
        check_restore(changed, changed.aggregate_job, NEWEST, NEWEST, HELD, 1, ACCEPTABLE)
    check_restore(changed, changed.ingest_job, NEWEST, NEWEST, HELD, 1)


def test_aggregates_can_be_added_and_removed_and_windows_can_change() -> None:
    other = {"name": "c", "key": ["z"], "window": "1 h"}
    changed = pipeline(aggregate=[{**CONTENT["aggregate"][0], "window": "5 min"}, other])
    check_restore(changed, changed.aggregate_job, NEWEST, NEWEST, HELD, 128)


def test_only_the_outputs_of_the_job_itself_matter() -> None:
    elsewhere = pipeline(topics={"results": "elsewhere"})
    assert codes(job="ingest", now=elsewhere) == set()
    assert codes(job="ingest", now=pipeline(topics={"clean": "elsewhere"})) == {"outputs"}


def test_parallelism_has_a_limit() -> None:
    assert codes(parallelism=129) == {"parallelism"}


@pytest.mark.parametrize(
    ("committed", "last", "newest", "refused"),
    [
        ({("in", 0): 70, ("in", 1): 49}, RUN, NEWEST, False),
        ({("in", 0): 71}, RUN, NEWEST, True),
        ({("elsewhere", 0): 71}, RUN, NEWEST, False),
        # The job has read nothing of the partition yet: Flink stores a marker instead of an offset.
        ({("in", 0): 71}, RUN, replace(NEWEST, offsets={("in", 0): -2}), False),
        # An earlier run of the same job may have committed the offset.
        ({("in", 0): 71}, replace(RUN, accepted=("not_newest",)), NEWEST, False),
        # After a recovery, the offset may come from the restored topics.
        ({("in", 0): 71}, RUN, replace(NEWEST, recovery_number=1), False),
        ({("in", 0): 71}, RUN, replace(NEWEST, moved=True), False),
    ],
)
def test_a_consumer_group_that_is_ahead_of_all_runs_belongs_to_another_job(
    committed: dict[TopicPartition, int], last: Run, newest: Snapshot, refused: bool
) -> None:
    def check(accepted: tuple[str, ...] = ()) -> None:
        snapshot = replace(newest, run=last)
        check_restore(pipeline(), JOB, snapshot, snapshot, HELD, 1, accepted, [last], committed=committed)

    check(("namesake",))
    if not refused:
        check()
        return
    with pytest.raises(SurecountError, match=r"in partition 0: 71, but 70 in file:///checkpoints") as refusal:
        check()
    assert "--accept namesake" in str(refusal.value)


def test_a_refused_run_that_has_checkpoints_counts_as_begun(tmp_path: Path) -> None:
    folders = snapshots.Folders(Folder((tmp_path / "s").as_uri()), Folder((tmp_path / "c").as_uri()))
    runs = [run(1), replace(run(2), refused="no slots"), replace(run(3), refused="no slots")]
    assert folders.begun(runs) == runs[:1]
    checkpoint = tmp_path / "c" / runs[1].job_id / "chk-1"
    checkpoint.mkdir(parents=True)
    (checkpoint / "_metadata").touch()
    assert folders.begun(runs) == runs[:2]


@pytest.mark.parametrize(
    ("topic", "held", "refused"),
    [
        ("shop.clean", (72, 72), False),  # the markers of the last transactions
        ("shop.clean", (72, 73), True),
        ("shop.clean", (100, 100), True),
        ("in", (71, 71), True),
    ],
)
def test_offsets_deleted_after_the_last_record_read_may_be_transaction_markers(
    topic: str, held: tuple[int, int], refused: bool
) -> None:
    snapshot = replace(NEWEST, offsets={(topic, 0): 70})
    assert ("records_gone" in codes(snapshot, {(topic, 0): held})) == refused


@pytest.mark.parametrize(
    ("begins", "low", "refused"),
    [
        ((("in", 0, 5),), 5, False),
        ((("in", 0, 5),), 9, True),  # 5 to 8 were written and deleted while the job was down
        ((("in", 1, 0),), 0, False),  # the partition was created after the run had begun
        ((("in", 1, 0),), 9, True),
        ((), 9, False),  # ledgers of earlier versions do not contain it
    ],
)
def test_records_deleted_from_a_partition_that_was_not_read_yet_are_refused(
    begins: tuple[tuple[str, int, int], ...], low: int, refused: bool
) -> None:
    snapshot = replace(NEWEST, offsets={("in", 0): EARLIEST}, run=replace(NEWEST.run, begins=begins))
    assert ("records_gone" in codes(snapshot, {("in", 0): (low, 100)})) == refused


def with_max(*fields: Any) -> Pipeline:
    return pipeline(aggregate=[{**CONTENT["aggregate"][0], "max": [*fields]}, CONTENT["aggregate"][1]])


def test_a_measure_goes_only_when_a_failed_upgrade_is_undone() -> None:
    def check(now: Pipeline, last: Run) -> None:
        snapshot = checkpoint(last, 9)
        check_restore(now, JOB, snapshot, snapshot, HELD, 1, ACCEPTABLE, [RUN, last])

    added = replace(run(2, NEWEST.path), config=config_of(with_max("y", "z")))
    check(with_max("w", "z", "y"), added)
    check(pipeline(), added)
    stopped = replace(added, stopped_with=checkpoint(added, 9).path)
    for now, last in (
        (pipeline(), stopped),
        (with_max("y"), added),
        (with_max("y", {"field": "z", "type": "float"}), added),
    ):
        with pytest.raises(SurecountError, match=r"had max = .* can be added, but not removed or given another type"):
            check(now, last)
    refusals = refused_successor(pipeline(), JOB, added, [RUN, added], 1)
    assert [refusal.code for refusal in refusals] == ["aggregate_measure"]


def test_an_old_file_does_not_remove_a_measure_after_a_later_crash() -> None:
    added = replace(run(2, NEWEST.path), config=config_of(with_max("y")))
    snapshot = checkpoint(added, 9_000, at_ms=added.started_ms + 86_400_000)
    with pytest.raises(SurecountError, match=r"had max = .* can be added, but not removed"):
        check_restore(pipeline(), JOB, snapshot, snapshot, HELD, 1, ACCEPTABLE, [RUN, added])


@pytest.mark.parametrize(
    ("field", "refused"),
    [
        ({"field": "y", "type": "decimal", "scale": 2, "optional": True}, []),
        ({"field": "z", "type": "float"}, []),
        ({"field": "y", "type": "decimal", "scale": 4}, ["aggregate_measure"]),
        ({"field": "y", "type": "float"}, ["aggregate_measure"]),
    ],
)
def test_a_measure_that_was_undone_comes_back_only_with_its_type(field: Any, refused: list[str]) -> None:
    added = replace(run(2, NEWEST.path), config=config_of(with_max({"field": "y", "type": "decimal", "scale": 2})))
    undone = run(3, checkpoint(added, 9).path)
    refusals = refused_successor(with_max(field), JOB, undone, [RUN, added, undone], 1)
    assert [refusal.code for refusal in refusals] == refused
