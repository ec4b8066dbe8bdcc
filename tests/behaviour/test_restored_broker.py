"""A broker gets an older disk, and gives the lost offsets to new records of the same leader epoch."""

import json

import pytest

from surecount.audit.follow import keeping
from surecount.cluster.kafka.reader import DeletedError, NoAnswerError
from surecount.cluster.kafka.topics import ids_of
from surecount.errors import SurecountError
from surecount.history.evidence.input import landmarks
from surecount.history.stores import Folder
from tests.simulation.flink.sources import Source
from tests.simulation.meter import JANUARY
from tests.simulation.owner import MODES, NO_IDS, Owner

CLOSE = ("close", *JANUARY, "--name", "jan")
LOST = "shop.in-0 has lost its end"


@pytest.fixture(autouse=True)
def unsuspecting_job(monkeypatch):
    """The job does not check its last records, like one of 0.5.0. So only the audit can notice a loss."""
    monkeypatch.setattr(Source, "_check_last_record", lambda *_: None)


def restore_disk(owner):
    """The last record is lost. Another gets its offset before the job notices, and the job reads on behind it."""
    log = owner.world.kafka.log("shop.in", 0)
    log.restore(log.end - 1)
    event = {"id": "skipped", "ts": owner.world.now_ms, "customer": "ada", "env": "live", "amount": 1_000}
    owner.run.produce("shop.in", json.dumps(event))
    owner.send(4)


def end_january(owner):
    """Returns the kinds of the differences that the continuous audit finds."""
    owner.skip_to("2025-02-03")
    return [difference["kind"] for difference in owner.follow()]


def fail_once(monkeypatch, target, name, error):
    """Let the next call of a function raise an error."""
    function = getattr(target, name)

    def failing(*_):
        monkeypatch.setattr(target, name, function)
        raise error

    monkeypatch.setattr(target, name, failing)


@MODES
def test_the_continuous_audit_checks_a_landmark_before_it_replaces_it(simulate, ids):
    owner = Owner(simulate, ids, has_past=False)
    owner.send(1)
    owner.send(2)
    assert owner.follow() == []
    restore_disk(owner)

    assert end_january(owner) == ["written_again"]
    owner.send(8)
    assert owner.follow() == []
    assert LOST in owner.refusal(*CLOSE)


def test_a_step_keeps_its_landmark_although_its_subtotals_are_never_written(simulate, monkeypatch):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.send(1)
    with monkeypatch.context() as patch:
        patch.setattr(keeping.Keeping, "is_due", False)
        assert owner.follow() == []
    restore_disk(owner)

    assert end_january(owner) == ["written_again"]
    assert LOST in owner.refusal(*CLOSE)


def test_retention_in_the_middle_of_a_look_lets_no_landmark_pass(simulate, monkeypatch):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.send(1)
    assert owner.follow() == []
    restore_disk(owner)
    fail_once(monkeypatch, landmarks, "_look_up", DeletedError("another partition has lost its beginning"))

    assert end_january(owner) == ["written_again"]


def test_a_look_without_an_answer_proves_no_period(simulate, monkeypatch):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.send(1)
    assert owner.follow() == []

    def without_answer(*_):
        raise NoAnswerError("Kafka sends no records")

    monkeypatch.setattr(landmarks, "_look_up", without_answer)
    restore_disk(owner)
    end_january(owner)

    assert "Kafka sends no records" in owner.run.attempt(*CLOSE).err


def test_a_landmark_waits_for_a_store_that_is_down(simulate, monkeypatch, tmp_path):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.send(1)
    stored = landmarks.Landmarks(Folder(tmp_path.as_uri()), owner.kafka)
    topic_id = ids_of(owner.kafka, ["shop.in"])["shop.in"]

    def last_landmark():
        return landmarks.Landmark.of(owner.world.kafka.records("shop.in")[-1], topic_id)

    fail_once(monkeypatch, stored, "_load", SurecountError("the store is down"))
    with pytest.raises(SurecountError, match="the store is down"):
        stored.advance([last_landmark()])
    restore_disk(owner)

    assert [missed.where for missed in stored.advance([last_landmark()])] == ["shop.in-0@0"]
