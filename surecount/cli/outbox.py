"""The commands ``surecount outbox take``, ``ack`` and ``list``."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Annotated, Any

import typer

from surecount._util import clock
from surecount._util.foreign_text import visible
from surecount._util.spreadsheet import Cell
from surecount._util.wording import plural
from surecount.answers.outbox import periods
from surecount.answers.outbox.items import OutboxItem
from surecount.answers.outbox.periods import PeriodComparison
from surecount.answers.outbox.reader import Outbox
from surecount.answers.outbox.state import ReaderState
from surecount.answers.outbox.topic import read_states
from surecount.answers.view import places
from surecount.answers.view.spans import local_time
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, print_json, with_rest_tls
from surecount.cli.notes import print_note
from surecount.cli.rows import print_csv, print_table
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.history.journal.reading import read_journal
from surecount.history.outputs.values import format_ms
from surecount.history.periods.stored import period_in
from surecount.model import config
from surecount.operate.doctor.formatting import rough_duration
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.query_notes import as_counted

app = typer.Typer(no_args_is_help=True)

Aggregate = Annotated[str, typer.Argument(metavar="AGGREGATE", help="Use the outbox of this aggregate.")]
Reader = Annotated[str, typer.Option(metavar="NAME", help="Use the outbox of this reader, such as stripe.")]


@app.command()
@with_rest_tls
def take(
    pipeline: PipelineFile,
    aggregate: Aggregate,
    reader: Reader,
    since: Annotated[
        str | None, typer.Option("--from", metavar="TIME", help="Let a new reader begin with the window of this time.")
    ] = None,
    as_json: AsJson = False,
    as_csv: Annotated[bool, typer.Option("--csv", help="Print CSV for spreadsheets.")] = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """Print a reader's unacknowledged batch, or else a new one.

    A batch has an item for each key and window whose total has changed since the reader was last told.

    A new reader begins after the last closed period, or else at the oldest open window.

    It exits with 1 if the view is behind the reader, or if their rows cannot be compared.
    """
    if as_json and as_csv:
        raise SurecountError("--json and --csv: two formats", "choose one")
    written = places.located(opening.load(pipeline, directory, flink, needs_generation=False), pipeline)
    loaded = as_counted(written, places.find(directory, pipeline), flink)
    with closing(Outbox(loaded, aggregate, reader, print_note)) as outbox:
        with err.status("comparing the totals with what the reader was told"):
            state = outbox.take(since)
        if as_json:
            _print_json(state, outbox.pending())
            return
        # The aggregate may have lost a sum since the batch was made.
        first, known = next(outbox.pending(), None), loaded.spec().by_name
        sums = [*first.sum] if first else [field.name for field in known[aggregate].sums]
        if as_csv:
            _print_csv(state, sums, outbox.pending())
        elif state.pending:
            _print_table(state, sums, outbox.pending())
    sys.stdout.flush()  # in a shared pipe, this stays the last line
    err.print(_next_step(pipeline, state), soft_wrap=True, markup=False)


def _next_step(file: Path, state: ReaderState) -> str:
    if not state.pending:
        return f"nothing has changed for {state.reader}"
    command = f"surecount outbox ack {shlex.quote(str(file))} {state.aggregate} --reader {state.reader} {state.batch}"
    return f"{plural(state.pending, 'items')}; when the batch is passed on, run: {command}"


def _print_json(state: ReaderState, items: Iterator[OutboxItem]) -> None:
    """A line for each item, so that a large batch is never in memory at once."""
    head = {"aggregate": state.aggregate, "reader": state.reader, "batch": state.batch if state.pending else None}
    sys.stdout.write(json.dumps(head).removesuffix("}") + ', "items": [')
    for number, item in enumerate(items):
        sys.stdout.write(("," if number else "") + f"\n  {json.dumps(item.to_dict())}")
    sys.stdout.write("\n]}\n")


def _print_csv(state: ReaderState, sums: Sequence[str], items: Iterator[OutboxItem]) -> None:
    keys, numbers = [f"key.{name}" for name, _ in state.shape["key"]], ["count", *(f"sum.{name}" for name in sums)]
    totals = [f"{side}.{name}" for side in ("before", "after") for name in numbers]

    def cells(item: OutboxItem) -> list[Cell]:
        amounts = [cell for total in (item.to_dict(), item.before, item.after) for cell in _numbers(total, sums)]
        return [item.id, item.start, item.end, *item.key.values(), *amounts, item.period, item.taken_at, item.batch]

    print_csv(["id", "start", "end", *keys, *numbers, *totals, "period", "taken_at", "batch"], map(cells, items))


def _print_table(state: ReaderState, sums: Sequence[str], items: Iterator[OutboxItem]) -> None:
    rows = [
        [item.id, _local(state, item.start), *item.key.values(), item.period or "-", *_numbers(item.to_dict(), sums)]
        for item in items
    ]
    print_table(["id", "start", *(name for name, _ in state.shape["key"]), "period"], ["count", *sums], rows)


def _numbers(total: dict[str, Any], sums: Sequence[str]) -> list[Cell]:
    return [total["count"], *map(total["sum"].get, sums)]


def _local(state: ReaderState, time: str) -> str:
    return local_time(time, state.shape["window"]["zone"])


@app.command()
def ack(
    pipeline: PipelineFile,
    aggregate: Aggregate,
    batch: Annotated[str, typer.Argument(metavar="BATCH", help="Acknowledge the batch with this id.")],
    reader: Reader,
    as_json: AsJson = False,
) -> None:
    """Acknowledge a batch, so that `take` makes the next one.

    Repeating it is harmless.
    """
    with closing(Outbox(config.load(pipeline), aggregate, reader, print_note)) as outbox:
        items = outbox.acknowledge(batch)
    if as_json:
        print_json({"batch": batch, "acknowledged": items})
    else:
        out.print(f"acknowledged {plural(items, 'items')}" if items else "this batch was acknowledged before")


@app.command("list")
def list_(
    pipeline: PipelineFile,
    period: Annotated[
        str | None, typer.Option(metavar="NAME", help="Compare what was acknowledged with this closed period.")
    ] = None,
    reader: Annotated[str | None, typer.Option(metavar="NAME", help="Take only the readers of this name.")] = None,
    as_json: AsJson = False,
) -> None:
    """List the readers, and the age of what they have not acknowledged.

    With --period, it exits with 1 unless the readers have acknowledged just the statement and its adjustments.
    """
    loaded = places.located(opening.load(pipeline), pipeline)
    states = [state for state in read_states(loaded) if reader in (None, state.reader)]
    if reader is not None and not states:
        raise SurecountError(f"{loaded.name} has no reader {reader!r}", "leave --reader out to see all")
    compared: dict[str, PeriodComparison] = {}
    if period is not None:
        close = period_in(read_journal(loaded), loaded.name, period)
        with err.status(f"comparing with {period}"):
            compared = {one.name: periods.compare(loaded, close, one) for one in states if periods.concerns(close, one)}
    if as_json:
        print_json([_to_dict(state, period, compared.get(state.name)) for state in states])
    elif not states:
        out.print(f"{loaded.name} has no reader; `surecount outbox take` begins one", soft_wrap=True)
    else:
        heads = ["aggregate", "reader", "from", "view as of", "waiting for"]
        print_table(heads, ["unacknowledged"], [*map(_cells, states)])
        for state in states:
            if state.name in compared:
                _print_comparison(state, str(period), compared[state.name])
    if period is not None and not compared:
        raise SurecountError(f"no reader was told of the windows of period {period}", exit_code=1)
    if not all(comparison.is_equal for comparison in compared.values()):
        raise typer.Exit(1)


def _cells(state: ReaderState) -> list[Cell]:
    def age(ms: int) -> str:
        return rough_duration(max(0, clock.now_ms() - ms))

    compared = f"{age(state.compared_ms)} ago" if state.compared_ms else "-"
    waiting = age(state.batch_ms) if state.pending else "-"
    return [state.aggregate, state.reader, _local(state, state.since), compared, waiting, state.pending]


def _to_dict(state: ReaderState, period: str | None, comparison: PeriodComparison | None) -> dict[str, Any]:
    content: dict[str, Any] = {
        "aggregate": state.aggregate,
        "reader": state.reader,
        "from": state.since,
        "complete_until": format_ms(state.compared_ms) if state.compared_ms else None,
        "unacknowledged": state.pending,
        "batch": state.batch if state.pending else None,
        "taken_at": format_ms(state.batch_ms) if state.pending else None,
        "age_s": max(0, clock.now_ms() - state.batch_ms) / 1000 if state.pending else None,
    }
    if period is not None:
        content["period"] = comparison and {"name": period, "equal": comparison.is_equal, **comparison._asdict()}
    return content


def _print_comparison(state: ReaderState, period: str, comparison: PeriodComparison) -> None:
    who, rows = f"{state.reader} of {state.aggregate}", plural(comparison.rows, "rows")
    if comparison.is_equal:
        out.print(f"{who} has acknowledged {period} with its adjustments: {rows}", style="green", soft_wrap=True)
    if comparison.doubt:
        out.print(f"{who} cannot be compared with {period}: {comparison.doubt}", style="red", soft_wrap=True)
    if not comparison.differing:
        return
    out.print(f"{who} differs from {period} in {comparison.differing:,} of {rows}:", style="red", soft_wrap=True)
    for row in comparison.examples:
        sides = []
        for side in ("told", "period"):
            numbers = {"count": row[side]["count"], **row[side]["sum"]}
            sides.append(f"{side}: " + ", ".join(f"{name} {value}" for name, value in numbers.items()))
        line = f"  {_local(state, row['start'])} {json.dumps(row['key'], ensure_ascii=False)}: {'; '.join(sides)}"
        out.print(visible(line), soft_wrap=True, markup=False)
    out.print(
        "  → let the reader take and acknowledge a batch; if rows still differ, settle them in your billing system"
    )
