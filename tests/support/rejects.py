"""A record of the rejects topic."""

from __future__ import annotations

from surecount.fates.rejects.reading import Reject


def reject(job: str = "shop.ingest", *, own: tuple[tuple[str, bytes | None], ...] = (), **changes: str) -> Reject:
    """Return a reject of a job. ``own`` are the producer's headers, ``changes`` are to headers that the job adds."""
    added = {
        "pathway": "web", "topic": "raw", "partition": "3", "offset": "70", "timestamp": "1769860799123",
        "reason": "missing_field", "detail": "'k' is missing", "version": "1.0", "job": job, **changes,
    }  # fmt: skip
    headers = [(f"surecount.{name}", text.encode()) for name, text in added.items() if text]
    return Reject(1, 12, 1_769_860_800_000, b"key", b"value", (*own, *headers))
