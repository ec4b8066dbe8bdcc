"""The command ``surecount journal``."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from dataclasses import asdict
from typing import Annotated

import typer
from rich.text import Text

from surecount._util.foreign_text import visible
from surecount._util.wording import amount, plural
from surecount.cli.backup import folder_at
from surecount.cli.clocks import IN_UTC, Clocks
from surecount.cli.console import AsJson, PipelineFile, err, out, print_json
from surecount.history.journal.entries import (
    Close,
    Dismiss,
    Entry,
    MoveCounts,
    OfRejects,
    Rebuild,
    Recount,
    Void,
    to_dict,
)
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import read_journal
from surecount.history.periods.bounds import shown
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.recover_journal import restore_journal

_SHOWN = 5


def journal(
    pipeline: PipelineFile,
    restore: Annotated[
        str | None, typer.Option(metavar="BACKUP", help="First restore lost entries and statements from this backup.")
    ] = None,
    as_json: AsJson = False,
) -> None:
    """List recounts, voids, dismissals and closed periods: when, who, why and what.

    The oldest entry comes first. --json prints the entries in full, each with its id.
    """
    loaded = opening.load(pipeline)
    if restore is not None:
        with err.status("comparing the backup with Kafka"):
            restored = restore_journal(loaded, folder_at(restore))
        err.print(visible(f"restored {', '.join(restored)}") if restored else "nothing to restore", soft_wrap=True)
    with err.status("reading the journal"):
        found = read_journal(loaded)
    if as_json:
        print_json([{"id": entry.id, **to_dict(entry)} for entry in found.entries])
        return
    for number, entries in enumerate(found.ended, 1):
        out.print(f"books {number}, of a removed pipeline of this name:\n", style="bold")
        for line in lines(Journal(entries)):
            out.print(line, soft_wrap=True)
        out.print(f"\nbooks {number} end here; these entries decide no number any more\n", style="bold")
    for line in lines(found, Clocks.of(loaded)):
        out.print(line, soft_wrap=True)


def lines(log: Journal, clocks: Clocks = IN_UTC) -> Iterator[Text]:
    """Show each entry, with what it has left undone."""
    if not log.entries:
        yield Text("the journal has no entries; `surecount recount`, `void` and `close` write them")
    undone = [
        *((entry, f"still unsettled: {clocks.named(span)}") for entry, span in log.unsettled()),
        *((entry, f"left open, and not recounted since: {clocks.named(span)}") for entry, span in log.left_open()),
        *((entry, f"counted while open, and not settled: {clocks.named(span)}") for entry, span in log.counted_open()),
    ]
    for entry in log.entries:
        if entry.number > 1:
            yield Text()
        by = f" by {visible(entry.by)}" if entry.by else ""
        within = f", in generation {entry.generation}" if entry.generation > 1 else ""
        yield Text.assemble((entry.id, "bold"), f"  {clocks.at(entry.at - entry.at % 1000)}{by}{within}")
        yield from (Text(f"  {visible(line)}") for line in _described(entry, clocks))
        yield from (Text(f"  {visible(line)}", style="yellow") for of, line in undone if of is entry)


def _described(entry: Entry, clocks: Clocks) -> Iterator[str]:
    if isinstance(entry, Close):
        yield f"closed {entry.name}: {shown(entry.begin, entry.zone)} to {shown(entry.end, entry.zone)}"
        for name, totals in entry.totals.items():
            sums = "".join(f", sum of {field} {amount(value)}" for field, value in totals.get("sum", {}).items())
            yield f"{name}: {plural(totals.get('rows', 0), 'rows')}, count {totals.get('count', 0):,}{sums}"
        yield from [f"accepted: {', '.join(entry.accepted)}"] if entry.accepted else []
        yield f"digest: {entry.digest}"
        return
    if isinstance(entry, OfRejects):
        yield f"note: {entry.note}"
        done = {"dismiss": "dismissed", "withhold": "kept from replays", "replay": "replayed"}[entry.kind]
        yield from (f"{done}: {plural(count, 'rejects')}, {reason}" for reason, count in entry.counts.items())
        if isinstance(entry, Dismiss):
            yield from (f"{done}: the deleted rejects of {period}" for period in entry.deleted_of)
        return
    yield f"reason: {entry.reason}"
    if isinstance(entry, Rebuild):
        yield from _rebuilt(entry, clocks)
        return
    if isinstance(entry, Recount):
        yield from (f"recounted {clocks.named(span)}" for span in entry.spans)
        moved = {name: number for name, number in asdict(entry.moves or MoveCounts()).items() if name != "taken_in"}
        yield from (f"{plural(number, 'records')} {name}" for name, number in moved.items() if number)
        yield from [f"accepted: {', '.join(entry.consent)}"] if entry.consent else []
    else:
        yield from _voided(entry, clocks)
    counts = ", ".join(f"{name} {count:+,}" for name, count in entry.counts.items())
    yield plural(entry.adjustments.records, "adjustments") + (f"; counts: {counts}" if counts else "")


def _rebuilt(entry: Rebuild, clocks: Clocks) -> Iterator[str]:
    yield f"switched to generation {entry.generation}"
    for period in entry.restated:
        differing = sum(totals["rows"] for totals in period.totals.values())
        yield f"period {period.name}: {plural(differing, 'adjustments')}"
    if entry.lacks_until is not None:
        yield f"raw records were missing until {clocks.at(entry.lacks_until)}"
    if entry.not_found:
        yield f"void records that were not found: {_first_few(entry.not_found)}"


def _voided(void: Void, clocks: Clocks) -> Iterator[str]:
    if void.ids:
        yield f"void ids: {_first_few(one[0] if len(one) == 1 else _as_array(one) for one in void.ids)}"
    if void.origins:
        yield f"void origins: {_first_few(f'{o.pathway}/{o.topic}:{o.partition}:{o.offset}' for o in void.origins)}"
    if void.ends_ids_of:
        yield f"ends the void ids of generation {', '.join(map(str, void.ends_ids_of))}"
    yield f"took out {plural(len(void.taken), 'counted records')}"
    yield from (f"settled {clocks.named(span)}" for span in void.settled[:_SHOWN])
    if len(void.settled) > _SHOWN:
        yield f"settled {plural(len(void.settled) - _SHOWN, 'more ranges')}"


def _as_array(texts: tuple[str, ...]) -> str:
    return json.dumps(texts, ensure_ascii=False, separators=(",", ":"))


def _first_few(names: Iterable[str]) -> str:
    listed = [*names]
    return " ".join(listed[:_SHOWN]) + (f" and {len(listed) - _SHOWN:,} more" if len(listed) > _SHOWN else "")
