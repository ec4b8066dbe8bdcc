"""How a snapshot knows the state of sources and sinks: by their uids, and by the start that has written it."""

from __future__ import annotations

from argparse import Namespace
from uuid import uuid4


def with_recovery_number(uid: str, arguments: Namespace) -> str:
    """Return the uid of a source or sink. After a recovery from a backup, it ends with the recovery number.

    The source or sink then ignores offsets and transactions in the snapshot, which belong to topics that are gone.
    """
    return f"{uid}_{arguments.recovery_number}" if arguments.recovery_number else uid


def start_properties(arguments: Namespace) -> dict[str, str]:
    """Return the properties that tell a source or sink about this start of its job (``Start.java``)."""
    return {"surecount.start": uuid4().hex, "surecount.accepted": ",".join(arguments.accepted)}
