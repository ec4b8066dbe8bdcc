"""The command ``surecount chaos``."""

from __future__ import annotations

import math
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated

import typer

from surecount._util import clock
from surecount._util.wording import plural
from surecount.cli.console import AsJson, PipelineFile, err, marked, out, print_json
from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.chaos import report
from surecount.operate.chaos.request import Listener, Request
from surecount.operate.chaos.run import run
from surecount.operate.chaos.schedule import FAULTS, chosen
from surecount.operate.chaos.seen import Account, TimelineEvent


def chaos(
    pipeline: PipelineFile,
    seed: Annotated[int, typer.Option(min=0, help="Set the random seed of faults and events.")] = 0,
    runs: Annotated[int, typer.Option(min=1, help="Make this many runs, each with the next seed.")] = 1,
    minutes: Annotated[float, typer.Option(min=0.5, help="Inject faults for this time.")] = 5.0,
    faults: Annotated[
        str | None,
        typer.Option(metavar="NAME,…", help="Inject only these faults; default: all."),
    ] = None,
    rate: Annotated[float, typer.Option(help="Send this many events a second on each pathway.")] = 1_000.0,
    keys: Annotated[int | None, typer.Option(min=1, help="Use this many distinct keys in the first aggregate.")] = None,
    brokers: Annotated[int, typer.Option(help="Start 1 or 3 brokers.")] = 3,
    taskmanagers: Annotated[int, typer.Option(min=1, help="Start this many TaskManagers.")] = 2,
    secure: Annotated[bool, typer.Option("--secure", help="Use TLS, logins and the ACLs of `surecount acls`.")] = False,
    spool: Annotated[bool, typer.Option("--spool", help="Send events by HTTP to a `surecount spool`.")] = False,
    to: Annotated[Path, typer.Option(help="Write a folder for each run's report here.")] = Path("chaos-reports"),
    as_json: AsJson = False,
    partitions: Annotated[int, typer.Option(min=1, max=1_000, help="Give each source topic this many partitions.")] = 2,
) -> None:
    """Inject faults into a pipeline, and check every record.

    The pipeline runs on a temporary stack. Your clusters are not touched: the addresses in the pipeline file are
    replaced. Exit 1 if the books do not balance, if a record is lost, duplicated or wrong, or if the jobs do not
    recover.

    docs/guides/testing.md describes the faults. An unknown name in --faults prints the list of names.
    """
    loaded = config.load(pipeline)
    if not math.isfinite(minutes):
        raise SurecountError(f"--minutes {minutes}: not a time", "write 10 for ten minutes")
    lacking = _lacking(loaded, spool=spool)
    names = [name.strip() for name in faults.split(",")] if faults else []
    wanted = chosen(names) or [one for one in FAULTS.values() if one.target not in lacking]
    if wrong := next((one for one in wanted if one.target in lacking), None):
        raise SurecountError(f"--faults {wrong.name}: {lacking[wrong.target]}", "leave it out")
    failed = []
    for number in range(seed, seed + runs):
        request = Request(
            number,
            minutes,
            wanted,
            rate,
            keys,
            brokers,
            taskmanagers,
            secure=secure,
            spool=spool,
            partitions=partitions,
        )
        began = datetime.fromtimestamp(clock.now_s(), UTC).strftime("%Y%m%dT%H%M%SZ")
        folder = to / f"{loaded.name}-{began}-seed{number}"
        err.print(f"seed {number}; to repeat this run: {request.command(pipeline)}", soft_wrap=True)
        with err.status("starting a stack") as status:
            account = run(
                loaded, pipeline, request, folder / "logs", Listener(_print_ready, status.update, _print_event)
            )
        page = report.write(account, folder)
        if as_json:
            print_json(report.to_dict(account))
        else:
            _print(account, page)
        if not account.passed:
            failed.append(str(page))
        table = report.write_table(to)
    err.print(f"table of all runs in {to}: {table}", soft_wrap=True)
    if failed:
        raise SurecountError(f"{len(failed)} of {runs} runs failed, see {', '.join(failed)}", exit_code=1)


def _print(account: Account, page: Path) -> None:
    if account.books is not None:
        out.print(account.books.summary(), soft_wrap=True)
    for violation in account.verdict.violations:
        out.print(f"{violation.kind}: {violation.detail}", style="red", soft_wrap=True)
    if marked_late := account.verdict.lower_bounds:
        out.print(
            f"{plural(marked_late, 'corrections have', of=account.verdict.corrections)} a lower bound of distinct"
        )
    if account.failure is not None:
        out.print(account.failure, style="red", soft_wrap=True)
    out.print(f"{account.faults} faults injected; report: {page}", soft_wrap=True)


def _print_ready(name: str, seconds: float) -> None:
    err.print(marked("✓", "green", f"{name} ready after {seconds:.1f} s"))


def _print_event(event: TimelineEvent) -> None:
    if event.kind in ("fault", "recovered", "note"):
        style = {"fault": "red", "recovered": "green"}.get(event.kind)
        text = f"recovered from {event.what}" if event.kind == "recovered" else event.what
        err.print(f"{event.at_s:6.1f} s  {text}", style=style, soft_wrap=True)


def _lacking(pipeline: config.Pipeline, *, spool: bool) -> dict[str, str]:
    """Return the targets of faults that a run does not have, each with the reason."""
    found = {} if pipeline.has_ingest else {"ingest": "the pipeline has no ingest job"}
    return found if spool else {**found, "spool": "there is no spool without --spool"}
