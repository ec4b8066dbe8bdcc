"""The command ``surecount generate``."""

from __future__ import annotations

import dataclasses
from typing import Annotated

import typer

from surecount.cli import schema_options as schemas
from surecount.cli.console import AsJson, PipelineFile, out, parsed_option, print_json, progress
from surecount.feed.encoders.encoder import Writing
from surecount.feed.generator import generate as generating
from surecount.feed.generator.options import Options, parse_start
from surecount.model import config
from surecount.model.config import parse_duration
from surecount.model.refusals import check_codes
from surecount.operate.lifecycle import opening


def generate(
    pipeline: PipelineFile,
    events: Annotated[int, typer.Option(help="Send this many events, plus duplicates and bad records.")],
    keys: Annotated[int | None, typer.Option(help="Use this many distinct keys in the first aggregate.")] = None,
    rate: Annotated[float | None, typer.Option(help="Send this many events a second; default: full speed.")] = None,
    seed: Annotated[int, typer.Option(help="Set the random seed; the same seed makes the same records.")] = 0,
    late: Annotated[float, typer.Option(help="Send this fraction after their window closed.")] = 0.0,
    bad: Annotated[float, typer.Option(help="Add this fraction of unusable records.")] = 0.0,
    duplicates: Annotated[float, typer.Option(help="Send this fraction twice.")] = 0.0,
    disorder: Annotated[str, typer.Option(help="Put events out of order by up to this time, such as '3 s'.")] = "0 s",
    partitions: Annotated[int, typer.Option(help="Create missing topics with this many partitions.")] = 4,
    start_at: Annotated[
        str | None, typer.Option("--start", help="Set the first event time, such as 2026-01-31T00:00:00Z.")
    ] = None,
    per_window: Annotated[int, typer.Option(help="Put this many events of a key in a window; not with --rate.")] = 10,
    huge: Annotated[bool, typer.Option(help="Add values of 5 MB to the bad records.")] = False,
    pathway: Annotated[str | None, typer.Option(help="Send on this pathway only; default: on all.")] = None,
    skew: Annotated[str, typer.Option(help="Shift the clocks of two producers in three by this time.")] = "0 s",
    accept: Annotated[
        list[str] | None, typer.Option(metavar="CODE", help="Override the refusal with this code.")
    ] = None,
    as_json: AsJson = False,
    subject: schemas.Subject = None,
    message: schemas.Message = None,
    register: schemas.Register = None,
) -> None:
    """Send generated events, and print their expected results.

    Missing source topics are created. The expected results are the count and measures of each full window.

    A topic with records that it has not generated is refused, with exit code 1. The code for --accept is real_records.
    """
    loaded = opening.load(pipeline, needs_generation=False)
    check_codes("generate", accept or ())
    loaded = config.load(pipeline)
    options = Options(
        events=events, keys=keys, rate=rate, seed=seed, late=late, bad=bad, duplicates=duplicates,
        disorder_ms=parsed_option("--disorder", parse_duration, disorder),
        skew_ms=parsed_option("--skew", parse_duration, skew), partitions=partitions,
        per_window=per_window, huge=huge, pathway=pathway, start_ms=parse_start(start_at) if start_at else None,
        writing=Writing(subject, message, register), marks=True, refuses_real=not accept,
    )  # fmt: skip
    with progress("events", events) as bar:
        summary = generating.generate(loaded, options, bar)
    if as_json:
        print_json(dataclasses.asdict(summary))
    else:
        out.print(str(summary))
    if summary.expected is None:
        raise typer.Exit(130)
