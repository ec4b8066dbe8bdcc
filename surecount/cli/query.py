"""The command ``surecount query``."""

from __future__ import annotations

import csv
import sys
from decimal import Decimal
from typing import Annotated, Any

import typer

from surecount import config
from surecount.cli.console import AsJson, PipelineFile, err, out, print_json, table
from surecount.doctor.formatting import rough_duration
from surecount.errors import SurecountError
from surecount.foreign_text import visible
from surecount.view import queries
from surecount.view.answers import FRESH_S, Answer, Answers
from surecount.view.queries import Query


def query(
    pipeline: PipelineFile,
    aggregate: Annotated[str, typer.Argument(metavar="AGGREGATE", help="Ask about this aggregate.")],
    key: Annotated[
        list[str] | None, typer.Option(metavar="FIELD=VALUE", help="Take only windows with this key. Repeatable.")
    ] = None,
    since: Annotated[
        str | None, typer.Option("--from", metavar="TIME", help="Take windows that start at this time or later.")
    ] = None,
    until: Annotated[
        str | None, typer.Option("--to", metavar="TIME", help="Take windows that start before this time.")
    ] = None,
    group_by: Annotated[
        list[str] | None,
        typer.Option(metavar="FIELD", help=f"Add up by key fields, or by {', '.join(queries.UNITS)}. Repeatable."),
    ] = None,
    order: Annotated[
        str | None, typer.Option(metavar="COLUMN", help="Sort by start, count or a sum; -count is the largest first.")
    ] = None,
    limit: Annotated[int, typer.Option(help="Show up to this many rows.")] = 100,
    after: Annotated[
        str | None, typer.Option(metavar="POSITION", help="Continue after the page that ended at this position.")
    ] = None,
    as_json: AsJson = False,
    as_csv: Annotated[bool, typer.Option("--csv", help="Print CSV for spreadsheets.")] = False,
) -> None:
    """Show counts and sums from the database of a view.

    They include corrections. Times are in UTC. While the primary database is down, the alternate one answers.
    """
    if as_json and as_csv:
        raise SurecountError("--json and --csv: two formats", "choose one")
    loaded = config.load(pipeline)
    asked = queries.parse(
        loaded, aggregate, key=key or (), since=since, until=until, group_by=group_by or (), order=order, limit=limit,
        after=after,
    )  # fmt: skip
    answer = Answers(loaded).ask(asked)
    if as_json:
        print_json(answer.to_dict())
        return
    columns = columns_of(asked)
    rows = [[_value(row, column) for column in columns.values()] for row in answer.rows]
    if as_csv:
        escape = visible if sys.stdout.isatty() else str
        writer = csv.writer(sys.stdout, lineterminator="\n")
        writer.writerows([[*columns], *([escape(v) if type(v) is str else v for v in row] for row in rows)])
    else:
        texts = [name for name, column in columns.items() if _is_text(column)]
        shown = table(*texts, numbers=[name for name in columns if name not in texts])
        for row in rows:
            shown.add_row(*map(_written, row, columns.values()))
        out.print(shown)
    err.print(current(answer), style="dim", soft_wrap=True)


def columns_of(query: Query) -> dict[str, str]:
    """The columns of an answer in their order: texts, then numbers."""
    known = queries.columns(query.aggregate)
    if query.is_grouped:
        grouped = {"start"} if query.span else set()
        left_out = {"start", "end", *(f"key.{field.path}" for field in query.aggregate.key)}
        left_out -= grouped | {f"key.{name}" for name in query.fields}
        known = {name: column for name, column in known.items() if column not in left_out}
    return dict(sorted(known.items(), key=lambda item: not _is_text(item[1])))


def _is_text(column: str) -> bool:
    return column in ("start", "end") or column.startswith("key.")


def _value(row: dict[str, Any], column: str) -> Any:
    kind, _, field = column.partition(".")
    return row[kind][field] if field else row[column]


def _written(value: Any, column: str) -> str:
    """Write a cell of a table: numbers with commas, exactly."""
    if value is None or _is_text(column) or type(value) is float:
        return "" if value is None else str(value)
    return f"{value:,}" if type(value) is int else f"{Decimal(value):,f}"


def current(answer: Answer) -> str:
    """Say how current an answer is."""
    as_of = answer.as_of
    parts = ["the database is being filled"]
    if as_of.complete_until:
        age = f", {rough_duration(as_of.behind_s * 1000)} ago" if as_of.behind_s > FRESH_S else ""
        parts = [f"complete until {as_of.complete_until}{age}"]
    if as_of.store != "primary":
        parts.append(f"from the {as_of.store} store")
    if as_of.kept_since:
        parts.append(f"windows until {as_of.kept_since} are deleted")
    if as_of.missing:
        parts.append(f"{as_of.missing:,} records are missing: see `surecount doctor`")
    if answer.next:
        parts.append(f"more rows: --after {answer.next}")
    return "; ".join(parts)
