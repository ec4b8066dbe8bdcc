"""The commands ``surecount spool run``, ``status``, ``drain``, ``export``, ``dismiss`` and ``abandon``."""

from __future__ import annotations

import sys
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any

import orjson
import typer

from surecount._util.garbage import rare_garbage_collection
from surecount._util.http_server import LOCAL, Listener, listen, listen_unix, tls_context
from surecount._util.wording import plural
from surecount.cli.console import (
    AsJson,
    PipelineFile,
    err,
    group_with_default,
    listen_address,
    out,
    parsed_option,
    print_json,
)
from surecount.errors import SurecountError
from surecount.feed.spool.abandon import abandon as abandon_spool
from surecount.feed.spool.account import Stored
from surecount.feed.spool.aside import dismiss as dismiss_aside
from surecount.feed.spool.aside import read as read_aside
from surecount.feed.spool.folder import Folder
from surecount.feed.spool.reader import Lost
from surecount.feed.spool.run import Options, Spool
from surecount.model.config import Pipeline, parse_duration, parse_size
from surecount.model.refusals import COPIES, check_codes
from surecount.operate.lifecycle import opening

app = group_with_default("run")

Directory = Annotated[Path, typer.Option("--dir", metavar="FOLDER", help="Keep the events in this folder.")]
_SWITCH_S = 0.0002
"""Sending to Kafka holds Python's lock for up to this time while requests wait. Python's default is 5 ms."""
Accept = Annotated[
    list[str] | None,
    typer.Option(metavar=COPIES, help="Send events again if it is unknown whether Kafka has them."),
]


@app.command()
@rare_garbage_collection(50_000)
def run(
    pipeline: PipelineFile,
    directory: Directory,
    http: Annotated[str | None, typer.Option("--listen", metavar="HOST:PORT", help="Accept events by HTTP.")] = None,
    unix: Annotated[
        Path | None, typer.Option("--socket", metavar="FILE", help="Accept events by HTTP at this Unix socket.")
    ] = None,
    stdin: Annotated[bool, typer.Option("--stdin", help="Accept the lines of standard input.")] = False,
    follow: Annotated[
        list[Path] | None, typer.Option(metavar="FILE", help="Accept the lines of this file as it grows; repeatable.")
    ] = None,
    max_bytes: Annotated[str, typer.Option(metavar="SIZE", help="Refuse events beyond this size.")] = "10 GiB",
    drain: Annotated[
        str, typer.Option(metavar="DURATION", help="At the end, keep sending for up to this time.")
    ] = "10 s",
    accept: Accept = None,
) -> None:
    """Accept events, and send each once, also if Kafka is down.

    An event is acknowledged when the disk has it. Without an input option, it listens at 127.0.0.1:9880.
    """
    loaded = opening.load(pipeline, needs_generation=False)
    options = Options(
        folder=directory, follow=[path.absolute() for path in follow or ()], reads_stdin=stdin,
        max_bytes=parsed_option("--max-bytes", parse_size, max_bytes),
        drain_s=parsed_option("--drain", parse_duration, drain) / 1000, accept_copies=_accepts_copies(accept),
        listeners=_listeners(loaded, http if http or unix or stdin or follow else "127.0.0.1:9880", unix),
    )  # fmt: skip
    sys.setswitchinterval(_SWITCH_S)
    with Spool(loaded, options, _tell) as running:
        for one in options.listeners:
            path = "/events" if one.url.startswith("http") else ""  # the socket's file is the address
            out.print(f"accepting events at {one.url}{path}", soft_wrap=True)
        running.wait()


@app.command()
def drain(
    pipeline: PipelineFile,
    directory: Directory,
    timeout: Annotated[str, typer.Option(metavar="DURATION", help="Stop after this time.")] = "10 min",
    accept: Accept = None,
) -> None:
    """Send all events of a spool that does not run, and accept none.

    Exits with 1 if some are left.
    """
    Stored.read(Folder(directory))  # a wrong name would make a new spool, which has nothing to send
    options = Options(directory, drain_s=parsed_option("--timeout", parse_duration, timeout) / 1000,
                      accept_copies=_accepts_copies(accept))  # fmt: skip
    with Spool(opening.load(pipeline, needs_generation=False), options, _tell), err.status("sending"):
        pass
    left = Stored.read(Folder(directory)).account().waiting
    out.print(f"{plural(left, 'events are')} left" if left else "all events are sent")
    if left:
        raise typer.Exit(1)


