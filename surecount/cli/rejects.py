"""The commands ``surecount rejects list``, ``count``, ``replay`` and ``dismiss``."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Group, RenderableType
from rich.text import Text

from surecount._util.foreign_text import visible
from surecount._util.wording import plural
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
from surecount.fates.rejects import dismiss as dismissing
from surecount.fates.rejects import listing, reading
from surecount.fates.rejects import replay as replaying
from surecount.fates.rejects.field_texts import documents_of
from surecount.fates.rejects.table import RejectTable, Selection
from surecount.history.journal.entries import Dismiss
from surecount.history.periods.bounds import optional_range
from surecount.model import config
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import with_counted_past

app = typer.Typer(no_args_is_help=True)

_LISTED = 20
_SHOWN_DETAIL = 80
_SHOWN_KEY = 36
_SHOWN_VALUE = 400


class Forgotten(StrEnum):
    """What to do with a reject if Kafka no longer knows whether it was replayed."""

    SKIP = "skip"
    SEND = "send"


def _known_reasons() -> list[str]:
    return sorted(reading.REASONS)


_All = Annotated[bool, typer.Option("--all", help="Include the settled rejects.")]
_Since = Annotated[str | None, typer.Option("--from", metavar="TIME", help="Take the rejects from this time on.")]
_Until = Annotated[str | None, typer.Option("--to", metavar="TIME", help="Take the rejects before this time.")]


@app.command("list")
@with_rest_tls
def list_(
    pipeline: PipelineFile,
    reason: Annotated[
        list[str] | None,
        typer.Option(
            "--reason", metavar="REASON", help="Show only this reason; repeatable.", autocompletion=_known_reasons
        ),
    ] = None,
    limit: Annotated[int | None, typer.Option(min=1, help="Show this many; default: 20, with --json all.")] = None,
    with_settled: _All = False,
    since: _Since = None,
    until: _Until = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print a JSON object per line, for scripts.")] = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """List the newest open rejects, with reason, origin, key and value.

    A reject is open until it is replayed, recounted or dismissed, or its event counts or is void. Its time is its event
    time, or its Kafka timestamp if that cannot be read.

    Avro, Protobuf and JSON Schema values are shown as JSON if they can be decoded; with --json, in the field decoded.
    """
    loaded = followed(_load(pipeline, directory, flink))
    if limit is None and not as_json:
        limit = _LISTED
    with _selected(loaded, _selection(loaded, since, until, reason), directory, flink) as rejects:
        found = listing.newest(rejects, limit, with_settled=with_settled)
    documents = _documents(loaded, [item.reject for item in found])
    if as_json:
        for item, document in zip(found, documents, strict=True):
            decoded = {} if loaded.source.schemas is None else {"decoded": document}
            sys.stdout.write(json.dumps(listing.to_dict(item) | decoded) + "\n")
        return
    if not found:
        out.print("no rejects" if with_settled else "no open rejects")
    clocks = Clocks.of(loaded)
    for item, document in zip(found, documents, strict=True):
        out.print(view(item.reject, document, clocks, "" if item.is_open else item.state))


def _load(file: Path, directory: Path, flink: str | None) -> config.Pipeline:
    """Read a pipeline file, and import its functions. Whatever needs one that is lacking says so."""
    loaded = opening.load(file, directory, flink)
    with suppress(SurecountError):
        check_decode(file, loaded)
    return loaded


def _selection(pipeline: config.Pipeline, since: str | None, until: str | None, reasons: list[str] | None) -> Selection:
    reading.check_reasons(reasons or ())
    return Selection.of(optional_range(pipeline, since, until, None), reasons or ())


@contextmanager
def _selected(
    pipeline: config.Pipeline, selection: Selection, directory: Path, flink: str | None
) -> Iterator[RejectTable | None]:
    pipeline, past = with_counted_past(pipeline, directory, flink)
    with progress("rejects", None) as bar, listing.selected(pipeline, selection, past, print_warning, bar) as rejects:
        yield rejects


def _documents(pipeline: config.Pipeline, rejects: list[reading.Reject]) -> list[object]:
    """Decode values that have a schema; None for the others. Without the registry, the rejects are still listed."""
    try:
        return documents_of(pipeline, rejects)
    except SurecountError as error:
        print_warning(f"values are not decoded: {error}")
        return [None] * len(rejects)


def view(reject: reading.Reject, document: object = None, clocks: Clocks = IN_UTC, state: str = "") -> RenderableType:
    """Show reason and detail, then origin, job and time, then the key, and as much of the value as fits on the line."""
    reason, *where = (
        printable(text.encode(), len(text))
        for text in (reject.reason, reject.origin, reject.header("job"), clocks.local(reject.when))
    )
    detail = printable(reject.header("detail").encode(), _SHOWN_DETAIL)
    content = reject.value if document is None else json.dumps(document, ensure_ascii=False).encode(errors="replace")
    key, value = printable(reject.key, _SHOWN_KEY), printable(content, _SHOWN_VALUE)
    return Group(
        Text.assemble(
            (reason or "(no reason)", "bold"), f" ({state})" if state else "", f"  {detail}" if detail else ""
        ),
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
@with_rest_tls
def count(
    pipeline: PipelineFile,
    by: Annotated[
        str | None, typer.Option(metavar="FIELD", help="Count by a field of the records, such as the customer.")
    ] = None,
    with_settled: _All = False,
    since: _Since = None,
    until: _Until = None,
    as_json: AsJson = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """Count the open rejects by reason, job and pathway."""
    loaded = followed(_load(pipeline, directory, flink))
    with _selected(loaded, _selection(loaded, since, until, None), directory, flink) as rejects:
        counts = listing.count(rejects, with_settled=with_settled, by=by)
    columns = ["reason", "job", "pathway"] if by is None else ["reason", "value"]
    columns += ["state"] if with_settled else []
    rows = sorted(counts.shown.items(), key=lambda row: [text or "" for text in row[0]])
    total = counts.shown.total()
    if as_json:
        print_json({
            "total": total,
            "open": counts.by_state.total() - counts.settled,
            "settled": counts.settled,
            "by_reason": dict(sorted(counts.by_reason.items())),
            "rejects": [{**dict(zip(columns, row, strict=True)), "count": number} for row, number in rows],
        })  # fmt: skip
        return
    shown = table(*(by if by and name == "value" else name for name in columns), numbers=["count"])
    for row, number in rows:
        shown.add_row(*(Text("(none)" if text is None else visible(text)) for text in row), f"{number:,}")
    shown.add_section()
    shown.add_row("total", *[""] * (len(columns) - 1), f"{total:,}")
    if rows:
        out.print(shown)
    else:
        out.print("no open rejects" if counts.settled else "no rejects")
    if counts.settled and not with_settled:
        out.print(f"{plural(counts.settled, 'rejects are')} settled; --all shows how")


@app.command()
@with_rest_tls
def dismiss(
    pipeline: PipelineFile,
    note: Annotated[str, typer.Option(metavar="TEXT", help="Say why; the journal and the statement have this text.")],
    reason: Annotated[
        list[str] | None,
        typer.Option(
            "--reason", metavar="REASON", help="Dismiss only this reason; repeatable.", autocompletion=_known_reasons
        ),
    ] = None,
    since: _Since = None,
    until: _Until = None,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    as_json: AsJson = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """Write open rejects off, so that their period can be closed.

    An entry of the journal covers the rejects that are open now, and no later ones. No replay sends them any more. A
    recount still takes in those that its rules accept.
    """
    loaded = _load(pipeline, directory, flink)
    selection = _selection(loaded, since, until, reason)
    if not yes and (as_json or not sys.stdin.isatty()):
        raise SurecountError(
            "--json cannot ask for confirmation" if as_json else "there is no terminal to ask",
            "add --yes; `surecount rejects count PIPELINE` shows what is open",
        )

    def confirm(entry: Dismiss) -> None:
        if not as_json:
            for its_reason, number in entry.counts.items():
                out.print(f"dismiss {plural(number, 'rejects')}: {visible(its_reason)}")
            for period in entry.deleted_of:
                out.print(f"dismiss the rejects of {period} that Kafka has deleted")
        if not yes:
            typer.confirm("they will be in no number; continue?", abort=True)

    loaded, past = with_counted_past(loaded, directory, flink)
    entry = dismissing.dismiss(loaded, selection, note, past, confirm)
    if as_json:
        print_json(dismissing.outcome(entry))
    elif entry is None:
        out.print("no open rejects")
    else:
        out.print(f"{entry.id}: dismissed {plural(sum(entry.counts.values()), 'rejects')}")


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

    If interrupted, run the same command again. A record that is rejected again stays one open reject.

    It leaves out the events that already count, void and recounted events, and dismissed rejects. If it cannot check an
    event, as after retention, it withholds the reject for good, sends the others, and exits with 1.

    Three reasons are replayed only if --reason names them. beyond_horizon may be copies of old events, tombstone has no
    value to correct, and kafka_timestamp would get the time of the replay as event time.

    Kafka keeps the replayed offsets for offsets.retention.minutes of the brokers, 7 days by default. After that, the
    replay topic shows which rejects were replayed. Without that topic, --forgotten has to decide on older rejects.
    """
    loaded, past = with_counted_past(_load(pipeline, directory, flink), directory, flink, print_warning)
    with progress("rejects", None) as bar:
        what = forgotten.value if forgotten else None
        summary = replaying.replay(loaded, reason or (), dry_run=dry_run, forgotten=what, on_progress=bar, history=past)
    if as_json:
        print_json(summary.to_dict())
    else:
        out.print(str(summary))
    summary.check_whole()
