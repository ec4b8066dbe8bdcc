from __future__ import annotations

from pathlib import Path

import pytest

from surecount.config import Kafka
from surecount.kafka import admin, clients
from surecount.kafka.admin import Admin, NoBrokerError


def test_an_admin_client_ends_with_its_last_reference(monkeypatch: pytest.MonkeyPatch) -> None:
    """A process that runs for months asks Kafka every few seconds, and each client has four threads."""

    def threads() -> int:
        return len([*Path("/proc/self/task").iterdir()])

    monkeypatch.setattr(admin, "_FIRST_TIMEOUT_S", 0.1)
    monkeypatch.setattr(clients, "TIMEOUT_S", 0.1)
    before = threads()
    for _ in range(3):
        Admin(Kafka(bootstrap_servers="127.0.0.1:9"))
    with pytest.raises(NoBrokerError):
        Admin(Kafka(bootstrap_servers="127.0.0.1:9")).metadata()
    assert threads() <= before + 1
