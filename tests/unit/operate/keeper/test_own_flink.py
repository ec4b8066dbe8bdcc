"""The one process kills its Flink only after one long outage."""

import pytest

from surecount._util import clock
from surecount.cluster.local import flink
from surecount.cluster.local.patience import LOOK_EVERY_S, OUTAGE_S
from surecount.cluster.local.storage import Storage
from surecount.operate.keeper.own_flink import OwnFlink
from tests.unit.cluster.container.test_watchdog import SkippingClock


@pytest.mark.parametrize("attempt_s", [0, 600])
def test_an_outage_before_an_attempt_does_not_add_to_one_after_it(tmp_path, monkeypatch, attempt_s):
    time, taskmanagers = SkippingClock(), set()
    monkeypatch.setattr(clock, "in_use", time)
    monkeypatch.setattr(flink, "registered_taskmanagers", lambda _: taskmanagers)
    monkeypatch.setattr(OwnFlink, "url", "")
    own = OwnFlink(tmp_path / "stack", Storage.of(str(tmp_path / "data")))
    assert not own.kill_if_stuck()

    taskmanagers.add("taskmanager-1")
    assert own.is_in_service()
    time.sleep(LOOK_EVERY_S + attempt_s)

    taskmanagers.clear()
    began_s = time.now_s
    while not own.kill_if_stuck():
        time.sleep(1)
    assert time.now_s - began_s == OUTAGE_S
