"""The command ``surecount serve``."""

from __future__ import annotations

import os
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from surecount._util import http_server
from surecount.answers.view.access import ensure_token
from surecount.cli.audit_runner import Parallelism
from surecount.cli.console import FLINK_VARIABLE, Directory, FlinkUrl, PipelineFile, listen_address, out
from surecount.cli.login import print_link
from surecount.cluster.local.parts import forked_python, keep_running
from surecount.cluster.local.processes import owner_of_port
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.cluster.local.storage import Storage
from surecount.errors import SurecountError
from surecount.operate.keeper.keeper import Commands, Keeper
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import cluster_if_any, flink_url
from surecount.operate.lifecycle.what_runs import NOTES_VARIABLE, WhatRuns, notes_in

_PARTS = ("view", "audit", "monitor")


def serve(
    pipeline: PipelineFile,
    with_job: Annotated[bool, typer.Option("--with-job", help="Also run Flink, and deploy the file on it.")] = False,
    data: Annotated[
        str | None,
        typer.Option(metavar="FOLDER", help="Keep the snapshots and run ledger of --with-job here, a path or s3://…"),
    ] = None,
    listen: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="Serve the page and the HTTP API here.")
    ] = "127.0.0.1:8080",
    metrics: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="Serve /metrics and /healthz here.")
    ] = "127.0.0.1:9464",
    state: Annotated[
        Path | None, typer.Option(metavar="FOLDER", help="Keep the audit's state here; default: DIR/audit.")
    ] = None,
    sample: Annotated[float | None, typer.Option(help="Audit only this fraction of the keys.")] = None,
    backups: Annotated[
        str | None, typer.Option(metavar="FOLDER", help="Look for backups in this folder, a path or URI.")
    ] = None,
    without: Annotated[list[str] | None, typer.Option(metavar="PART", help="Leave out view, audit or monitor.")] = None,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    parallelism: Parallelism = None,
) -> None:
    """Run the view with its page, the continuous audit and the monitor.

    They take the counting rules from the run ledger, so a changed or broken file changes no answer.

    Each part is a process. One that ends starts again, after a pause of 1 to 60 s. All end with this command.

    The page and the API need a token, which is made at the first start. A terminal shows a link with it.

    With --with-job, it needs only Kafka. The job resumes from its newest snapshot, and then `deploy --yes` runs. If
    that is refused, the old version keeps running. Other commands find this Flink by --dir.
    """
    _check_job_options(with_job, data, flink)
    storage = None if data is None else Storage.of(data)
    environment = os.environ | ({FLINK_VARIABLE: flink} if flink else {})  # not an argument: it may have a password
    environment |= {NOTES_VARIABLE: storage.folder.uri} if storage else {}
    cluster = None if storage else cluster_if_any(directory, flink)
    what_runs = WhatRuns(pipeline, cluster, notes_in(directory, environment), partial(_print, "file"))
    loaded = what_runs.written
    parts = _chosen(without or [], may_be_none=with_job)
    if sample is not None and not 0 < sample <= 1:
        raise SurecountError(f"--sample {sample}: not a fraction", "write a number above 0 and up to 1, such as 0.05")
    if storage is None and parts != ["view"]:
        flink_url(directory, flink)  # raises if there is no cluster to ask
    if storage is None:
        what_runs.pipeline()
        if not what_runs.is_of_run:  # refuse what each part would refuse
            opening.opened(loaded, directory, flink, needs_generation=False)
    with ExitStack() as ports:
        if "monitor" in parts:
            metrics = _reserve("--metrics", metrics, ports)
        if "view" in parts:
            listen = _reserve("--listen", listen, ports)
            print_link(f"http://{listen}", ensure_token(loaded, pipeline))  # the view itself writes to a pipe
    audits = state or (directory / "audit" if "audit" in parts else None)
    options = {
        "view": _options(listen=listen, audit=audits),
        "audit": ["--follow", *_options(state=audits, sample=sample, parallelism=parallelism)],
        "monitor": _options(listen=metrics, audit=audits, backups=backups),
    }
    modules = [f"surecount.cli.{part}" for part in parts] + (["surecount.cli.deploy"] if with_job else [])
    with forked_python(modules, environment) as python:
        arguments = [f"--dir={directory}", "--", str(pipeline)]
        commands = {part: [*python, "-m", "surecount.cli.main", part, *options[part], *arguments] for part in parts}
        if storage is None:
            keep_running(commands, environment, _print)
            return
        attempt, stop = ([*python, "-m", "surecount.cli.with_job", step, *arguments] for step in ("attempt", "stop"))
        keeper = Keeper(loaded.name, directory, storage, Commands(attempt, stop, environment), partial(_print, "job"))
        with keeper.flink():
            # The audit and the monitor would each start a JVM to examine a job that is about to run again.
            keep_running(
                commands, environment, _print, [keeper.keep], lambda part: part != "view" and keeper.is_resuming
            )


def _print(part: str, line: str) -> None:
    with suppress(OSError):  # a full disk under the log must not stop anything
        out.print(f"{part}: {line}", soft_wrap=True)


def _check_job_options(with_job: bool, data: str | None, flink: str | None) -> None:
    if with_job and data is None:
        raise SurecountError("--with-job needs --data", "name a folder that lasts, such as --data data")
    if data is not None and not with_job:
        raise SurecountError("--data is only for --with-job", "add that; a cluster has its own folders")
    if with_job and flink:
        raise SurecountError(
            f"--with-job runs a Flink of its own, but --flink or {FLINK_VARIABLE} names another", "leave one out"
        )


def _chosen(without: list[str], *, may_be_none: bool) -> list[str]:
    if unknown := [part for part in without if part not in _PARTS]:
        raise SurecountError(f"--without {unknown[0]}: no such part", f"choose from {', '.join(_PARTS)}")
    if not (parts := [part for part in _PARTS if part not in without]) and not may_be_none:
        raise SurecountError("--without leaves nothing to run", "keep at least one part")
    return parts


def _options(**values: object) -> list[str]:
    return [f"--{name}={value}" for name, value in values.items() if value is not None]


def _reserve(option: str, address: str, ports: ExitStack) -> str:
    """Hold an address while ``ports`` is open. Returns it with a fixed port, which a restarted part keeps."""
    host, port = listen_address(address, option)
    try:
        socket = ports.enter_context(http_server.listen(host, port).socket)
    except OSError as error:
        by = f", by {holder}" if (holder := owner_of_port(port)) else ""
        raise SurecountError(f"{option} {address}: {error.strerror}{by}", "choose another address") from error
    return f"{address.rpartition(':')[0]}:{socket.getsockname()[1]}"
