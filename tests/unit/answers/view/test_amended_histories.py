"""What the job, `void` and `recount` really write around upgrades is read alike by all: view, close, audit, explain."""

from __future__ import annotations

import json
import random
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from decimal import Decimal
from types import SimpleNamespace
from typing import Any

import pytest

from surecount.answers.explain.answer import describe
from surecount.answers.explain.trail import Trail
from surecount.answers.view.period_source import opened
from surecount.audit.records.plans import plan
from surecount.fates.records.event_totals import EventColumns
from surecount.fates.records.events import Question
from surecount.history.outputs.parsing import to_json
from surecount.history.periods.rows import dumps, fitted, loads
from surecount.history.versions import Past
from surecount.model.config import Pipeline, parse
from surecount.model.config.stored import config_of
from surecount.operate.amend import void_measures
from surecount.operate.amend.adjustments import Adjustments
from surecount.operate.amend.recount_differences import compare
from surecount.operate.amend.totals import Written
from tests.support.adjusted_view import CORRECTIONS, RESULTS, Topics
from tests.support.examples import few_cases, full_suite_only
from tests.support.journaled_job import HORIZON, JournaledJob, Sent, Window, billing, cell_of, use
from tests.support.topics_in_memory import MINUTE, T0, rfc3339
from tests.unit.answers.explain.world import MemoryLog

MARKS = ("lower_bound", "partial_measures", "unsettled")
ADDED = {"sum": ["price"], "min": ["price"], "max": ["price"], "avg": ["n"], "latest": ["user"], "distinct": ["user"]}


class AmendedJob(JournaledJob):
    """Its voids and recounts use the arithmetic of the commands."""

    def add_measures(self, *kinds: str) -> None:
        had = self.rules["measures"]
        self.change(measures=had | {kind: [*dict.fromkeys([*had.get(kind, ()), *ADDED[kind]])] for kind in kinds})

    def _event(self, sent: Sent) -> Any:
        [its] = plan(billing(**{**self.rules, "measures": sent.measures}).aggregate_spec())
        values = sent.event | {"price": int(Decimal(sent.event["price"]) * 100)}
        return SimpleNamespace(plan=its, time=sent.event["ts"], values=values)

    def _adjust_to_void(self, window: Window, taken: Sequence[Sent], adjustments: Adjustments, **_: Any) -> None:
        both, is_open = self._counting(window), window[0] >= self.closed_until
        void, others = ([self._event(one) for one in both if (one in taken) is wanted] for wanted in (True, False))
        written = None if is_open else self.merged()[window].total
        is_read = not void or void_measures.needs_others(void, written)
        change = void_measures.change(void, map(EventColumns.of, others) if is_read else None, written)
        assert is_open or not change.unsettled
        adjustments.add(
            cell_of(window), change.difference, total=change.total, is_open=is_open, unsettled=change.unsettled
        )

    def _adjust_to_recount(self, windows: Sequence[Window], adjustments: Adjustments) -> None:
        old, windows = self.outputs(), sorted(windows, key=cell_of)
        counted = [(*cell_of(one), to_json(self.right(one))) for one in windows if self._counting(one)]
        written = [Written(cell_of(one), old[one], HORIZON, ["price"]) for one in windows if one in old]
        compare({"usage": self.pipeline.spec().aggregates[0]}, counted, written, adjustments)

    def right(self, window: Window) -> dict[str, Any]:
        """The members of a result of the events that count."""
        return self._total(self._counting(window)).members()

    def rows(self) -> dict[Window, Any]:
        """The rows of a period that is closed from Kafka."""
        rows = {}
        for (start, who), merged in self.merged().items():
            if merged.total.count and not merged.is_open:
                row = {
                    "aggregate": "usage",
                    "key": {"who": who},
                    "start": rfc3339(start),
                    "end": rfc3339(start + MINUTE),
                }
                rows[start, who] = spelled(self.pipeline, {**row, "late": merged.late, **merged.total.members()})
        return rows

    def viewed(self, view: dict[str, str]) -> list[Any]:
        """The rows of a view, which has to pass its audit."""
        pipeline, topics = parse(config_of(self.pipeline) | {"topics": {}, "view": view}, "test"), Topics()
        for ours, theirs in {"results": RESULTS, "corrections": CORRECTIONS}.items():
            topics.records[theirs, 0] += [message.value() for message in self.topics.messages[ours, 0]]
        with closing(topics.store(pipeline)) as store:
            topics.read(store)
        report = topics.audit(pipeline)
        assert report.balanced, report.differences
        with opened("shop", pipeline.view) as source:
            rows = source.windows(pipeline.spec().aggregates[0], T0, T0 + 100 * MINUTE)
            return sorted((spelled(pipeline, row) for row in rows), key=lambda row: (row["start"], row["key"]["who"]))

    def explained(self) -> dict[str, Any]:
        """What `explain` says of all windows."""
        log, question = MemoryLog(), Question("usage", T0, T0 + 100 * MINUTE)
        log.records |= self.topics.messages
        log.partitions = lambda: Counter(topic for topic, _ in self.topics.messages)
        history = {"aggregate": Past(self.versions), "ingest": Past(self.of_ingest)}
        with Trail(self.pipeline, history=history, journal=self.journal, log=log) as trail:
            return describe(self.pipeline, question, trail.of_question(question))


