"""The command ``surecount recount``."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Annotated, Any

import typer

from surecount._util.wording import amount, plural
from surecount.cli.clocks import Clocks
from surecount.cli.console import (
    AsJson,
    Bar,
    Directory,
    FlinkUrl,
    PipelineFile,
    Trimmed,
    out,
    parsed_option,
    print_json,
    progress,
    table,
)
from surecount.cli.notes import print_note
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.history.outputs.measures import ADDITIVE
from surecount.history.outputs.parsing import to_json
from surecount.history.outputs.totals import Total
from surecount.model import config
from surecount.model.measure_traits import TRAITS
from surecount.operate.amend import recount as recounting
from surecount.operate.amend.recount import Observer, Options, Recounted
from surecount.operate.amend.recount_differences import Difference
from surecount.operate.amend.recount_plan import Plan
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import find_cluster

_ROWS = 10
_ADD_YES = "add --yes, or --dry-run to see the differences only"


def recount(
    pipeline: PipelineFile,
    since: Annotated[str, typer.Option("--from", metavar="TIME", help="Recount events from this time on.")],
    until: Annotated[str, typer.Option("--to", metavar="TIME", help="Recount events before this time.")],
    reason: Annotated[str, typer.Option(metavar="TEXT", help="Say why; each adjustment has this text.")],
    aggregate: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="Recount only this aggregate. Repeatable.")
    ] = None,
    zone: Annotated[
        str | None, typer.Option("--zone", metavar="ZONE", help="Read times in this zone; default: the aggregate's.")
    ] = None,
    parallelism: Annotated[int, typer.Option(min=1, help="Use this many free slots for the job.")] = 1,
    trust_timestamps: Annotated[
        bool, typer.Option("--trust-timestamps", help="Take deleted records to be older than the first that remain.")
    ] = False,
    accept: Annotated[
        list[str] | None,
        typer.Option(metavar="CODE", help="Let records move: takes_out or revives. Repeatable."),
    ] = None,
    timeout: Annotated[str, typer.Option(help="Wait this long for the running jobs to catch up.")] = "2 min",
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Count and compare, but write nothing.")] = False,
    as_json: AsJson = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """Count windows again, and write the differences as adjustments.

    It takes in backfills, and fills the past after an upgrade. The plan and the differences are shown first.

    Windows that the bounds cut are taken whole. If the command is killed, run it again: the numbers change once.
    """
    loaded = opening.load(pipeline, directory, flink)
    timeout_s = parsed_option("--timeout", config.parse_duration, timeout) / 1000
    options = Options(
        since,
        until,
        reason,
        aggregate or (),
        zone,
        dry_run,
        trust_timestamps,
        parallelism,
        timeout_s,
        lists_all=as_json,
        accept=accept or (),
    )
    recounting.check_options(loaded, options)
    if as_json and not (yes or dry_run):
        raise SurecountError("--json cannot ask for confirmation", _ADD_YES)
    cluster, environment = find_cluster(directory, flink)
    terminal = RecountTerminal(Clocks.of(loaded), is_quiet=as_json, asks=not yes)
    try:
        found = recounting.recount(loaded, pipeline, cluster, environment, options, terminal)
    finally:
        terminal.end_step()
    if as_json:
        print_json(found.to_dict())
    elif found.id:
        out.print(f"{found.id}: wrote {_adjustments(found.adjustments)}")
    else:
        out.print("dry run: nothing was written" if dry_run else "nothing to change")


class RecountTerminal(Observer):
    """Shows steps on standard error, and plan and differences on standard output."""

    def __init__(self, clocks: Clocks, *, is_quiet: bool, asks: bool) -> None:
        super().__init__(print_note)
        self._clocks, self._is_quiet, self._asks = clocks, is_quiet, asks
        self._shown = ExitStack()
        self._bar: Bar | None = None

    def end_step(self) -> None:
        self._shown.close()
        self._bar = None

    def step(self, text: str) -> None:
        self.end_step()
        self._bar = self._shown.enter_context(progress(text, None))

    def progress(self, done: int, total: int) -> None:
        if self._bar is not None:
            self._bar(done, total)

    def planned(self, plan: Plan) -> None:
        self.end_step()
        for line in () if self._is_quiet else _plan(plan, self._clocks):
            out.print(line, soft_wrap=True)
        super().planned(plan)

    def counted(self, found: Recounted) -> None:
        self.end_step()
        if not self._is_quiet:
            _print_differences(found, self._clocks)

    def confirm(self, found: Recounted) -> None:
        if not self._asks:
            return
        if not sys.stdin.isatty():
            raise SurecountError("there is no terminal to ask for confirmation; nothing was written", _ADD_YES)
        typer.confirm(f"write {_adjustments(found.adjustments)}?", abort=True)


def _adjustments(number: int) -> str:
    if not number:
        return "an entry in the journal, and no adjustment"
    return plural(number, "adjustments")


def _plan(plan: Plan, clocks: Clocks) -> Iterator[str]:
    yield from (f"recount {clocks.named(span)}" for span in plan.closed)
    yield from (f"recount {clocks.named(span)}, still open: `close` settles these windows" for span in plan.open)
    yield from (f"leave {clocks.named(span)}: these windows are still open" for span in plan.left_open)
    yield from (f"read {plural(number, 'offsets')} of {topic}" for topic, number in plan.offsets().items())


def _print_differences(found: Recounted, clocks: Clocks) -> None:
    if (tally := found.tally) is not None:
        accounts = {name: getattr(tally, name) for name in ("rejected", "filtered", "void", "replayed")}
        others = f", {plural(tally.duplicates, 'duplicates')}" if tally.duplicates else ""
        others += "".join(f", {number:,} {name}" for name, number in accounts.items() if number)
        out.print(f"{plural(tally.records, 'records')}: {tally.counted:,} accepted{others}", soft_wrap=True)
    for line in found.moves.lines(clocks.zone()):
        out.print(line, soft_wrap=True)
    for name, changes in found.comparison.aggregates.items():
        number = changes.moved
        summary = plural(number, "rows differ", of=changes.compared) + (f"; {signed(changes.change)}" if number else "")
        marks = changes.adjustments - number
        only_marks = f"; {plural(marks, 'rows')} with another mark" if marks else ""
        out.print(f"{name}: {summary}{only_marks}", soft_wrap=True)
        if number:
            rows = table("start", "key", "change")
            rows.columns[0].no_wrap = True
            for row in [row for row in changes.first if row.has_moved][:_ROWS]:
                rows.add_row(clocks.at(row.cell.start, name), row.cell.key.decode(), ", ".join(_changes(row)))
            out.print(Trimmed(rows))
        if number > _ROWS:
            out.print(f"and {number - _ROWS:,} more")


def signed(change: Total) -> str:
    """How far the count and each sum move."""
    sums = [f"{name} {amount(value, signed=True)}" for name, value in change.differences()["sum"].items()]
    return ", ".join([f"count {change.count:+,}", *sums])


def _changes(row: Difference) -> Iterator[str]:
    before, after = row.before.members(), row.after.members()
    if row.before.count != row.after.count:
        yield f"count {row.before.count:,} → {row.after.count:,}"
    for kind, name in row.after.values:
        old, new = (one.get(kind, {}).get(name) for one in (before, after))
        if old != new and (kind in ADDITIVE or not row.is_open):
            yield f"{kind} {name} {_text(kind, old)} → {_text(kind, new)}"
    if row.is_open:
        yield "still open"
    elif row.before.is_marked:
        yield "now complete"


def _text(kind: Any, value: Any) -> str:
    if isinstance(value, dict):
        return f"{amount(value['sum'])}/{value['count']:,}"
    is_number = type(value) is int or (value is not None and TRAITS[kind].needs_numbers)
    return amount(value) if is_number else to_json(value).decode()
