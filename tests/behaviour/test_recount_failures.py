"""A recount that fails on a record may lower a number only if a job has failed on the same record."""

import pytest

from surecount.engine.dedup import clean_rows, id_pieces, ids
from surecount.history.journal.reading import read_journal
from tests.behaviour.test_subtotals import REASON, make
from tests.simulation.meter import JANUARY
from tests.support.examples import full_suite_only

pytestmark = full_suite_only

FORGETFUL = '[source]\ndeduplicate = "inline"\nremember = "3 d"'


def fail_on(patch, event_id):
    """Let jobs and recounts run out of memory for one event."""
    of_fields = ids.of_fields

    def failing(columns):
        if event_id in str(columns[0].to_pylist()):
            raise MemoryError
        return of_fields(columns)

    for module in (ids, id_pieces, clean_rows):
        patch.setattr(module, "of_fields", failing)


@pytest.fixture(params=[FORGETFUL, FORGETFUL.replace("inline", "ingest")], ids=["inline", "behind ingest"])
def meter(request, simulate, monkeypatch):
    """In January, the job has counted `fragile` and `wrong`, and has failed on `broken`."""
    meter = make(simulate, source=request.param)
    meter.send(7, id="fragile")
    meter.send(100, id="wrong")
    with monkeypatch.context() as patch:
        fail_on(patch, "broken")
        meter.send(0, id="broken")
    meter.live_until("2025-02-06")
    assert len(meter.run.read("shop.rejects")) == 1
    return meter


def test_a_reject_of_another_record_excuses_no_failure(meter, monkeypatch):
    fail_on(monkeypatch, "fragile")

    refusal = meter.refusal("recount", *JANUARY, *REASON)

    assert "1 out_of_memory; the rejects topic has 0 of these" in refusal
    assert "such as shop.in-0@0" in refusal
    assert read_journal(meter.run.pipeline).entries == ()


def test_a_record_on_which_the_job_has_failed_too_lets_numbers_fall(meter, monkeypatch):
    fail_on(monkeypatch, "broken")
    meter.upgrade('one_of = ["live"] }', 'one_of = ["live"] }, { field = "id", not_one_of = ["wrong"] }')

    done = meter.ask("recount", *JANUARY, *REASON, "--accept", "takes_out")

    assert done["adjustments"] == 2
    assert any("1 out_of_memory; the rejects topic has 1 of these" in note for note in done["notes"])
