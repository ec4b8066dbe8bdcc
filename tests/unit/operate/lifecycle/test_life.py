"""What errors say about the state of jobs. tests/stories/test_lifecycle.py stops and starts them."""

from __future__ import annotations

import pytest

from surecount.cluster.flink.run_ledger import TakenError
from surecount.cluster.flink.steps import noted
from surecount.errors import SurecountError
from surecount.operate.lifecycle.life import Troubles
from tests.support.healthy_pipeline import RELAYED

RELAY, INGEST, AGGREGATE = RELAYED.jobs


def test_the_error_of_a_relay_waits_until_the_other_jobs_are_started() -> None:
    troubles = Troubles()
    troubles.check([])
    with troubles.of(RELAY):
        raise SurecountError("west does not answer", "wait")
    with pytest.raises(SurecountError, match="no slots"), troubles.of(AGGREGATE):
        raise SurecountError("no slots")
    with pytest.raises(SurecountError) as caught:
        troubles.check([INGEST])
    assert (str(caught.value), caught.value.exit_code) == ("west does not answer\nshop.ingest was started\n  → wait", 1)


def test_an_error_keeps_its_class_when_the_state_is_added() -> None:
    """An upgrade decides by the class whether it may roll back."""
    with pytest.raises(TakenError, match=r"^taken\nshop is stopped"), noted("shop is stopped"):
        raise TakenError("taken")
