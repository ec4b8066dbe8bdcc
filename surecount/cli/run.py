"""The command ``surecount run``."""

from __future__ import annotations

import signal
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Annotated, Any

import typer

from surecount._util.wording import plural
from surecount.answers.view import queries
from surecount.answers.view.answers import notes_of
from surecount.answers.view.sheets import cells_of, columns_of, is_text, table_of
from surecount.audit.books.report import Report
from surecount.cli import schema_options as schemas
from surecount.cli.audit import run_audit
from surecount.cli.console import AsJson, PipelineFile, err, marked, out, print_json
from surecount.cli.file_options import with_reading
from surecount.cli.notes import print_note, print_warning
from surecount.cli.rows import print_csv, print_table
from surecount.cli.send import run_send
from surecount.cli.submit import wait_with_progress
from surecount.cluster.flink.accepted import check_accepted
from surecount.cluster.flink.code import check_decode
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.line_records import key_of, value_of
from surecount.cluster.local.stack import Stack
from surecount.engine.decoding.samples import Sample
from surecount.errors import SurecountError
from surecount.feed.encoders.encoder import Encoder, encoder_of
from surecount.feed.send.encoding import check_fit
from surecount.feed.send.forms import Expected
from surecount.feed.send.lines import opened
from surecount.feed.send.reading import LONGEST, Reading
from surecount.feed.send.send import Options
from surecount.feed.send.sources import checked
from surecount.history.evidence.whole import OPEN_REJECTS
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.lifecycle import batch, rejected
from surecount.operate.lifecycle.submit import submit

Results = dict[str, list[dict[str, Any]]]


@with_reading
def run(
    pipeline: PipelineFile,
    inputs: Annotated[list[Path], typer.Argument(metavar="FILE...", help="Count these files; - is standard input.")],
    *,
    key: Annotated[
        str | None, typer.Option(metavar="FIELD", help="Take each Kafka record's key from this JSON field.")
    ] = None,
    reading: Reading,
    as_json: AsJson = False,
    as_csv: Annotated[bool, typer.Option("--csv", help="Print CSV for spreadsheets.")] = False,
    schema: schemas.SchemaFile = None,
    subject: schemas.Subject = None,
    message: schemas.Message = None,
    accept: Annotated[
        list[str] | None, typer.Option(metavar="CODE", help="Override the refusal with this code.")
    ] = None,
) -> None:
    """Count files on a temporary stack, audit, and print the results.

    The results include corrections. The pipeline's own Kafka and view are not touched, and nothing is left behind. The
    exit code is 1 if the books do not balance, or if records are rejected. --accept open_rejects allows a minority.
    """
    if as_json and as_csv:
        raise SurecountError("--json and --csv: two formats", "choose one")
    if len({file.resolve() for file in inputs}) < len(inputs):
        raise SurecountError("a file is named twice, and would be counted twice", "name each file once")
    if reading.skip_lines and len(inputs) > 1:
        raise SurecountError("--skip-lines names the lines of one file", "join the files, or count each alone")
    check_accepted({*(accept or ())} - {OPEN_REJECTS})
    loaded, writing = schemas.chosen(config.load(pipeline), schema, subject, message)
    check_decode(pipeline, loaded)
    given = [None if file == Path("-") else file for file in inputs]
    encoder = encoder_of(loaded, loaded.first_topic, writing)
    for file in filter(None, given):
        _check_file(loaded, file, reading, key, encoder, accept or ())
    err.print("starting Kafka and Flink", style="dim")
    with batch.temporary_stack() as stack:
        local = batch.moved(loaded, stack.bootstrap_servers, stack.directory.parent)
        sent = _send(local, given, Options(None, key=key, reading=reading, writing=writing))
        _count(local, pipeline, stack)
        report = run_audit(local, bounded=True)
        with err.status("adding up results and corrections"):
            results = batch.results(local)
        rejects = rejected.of_rejects_topic(local, sum(report.rejected_by_reason.values()), sent)
    if as_json:
        print_json({"pipeline": loaded.name, "results": results, "audit": report.to_dict()})
    else:
        print_results(loaded, results, as_csv=as_csv)
    for note in notes_of([row for rows in results.values() for row in rows]):
        print_note(note)
    _conclude(report, rejects, allows_rejects=OPEN_REJECTS in (accept or ()))


def _done(text: str) -> None:
    err.print(marked("✓", "green", text), soft_wrap=True)


