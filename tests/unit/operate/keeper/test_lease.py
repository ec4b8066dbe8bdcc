"""One process at a time holds the lease of a folder."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from surecount._util import clock
from surecount.cluster.flink.storage import Folder
from surecount.operate.keeper.lease import SILENCE_S, Lease


class Sleeper(clock.Clock):
    """Time passes at once, and ``meanwhile`` runs at each sleep."""

    now_s = 0.0

    def meanwhile(self):
        pass

    def monotonic(self):
        return self.now_s

    def sleep(self, seconds):
        self.now_s += seconds
        self.meanwhile()


@pytest.fixture
def time(monkeypatch):
    monkeypatch.setattr(clock, "in_use", Sleeper())
    return clock.in_use


@pytest.fixture
def folder(tmp_path):
    return Folder((tmp_path / "leases").as_uri())


def taken(folder, told=None):
    lease = Lease(folder)
    lease.take((told if told is not None else []).append)
    return lease


def test_a_released_lease_is_taken_at_once(folder, time):
    taken(folder).release()
    taken(folder)
    assert time.now_s == 0
    assert len(folder.files()) == 1


def test_a_holder_keeps_it_for_as_long_as_it_renews(folder, time):
    first, told = taken(folder), []
    time.meanwhile = lambda: time.now_s < 60 and first.renew()
    second = taken(folder, told)
    assert 59 + SILENCE_S < time.now_s < 62 + SILENCE_S
    [holder] = told
    assert holder.startswith(f"process {os.getpid()} on ")

    first.renew()
    first.release()
    second.renew()
    assert (first.is_lost, second.is_lost) == (True, False)
    assert len(folder.files()) == 1


def test_of_several_that_begin_at_once_one_gets_it(folder):
    class WaitsError(Exception):
        pass

    def give_up(_):
        raise WaitsError

    with ThreadPoolExecutor(8) as pool:
        attempts = [pool.submit(Lease(folder).take, give_up) for _ in range(8)]
    assert sorted(type(attempt.exception()).__name__ for attempt in attempts) == ["NoneType", *["WaitsError"] * 7]


def test_the_lease_of_a_process_that_has_died_on_this_machine_is_taken_at_once(folder, time):
    program = "import os, sys; from surecount.operate.keeper.lease import *; Lease(Folder(sys.argv[1])).take(print)"
    assert subprocess.call([sys.executable, "-c", f"{program}; os.kill(os.getpid(), 9)", folder.uri]) == -9
    taken(folder)
    assert time.now_s == 0


def test_a_free_lock_says_nothing_about_a_holder_on_another_machine(folder, time):
    folder.write("000000001.json", b'{"host": "other", "pid": 1, "lock": "another kernel 1 2", "sign": "a"}')
    taken(folder)
    assert time.now_s > SILENCE_S
