"""From where a recount reads the raw topics."""

from __future__ import annotations

from types import SimpleNamespace

from surecount.history.journal.entries import Cut, Span
from surecount.history.journal.log import Journal
from surecount.history.runs import Runs
from surecount.operate.amend import recount_input
from tests.unit.operate.amend.test_recount_plan import DAY, pipeline, run

FIRST_DAY = 20_000


def test_it_reads_back_by_the_longest_horizon_that_a_run_had(monkeypatch):
    """Else it misses the clean record of a copy that ingest dropped before `remember` replaced a long horizon."""
    one_a_day = SimpleNamespace(at_time=lambda _partitions, ms: {("in", 0): ms // DAY - FIRST_DAY + 1})
    monkeypatch.setattr(recount_input, "KafkaLog", lambda _kafka: one_a_day)
    monkeypatch.setattr(recount_input, "input_gaps", lambda *_: ((), ()))
    monkeypatch.setattr(recount_input, "first_offsets", lambda _pipeline, ends: dict.fromkeys(ends, 0))
    long = pipeline(topics=["in"], event_id="id", deduplicate="ingest", horizon="35 d")
    short = pipeline(topics=["in"], event_id="id", deduplicate="ingest", horizon="1 d", remember="400 d")

    def begin(*pipelines):
        runs = [run(number, one) for number, one in enumerate(pipelines, 1)]
        cut, day = Cut({"p.clean": [99]}, {}, 0, {"in": [99]}, {"p.clean": [99]}), (FIRST_DAY + 50) * DAY
        spans = [Span("hours", day, day + DAY)]
        return recount_input.find_input(short, cut, spans, Runs(runs, runs), Journal()).begins["in", 0]

    assert (begin(short), begin(long, short)) == (49, 15)
