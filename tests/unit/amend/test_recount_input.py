"""From where a recount reads the raw topics, and what it says of copies that may come later."""

from __future__ import annotations

from types import SimpleNamespace

from surecount.amend import recount_input
from surecount.amend.recount import _Attempt
from surecount.history.runs import Runs
from surecount.journal.entries import Cut, Span
from surecount.journal.log import Journal
from tests.unit.amend.test_recount_plan import DAY, pipeline, run

FIRST_DAY = 20_000


def test_it_reads_back_by_the_longest_horizon_that_a_run_had(monkeypatch):
    """Else it misses the clean record of a copy that ingest dropped before `remember` replaced a long horizon."""
    one_a_day = SimpleNamespace(at_time=lambda _partitions, ms: {("in", 0): ms // DAY - FIRST_DAY + 1})
    monkeypatch.setattr(recount_input, "KafkaLog", lambda _kafka: one_a_day)
    monkeypatch.setattr(recount_input, "deleted_input", lambda *_: ((), ()))
    monkeypatch.setattr(recount_input, "first_offsets", lambda _pipeline, ends: dict.fromkeys(ends, 0))
    long = pipeline(topics=["in"], event_id="id", horizon="35 d")
    short = pipeline(topics=["in"], event_id="id", horizon="1 d", remember="400 d")

    def begin(*pipelines):
        runs = [run(number, one) for number, one in enumerate(pipelines, 1)]
        cut, day = Cut({"p.clean": [99]}, {}, 0, {"in": [99]}, {"p.clean": [99]}), (FIRST_DAY + 50) * DAY
        spans = [Span("hours", day, day + DAY)]
        return recount_input.find_input(short, cut, spans, Runs(runs, runs), Journal()).begins["in", 0]

    assert (begin(short), begin(long, short)) == (49, 15)


def test_a_recount_that_takes_events_in_warns_of_copies_for_as_long_as_ingest_accepts_them():
    def notes(**source):
        found = []
        attempt = SimpleNamespace(
            _pipeline=pipeline(topics=["in"], event_id="id", **source),
            _runs=SimpleNamespace(had_other_rules=lambda *_: True),
            _note=found.append,
        )
        plan = SimpleNamespace(cut=Cut({}, {}, 30 * DAY), spans=())
        _Attempt._warn_of_copies(
            attempt, plan, SimpleNamespace(aggregates={"hours": SimpleNamespace(changed_until=DAY)})
        )
        return found

    assert notes() == notes(remember="7 d") == []
    assert "a copy that comes within source.remember would count again" in notes(remember="35 d")[0]
