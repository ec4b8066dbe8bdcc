"""Records that a job rejected because it failed on them, through a bug, a user's function or a missing schema.

The audit accepts these rejects even if it finds the records valid, and names them in notes.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from surecount._util.wording import plural
from surecount.audit.outputs.rejects import Reject
from surecount.audit.records.reasons import (
    DECODE_FAILED,
    GIVEN_UP,
    INTERNAL_ERROR,
    INVALID_SCHEMA,
    OUT_OF_MEMORY,
    RECORD_TOO_LARGE,
    TRANSFORM_FAILED,
    UNKNOWN_SCHEMA,
)

RecordId = tuple[str, int, int]
"""Topic, partition and offset of an input record."""

NAMED = 5
_WHY = {
    RECORD_TOO_LARGE: "because of their size",
    INTERNAL_ERROR: "through a bug in surecount; "
    "`surecount rejects list --reason internal_error` shows which, "
    "`surecount rejects replay --reason internal_error` sends them again after an upgrade",
    DECODE_FAILED: "but the audit judges them otherwise; "
    "either source.decode has changed since, or it does not always return the same for a record",
    TRANSFORM_FAILED: "but the audit judges them otherwise; "
    "either source.transform has changed since, or it does not always return the same for a record",
    UNKNOWN_SCHEMA: "but the registry knows their schemas now; "
    "`surecount rejects replay --reason unknown_schema` sends them again",
    INVALID_SCHEMA: "but the audit judges them otherwise; if their schemas are complete now, "
    "`surecount rejects replay --reason invalid_schema` sends them again",
    OUT_OF_MEMORY: "because each needs more memory than performance.worker_memory allows; raise it, then run "
    "`surecount rejects replay --reason out_of_memory`",
}


def may_be_given_up(found: Sequence[Reject]) -> bool:
    """Whether a record has a single reject, which says that the aggregate job failed on it.

    The audit checks the size of a record itself.
    """
    return len(found) == 1 and found[0].reason in GIVEN_UP - {RECORD_TOO_LARGE}


def given_up_notes(given_up: Iterable[tuple[str, str, str | None]]) -> list[str]:
    """One note for each reason. ``given_up`` has the reason, the origin and the audit's own reason, if any."""
    by_reason: dict[str, list[str]] = {}
    for reason, origin, verdict in given_up:
        by_reason.setdefault(reason, []).append(
            f"{origin} (audit: {verdict})" if isinstance(verdict, str) else f"{origin} (audit: valid)"
        )
    return [
        f"{plural(len(names), 'records were')} rejected as {reason}, {_WHY[reason]}: {', '.join(names[:NAMED])}"
        + (", …" if len(names) > NAMED else "")
        for reason, names in sorted(by_reason.items())
    ]
