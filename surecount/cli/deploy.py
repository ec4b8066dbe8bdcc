"""The command ``surecount deploy``."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Annotated

import typer

from surecount._util.wording import plural
from surecount.cli.clocks import Clocks
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, print_json
from surecount.cli.notes import print_wrapped_note
from surecount.cli.rebuild import RebuildTerminal, outcome_lines
from surecount.cli.recount import RecountTerminal, signed
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.fates.rejects.replay import Summary
from surecount.history.evidence.rules import AGGREGATE
from surecount.model.spec import MAX_EVENT_TIME_MS
from surecount.operate.amend.recount_plan import Plan
from surecount.operate.deploy import run
from surecount.operate.deploy.jobs import Action, JobStep
from surecount.operate.deploy.numbers import REJECTS
from surecount.operate.deploy.observer import DeployObserver
from surecount.operate.deploy.plan import Deployed, DeployPlan
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import find_cluster


def deploy(
    pipeline: PipelineFile,
    since: Annotated[
        str | None,
        typer.Option("--from", metavar="TIME", help="Restate from this time; `now` restates nothing."),
    ] = None,
    reason: Annotated[str | None, typer.Option(metavar="TEXT", help="Say why, for the journal.")] = None,
    parallelism: Annotated[
        int | None, typer.Option(min=1, help="Set the parallelism; default: that of the last run.")
    ] = None,
    accept: Annotated[
        list[str] | None,
        typer.Option(metavar="CODE", help="Override a refusal, such as takes_out or revives. Repeatable."),
    ] = None,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only print the plan, and how numbers move.")] = False,
    as_json: AsJson = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """Make the jobs and the numbers follow the pipeline file.

    It submits, starts, upgrades or rebuilds. Then it replays the rejects that the new rules accept, and recounts the
    time that is not billed yet. It counts first, and shows what moves: if it refuses, nothing has changed.

    If the command is killed, run it again: it continues. If nothing has changed, it does nothing.
    """
    loaded = opening.load(pipeline, directory, flink)
    options = run.DeployOptions(reason, since, parallelism, dry_run, accept or ())
    options.check(loaded)
    asks = not (yes or dry_run)
    if asks and (as_json or not sys.stdin.isatty()):
        problem = "--json cannot ask" if as_json else "there is no terminal to ask"
        raise SurecountError(problem, "add --yes, or --dry-run for the plan only")
    cluster, environment = find_cluster(directory, flink)
    terminal = _Terminal(Clocks.of(loaded), is_quiet=as_json, asks=asks)
    done = run.deploy(loaded, pipeline, cluster, environment, options, terminal)
    if as_json:
        print_json(done.to_dict())
    else:
        terminal.print(_outcome(done))


class _Counting(RecountTerminal):
    """Shows only what moves. The deploy's own plan names the windows."""

    def planned(self, plan: Plan) -> None:  # noqa: ARG002
        self.end_step()


class _Terminal(DeployObserver):
    """Shows steps on standard error, and plans, differences and outcomes on standard output."""

    def __init__(self, clocks: Clocks, *, is_quiet: bool, asks: bool) -> None:
        super().__init__(print_wrapped_note)
        self._clocks = clocks
        self._is_quiet = is_quiet
        self.asks = asks

    def print(self, lines: Iterable[str]) -> None:
        for line in () if self._is_quiet else lines:
            out.print(line, soft_wrap=True)

    def planned(self, plan: DeployPlan) -> None:
        self.print(_plan(plan, self._clocks))

    def confirm(self) -> None:
        if self.asks:
            typer.confirm("deploy?", abort=True)

    def started(self, name: str, job_id: str) -> None:
        self.print([f"{name} runs as {job_id}"])

    def replayed(self, summary: Summary) -> None:
        self.print([str(summary)])

    @contextmanager
    def working(self, step: str, /) -> Iterator[Callable[[str], None]]:
        with err.status(step) as status:
            yield status.update

    @contextmanager
    def recounting(self, *, is_rehearsal: bool) -> Iterator[RecountTerminal]:
        terminal = _Counting(self._clocks, is_quiet=self._is_quiet or not is_rehearsal, asks=False)
        try:
            yield terminal
        finally:
            terminal.end_step()

    @contextmanager
    def rebuilding(self) -> Iterator[RebuildTerminal]:
        terminal = RebuildTerminal(self._clocks, is_quiet=self._is_quiet, asks=self.asks)
        try:
            yield terminal
        finally:
            terminal.end_step()


def _plan(plan: DeployPlan, clocks: Clocks) -> Iterator[str]:
    if not plan.steps:
        yield "nothing to do: the jobs and the numbers follow the file"
        return
    if changes := dict.fromkeys(change for step in plan.jobs for change in step.plan.changes):
        yield "what changes:"
        yield from (f"  {change}" for change in changes)
    yield "what deploy does:"
    if plan.ends_books is not None:
        yield "  begin new books, since a removed pipeline of this name has counted other raw records"
        yield "    its voids and dismissals no longer hold, and `surecount periods list` still shows its statements"
    if plan.rebuild:
        yield f"  count all raw records again, as generation {plan.generation}, and switch to it, because"
        yield from (f"    {reason}" for reason in plan.rebuild)
    for name in plan.old_jobs:
        yield f"  stop {name}, which a rebuild has replaced"
    for step in plan.job_steps:
        yield f"  {_job_step(step)}"
    for reason, number in plan.rejects.reasons.items():
        yield f"  replay {plural(number, 'rejects')} ({reason}) that the new rules accept"
    yield from (f"    {name}: up to {signed(total)}" for name, total in plan.rejects.totals.items())
    for span, parts in plan.restatements:
        of_rules = [part for part in parts if part != REJECTS]
        why = "it is new" if of_rules == [AGGREGATE] else f"other rules have counted it ({', '.join(of_rules)})"
        why = why if of_rules else "only a recount can take some rejects in"
        since = clocks.at(span.begin, span.aggregate) if span.begin > plan.before_all_ms else "its first window"
        yield f"  restate {span.aggregate} from {since}: {why}"
    for name, _, end in plan.left:
        until = f"before {clocks.at(end, name)}" if end < MAX_EVENT_TIME_MS else "so far"
        yield f"  leave {name} {until} as it was counted, because of a --from"


def _job_step(step: JobStep) -> str:
    name = step.job.name
    if step.action == Action.SUBMIT:
        return f"submit {name}, and create its topics"
    if step.action == Action.START:
        return f"start {name}"
    downtime = step.plan.downtime
    return f"upgrade {name}" + (f", which is down for about {downtime.total_s:.0f} s" if downtime else "")


def _outcome(done: Deployed) -> Iterator[str]:
    if done.dry_run:
        yield "dry run: nothing was changed"
        return
    if done.rebuilt is not None:
        yield from outcome_lines(done.rebuilt)
    for recounted in done.recounts:
        if recounted.adjustments:
            yield f"{recounted.id}: wrote {plural(recounted.adjustments, 'adjustments')}"
    if done.changed:
        yield "deployed"
