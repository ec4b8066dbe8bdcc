"""Passwords of a secured stack, and the clients of this process."""

from __future__ import annotations

import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AdminClient,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from surecount.cluster.kafka.security import for_librdkafka
from surecount.cluster.local.stack import Stack

_RENAMED_S = 0.2


def admin_of(stack: Stack) -> AdminClient:
    settings: dict[str, Any] = for_librdkafka(stack.kafka_as_admin)
    return AdminClient(settings)


def set_password(stack: Stack, user: str, secret: str) -> None:
    """Create a user or change the password."""
    scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
    admin = admin_of(stack)
    changed = admin.alter_user_scram_credentials([UserScramCredentialUpsertion(user, scram, secret.encode())])
    changed[user].result(10)


def kafka_threads() -> set[int]:
    """The ids of librdkafka's main threads in this process, one for each client. Only Linux lists them.

    A client without a broker keeps starting threads. Each has the name of its main thread until it first runs.
    """
    first = _named_like_main_threads()
    time.sleep(_RENAMED_S)
    return first & _named_like_main_threads()


def _named_like_main_threads() -> set[int]:
    found = set()
    for task in Path("/proc/self/task").glob("*"):
        with suppress(OSError):  # it has just ended
            if (task / "comm").read_text().strip() == "rdk:main":
                found.add(int(task.name))
    return found