@app.command()
def status(directory: Directory, as_json: AsJson = False) -> None:
    """Show the account of a spool: accepted, sent, put aside, lost and waiting."""
    folder = Folder(directory)
    found = Stored.read(folder)
    now = found.account()
    if as_json:
        print_json({"spool": found.identity.id, "running": folder.is_used, **now.to_dict()})
        return
    out.print(f"spool {found.identity.id} {'runs' if folder.is_used else 'does not run'}; {now.bytes:,} bytes")
    out.print(
        f"{now.accepted:,} accepted = {now.sent:,} sent + {now.aside:,} put aside + {now.lost:,} lost"
        f" + {now.waiting:,} waiting"
    )
    if now.waiting:
        out.print(f"the oldest has waited for {now.oldest_s:,.0f} s")


@app.command()
def export(
    directory: Directory,
    aside: Annotated[
        bool, typer.Option("--aside", help="Print the events that Kafka refuses instead, with reasons, as JSON.")
    ] = False,
    as_json: Annotated[
        bool, typer.Option("--json", help="Print key, topic, time and headers, too, and the value in Base64.")
    ] = False,
) -> None:
    """Print the events that are not sent yet, one a line.

    Nothing is changed. To send them in another way, pipe them into `surecount send`.
    """
    stored = Stored.read(Folder(directory))
    if aside:
        for one in read_aside(stored.folder.aside_file):
            sys.stdout.buffer.write(orjson.dumps(one) + b"\n")
        return
    reader = stored.reader()
    while (found := reader.read()) is not None:
        if isinstance(found, Lost):
            err.print(str(found), style="yellow", soft_wrap=True)
        elif as_json:
            sys.stdout.buffer.writelines(orjson.dumps(event.to_dict()) + b"\n" for event in found.events)
        elif any(b"\n" in event.value.rstrip(b"\n") for event in found.events):
            raise SurecountError("an event has several lines, which would look like several events", "add --json")
        else:
            sys.stdout.buffer.writelines(event.value + b"\n" for event in found.events)
    reader.close()


@app.command()
def dismiss(directory: Directory) -> None:
    """End the doctor's warning about the events that are put aside so far.

    The events stay in the folder. The spool may run meanwhile.
    """
    folder = Stored.read(Folder(directory)).folder
    try:
        count = dismiss_aside(folder)
    except OSError as error:
        raise SurecountError(f"{folder.dismissed_file}: {error.strerror}", "run this as the spool's user") from error
    later = "; Kafka learns of it when the spool starts or is drained" if count and not folder.is_used else ""
    out.print(f"{plural(count, 'events are')} dismissed{later}", soft_wrap=True)


@app.command()
def abandon(
    pipeline: PipelineFile,
    spool: Annotated[str, typer.Argument(metavar="ID", help="Give up the spool that the doctor shows with this id.")],
) -> None:
    """Give up a spool whose folder is lost, with the events that it held.

    The doctor and the audit then no longer wait for it. If the folder exists, use `drain` instead.
    """
    last = abandon_spool(opening.load(pipeline, needs_generation=False), spool)
    unknown = "" if last.state == "stopped" else ", and any that it accepted after its last commit"
    out.print(
        f"spool {spool} is abandoned, with {plural(last.waiting, 'events')} that it had left{unknown}", soft_wrap=True
    )


def _listeners(pipeline: Pipeline, http: str | None, unix: Path | None) -> list[Listener]:
    """Open the sockets. Raises SurecountError if an address cannot be used, or if anyone could send events."""
    found = []
    settings = pipeline.spool
    if http is not None:
        host, port = listen_address(http)
        if host not in LOCAL and settings.token_file is None:
            raise SurecountError(
                f"--listen {http}: any machine could send events", "set spool.token_file, or listen at 127.0.0.1"
            )
        tls = tls_context(settings.cert_file, settings.key_file) if settings.cert_file and settings.key_file else None
        found.append(_opened("--listen", http, lambda: listen(host, port, tls)))
    if unix is not None:
        found.append(_opened("--socket", str(unix), lambda: listen_unix(unix)))
    return found


def _opened(option: str, address: str, open_: Any) -> Listener:
    try:
        listener: Listener = open_()
    except OSError as error:
        raise SurecountError(f"{option} {address}: {error.strerror}", "choose another address") from error
    return listener


def _accepts_copies(accept: list[str] | None) -> bool:
    check_codes("spool", accept or ())
    return bool(accept)


def _tell(problem: str) -> None:
    # Standard error may be a file on the full disk, or a closed pipe, at which rich exits. Sending has to go on.
    with suppress(OSError, SystemExit):
        err.print(problem, soft_wrap=True)
