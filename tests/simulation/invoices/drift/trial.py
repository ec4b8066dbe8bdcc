"""Scale the trial of new rules down to the few events of a history."""

from __future__ import annotations

from typing import Any

import pytest
from confluent_kafka import Message

from surecount.history.log import newest_records
from tests.simulation.invoices.drift.producers import BATCH


def shorten_trial(patch: pytest.MonkeyPatch) -> None:
    """The trial sees the newest 1,000 records. That is little of a real month, and would be all of a history."""

    def last_batch(*arguments: Any, **options: Any) -> list[Message]:
        records = sorted(newest_records(*arguments, **options), key=lambda record: record.timestamp()[1])
        return records[-BATCH:]

    patch.setattr("surecount.operate.lifecycle.new_rules.newest_records", last_batch)
