"""What a command reads for the last month does not grow with the months before it."""

from collections import Counter

import pytest

from surecount.engine.dedup.id_log import PagedIdLog
from tests.behaviour.test_bills import KEPT
from tests.simulation.kafka.consumer import SimulatedConsumer
from tests.simulation.meter import Meter
from tests.support.examples import cases_in_ci, full_suite_only

pytestmark = full_suite_only

REASON = ("--reason", "a test", "--yes")
WITH_SETS = 'window = "1 d"\ndistinct = ["id"]'


@pytest.fixture(params=["ingest", "inline"])
def meter(simulate, request):
    """It has voided the event e0 in its first month."""
    source = f'[source]\ndeduplicate = "{request.param}"'
    meter = Meter(lambda toml: simulate(toml.replace("[source]", source).replace('window = "1 d"', WITH_SETS)), KEPT)
    event = meter.send(5)
    meter.live_until("2025-01-02")
    meter.command("void", "--id", event, *REASON)
    return meter


def close(meter, month):
    between = ("--from", f"2025-{month:02}-01", "--to", f"2025-{month + 1:02}-01")
    return meter.ask("close", *between, "--name", f"m{month}")


@pytest.mark.release
@cases_in_ci(1)
def test_an_old_void_does_not_make_close_read_all_since(meter, monkeypatch):
    read, fetch = Counter(), SimulatedConsumer._fetch

    def counting(consumer, most):
        messages = fetch(consumer, most)
        read.update((month, message.topic()) for message in messages if message.error() is None)
        return messages

    for month in range(1, 12):
        meter.live_until(f"2025-{month + 1:02}-03")
        with monkeypatch.context() as patch:
            patch.setattr(SimulatedConsumer, "_fetch", counting)
            patch.setattr("surecount.history.cuts.closed_until._LAST_OUTPUTS", 4)
            assert close(meter, month)["audit"]["unproven"] == []

    for topic in ("shop.in", "shop.clean", "shop.results"):
        # With so few records, one early month alone may be a fifth below the others.
        assert read[11, topic] <= 1.2 * max(read[month, topic] for month in (3, 4, 5)), read
    assert read[11, "shop.in"]


def test_a_copy_that_passes_after_several_closes_is_still_taken_out(meter, monkeypatch):
    for month in (1, 2):
        meter.live_until(f"2025-{month + 1:02}-03")
        close(meter, month)
    admit = PagedIdLog.admit

    def passing(*arguments):
        admitted = admit(*arguments)
        admitted.duplicate[:] = False
        return admitted

    with monkeypatch.context() as patch:
        patch.setattr(PagedIdLog, "admit", passing)
        meter.send(5, id="e0")

    assert len(meter.ask("void", "--settle")["entries"][0]["taken"]) == 1
