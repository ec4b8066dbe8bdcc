"""Generate ``docs/internals/stored-formats.md`` from the version constants in the code."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path
from typing import NamedTuple

PAGE = Path(__file__).parent / "internals" / "stored-formats.md"
_HEAD = """# Stored formats

Each format that surecount stores has a version. This release reads all versions up to the one in this table. It may
write a lower one, if that can hold the data. Data without a marker has version 1.

| format | marker | newest version |
|---|---|---|
"""
_FOOT = """
Results, corrections, adjustments and running totals have no marker. Rejects, clean records and duplicates name the
release that wrote them, in the header `surecount.version`. In snapshots, the facts of sources and sinks follow the
connector's own state, after a byte with their version, 1.

- **A newer version is refused,** with an error that names it. A view lists a newer result as missing, and the audit
  reports it as malformed.
- **Settings in the run ledger** are read without today's ranges, so a changed limit cannot lock a pipeline out.
- **If a file cannot be read,** restore it, or use the version that wrote it. You never have to delete data.
"""


class Format(NamedTuple):
    """A stored format. Its version is ``constant`` in ``module``, or else the highest constant named ``*VERSION``."""

    name: str
    marker: str
    module: str
    constant: str | None = None

    def version(self) -> int:
        constants = vars(import_module(f"surecount.{self.module}"))
        if self.constant:
            return int(constants[self.constant])
        return max(value for name, value in constants.items() if name.endswith("VERSION") and isinstance(value, int))


_MEMBER = "`version`"
FORMATS = (
    Format("Flink state of windows", "in each window log", "engine.windowing.window_state", "VERSION"),
    Format("rules in Flink's state", "`v` in each bucket", "model.state_rules"),
    Format("partials in Flink's state", "in each partial", "engine.windowing.partials"),
    Format("Flink state of event ids", "in each id log", "engine.dedup.id_migration"),
    Format("run ledger", f"{_MEMBER} in each file", "cluster.flink.run_ledger"),
    Format("a service's note on what it has followed", _MEMBER, "operate.lifecycle.what_runs"),
    Format("notes on compaction, in the run ledger", f"{_MEMBER} in each file", "history.evidence.input.compaction"),
    Format("backup", f"{_MEMBER} in `backup.json`", "operate.lifecycle.backup"),
    Format("[entry of the journal](journal.md#an-entry)", _MEMBER, "history.journal.entries"),
    Format("[statement](../contracts/statement.md)", f"{_MEMBER} in its first line", "history.periods.statement"),
    Format("note of the first run", _MEMBER, "history.evidence.input.cut_start"),
    Format("note of a removal", _MEMBER, "history.journal.removals"),
    Format("[list of dropped records](../contracts/dropped.md)", "`v`", "history.dropped"),
    Format("[tables of the view](../contracts/tables.md)", f"{_MEMBER} in `_view`", "answers.view.migrations"),
    Format("report of a view", f"{_MEMBER} in its commit's metadata", "answers.view.reports"),
    Format("position of `publish`", f"{_MEMBER} in its commit's metadata", "answers.view.publishing.position"),
    Format("state and items of an outbox", f"{_MEMBER} in each reader's state", "answers.outbox.state"),
    Format("state of `audit --follow`", f"{_MEMBER} in its head", "audit.count.state"),
    Format("status of `audit --follow`", _MEMBER, "audit.count.state", "_STATUS_VERSION"),
    Format("ids and digests of `audit --follow`", f"{_MEMBER} in their heads", "audit.follow.shelf"),
    Format("manifest of [subtotals](subtotals.md)", _MEMBER, "audit.subtotals.manifest"),
    Format("count in subtotals", "part of each file's digest of the rules", "audit.subtotals.rules"),
    Format("timeline in subtotals", "`timeline` in each head", "audit.subtotals.timeline"),
    Format("landmarks of subtotals", f"{_MEMBER} in each file", "history.evidence.input.landmarks"),
    Format("notes of lost records", f"{_MEMBER} in each note", "history.evidence.input.noted"),
    Format("days of subtotals", "part of each file's name", "audit.subtotals.day_files"),
    Format("raw ids, beside subtotals", "part of each file's name", "audit.proofs.copies.raw_ids"),
    Format("notes of retries, beside subtotals", f"{_MEMBER} in each file", "audit.proofs.copies.retry_notes"),
    Format("spool folder", f"{_MEMBER} in `spool.json`, and in each segment", "feed.spool.folder"),
    Format("position of a spool", f"{_MEMBER} in its commit's metadata", "cluster.kafka.spool_positions"),
    Format("position of `send`", f"{_MEMBER} in its commit's metadata", "feed.send.lines"),
    Format("files that `send` has sent", f"{_MEMBER} in each note", "feed.send.sent_files"),
    Format("position of a replay", f"{_MEMBER} in its commit's metadata", "fates.rejects.replay"),
    Format("`stack.json` of a local stack", _MEMBER, "cluster.local.spec", "VERSION"),
    Format("`state.json` of a local stack", _MEMBER, "cluster.local.spec", "_OBSERVED_VERSION"),
)


def text() -> str:
    """Return the page."""
    rows = [f"| {stored.name} | {stored.marker} | {stored.version()} |\n" for stored in FORMATS]
    return f"{_HEAD}{''.join(rows)}{_FOOT}"
