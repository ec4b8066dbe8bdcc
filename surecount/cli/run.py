"""The command ``surecount run``."""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing, nullcontext, redirect_stdout
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Annotated

import typer
from pydantic import TypeAdapter, ValidationError
from rich.text import Text

from surecount._util.garbage import rare_garbage_collection
from surecount._util.without_pandas import without_pandas
from surecount._util.wording import plural
from surecount.answers.view import queries
from surecount.answers.view.marks import notes_of
from surecount.answers.view.sheets import cells_of, columns_of, is_text, table_of
from surecount.audit.books.report import Report
from surecount.cli import schema_options as schemas
from surecount.cli.console import AsJson, PipelineFile, err, marked, out, print_json
from surecount.cli.file_options import with_reading
from surecount.cli.notes import print_note, print_warning
from surecount.cli.rows import print_csv, print_table
from surecount.cluster.flink.code import check_decode
from surecount.cluster.kafka.line_records import BLANK, key_of, value_of
from surecount.engine.decoding.samples import Sample
from surecount.errors import SurecountError
from surecount.feed.encoders.encoder import Encoder, encoder_of
from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.send.encoding import check_fit
from surecount.feed.send.forms import Expected, Form
from surecount.feed.send.lines import opened
from surecount.feed.send.reading import LONGEST, Reading
from surecount.feed.send.sources import checked, form_of
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.names import FieldPath
from surecount.model.refusals import OPEN_REJECTS, check_codes
from surecount.operate.lifecycle import rejected
from surecount.operate.lifecycle.local_run import LocalRun, Results, batches, no_records


@dataclass(frozen=True)
class _Records:
    """How lines become records: the options of the command, and the encoder of a pipeline with schemas."""

    reading: Reading
    key: str | None
    encoder: Encoder | None
    accepted: Sequence[str]

    def key_of(self, value: bytes) -> bytes | None:
        return key_of(value, tuple(self.key.split("."))) if self.key else None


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
    stack: Annotated[bool, typer.Option("--stack", help="Count on a temporary Kafka and Flink.")] = False,
) -> None:
    """Count files, audit, and print the results.

    It counts in its own process, with the jobs' code. With --stack it runs the jobs themselves, and adds corrections
    to their results. The pipeline's own Kafka and view are not touched, and nothing is left behind. The exit code is 1
    if the books do not balance, or if records are rejected. --accept open_rejects allows a minority.
    """
    if as_json and as_csv:
        raise SurecountError("--json and --csv: two formats", "choose one")
    if len({file.resolve() for file in inputs}) < len(inputs):
        raise SurecountError("a file is named twice, and would be counted twice", "name each file once")
    if reading.skip_lines and len(inputs) > 1:
        raise SurecountError("--skip-lines names the lines of one file", "join the files, or count each alone")
    _check_key(key)
    check_codes("run", accept or ())
    loaded, writing = schemas.chosen(config.load(pipeline), schema, subject, message)
    check_decode(pipeline, loaded)
    given = [None if file == Path("-") else file for file in inputs]
    how = _Records(reading, key, encoder_of(loaded, loaded.first_topic, writing), accept or ())
    if stack:
        from surecount.cli.run_stack import count_on_stack  # Flink's and the view's modules take long to import

        for file in filter(None, given):
            _check_file(loaded, file, reading, key, how.encoder, how.accepted)
        results, report, rejects = count_on_stack(loaded, pipeline, given, key, reading, writing)
    else:
        with nullcontext() if loaded.source.functions else without_pandas():
            results, report, rejects = _count_here(loaded, given, how)
    if as_json:
        print_json({"pipeline": loaded.name, "results": results, "audit": report.to_dict()})
    else:
        print_results(loaded, results, as_csv=as_csv)
    for note in notes_of([row for rows in results.values() for row in rows]):
        print_note(note)
    _conclude(report, rejects, allows_rejects=OPEN_REJECTS in (accept or ()))


def _check_key(key: str | None) -> None:
    """Raise SurecountError if the option --key names no field."""
    try:
        TypeAdapter(FieldPath | None).validate_python(key)
    except ValidationError as error:
        hint = "write customer or order.customer, for example"
        raise SurecountError(f"--key {key!r} is not a field name", hint) from error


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
    how = _Records(reading, key, encoder, accepted)
    first = [Sample(encoder(value) if encoder else value, key=how.key_of(value)) for value in values]
    _warn_of_first(pipeline, str(file), first, how)


def _warn_of_first(pipeline: Pipeline, name: str, first: Sequence[Sample], how: _Records) -> None:
    if warning := rejected.warning(pipeline, first, how.accepted):
        lacks_key = how.key is None and any(field.place.kind == "key" for field in pipeline.spec().used)
        hint = "\n  → the pipeline reads Kafka's key; --key FIELD sets it" if lacks_key else ""
        print_warning(f"{name}: {warning}{hint}")


def _count_here(
    pipeline: Pipeline, inputs: Sequence[Path | None], how: _Records
) -> tuple[Results, Report, rejected.Rejected]:
    """Count the inputs in this process. Each is read once, since nothing is printed before the end."""
    # What a user's function prints must not get into the results.
    with redirect_stdout(sys.stderr), rare_garbage_collection(), closing(LocalRun(pipeline)) as counting:
        for file in inputs:
            _count_input(counting, pipeline, file, how)
        if not counting.records:
            raise no_records()
        return counting.finish()


def _count_input(counting: LocalRun, pipeline: Pipeline, file: Path | None, how: _Records) -> None:
    before = counting.records
    with opened(file) as raw, form_of(raw, how.reading, Expected.of(pipeline)) as (form, _), err.status("") as status:
        for batch in batches(_values(form, how.encoder)):
            keys = [*map(how.key_of, batch)] if how.key else [None] * len(batch)
            values = [*map(how.encoder, batch)] if how.encoder else batch
            if counting.records == before:
                first = [Sample(value, key=key) for value, key in zip(values[: rejected.TRIED], keys, strict=False)]
                _warn_of_first(pipeline, raw.name, first, how)
            counting.take(values, keys)
            status.update(Text(f"counting {raw.name}: {plural(counting.records - before, 'records')}"))
        form.refuse_doubts()
    for warning in form.warnings:
        print_warning(f"{raw.name}: {warning}")
    read_as = "" if form.is_plain else f" ({form.description})"
    kinds = ", ".join(f"{number:,} {kind}" for kind, number in (form.tally or {}).items())
    lines = f"; lines: {kinds}" if kinds else ""
    done = f"counted {plural(counting.records - before, 'records')} of {raw.name}{read_as}{lines}"
    err.print(marked("✓", "green", done), soft_wrap=True)


def _values(form: Form, encoder: Encoder | None) -> Iterator[bytes]:
    """Yield the lines that are records, without their ends. Raises SurecountError if one does not fit the schema."""
    for number, line in enumerate(form.checking_encoding(form.lines()), 1):
        if not line or not line.strip(BLANK):
            continue
        if encoder is not None:
            try:
                encoder.body(line)
            except MisfitError as error:
                where = f"{form.name}, {'line' if form.is_plain else 'record'} {number:,}"
                raise SurecountError(f"{where} does not fit {encoder.name}: {error.message}", error.hint) from error
        yield value_of(line)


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
