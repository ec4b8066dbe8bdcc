"""The commands ``surecount rejects list``, ``count`` and ``replay``."""

from __future__ import annotations

import json
import sys
from collections import Counter
from contextlib import suppress
from enum import StrEnum
from itertools import repeat
from typing import Annotated

import typer
from rich.console import Group, RenderableType
from rich.text import Text

from surecount._util.foreign_text import visible
from surecount.audit.records.rules import Envelope
from surecount.audit.records.schema_formats import shown_documents
from surecount.cli.clocks import IN_UTC, Clocks
from surecount.cli.console import (
    AsJson,
    Directory,
    FlinkUrl,
    PipelineFile,
    indented,
    out,
    print_json,
    progress,
    table,
    with_rest_tls,
)
from surecount.cli.generations import followed
from surecount.cli.notes import print_warning
from surecount.cluster.flink.code import check_decode
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.feed.rejects import reading
from surecount.feed.rejects import replay as replaying
from surecount.model import config
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import replay_history, with_past

app = typer.Typer(no_args_is_help=True)

_SHOWN_DETAIL = 80
_SHOWN_KEY = 36
_SHOWN_VALUE = 400


class Forgotten(StrEnum):
    """What to do with a reject if Kafka no longer knows whether it was replayed."""

    SKIP = "skip"
    SEND = "send"


def _known_reasons() -> list[str]:
    return sorted(reading.REASONS)


@app.command("list")
def list_(
    pipeline: PipelineFile,
    reason: Annotated[
        list[str] | None,
        typer.Option(
            "--reason", metavar="REASON", help="Show only this reason; repeatable.", autocompletion=_known_reasons
        ),
    ] = None,
    limit: Annotated[int, typer.Option(min=1, help="Show this many rejects.")] = 20,
    as_json: Annotated[bool, typer.Option("--json", help="Print a JSON object per line, for scripts.")] = False,
) -> None:
    """List the newest rejects, with reason, origin, key and value.

    Avro, Protobuf and JSON Schema values are shown as JSON if they can be decoded; with --json, in the field decoded.
    """
    loaded = followed(opening.load(pipeline))
    with progress("rejects", None) as bar:
        found = reading.newest(loaded, limit, reason or (), bar)
    documents = _documents(loaded, found)
    if as_json:
        for reject, document in zip(found, documents, strict=True):
            decoded = {} if loaded.source.schemas is None else {"decoded": document}
            sys.stdout.write(json.dumps(reject.to_dict() | decoded) + "\n")
    elif found:
        out.print(Group(*map(view, found, documents, repeat(Clocks.of(loaded)))))
    else:
        out.print("no rejects")


def _documents(pipeline: config.Pipeline, rejects: list[reading.Reject]) -> list[object]:
    """Decode values that have a schema; None for the others. Without the registry, the rejects are still listed."""
    if (format_ := pipeline.source.schemas) is not None:
        try:
            envelopes = [Envelope(headers=dict(one.headers), topic=one.header("topic")) for one in rejects]
            return [*shown_documents(format_, [reject.value or b"" for reject in rejects], envelopes)]
        except SurecountError as error:
            print_warning(f"values are not decoded: {error}")
    return [None] * len(rejects)


def view(reject: reading.Reject, document: object = None, clocks: Clocks = IN_UTC) -> RenderableType:
    """Show reason and detail, then origin, job and time, then the key, and as much of the value as fits on the line."""
    reason, *where = (
        printable(text.encode(), len(text))
        for text in (reject.reason, reject.origin, reject.header("job"), clocks.local(reject.when))
    )
    detail = printable(reject.header("detail").encode(), _SHOWN_DETAIL)
    content = reject.value if document is None else json.dumps(document, ensure_ascii=False).encode(errors="replace")
    key, value = printable(reject.key, _SHOWN_KEY), printable(content, _SHOWN_VALUE)
    return Group(
        Text.assemble((reason or "(no reason)", "bold"), f"  {detail}" if detail else ""),
        indented(Text("  ".join(where), style="dim"), 4),
        indented(Text(f"key {key}  value {value}", no_wrap=True, overflow="ellipsis"), 4),
    )


def printable(data: bytes | None, length: int) -> str:
    """Decode UTF-8 for display, cut to ``length`` characters; escape invalid bytes and control characters."""
    if data is None:
        return "(none)"
    # A character has up to 4 bytes, so one that this cuts in two is behind the shown length.
    text = data[: 4 * length + 4].decode("utf-8", "backslashreplace")
    shown = visible(text[:length])
    return f"{shown}…" if len(text) > length else shown


@app.command()
def count(pipeline: PipelineFile, as_json: AsJson = False) -> None:
    """Count rejects by reason, job and pathway."""
    loaded = followed(opening.load(pipeline))
    with progress("rejects", None) as bar:
        counts = reading.count(loaded, bar)
    by_reason: Counter[str] = Counter()
    for (reason, _, _), number in counts.items():
        by_reason[reason] += number
    rows = sorted(counts.items())
    if as_json:
        keys = ("reason", "job", "pathway", "count")
        counted = [dict(zip(keys, (*row, number), strict=True)) for row, number in rows]
        print_json({"total": counts.total(), "by_reason": dict(sorted(by_reason.items())), "rejects": counted})
        return
    shown = table("reason", "job", "pathway", numbers=["count"])
    for row, number in rows:
        shown.add_row(*row, f"{number:,}")
    shown.add_section()
    shown.add_row("total", "", "", f"{counts.total():,}")
    out.print(shown if rows else "no rejects")


@app.command()
@with_rest_tls
def replay(
    pipeline: PipelineFile,
    reason: Annotated[
        list[str] | None,
        typer.Option(
            "--reason",
            metavar="REASON",
            help="Replay only this reason; repeatable.",
            autocompletion=_known_reasons,
        ),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Print what would be sent, and send nothing.")] = False,
    forgotten: Annotated[
        Forgotten | None,
        typer.Option(help="Skip or send rejects if Kafka has forgotten whether they were replayed."),
    ] = None,
    as_json: AsJson = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """Send rejects again, each exactly once, after a fix.

    If interrupted, run the same command again. A record that is rejected again becomes a new reject.

    It leaves out the events that already count, by the clean topic or, with inline deduplication, by the raw topics and
    the run ledger. It warns if it cannot know them all, as after retention; --dry-run shows that beforehand. It also
    leaves out void events, and those that a recount has counted.

    Three reasons are replayed only if --reason names them. beyond_horizon may be copies of events that Kafka
    no longer has, tombstone has no value to correct, and kafka_timestamp would get the time of the replay as event
    time.

    Kafka keeps the replayed offsets for offsets.retention.minutes of the brokers, 7 days by default. After that, the
    replay topic shows which rejects were replayed. Without that topic, --forgotten has to decide on older rejects.
    """
    loaded = opening.load(pipeline, directory, flink)
    with suppress(SurecountError):  # the replay says so if it needs a function that it lacks
        check_decode(pipeline, loaded)
    with progress("rejects", None) as bar:
        what = forgotten.value if forgotten else None
        if loaded.is_inline:  # a retired topic may have the first record of an event
            loaded = with_past(loaded, directory, flink, print_warning)
        past = replay_history(loaded, directory, flink, print_warning)
        summary = replaying.replay(loaded, reason or (), dry_run=dry_run, forgotten=what, on_progress=bar, history=past)
    if as_json:
        print_json(summary.to_dict())
    else:
        out.print(str(summary))
    for warning in summary.warnings:
        print_warning(warning)
