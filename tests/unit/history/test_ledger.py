"""What the run ledger tells the audit: versions, read times, topic ids and unread records."""

from __future__ import annotations

from dataclasses import replace

from surecount.cluster.flink.run_ledger import Moved, Run
from surecount.history.ledger import past, versions
from surecount.history.versions import LostAtStart, Moment
from surecount.model import config
from surecount.model.config.stored import config_of

PIPELINE = config.parse(
    {
        "name": "shop",
        "source": {"topics": ["in"], "event_time": "kafka", "event_id": "id", "deduplicate": "ingest"},
        "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
    },
    "test",
)


def run(number: int, offsets: dict[str, int], begins: dict[str, int], **changes: object) -> Run:
    made = Run(
        *(number, f"{number:032}", 1_000 * number, None, 1, False, config_of(PIPELINE), "", "", {}, "p"),
        offsets=tuple((topic, 0, offset) for topic, offset in offsets.items()),
        begins=tuple((topic, 0, offset) for topic, offset in begins.items()),
        topic_ids={"in": f"i{number}"},
        output_ids={"shop.clean": f"c{number}"},
    )
    return replace(made, **changes)  # type: ignore[arg-type]


FIRST = run(1, {}, {"in": 3})
SECOND = run(2, {"in": 55}, {"in": 50})


def test_read_times_and_topic_ids_come_from_the_ledger() -> None:
    found = past(PIPELINE, PIPELINE.ingest_job, [FIRST, SECOND])
    # The first run had read nothing before it began. Records that were deleted before that are not lost.
    assert found.moments == [Moment(2_000, {("in", 0): 55})] and found.unread == []
    assert (found.topic_ids, found.output_ids) == ({"in": "i2"}, {"shop.clean": "c2"})
    assert len(found.versions) == 1


def test_unread_records_that_were_deleted_before_a_run_began_are_found() -> None:
    lost = [run(2, {"in": 55}, {"in": 80}), run(3, {"in": 90}, {"in": 91}, accepted=("records_gone",))]
    assert past(PIPELINE, PIPELINE.ingest_job, [FIRST, *lost]).unread == [
        LostAtStart(2, "in", 0, 55, 80, accepted=False),
        LostAtStart(3, "in", 0, 90, 91, accepted=True),
    ]
    # Clean records are written in transactions, whose markers no one reads.
    markers = run(2, {"shop.clean": 55}, {"shop.clean": 57})
    assert past(PIPELINE, PIPELINE.aggregate_job, [FIRST, markers]).unread == []


def test_ids_and_offsets_from_before_a_recovery_are_ignored() -> None:
    moved = replace(SECOND, moved=Moved("savepoint-1", (("in", 0, 5),)))
    assert past(PIPELINE, PIPELINE.ingest_job, [FIRST, moved]).topic_ids == {}
    third = run(3, {"in": 7}, {"in": 0}, recovery_number=1)
    assert past(PIPELINE, PIPELINE.ingest_job, [FIRST, moved, third]).moments == [Moment(3_000, {("in", 0): 7})]


def test_the_first_run_that_keeps_sets_for_one_more_window_begins_a_version() -> None:
    aggregate = {"name": "a", "key": [], "distinct": ["user"], "window": "1 month"}
    source = {"topics": ["in"], "event_time": "kafka", "horizon": "1 h"}
    monthly = config.parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "test")
    runs = [
        run(number, {"in": number}, {}, config=config_of(monthly), versions={"surecount": release})
        for number, release in enumerate(("0.4.0", "0.5.0", "0.6.0"), 1)
    ]
    window = monthly.aggregate[0].windows
    kept = [version.sets_kept_ms(window) for version in versions(monthly.aggregate_job, runs)]
    assert kept == [(3_600_000, 3_600_000), (31 * 86_400_000, 31 * 86_400_000)]
