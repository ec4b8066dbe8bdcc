"""A stall of a job that has no output to lose."""

from contextlib import contextmanager
from unittest.mock import MagicMock

from surecount.operate.chaos import long_faults
from surecount.operate.chaos.long_faults import LongFaults


def test_a_stall_outlasts_the_timeout_although_each_commit_is_quicker(monkeypatch):
    frozen_s, begun = [], []

    @contextmanager
    def frozen(_):
        frozen_s.append(0)
        yield

    def sleep(seconds):
        frozen_s[-1] += seconds

    monkeypatch.setattr(long_faults, "frozen", frozen)
    monkeypatch.setattr(long_faults, "clock", MagicMock(sleep=sleep))
    monkeypatch.setattr(long_faults, "KafkaLog", MagicMock())
    monkeypatch.setattr(LongFaults, "_wait_for_output", lambda *_: {("clean", 0): 7})
    monkeypatch.setattr(LongFaults, "_held", lambda *_: {})
    faults = LongFaults(MagicMock(), MagicMock(), "job", "clean", timeout_s=20, output_every_s=5)

    assert not faults.stall(begun.append)
    assert frozen_s[-1] > faults.timeout_s
    assert len(begun) == 1