def spelled(pipeline: Pipeline, row: dict[str, Any]) -> Any:
    return loads(dumps(fitted(pipeline.spec().aggregates[0], row)))


def check(job: AmendedJob, view: dict[str, str]) -> list[Any]:
    rows = job.rows()
    assert job.viewed(view) == [rows[window] for window in sorted(rows)]
    report = job.audit()
    assert report.balanced, report.summary()
    answer = job.explained()
    assert answer["verdict"] == "adds_up" or not rows, answer
    for window, row in rows.items():
        right = job.right(window)
        assert row["count"] == right["count"]
        for kind in ADDED:
            marked = {name for mark in MARKS for name in row.get(mark, {}).get(kind, ())}
            assert all(value == right[kind][name] for name, value in row.get(kind, {}).items() if name not in marked)
    return [*rows.values()]


@full_suite_only
@pytest.mark.parametrize("minutes_late", [1, 5])
def test_a_void_in_a_window_whose_late_record_has_measures_that_its_result_lacks(view: Any, minutes_late: int) -> None:
    job = AmendedJob(ingest=False, measures={"sum": ["n"]})
    job.send(use("a", 0, 1), use("b", 0, 2))
    job.advance(minutes_late)
    job.add_measures("min", "distinct")
    job.send(use("late", 0, 4))
    job.void("a")
    [row] = check(job, view)
    assert (row["count"], row["sum"]) == (2, {"n": 6})
    total = json.loads(job.topics.messages["corrections", 0][-1].value())["adjustment"]["total"]
    assert total == {"count": 2, "sum": {"n": 6}}


def test_a_window_without_events_gets_the_measures_of_its_next_late_record(view: Any) -> None:
    job = AmendedJob(ingest=False, measures={"sum": ["n"]})
    job.send(use("a", 0, 1))
    job.advance(1)
    job.add_measures("min", "distinct")
    job.send(use("b", 0, 2))
    job.void("a", "b")
    job.send(use("c", 0, 5))  # the job's set has its user from b
    [row] = check(job, view)
    assert (row["count"], row["min"], row["unsettled"]) == (1, {"price": "5.25"}, {"distinct": ["user"]})


def played(seed: int) -> AmendedJob:
    chance, now = random.Random(seed), 0
    job = AmendedJob(ingest=False, measures=chance.choice([{"sum": ["n"]}, {"max": ["n"], "distinct": ["n"]}]))
    for _ in range(chance.randint(3, 9)):
        for _ in range(chance.randint(1, 2)):
            job.send(use(f"e{len(job.sent)}", chance.randint(0, min(now + 1, 2)), chance.randrange(6)))
        job.advance(now := now + chance.randrange(2))
        match chance.choice(["recount", "void", "void", "void", "upgrade", "upgrade"]):
            case "recount" if now:
                job.recount(first := chance.randrange(now), first + 1)
            case "void" if left := [one.event["id"] for one in job.sent if one.measures]:
                job.void(*chance.sample(left, chance.randint(1, min(3, len(left)))))
            case "upgrade":
                job.add_measures(*chance.sample([*ADDED], 2))
    return job


@few_cases(1)
@pytest.mark.parametrize("seed", range(12))
def test_all_readers_agree_after_any_history(tmp_path: Any, seed: int) -> None:
    check(played(seed), {"store": f"sqlite:///{tmp_path}/shop.db"})
