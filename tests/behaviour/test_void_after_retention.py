"""A void tells programs, too, if an event may stay in a total."""

import pytest

from surecount import Client
from surecount.answers.explain.search import Search
from tests.simulation.meter import Meter

VOID = ("void", "--id", "a", "--reason", "a test", "--yes")


@pytest.fixture(params=['deduplicate = "ingest"', 'deduplicate = "inline"'])
def meter(simulate, request):
    """The event `a` has counted on the first day."""
    meter = Meter(lambda toml: simulate(toml.replace("[source]", f'[source]\nremember = "30 d"\n{request.param}')))
    meter.live_until("2025-01-01")
    meter.send(5, at="2025-01-01", id="a")
    return meter


def test_an_event_with_only_a_duplicate_left_is_refused(meter):
    meter.live_until("2025-01-20")
    meter.send(5, at="2025-01-01", id="a")
    assert "a would stay in the numbers" in meter.refusal(*VOID, "--accept", "not_found")
    assert meter.ask("journal") == []
    assert meter.ask(*VOID, "--id", meter.send(7), "--accept", "records_gone")["may_stay"] == ["a"]


def test_an_id_that_may_never_have_counted_is_named_but_not_refused(meter):
    assert meter.ask(*VOID, "--id", "early", "--accept", "not_found", "--dry-run")["may_stay"] == []
    meter.live_until("2025-02-20")
    meter.send(5, at="2025-01-01", id="a")  # too old to be known as a copy
    voided = Client(meter.run.file).void(["a", "early"], reason="a test", accept=["not_found"])
    assert voided.may_stay == ("a", "early")


def test_a_duplicate_leads_to_its_first_record_before_the_range(meter, monkeypatch):
    monkeypatch.setattr(Search, "find", lambda _, bounds, __: {at: [] for at in bounds})  # as in long topics
    meter.keep(400, *meter.kept_days())
    meter.live_until("2025-01-20")
    meter.send(5, at="2025-01-01", id="a")
    assert len(meter.ask(*VOID, "--from", "2025-01-19")["entries"][0]["taken"]) == 1