def _check_file(
    pipeline: Pipeline,
    file: Path,
    reading: Reading,
    key: str | None,
    encoder: Encoder | None = None,
    accepted: Sequence[str] = (),
) -> None:
    """Refuse a file, or warn of its first records, before the stack is started."""
    if encoder is not None:
        check_fit(file, reading, Expected.of(pipeline), encoder)
    with (
        err.status(f"checking {file}"),
        opened(file) as raw,
        checked(raw, reading, Expected.of(pipeline)) as source,
    ):
        lines = (line for line in source.input.lines(LONGEST) if line and line.strip())
        values = [value_of(line) for line in islice(lines, rejected.TRIED)]
    first = [
        Sample(encoder(value) if encoder else value, key=key_of(value, tuple(key.split("."))) if key else None)
        for value in values
    ]
    if warning := rejected.warning(pipeline, first, accepted):
        lacks_key = key is None and any(field.place.kind == "key" for field in pipeline.spec().used)
        hint = "\n  → the pipeline reads Kafka's key; --key FIELD sets it" if lacks_key else ""
        print_warning(f"{file}: {warning}{hint}")


def _send(pipeline: Pipeline, inputs: Sequence[Path | None], options: Options) -> int:
    """Send the files to the first topic, and return the number of records. One partition keeps their order."""
    topics.ensure_source(pipeline, 1)
    sent = 0
    for file in inputs:
        summary = run_send(pipeline, replace(options, file=file))
        if summary.stopped_by is not None:
            signal.raise_signal(summary.stopped_by)
        read_as = f" ({summary.read_as})" if summary.read_as else ""
        _done(f"sent {plural(summary.records, 'records')} of {file or 'standard input'}{read_as}{summary.account}")
        sent += summary.records
    if not sent:
        raise SurecountError("the input has no records", "check that the export that wrote it has succeeded")
    return sent


def _count(pipeline: Pipeline, file: Path, stack: Stack) -> None:
    topics.ensure_outputs(pipeline)
    flink = Flink(stack.flink_url)
    for job in pipeline.jobs:
        with err.status(f"submitting {job.name}"):
            job_id = submit(pipeline, file, flink, stack.flink_env(), job=job, bounded=True)
        _done(f"{job.name} finished after {wait_with_progress(job, flink, job_id):.1f} s")


def print_results(pipeline: Pipeline, results: Results, *, as_csv: bool) -> None:
    """Print a table for each aggregate, or one CSV, which names the aggregate of each row if there are several."""
    asked = {name: queries.parse(pipeline, name) for name in results}
    if not as_csv:
        for number, (name, rows) in enumerate(results.items()):
            if len(results) > 1:
                out.print(f"\n{name}" if number else name, style="bold")
            print_table(*table_of(asked[name], rows))
        return
    heads = {column: head for name, rows in results.items() for head, column in columns_of(asked[name], rows).items()}
    taken = [*heads.values(), *(["aggregate"] if len(results) > 1 else [])]
    ordered = sorted(heads, key=lambda column: not is_text(column))
    shown = {column if taken.count(heads[column]) > 1 else heads[column]: column for column in ordered}
    first = 0 if len(results) > 1 else 1
    cells = {name: cells_of(rows, shown, asked[name].zone_name) for name, rows in results.items()}
    lines = ([name, *row][first:] for name, rows in cells.items() for row in rows)
    print_csv(["aggregate", *shown][first:], lines)


def left_out(report: Report) -> Iterator[str]:
    """For each aggregate that lacks some of the input: how much, and why."""
    duplicates = report.ingest.total.duplicates if report.ingest and not report.ingest.is_inline else 0
    rejected_as = {f"rejected as {reason}": number for reason, number in report.rejected_by_reason.items()}
    for books in report.books:
        causes = +Counter({"duplicates": duplicates + books.duplicates, "filtered": books.filtered, **rejected_as})
        if lacking := causes.total():
            total = lacking + books.results + books.corrections + books.open
            why = ", ".join(
                plural(number, cause) if cause == "duplicates" else f"{number:,} {cause}"
                for cause, number in causes.most_common()
            )
            yield f"{plural(lacking, 'records are', of=total)} not in the numbers of {books.aggregate}: {why}"


def _conclude(report: Report, rejects: rejected.Rejected, *, allows_rejects: bool) -> None:
    """Print rejects and the verdict on standard error, and exit with 1 if the results are not to be used."""
    if rejects.count:
        err.print(str(rejects), style="yellow", soft_wrap=True)
    for note in report.notes:
        print_note(note)
    err.print(report.summary(), style="green" if report.balanced else "red", soft_wrap=True)
    for line in left_out(report):
        err.print(line, style="yellow", soft_wrap=True)
    if not report.balanced or rejects.are_most:
        raise typer.Exit(1)
    if rejects.count and not allows_rejects:
        raise SurecountError(
            f"the numbers lack {plural(rejects.count, 'rejected records')}",
            f"correct the input or the pipeline file, or give `--accept {OPEN_REJECTS}`",
            exit_code=1,
        )
