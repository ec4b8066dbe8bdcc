"""The steps of a recovery, and recoveries that are refused, by the state of the restored topics."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from surecount.cluster.kafka.settings import Topic
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.lifecycle.backup import Backup, JobBackup, SendPosition
from surecount.operate.lifecycle.offset_translation import Fingerprint, Translation
from surecount.operate.lifecycle.recover_plan import Plan, Translations, plan

CONTENT: dict[str, Any] = {
    "name": "shop",
    "kafka": {"bootstrap_servers": "localhost:9092"},
    "source": {"topics": ["in"], "event_time": "kafka", "event_id": "id", "deduplicate": "ingest"},
    "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
}
READ = Fingerprint("in", 0, 40, ("x", "y"))
WRITTEN = Fingerprint("shop.clean", 0, 30, ("c",))
GROUP = Fingerprint("shop.clean", 0, 20, ("b",))
TOPIC = Topic("in", 2, 3, {"retention.ms": "-1"})
BACKUP = Backup(
    "shop", ("shop.toml",), 1, "1", (TOPIC,),
    {"ingest": JobBackup("savepoint-1", (READ,), (WRITTEN,))}, {"reports": (GROUP,)},
)  # fmt: skip
FOUND = {READ: Translation((50,), 0), WRITTEN: Translation((33,), 0), GROUP: Translation((22,), 0)}


def pipeline(**source: Any) -> Pipeline:
    return config.parse({**CONTENT, "source": source or CONTENT["source"]}, "shop.toml")


def planned(backup: Backup = BACKUP, *, now: Topic = TOPIC, **fingerprints: Translation | None) -> Plan:
    changed = {
        **FOUND,
        **{{"read": READ, "written": WRITTEN, "group": GROUP}[name]: at for name, at in fingerprints.items()},
    }
    return plan(pipeline(), backup, {"in": now}, translations(changed))


def translations(found: dict[Fingerprint, Translation | None]) -> Translations:
    def at(fingerprint: Fingerprint) -> dict[Fingerprint, Translation]:
        return {fingerprint: one} if (one := found[fingerprint]) else {}

    return Translations({"ingest": at(READ)}, {"ingest": at(WRITTEN)}, {"reports": at(GROUP)})


def test_jobs_and_groups_continue_after_the_records_of_their_fingerprints() -> None:
    made = planned()
    assert made.moved == {"ingest": {("in", 0): 50}}
    assert made.groups == {"reports": {("shop.clean", 0): 22}}
    assert (made.refusals, made.notes) == ([], [])


@pytest.mark.parametrize(
    ("read", "code", "words"),
    [
        (None, "copy_differs", "does not exist"),
        (Translation((), 7, records=0), "records_gone", "is empty"),
        (Translation((), 7, records=5), "copy_differs", "not among the 5"),
        (Translation((8, 9), 7, records=5), "copy_differs", "occur 2 times, but not at this offset"),
        (Translation((8, 40), 7, records=5), "several_places", "occur 2 times, also at this offset"),
    ],
)
def test_a_source_without_the_records_of_the_fingerprint_is_refused(
    read: Translation | None, code: str, words: str
) -> None:
    made = planned(read=read)
    (refusal,) = made.refusals
    assert refusal.code == code
    assert words in refusal.message
    moved = {"records_gone": 7, "several_places": 40}
    assert made.moved["ingest"] == ({("in", 0): moved[code]} if code in moved else {})


def test_an_empty_fingerprint_is_refused_if_the_first_records_may_have_been_counted() -> None:
    bare = Fingerprint("in", 0, 40, ())
    backup = replace(BACKUP, jobs={"ingest": JobBackup("savepoint-1", (bare,), ())}, groups={})

    def refusals(records: int) -> tuple[list[str], int]:
        found = Translations({"ingest": {bare: Translation((), 3, records)}}, {"ingest": {}}, {})
        made = plan(pipeline(), backup, {"in": TOPIC}, found)
        return [refusal.code for refusal in made.refusals], made.moved["ingest"]["in", 0]

    assert refusals(0) == ([], 3)
    assert refusals(5) == (["beginning_unknown"], 3)


def test_records_written_after_the_backup_are_refused_as_they_would_be_written_again() -> None:
    (refusal,) = planned(written=Translation((33,), 0, after=4)).refusals
    assert (refusal.code, "4 records" in refusal.message) == ("written_again", True)
    (refusal,) = planned(written=Translation((), 0, records=4)).refusals
    assert (refusal.code, "4 records" in refusal.message) == ("written_again", True)


def test_records_that_another_job_would_count_twice_cannot_be_accepted() -> None:
    jobs = {**BACKUP.jobs, "aggregate": JobBackup("savepoint-2", (WRITTEN,), ())}
    # Ingest wrote the topic that the aggregate job reads, so both have the same fingerprint.
    found = Translations(
        {"ingest": {READ: FOUND[READ]}, "aggregate": {WRITTEN: Translation((33,), 0)}},
        {"ingest": {WRITTEN: Translation((33,), 0, after=4)}, "aggregate": {}},
        {"reports": {GROUP: FOUND[GROUP]}},
    )
    (refusal,) = plan(pipeline(), replace(BACKUP, jobs=jobs), {"in": TOPIC}, found).refusals
    assert (refusal.code, refusal.is_acceptable) == ("copy_differs", False)


def test_missing_records_of_outputs_and_groups_are_noted() -> None:
    made = planned(written=None, group=Translation((), 0, records=3))
    assert made.refusals == []
    assert "shop.clean partition 0, offset 30: the records before it are missing" in made.notes[0]
    assert "group reports" in made.notes[1]
    assert made.groups == {"reports": {}}


def test_offsets_must_not_change_if_they_are_the_event_ids() -> None:
    anonymous = pipeline(event_time="kafka", pathway=[{"name": "east", "topics": ["in"]}])
    (refusal,) = plan(anonymous, BACKUP, {"in": TOPIC}, translations({**FOUND})).refusals
    assert refusal.code == "ids_moved"
    assert not plan(anonymous, BACKUP, {"in": TOPIC}, translations({**FOUND, READ: Translation((40,), 0)})).refusals


def test_changed_settings_of_topics_are_noted() -> None:
    made = planned(now=replace(TOPIC, partitions=3, replicas=1, config={"cleanup.policy": "compact"}))
    assert made.notes == [
        "in has 3 partitions, but had 2",
        "in has 1 replica, but had 3",
        "in: cleanup.policy is compact, but was the default",
        "in: retention.ms is the default, but was -1",
    ]


def test_positions_of_surecount_send_are_noted() -> None:
    made = planned(replace(BACKUP, sendings=(SendPosition("surecount.shop.send.x", "in", 1_000, "{}"),)))
    assert "surecount.shop.send.x of `surecount send` is at byte 1,000 again" in made.notes[0]


@pytest.mark.parametrize(
    ("offset", "listed", "refusals", "notes"),
    [
        (40, Translation((9,), 0), [], 0),
        (40, Translation((5,), 0, records=5), [], 0),
        (50, Translation((9,), 0), ["copy_differs"], 0),
        (50, Translation((), 0, records=2), ["written_again", "copy_differs"], 0),
        (50, Translation((), 0), [], 1),
    ],
)
def test_a_list_of_dropped_records_is_refused_if_their_offsets_have_moved(offset, listed, refusals, notes) -> None:
    end = Fingerprint("shop.dropped", 0, 9, ("d",))
    backup = replace(BACKUP, jobs={"aggregate": JobBackup("savepoint-1", (READ,), (end,))}, groups={})
    found = Translations({"aggregate": {READ: Translation((offset,), 0)}}, {"aggregate": {end: listed}}, {})
    made = plan(pipeline(**CONTENT["source"] | {"deduplicate": "inline"}), backup, {"in": TOPIC}, found)
    assert [refusal.code for refusal in made.refusals] == refusals
    assert sum("shop.dropped is empty" in note for note in made.notes) == notes
