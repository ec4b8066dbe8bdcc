"""The command ``surecount monitor``."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from prometheus_client import generate_latest

from surecount._util import clock, http_server
from surecount._util.garbage import sparing_modules
from surecount._util.hosts import is_this_machine
from surecount.cli.backup import folder_at
from surecount.cli.console import Directory, FlinkUrl, err, listen_address, out, parsed_option
from surecount.cluster.kafka.kept import keeping
from surecount.cluster.local.processes import owner_of_port
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.model.config import parse_duration
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.what_runs import notes_in
from surecount.operate.monitor import writing
from surecount.operate.monitor.ending import end_at_once_on_signals
from surecount.operate.monitor.exporter import Exporter, Watch, application
from surecount.operate.monitor.rules import RUNBOOKS

_LEAST_MS = 1_000
_MOST_CONNECTIONS = 64


def monitor(
    pipelines: Annotated[
        list[Path], typer.Argument(metavar="PIPELINE", help="Read the pipelines from these TOML files.")
    ],
    listen: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="Serve /metrics and /healthz here.")
    ] = "127.0.0.1:9464",
    every: Annotated[str, typer.Option(help="Wait this long between collections.")] = "15 s",
    backups: Annotated[
        str | None, typer.Option(metavar="FOLDER", help="Look for backups in this folder, a path or URI.")
    ] = None,
    audits: Annotated[
        Path | None,
        typer.Option("--audit", metavar="FOLDER", help="Serve metrics of the audits with this --state folder."),
    ] = None,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    once: Annotated[bool, typer.Option("--once", help="Print the metrics, and exit.")] = False,
    write: Annotated[
        Path | None,
        typer.Option(metavar="FOLDER", help="Write alert rules, dashboards and example settings here, and exit."),
    ] = None,
    runbooks: Annotated[
        str, typer.Option(metavar="URL", help="With --write: link alerts to the runbooks at this address.")
    ] = RUNBOOKS,
) -> None:
    """Serve the state of pipelines as metrics for Prometheus.

    The metrics are the doctor's checks and facts. Clusters that are down do not end it. --write needs no cluster.
    """
    if write is not None:
        loaded = [opening.load(file, needs_generation=False) for file in pipelines]
        _check_names(pipelines, [one.name for one in loaded])
        for file in writing.write(loaded, write, runbooks):
            out.print(f"wrote {file}", highlight=False, soft_wrap=True)
        return
    end_at_once_on_signals()
    host, port = listen_address(listen)
    every_s = _seconds(every)
    folder = None if backups is None else folder_at(backups)
    tell, notes = partial(err.print, soft_wrap=True), notes_in(directory)
    # Each has its own client of Flink, because it uses it in its own thread.
    watches = [Watch(file, *find_cluster(directory, flink), folder, tell, audits, notes) for file in pipelines]
    names = [watch.pipeline.name for watch in watches]
    _check_names(pipelines, names)
    exporter = Exporter(watches, every_s)
    if once:
        # In threads, because a signal waits for a call of Kafka's client in the main thread.
        with ThreadPoolExecutor(len(watches)) as pool:
            list(pool.map(lambda watch: watch.collect(wait=True), watches))
        typer.echo(generate_latest(exporter), nl=False)
        return
    try:
        listener = http_server.listen(host, port, with_ipv4=host == "::")
    except OSError as error:
        holder = owner_of_port(port)
        by = f", by {holder}" if holder else ""
        raise SurecountError(f"--listen {listen}: {error.strerror}{by}", "choose another address") from error
    app = application(exporter, is_local=is_this_machine(host))
    with sparing_modules(), keeping(), http_server.Server(app, [listener], _MOST_CONNECTIONS), exporter:
        out.print(f"metrics of {', '.join(names)} at {listener.url}/metrics", soft_wrap=True)
        while True:  # only a signal ends the monitor, and Python handles it when this thread wakes
            clock.sleep(1)


def _seconds(every: str) -> float:
    every_ms = parsed_option("--every", parse_duration, every)
    if every_ms < _LEAST_MS:
        raise SurecountError(f"--every {every}: too short", "write at least '1 s'")
    return every_ms / 1000


def _check_names(files: Sequence[Path], names: Sequence[str]) -> None:
    """Raise SurecountError if two pipelines have the same name: so would their metrics."""
    known: dict[str, Path] = {}
    for file, name in zip(files, names, strict=True):
        if name in known:
            raise SurecountError(f"{known[name]} and {file} both describe pipeline {name!r}", "name each pipeline once")
        known[name] = file
