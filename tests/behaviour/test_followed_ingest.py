"""`audit --follow` proves deduplication, with the ids of its earlier steps."""

import numpy as np
import pytest

from surecount.engine.dedup.id_log import PagedIdLog
from tests.simulation.meter import BEHIND_INGEST, FORGETS, Meter


@pytest.fixture
def meter(simulate):
    """It has counted the event e0, and Kafka has deleted its records."""
    meter = Meter(simulate, source=f"{BEHIND_INGEST}\n{FORGETS}", is_followed=True)
    meter.keep(1, "in", "clean")
    meter.send(5)
    meter.live_until("2025-01-02")
    return meter


def kinds(differences):
    return {one["kind"] for one in differences}


def misjudge(monkeypatch, *, is_duplicate):
    admit = PagedIdLog.admit

    def wrong(*arguments):
        admitted = admit(*arguments)
        admitted.duplicate[:] = np.bool_(is_duplicate)
        return admitted

    monkeypatch.setattr(PagedIdLog, "admit", wrong)


def test_a_dropped_copy_is_no_difference(meter):
    meter.send(5, at="2025-01-01", id="e0")
    assert meter.follow() == []


def test_a_copy_that_has_passed_is_found(meter, monkeypatch):
    misjudge(monkeypatch, is_duplicate=False)
    meter.send(5, at="2025-01-01", id="e0")
    assert kinds(meter.follow()) == {"clean_doubled"}


def test_an_event_that_was_dropped_as_a_copy_is_found(meter, monkeypatch):
    misjudge(monkeypatch, is_duplicate=True)
    meter.send(5)
    assert kinds(meter.follow()) == {"clean_missing"}


def test_a_late_copy_of_a_void_event_is_found(meter, monkeypatch):
    event = meter.send(7)
    meter.command("void", "--id", event, "--reason", "a test", "--yes")
    assert meter.follow() == []
    misjudge(monkeypatch, is_duplicate=False)
    meter.send(7, id=event)
    assert meter.follow()
