"""Setting the offsets of a group ends, whatever the broker does."""

import threading
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from surecount.config import Kafka
from surecount.errors import SurecountError
from surecount.kafka import consumer_groups


def test_a_commit_that_is_never_answered_is_given_up(monkeypatch):
    thawed = threading.Event()
    frozen = SimpleNamespace(commit=lambda **_: thawed.wait(60) and [])
    monkeypatch.setattr(consumer_groups, "consumer_of", lambda *_: nullcontext(frozen))
    monkeypatch.setattr(consumer_groups, "COMMIT_S", 0.05)
    with pytest.raises(SurecountError, match="has not answered"):
        consumer_groups.commit(Kafka(), "group", {("topic", 0): 1})
    thawed.set()
