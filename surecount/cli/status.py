"""The command ``surecount status``."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Sequence
from typing import Annotated

import typer
from rich.console import Group, RenderableType
from rich.text import Text

from surecount._util import clock
from surecount.cli.console import AsJson, Directory, FlinkUrl, err, indented, out, print_json, table
from surecount.cli.notes import print_note
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local.stack import DEFAULT_DIRECTORY, Stack
from surecount.cluster.local.status import StackStatus
from surecount.fates.rejects.tally import Tally
from surecount.model.config import Kafka
from surecount.model.refusals import UNCHECKED, check_codes
from surecount.operate.doctor import health, open_rejects
from surecount.operate.doctor.ask_kafka import or_unknown
from surecount.operate.doctor.facts import Unknown
from surecount.operate.doctor.findings import ALARMS
from surecount.operate.doctor.formatting import rough_duration
from surecount.operate.doctor.health import JobHealth, ViewHealth

_ENDED = ("FINISHED", "CANCELED", "FAILED")
_ENDED_LISTED = 3
_UNKNOWN_REJECTS: dict[str, object] = {"total": None, "by_reason": {}, "exact": False}
_STYLES = {"running": "green", "dead": "red", "RUNNING": "green", "FINISHED": "green", "FAILED": "red", "down": "red"}


def status(
    directory: Directory = DEFAULT_DIRECTORY,
    as_json: AsJson = False,
    show_all: Annotated[bool, typer.Option("--all", help="List ended jobs, too.")] = False,
    flink: FlinkUrl = None,
    accept: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CODE", help=f"Accept a check without a right: {UNCHECKED}:CHECK, or {UNCHECKED} for all."
        ),
    ] = None,
) -> None:
    """Show the health of processes, jobs and views; exit 1 on a problem.

    A job has a problem if it failed, runs twice, or restarted within 10 minutes or since its last checkpoint.
    So has one that waits for its schema registry, or because your function raises Retry.
    So has one that was cancelled before it had committed its last checkpoint.
    Failed or overdue checkpoints are problems, and so are commits that an earlier release has lost. So are a recreated
    topic, a watermark that stands still or is in the future, and a sudden rise of rejects, duplicates or late records.
    A view has a problem if none of its databases is current. A check that cannot look is a problem.
    So are outputs without a run ledger, markers or adjustments without a journal, and a broker that is not in sync.
    So is a reader of an outbox that has fallen behind. Open rejects are shown, but are no problem.
    With --flink, JobManagers and jobs are checked, but no processes or views.
    """
    accept = accept or []
    check_codes("status", accept, health.CHECKS)
    stack = Stack(directory)
    found, jobs = _remote(Flink(flink), accept) if flink else _local(stack, accept)
    url = (flink or found.flink_url) if found.ok else None
    is_local = found.ok and not flink and stack.has_kafka
    kafka = stack.kafka_as_admin if is_local else None
    views, findings = health.of_all_views(stack.kafka_as_admin, accept) if is_local else ([], [])
    findings += health.of_books(Flink(url), kafka, accept) if url else []
    rejects = _open_rejects(Flink(url), kafka) if url else {}
    checked: list[JobHealth | ViewHealth] = [*jobs, *views]
    problems = [*found.problems, *(problem for one in checked for problem in one.problems)]
    for finding in findings:
        if finding.state in ALARMS:
            problems.append(f"{finding.seen}\n  → {finding.mend}")
        else:
            print_note(finding.seen)
    if as_json:
        shown = {"jobs": [*map(dataclasses.asdict, jobs)], "views": [*map(dataclasses.asdict, views)]}
        shown["open_rejects"] = [
            {"pipeline": name, **(tally.to_dict() if tally else _UNKNOWN_REJECTS)} for name, tally in rejects.items()
        ]
        print_json({**dataclasses.asdict(found), "ok": not problems, "problems": problems, **shown})
    else:
        if problems:
            err.print(complaint(problems), "", sep="\n")
        out.print(view(found, jobs, views, clock.now_ms(), show_all=show_all))
        for name, tally in rejects.items():
            if tally is not None and tally.total:
                out.print(Text(f"{name} has {tally}; `surecount rejects count PIPELINE` shows why", style="yellow"))
    if problems:
        raise typer.Exit(1)


def _local(stack: Stack, accept: Collection[str]) -> tuple[StackStatus, list[JobHealth]]:
    found = stack.status()
    return found, health.of_jobs(Flink(found.flink_url), accept=accept) if found.ok and found.flink_url else []


def _remote(flink: Flink, accept: Collection[str]) -> tuple[StackStatus, list[JobHealth]]:
    problems, jobs = health.of_cluster(flink, accept=accept)
    return StackStatus("", bool(jobs) or not problems, not problems, None, flink.url, None, (), tuple(problems)), jobs


def _open_rejects(flink: Flink, kafka: Kafka | None) -> dict[str, Tally | None]:
    """The open rejects by pipeline. The other checks name what does not answer."""
    found = or_unknown(lambda: open_rejects.of_cluster(flink, kafka))
    return {} if isinstance(found, Unknown) else found


def complaint(problems: Sequence[str]) -> RenderableType:
    """Show problems."""
    return Group(*(Text(f"problem: {problem}", style="red") for problem in problems))


def view(
    stack: StackStatus, jobs: Sequence[JobHealth], views: Sequence[ViewHealth], now_ms: int, *, show_all: bool = False
) -> RenderableType:
    """Show processes, jobs and the databases of views, each with notes.

    Without ``show_all``, only the newest few of the jobs that ended without a finding are listed.
    """
    processes = table("process", "state", numbers=["pid", "uptime", "restarts", "memory"])
    for one in stack.processes:
        uptime = "" if one.uptime_s is None else rough_duration(one.uptime_s * 1000)
        state = _state(one.state, ", leader" if one.name == stack.leader else "")
        processes.add_row(
            one.name, state, str(one.pid or ""), uptime, str(one.restarts), f"{one.rss_bytes >> 20:,} MiB"
        )
    shown: list[RenderableType] = [processes if stack.directory else Text(f"Flink at {stack.flink_url}")]
    ended = [job for job in jobs if job.state in _ENDED and not job.problems and not job.notes]
    hidden = [] if show_all else ended[_ENDED_LISTED:]
    jobs = [job for job in jobs if job not in hidden]
    if jobs:
        listed = table("job", "state", "started")
        listed.add_column("id", no_wrap=True)
        for job in jobs:
            listed.add_row(job.name, _state(job.state), f"{rough_duration(now_ms - job.started_ms)} ago", job.id)
        shown += ["", listed, *_notes(jobs)]
        shown += [f"{len(hidden):,} more ended; --all lists them"] if hidden else []
    if views:
        listed = table("view", "store", "state", "since", "complete until", "database")
        for store in views:
            times = [store.since_ms, store.complete_ms]
            ages = ["" if at is None else f"{rough_duration(now_ms - at)} ago" for at in times]
            listed.add_row(store.pipeline, store.store, _state(store.state), *ages, store.database)
        shown += ["", listed, *_notes(views)]
    return Group(*shown)


def _notes(checked: Sequence[JobHealth | ViewHealth]) -> list[RenderableType]:
    return [indented(Text(note, style="yellow"), 2) for one in checked for note in one.notes]


def _state(state: str, more: str = "") -> Text:
    return Text.assemble((state, _STYLES.get(state, "yellow")), more)
