"""The command ``surecount void``."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.status import Status

from surecount._util.without_pandas import without_pandas
from surecount._util.wording import amount, plural
from surecount.cli.clocks import Clocks
from surecount.cli.console import (
    AsJson,
    Directory,
    FlinkUrl,
    PipelineFile,
    Trimmed,
    err,
    out,
    parsed_option,
    print_json,
    table,
)
from surecount.cli.notes import print_note, print_wrapped_note
from surecount.cluster.flink.code import check_decode
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.history.ledger import history
from surecount.history.outputs.parsing import to_json
from surecount.history.periods.bounds import optional_range
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.refusals import COPIES, NOT_FOUND, RECORDS_GONE
from surecount.operate.amend.void import Plan, Voiding
from surecount.operate.amend.void_request import id_text, origin_text, read_ids, request
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import flink_url, with_past

_ROWS = 10
_ADD_YES = "add --yes, or --dry-run to see the plan only"


def void(
    pipeline: PipelineFile,
    ids: Annotated[
        list[str] | None,
        typer.Option(
            "--id", metavar="ID", help="Void this event; an id of several fields is a JSON array. Repeatable."
        ),
    ] = None,
    ids_from: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Void the events in this file, one id on each line.")
    ] = None,
    origins: Annotated[
        list[str] | None,
        typer.Option("--origin", metavar="TOPIC:PARTITION:OFFSET", help="Void this record's event. Repeatable."),
    ] = None,
    reason: Annotated[str, typer.Option(metavar="TEXT", help="Say why; each adjustment has this text.")] = "",
    settle: Annotated[
        bool, typer.Option("--settle", help="Void nothing new: only complete what earlier voids have left.")
    ] = False,
    wait: Annotated[str, typer.Option(help="Wait for unsettled windows that close within this time, or 0.")] = "1 min",
    accept: Annotated[
        list[str] | None,
        typer.Option(metavar="CODE", help=f"Void despite {NOT_FOUND} or {RECORDS_GONE}, or the {COPIES} of a close."),
    ] = None,
    timeout: Annotated[str, typer.Option(help="Wait this long for the running jobs to catch up.")] = "2 min",
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only print the plan.")] = False,
    as_json: AsJson = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    since: Annotated[
        str | None, typer.Option("--from", metavar="TIME", help="Look for the ids among events from this time on.")
    ] = None,
    until: Annotated[
        str | None, typer.Option("--to", metavar="TIME", help="Look for the ids among events before this time first.")
    ] = None,
    zone: Annotated[
        str | None, typer.Option("--zone", metavar="ZONE", help="Read times in this zone; default: the aggregates'.")
    ] = None,
) -> None:
    """Take events out of the counts, and keep them in the books.

    A void is final: a copy that comes later stays void. The plan is shown first.

    If the command is killed, run it again: the numbers change once.
    """
    loaded = opening.load(pipeline, directory, flink)
    check_decode(pipeline, loaded)
    loaded = with_past(loaded, directory, flink, print_wrapped_note)
    wait_s, timeout_s = _seconds("--wait", wait), _seconds("--timeout", timeout)
    if settle and (ids or ids_from or origins or reason or accept or since or until):
        raise SurecountError("--settle takes no events and no reason", "leave out --settle: every void also settles")
    given = [*(ids or ()), *(read_ids(ids_from) if ids_from else ())]
    asked = (
        None
        if settle
        else request(loaded, given, origins or (), reason, accept or (), optional_range(loaded, since, until, zone))
    )
    # Settling only completes what somebody has confirmed, so a timer may run it.
    asks = not (yes or dry_run or settle)
    if asks and (as_json or not sys.stdin.isatty()):
        raise SurecountError(
            "--json cannot ask for confirmation" if as_json else "there is no terminal to ask", _ADD_YES
        )
    cluster = Flink(flink_url(directory, flink))
    with err.status("asking Flink") as status, nullcontext() if loaded.source.functions else without_pandas():
        terminal = _Terminal(loaded, status, is_quiet=as_json, asks=asks)
        voiding = Voiding(
            loaded, cluster, history(loaded, cluster), timeout_s, dry_run, on_note=print_note,
            on_plan=terminal.plan, on_status=status.update, on_progress=terminal.progress,
        )  # fmt: skip
        done = voiding.settle(wait_s) if asked is None else voiding.void(asked, wait_s)
    if as_json:
        print_json(done.to_dict(loaded))
        return
    if done.already:
        out.print(f"{plural(done.already, 'events were')} void already")
    if dry_run or not done.plans:
        out.print("dry run: nothing was written" if done.plans else "nothing to change")
        return
    for entry in done.entries:
        out.print(f"{entry.id}: wrote {plural(entry.adjustments.records, 'adjustments')}")


def _seconds(option: str, text: str) -> float:
    return 0.0 if text == "0" else parsed_option(option, config.parse_duration, text) / 1000


@dataclass
class _Terminal:
    """Shows progress and notes on standard error, and plans on standard output."""

    pipeline: Pipeline
    status: Status
    is_quiet: bool
    asks: bool

    def progress(self, read: int, total: int) -> None:
        self.status.update(f"reading records: {plural(read, 'offsets', of=total)}")

    def plan(self, plan: Plan) -> None:
        self.status.stop()
        if not self.is_quiet:
            self._print(plan)
        if self.asks:
            typer.confirm("a void cannot be undone; continue?", abort=True)
            self.asks = False  # a later plan is for the same events
        self.status.start()

    def _print(self, plan: Plan) -> None:
        for line in _summary(self.pipeline, plan):
            out.print(line, soft_wrap=True)
        clocks = Clocks.of(self.pipeline)
        rows = table("aggregate", "start", "key", "change")
        rows.columns[1].no_wrap = True
        for one in plan.adjustments()[:_ROWS]:
            start = clocks.local(one["start"], one["aggregate"])
            rows.add_row(one["aggregate"], start, to_json(one["key"]).decode(), change_text(one))
        if plan.changes:
            out.print(Trimmed(rows))
        if len(plan.changes) > _ROWS:
            out.print(f"and {len(plan.changes) - _ROWS:,} more; --json lists all")
        for name in plan.periods:
            out.print(f"the closed period {name} stays as it is, and lists this among its adjustments", soft_wrap=True)


def change_text(adjustment: Mapping[str, Any]) -> str:
    """Describe an adjustment of a plan. Sums have a sign, since voiding a credit raises them."""
    sums = (f"{name} {amount(value, signed=True)}" for name, value in adjustment["sum"].items())
    changes = [f"count {adjustment['count']:,}", *sums] if adjustment["count"] else ["settled"]
    marks = [mark for mark in ("open", "unsettled") if adjustment[mark]]
    return ", ".join(changes) + (f" ({', '.join(marks)})" if marks else "")


def _summary(pipeline: Pipeline, plan: Plan) -> Iterator[str]:
    entry, targets = plan.entry, plan.targets
    if named := [*map(id_text, entry.ids), *(origin_text(pipeline, origin) for origin in entry.origins)]:
        listed = ", ".join(named[:3]) + (", …" if len(named) > 3 else "")
        counting = len(entry.taken) - targets.slipped
        yield f"void {plural(len(named), 'events')} ({listed}): take {plural(counting, 'records')} out of the counts"
    else:
        yield entry.reason
    if targets.unknown:
        yield f"no record has {len(targets.unknown):,} of these ids yet"
    if targets.slipped:
        yield f"take out {plural(targets.slipped, 'late records')} of earlier voids"
