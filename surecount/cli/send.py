"""The command ``surecount send``."""

from __future__ import annotations

import signal
from pathlib import Path
from typing import Annotated

import typer

from surecount.cli import schema_options as schemas
from surecount.cli.console import AsJson, PipelineFile, err, out, parsed_option, print_json, progress
from surecount.cli.file_options import with_reading
from surecount.cli.notes import print_warning
from surecount.feed.encoders.encoder import Writing
from surecount.feed.send import send as sending
from surecount.feed.send.reading import Reading
from surecount.model.config import Pipeline, parse_duration
from surecount.operate.lifecycle import opening

_STDIN = Path("-")


@with_reading
def send(
    pipeline: PipelineFile,
    file: Annotated[Path, typer.Argument(metavar="[FILE|-]", help="Send this file, or of standard input.")] = _STDIN,
    *,
    pathway: Annotated[str | None, typer.Option(help="Send to this pathway; default: the first.")] = None,
    topic: Annotated[str | None, typer.Option(help="Send to this topic of the pathway; default: its first.")] = None,
    key: Annotated[
        str | None, typer.Option(metavar="FIELD", help="Take the record's key from this JSON field.")
    ] = None,
    send_id: Annotated[
        str | None, typer.Option("--id", help="Keep the position under this ID; default: made from the file's content.")
    ] = None,
    resume: Annotated[bool, typer.Option("--resume", help="Continue behind the last committed record.")] = False,
    again: Annotated[bool, typer.Option("--again", help="Send the whole input once more.")] = False,
    starts_at: Annotated[
        int, typer.Option(min=0, metavar="BYTE", help="Take FILE as the rest of an input, from this byte on.")
    ] = 0,
    give_up_after: Annotated[str, typer.Option(help="Give up when Kafka does not answer for this time.")] = "2 min",
    partitions: Annotated[
        int | None, typer.Option(min=1, help="Create a missing topic with this many partitions.")
    ] = None,
    as_json: AsJson = False,
    reading: Reading,
    subject: schemas.Subject = None,
    message: schemas.Message = None,
    register: schemas.Register = None,
) -> None:
    """Send the records of a file or of standard input, each exactly once.

    It reads JSON Lines, JSON, CSV, TSV, Parquet and Avro, also compressed. What it cannot read, it refuses before it
    sends anything. For a pipeline of Avro, Protobuf or JSON Schema, it writes the records in that format.

    Kafka keeps the position in the input, in the same transactions as the records. After a kill, run the command again
    with --resume. A file whose records the topic already has is refused under any name, with exit code 1.
    """
    loaded = opening.load(pipeline, needs_generation=False)
    give_up_ms = parsed_option("--give-up-after", parse_duration, give_up_after)
    options = sending.Options(
        file=None if file == _STDIN else file, pathway=pathway, topic=topic, key=key, id=send_id,
        resume=resume, again=again, starts_at=starts_at, give_up_ms=give_up_ms, partitions=partitions,
        reading=reading, writing=Writing(subject, message, register),
    )  # fmt: skip
    summary = run_send(loaded, options)
    if as_json:
        print_json(summary.to_dict())
    else:
        out.print(str(summary), soft_wrap=True)
    if summary.stopped_by is not None:
        # The last transaction has ended, so the signal may now end the process.
        signal.raise_signal(summary.stopped_by)


def run_send(pipeline: Pipeline, options: sending.Options) -> sending.Summary:
    """Send an input with a progress bar."""
    with progress("records" if options.file is None else "bytes", None) as bar:
        return sending.send(
            pipeline, options, bar, lambda step: err.print(step, style="dim", soft_wrap=True), print_warning
        )
