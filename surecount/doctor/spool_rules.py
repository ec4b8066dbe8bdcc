"""The rule about spools."""

from __future__ import annotations

from collections.abc import Iterator

from surecount.doctor.facts import Facts, require
from surecount.doctor.findings import Finding
from surecount.doctor.formatting import rough_duration

_SILENT_MS = 300_000


def spools(facts: Facts) -> Iterator[Finding]:
    """A spool that had events left goes on sending, and has lost none."""
    found = require(facts.spools)
    for one in found:
        silent_ms, left = facts.now_ms - one.at_ms, one.end - one.position
        if left > 0 and silent_ms > _SILENT_MS:
            yield Finding(
                "warn",
                f"spool {one.spool} has sent nothing for {rough_duration(silent_ms)}, and had {left:,} events left",
            )
        elif one.lost:
            yield Finding("warn", f"spool {one.spool} has lost up to {one.lost:,} events that were damaged on its disk")
        else:
            aside = f", {one.aside:,} put aside" if one.aside else ""
            yield Finding("ok", f"spool {one.spool} has sent {one.position - one.aside:,} events{aside}")
    if not found:
        yield Finding("ok", "no spool sends to the pipeline")
