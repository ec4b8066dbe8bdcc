"""The audit of ingest with `source.remember`: it accepts a plain model of the job, and finds planted faults."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from surecount.audit.dedup.held_ids import held_from
from surecount.cluster.flink.run_ledger import Run
from surecount.history.ledger import versions
from surecount.history.versions import ConfigVersion
from surecount.model.config import parse
from surecount.model.config.stored import config_of
from surecount.model.spec import FOREVER
from tests.support.examples import few_cases
from tests.support.topics_in_memory import T0, dump
from tests.support.two_clusters import REPLAY, Clusters, origin

HOUR = 3_600_000
CLEAN, REJECTS, DUPLICATE = "shop.clean", "shop.rejects", "twice"


def shop(horizon=2, remember=100, *, lists_duplicates=False):
    """Durations are in hours. Without ``remember``, it is a stored run of a release up to 0.5.0."""
    source = {"pathway": [{"name": "web", "topics": ["a", "b"]}], "event_time": {"field": "ts"}, "event_id": "id"}
    source |= {
        "deduplicate": "ingest",
        "horizon": f"{horizon} h",
        **({"remember": f"{remember} h"} if remember else {}),
    }
    aggregate = [{"name": "all", "key": [], "window": "1 h"}]
    topics = {"duplicates": DUPLICATE} if lists_duplicates else {}
    return parse({"name": "shop", "source": source, "aggregate": aggregate, "topics": topics}, "test", stored=True)


class Ingest:
    """A plain model of the job. Times are hours since T0, and the watermark is never ahead of the clock."""

    def __init__(self, pipeline):
        self.clusters = Clusters(pipeline, versions=[ConfigVersion(pipeline, started_ms=T0)])
        self.clock, self.watermark = 0, None
        self.is_earlier_release, self._horizons = False, []
        self._admitted, self._recent_from, self._held_from = set(), -999, -999

    def advance(self, hour):
        source = self.clusters.pipeline.source
        self.clock = self.watermark = hour
        self._recent_from = max(self._recent_from, hour - source.horizon // HOUR)
        self._horizons.append((self._recent_from, source.horizon // HOUR))
        self._held_from = max(self._held_from, hour - (source.remember or source.horizon) // HOUR)
        self.send(f"clock {hour}", hour)

    def upgrade(self, pipeline):
        begin = {at: self.clusters.next_offset(at) for at in (("a", 0), (REPLAY, 0))}
        self.clusters.pipeline, self.watermark = pipeline, None
        self.clusters.versions.append(ConfigVersion(pipeline, begin, started_ms=T0 + self.clock * HOUR))

    def _reach(self, hour):
        """The shorter of the present horizon, and the one that has passed this hour."""
        horizon = self.clusters.pipeline.source.horizon // HOUR
        passing = next((its for until, its in self._horizons if hour < until), horizon)
        return 0 if self.is_earlier_release else min(horizon, passing)

    def _topic_for(self, event_id, hour, *, is_replayed):
        if hour < self._held_from:
            return CLEAN if is_replayed else REJECTS
        times = {time for known, time in self._admitted if known == event_id}
        is_near = any(abs(time - hour) <= self._reach(time) for time in times)
        is_held = any(min(time, hour) >= self._recent_from for time in times)
        return DUPLICATE if is_near or is_held else CLEAN

    def send(self, event_id, hour, *, to=None, is_replayed=False):
        """Return the topic of the record. A job with a fault writes it `to` another one."""
        topics, ms = self.clusters.main, T0 + hour * HOUR
        value, stamp = dump({"id": event_id, "ts": ms}), {"surecount.timestamp": b"%d" % ms}
        if is_replayed:
            headers = origin("web", "b", 0, self.clusters.next_offset((REPLAY, 0))) | {"surecount.replayed": b"0@0"}
            topics.put(REPLAY, value, headers=[*(headers | stamp).items()], timestamp=(1, ms))
        else:
            headers = origin("web", "a", 0, topics.put("a", value, timestamp=(1, ms)))
        topic = to or self._topic_for(event_id, hour, is_replayed=is_replayed)
        if topic == REJECTS:
            headers |= {**stamp, "surecount.reason": b"beyond_horizon", "surecount.job": b"shop.ingest"}
        elif self.watermark is not None:
            headers["surecount.watermark"] = b"%d" % (T0 + self.watermark * HOUR)
        if topic == CLEAN:
            self._admitted.add((event_id, hour))
        if topic != DUPLICATE or self.clusters.pipeline.topics.duplicates:
            topics.put(topic, value, headers=[*headers.items()], timestamp=(1, ms))
        return topic

    def audit(self):
        return self.clusters.ingest(at_ms=T0 + self.clock * HOUR)

    def kinds(self):
        return [difference.kind for difference in self.audit().differences]


def aged(pipeline=None):
    """The event `sent` of hour 0 counts, and it is hour 50."""
    ingest = Ingest(pipeline or shop())
    ingest.advance(0)
    ingest.send("sent", 0)
    ingest.advance(50)
    return ingest


@few_cases(1)
@pytest.mark.parametrize("seed", range(60))
def test_any_copies_replays_restores_and_upgrades_balance(seed):
    chance, lists = random.Random(seed), seed % 2 == 0
    ingest = Ingest(shop(2, chance.choice([None, 6, 20]), lists_duplicates=lists))
    written = []
    for hour in range(24):
        ingest.advance(hour)
        if hour == 8 or chance.random() < 0.15:
            remember = 20 if hour == 8 else chance.choice([None, 6, 20])
            ingest.upgrade(shop(chance.choice([1, 2, 5]), remember, lists_duplicates=lists))
        for _ in range(6):
            event = f"e{chance.randrange(8)}", hour - chance.choice([0, 0, 1, 3, 4, 9])
            written.append(ingest.send(*event, is_replayed=chance.random() < 0.1))
    report = ingest.audit()
    assert report.balanced, report.differences
    assert report.ingest.total.duplicates == written.count(DUPLICATE) > 0


@pytest.mark.parametrize("lists_duplicates", [False, True])
@pytest.mark.parametrize(
    ("event_id", "right", "wrong", "is_replayed", "kind"),
    [
        ("sent", DUPLICATE, CLEAN, False, "clean_doubled"),
        ("sent", DUPLICATE, CLEAN, True, "clean_doubled"),
        ("sent", DUPLICATE, REJECTS, False, "reject_unexpected"),
        ("missed", CLEAN, DUPLICATE, False, "clean_missing"),
        ("missed", CLEAN, DUPLICATE, True, "clean_missing"),
        ("missed", CLEAN, REJECTS, False, "reject_unexpected"),
    ],
)
def test_a_fault_beyond_the_horizon_is_found(event_id, right, wrong, is_replayed, kind, lists_duplicates):
    good, faulty = (aged(shop(lists_duplicates=lists_duplicates)) for _ in range(2))
    assert good.send(event_id, 0, is_replayed=is_replayed) == right
    faulty.send(event_id, 0, to=wrong, is_replayed=is_replayed)
    assert (good.kinds(), good.audit().notes, faulty.kinds()) == ([], (), [kind])


def test_a_double_is_found_behind_a_copy_with_another_time():
    ingest = aged()
    assert ingest.send("sent", 3) == CLEAN
    assert "1 event counts again: they were sent again with another event time" in ingest.audit().notes[0]
    ingest.advance(60)
    ingest.send("sent", 0, to=CLEAN)
    assert ingest.kinds() == ["clean_doubled"]


@pytest.mark.parametrize("is_replayed", [False, True])
@pytest.mark.parametrize("hour", [-2, 1, 2])
def test_an_old_copy_within_the_horizon_of_its_event_is_a_double(hour, is_replayed):
    ingest = aged()
    ingest.send("sent", hour, to=CLEAN, is_replayed=is_replayed)
    assert ingest.kinds() == ["clean_doubled"]


def test_without_remember_a_copy_is_a_double_although_its_event_has_become_too_old():
    ingest = Ingest(shop(remember=None))
    ingest.send("sent", 0)
    ingest.advance(3)
    ingest.send("sent", 2, to=CLEAN)
    assert ingest.kinds() == ["clean_doubled"]


def test_what_an_earlier_release_has_passed_is_a_note_and_later_doubles_are_differences():
    ingest = aged()
    ingest.is_earlier_release = True
    ingest.clusters.versions[0] = replace(ingest.clusters.versions[0], has_earlier_ids=True)
    ingest.send("other", 0)
    assert ingest.send("sent", 1) == CLEAN
    ingest.upgrade(shop())
    ingest.advance(60)
    assert ingest.kinds() == []
    assert "1 event counts again" in ingest.audit().notes[0]
    ingest.send("other", 1, to=CLEAN)
    assert ingest.kinds() == ["clean_doubled"]


def test_within_the_horizon_a_copy_with_another_time_is_still_a_double():
    ingest = aged()
    ingest.send("new", 49)
    ingest.send("new", 50, to=CLEAN)
    assert ingest.kinds() == ["clean_doubled"]


def test_only_ids_that_were_forgotten_before_an_upgrade_excuse_a_reject():
    ingest = aged(shop(remember=None))
    ingest.upgrade(shop())
    ingest.advance(70)
    assert (ingest.send("missed", 47), ingest.kinds()) == (REJECTS, [])
    ingest.send("missed", 49, to=REJECTS)
    assert ingest.kinds() == ["reject_unexpected"]


def test_a_raised_horizon_excuses_only_the_ids_that_the_shorter_one_had_passed():
    ingest = aged(shop(remember=None))
    ingest.send("new", 50)
    ingest.upgrade(shop(horizon=99, remember=None))
    ingest.advance(60)
    assert (ingest.send("sent", 60), ingest.kinds()) == (CLEAN, [])
    ingest.send("new", 60, to=CLEAN)
    assert ingest.kinds() == ["clean_doubled"]


def test_without_the_whole_ledger_no_id_must_be_held():
    version = ConfigVersion(shop())
    assert held_from([version], T0) < T0 - 99 * HOUR
    assert held_from([replace(version, is_recorded=False)], T0) == FOREVER
    assert held_from([replace(version, begin={("a", 0): 7})], T0) == FOREVER
    assert held_from([ConfigVersion(shop(remember=None))], T0) is None


def test_an_upgrade_of_only_remember_begins_a_version_of_ingest():
    pipelines = [shop(remember=None), shop(), shop(), shop(remember=200)]
    runs = [Run(n, "a" * 32, n, None, 1, False, config_of(one), "", "", {}, "p") for n, one in enumerate(pipelines, 1)]
    assert [version.started_ms for version in versions(shop().ingest_job, runs)] == [1, 2, 4]
    assert len(versions(shop().aggregate_job, runs)) == 1
