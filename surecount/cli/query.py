"""The command ``surecount query``."""

from __future__ import annotations

import sys
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from surecount.answers.view import places, queries
from surecount.answers.view.answers import Answers
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err
from surecount.cli.notes import print_note
from surecount.cli.query_output import output_for
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import with_zones
from surecount.operate.lifecycle.query_notes import (
    about_question,
    as_counted,
    check_kept,
    current,
    job_states,
    warnings,
)

_ALL_ROWS_S = 600
_NO_LIMIT = 1 << 62


def query(
    pipeline: PipelineFile,
    aggregate: Annotated[
        str | None, typer.Argument(metavar="[AGGREGATE]", help="Ask about this aggregate; default: the only one.")
    ] = None,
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
        typer.Option(metavar="FIELD", help=f"Merge by key fields, or by {', '.join(queries.UNITS)}. Repeatable."),
    ] = None,
    order: Annotated[
        str | None, typer.Option(metavar="COLUMN", help="Sort by start, count, a sum or max.FIELD; - is descending.")
    ] = None,
    limit: Annotated[
        int | None,
        typer.Option(help="Show up to this many rows; default: 100, with --json or --csv all."),
    ] = None,
    after: Annotated[
        str | None, typer.Option(metavar="POSITION", help="Continue after the page that ended at this position.")
    ] = None,
    as_json: AsJson = False,
    as_csv: Annotated[bool, typer.Option("--csv", help="Print CSV for spreadsheets.")] = False,
    all_rows: Annotated[bool, typer.Option("--all", help="Show all rows.")] = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    zone: Annotated[
        str | None,
        typer.Option("--zone", metavar="ZONE", help="Read times and group in this zone; default: the aggregate's."),
    ] = None,
    period: Annotated[
        str | None, typer.Option(metavar="NAME", help="Answer as of the closing of this period; it needs no view.")
    ] = None,
    adjustments: Annotated[
        bool, typer.Option("--adjustments", help="With --period: list what came since it was closed.")
    ] = False,
    with_open: Annotated[
        bool, typer.Option("--open", help="Include open windows; the aggregate needs the setting running.")
    ] = False,
    at_least: Annotated[
        list[str] | None, typer.Option(metavar="MEASURE=N", help="Show only rows that have reached N. Repeatable.")
    ] = None,
    measure: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="Show only the count and this measure. Repeatable.")
    ] = None,
    verbatim: Annotated[
        bool, typer.Option("--verbatim", help="With --csv: write keys unchanged, for programs.")
    ] = False,
    parquet: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write all rows to this Parquet file, with exact types.")
    ] = None,
) -> None:
    """Show counts and measures from the database of a view.

    They include corrections. While the primary database is down, the alternate one answers.

    Times without an offset, and spans such as days, are in the zone. JSON and CSV have start and end in UTC.

    Notes on standard error say up to which event time windows are closed, and if a job is not running.

    It exits with 1 if windows of the question are deleted, or if --at-least or --order meets an unsettled measure.
    """
    if as_json and as_csv:
        raise SurecountError("--json and --csv: two formats", "choose one")
    if parquet is not None and (as_json or as_csv):
        raise SurecountError(f"--parquet and {'--json' if as_json else '--csv'}: two formats", "choose one")
    if parquet is not None and adjustments:
        raise SurecountError("--adjustments are not written as Parquet", "use --json or --csv")
    if verbatim and not as_csv:
        raise SurecountError("--verbatim needs --csv", "add it, or use --json, which never changes a key")
    if all_rows and limit is not None:
        raise SurecountError("--all and --limit: two numbers of rows", "choose one")
    if adjustments and period is None:
        raise SurecountError("--adjustments needs --period", "`surecount periods list` has the names")
    written = opening.load(pipeline, directory, flink, needs_generation=False)
    directory = places.find(directory, pipeline)
    loaded = (as_counted if period is None else with_zones)(places.located(written, pipeline), directory, flink)
    texts: dict[str, Any] = {
        "key": key or (), "since": since, "until": until, "group_by": group_by or (), "order": order,
        "limit": 100 if limit is None else limit, "after": after, "zone": zone,
        "with_open": with_open, "at_least": at_least or (), "measures": measure or (),
    }  # fmt: skip
    is_whole = all_rows or (limit is None and (as_json or as_csv or adjustments or parquet is not None))
    output_of = partial(output_for, parquet=parquet, as_json=as_json, as_csv=as_csv, verbatim=verbatim)
    if period is not None:
        from surecount.answers.view.periods import Periods
        from surecount.cli import period_query  # other questions need no Kafka

        if adjustments:
            period_query.import_functions(pipeline, written)
        periods = Periods(Answers(loaded), keeps=False)
        asked = periods.parse(period, aggregate, **texts)
        wanted = replace(asked, limit=_NO_LIMIT) if is_whole else asked
        if adjustments:
            with periods.adjustments(period, wanted) as listed:
                period_query.print_adjustments(asked, listed, as_json=as_json, as_csv=as_csv, verbatim=verbatim)
            period_query.print_notes(asked, listed.answer, as_json=as_json)
            return
        with closing(output_of(asked)) as output:
            frozen = periods.ask(period, wanted, into=output.write)
            output.print(frozen.to_dict())
        period_query.print_notes(asked, frozen, as_json=as_json)
        return
    for path in places.sqlite_files(loaded):
        if path not in places.sqlite_files(written) and path.parent != pipeline.resolve().parent:
            err.print(f"reading {path}", style="dim", soft_wrap=True)
    answers = Answers(loaded)
    asked = queries.parse(loaded, aggregate, former=answers.former, **texts)
    with closing(output_of(asked)) as output:
        if is_whole:  # in one snapshot, which pages would not have
            answer = Answers(loaded, timeout_s=_ALL_ROWS_S).ask(replace(asked, limit=_NO_LIMIT), output.write)
        else:
            answer = answers.ask(asked, output.write)
        jobs = job_states(loaded, directory, flink, answer.as_of.generation)
        output.print(answer.to_dict() | {"jobs": jobs})
    sys.stdout.flush()  # in a shared pipe, the notes stay the last lines
    about = about_question(answers, asked, answer, written, pipeline, key or ())
    for note in (*warnings(asked, answer, jobs), *about):
        print_note(note)
    if not as_json:
        how_current = current(answer, are_jobs_known=jobs is not None, zone=asked.zone_name)
        err.print(how_current, style="dim", soft_wrap=True)
    check_kept(asked, answer)
