"""A server that is alive, but stays out of service, is killed. One that comes back in time is not."""

import signal
import subprocess

import psutil
import pytest

from surecount._util import clock
from surecount.cluster.container.watchdog import watch
from surecount.cluster.local.patience import OUTAGE_S, START_S


class SkippingClock(clock.Clock):
    now_s = 0.0

    def monotonic(self):
        return self.now_s

    def sleep(self, seconds):
        self.now_s += seconds


@pytest.mark.parametrize(
    ("in_service", "killed_at_s"),
    [
        ([], START_S),
        ([(0, 60)], 60 + OUTAGE_S),
        ([(900, 960)], 960 + OUTAGE_S),
        ([(0, 60), (150, 180), (270, 3_000)], 3_000 + OUTAGE_S),
    ],
    ids=["never starts", "hangs", "starts slowly", "has short outages first"],
)
def test_a_server_is_killed_only_after_a_long_outage(monkeypatch, in_service, killed_at_s):
    time = SkippingClock()
    monkeypatch.setattr(clock, "in_use", time)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as server:
        watch(psutil.Process(server.pid), lambda: any(start <= time.now_s < end for start, end in in_service))
        assert (server.wait(20), time.now_s) == (-signal.SIGKILL, killed_at_s)
