"""The command ``surecount rebuild``."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from typing import Annotated

import typer
from rich.status import Status

from surecount._util import clock
from surecount._util.wording import agreeing, plural
from surecount.cli.clocks import Clocks
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, parsed_option, print_json
from surecount.cli.notes import print_note
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.history.journal.entries import Kept, Restated
from surecount.history.periods.rows import numbers_of
from surecount.model import config
from surecount.operate.amend.moves import consent
from surecount.operate.amend.moves.summary import Moves
from surecount.operate.doctor.formatting import first_few, rough_duration
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.rebuild import causes, switching
from surecount.operate.rebuild.differences import CLOSED, Difference
from surecount.operate.rebuild.observer import Observer
from surecount.operate.rebuild.outcome import Rebuilt
from surecount.operate.rebuild.plan import Plan
from surecount.operate.rebuild.switching import Options

_ADD_YES = "add --yes, or --dry-run"


def rebuild(
    pipeline: PipelineFile,
    reason: Annotated[str, typer.Option(metavar="TEXT", help="Say why, for the journal.")],
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only print the plan.")] = False,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Switch without asking for confirmation.")] = False,
    parallelism: Annotated[
        int | None, typer.Option(min=1, help="Run this many subtasks; default: as the old generation.")
    ] = None,
    accept: Annotated[
        list[str] | None,
        typer.Option(metavar="CODE", help="Override a refusal, such as records_gone or takes_out. Repeatable."),
    ] = None,
    timeout: Annotated[str, typer.Option(help="Wait this long for a checkpoint; the backlog has no limit.")] = "2 min",
    as_json: AsJson = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """Count a new generation from the raw topics, prove it, and switch to it.

    First raise `generation` in the pipeline file. Void events stay out, and statements do not change. The old
    generation answers until the switch, which stops its jobs.

    If the command is killed, run it again: it continues.
    """
    loaded = opening.load(pipeline, directory, flink)
    timeout_s = parsed_option("--timeout", config.parse_duration, timeout) / 1000
    options = Options(reason, dry_run, parallelism, accept or (), timeout_s)
    switching.check_options(options)
    asks = not (yes or dry_run)
    if asks and (as_json or not sys.stdin.isatty()):
        raise SurecountError("--json cannot ask" if as_json else "there is no terminal to ask", _ADD_YES)
    cluster, environment = find_cluster(directory, flink)
    terminal = RebuildTerminal(Clocks.of(loaded), is_quiet=as_json, asks=asks)
    try:
        done = switching.rebuild(loaded, pipeline, cluster, environment, options, terminal)
    except SurecountError:
        if as_json and terminal.found is not None:  # the differences say why
            print_json(terminal.found.to_dict())
        raise
    finally:
        terminal.end_step()
    if as_json:
        print_json(done.to_dict())
    else:
        for line in outcome_lines(done):
            out.print(line, soft_wrap=True)
    if dry_run and done.plan is not None:
        done.plan.check(options.accept)
        consent.check(done.needs_consent, options.accept)


class RebuildTerminal(Observer):
    """Shows steps on standard error, and plan and differences on standard output."""

    def __init__(self, clocks: Clocks, *, is_quiet: bool, asks: bool) -> None:
        super().__init__(print_note)
        self._clocks, self._is_quiet, self._asks = clocks, is_quiet, asks
        self._shown = ExitStack()
        self._status: Status | None = None
        self._step = ""
        self._first: tuple[float, int] | None = None
        self.found: Rebuilt | None = None

    def end_step(self) -> None:
        self._shown.close()
        self._status = None

    def step(self, text: str) -> None:
        self.end_step()
        self._step, self._first = text, None
        self._status = self._shown.enter_context(err.status(text))

    def progress(self, done: int, total: int) -> None:
        now_s = clock.monotonic()
        if self._first is None or done < self._first[1]:
            self._first = now_s, done
        since_s, begun = self._first
        text = f"{self._step}: {plural(done, 'offsets', of=total)}"
        if done > begun:
            text += f", about {rough_duration((now_s - since_s) * 1000 * (total - done) / (done - begun))} left"
        if self._status is not None:
            self._status.update(text)

    def planned(self, plan: Plan) -> None:
        self._print(_plan(plan, self._clocks))

    def moved(self, moves: Moves) -> None:
        self._print(moves.lines(self._clocks.zone()))

    def compared(self, found: Rebuilt) -> None:
        self.found = found
        self._print(_differences(found, self._clocks))

    def confirm(self, found: Rebuilt) -> None:
        if self._asks:
            typer.confirm(f"switch to generation {found.generation}? Otherwise its jobs keep running", abort=True)

    def _print(self, lines: Iterator[str]) -> None:
        self.end_step()
        for line in () if self._is_quiet else lines:
            out.print(line, soft_wrap=True)


def _plan(plan: Plan, clocks: Clocks) -> Iterator[str]:
    pipeline = plan.pipeline
    names = ", ".join(job.name for job in pipeline.jobs)
    yield f"generation {pipeline.generation} of {pipeline.name} replaces generation {plan.old.generation}"
    yield from (f"  {change}" for change in plan.changes)
    yield (
        f"  {'continues' if plan.is_begun else 'starts'} {names}, "
        f"for {plural(plan.offsets, 'offsets')} of the raw topics"
    )
    voids = {"void ids": len(plan.carried.ids), "void records": len(plan.carried.origins)}
    if kept_out := [plural(number, what) for what, number in voids.items() if number]:
        yield f"  keeps out {' and '.join(kept_out)}"
    if plan.periods:
        yield f"  keeps the statements of {first_few(plan.periods)}; what differs becomes their adjustments"
    if plan.old_jobs:
        yield f"  stops {', '.join(plan.old_jobs)} at the switch"
    yield "  other programs that read the outputs have to move, and to start from nothing:"
    yield from (f"    {old} → {new}" for old, new in plan.moved_topics.items())
    yield from (f"  ! {problem}" for _, problem, _ in plan.doubts(clocks.zone()))


def _differences(found: Rebuilt, clocks: Clocks) -> Iterator[str]:
    yield found.verdict or ""
    for difference in found.differences:
        yield from _of_windows(difference)
    before, after = (found.rejects.get(side) for side in ("before", "after"))
    if before or after:
        yield f"rejects: {_of_rejects(before)} → {_of_rejects(after)}"
    for period in found.periods:
        yield from _of_period(period, found.kept[period.name])
    if found.lacks_until is not None:
        yield f"the windows that start until {clocks.at(found.lacks_until)} are incomplete, and get no adjustments"


def _of_windows(difference: Difference) -> Iterator[str]:
    named = f"{difference.aggregate}, {difference.windows} windows"
    before, after = (numbers and numbers_of(numbers) for numbers in (difference.before, difference.after))
    if before is None:
        yield f"{named}: {after}; nothing remembers what they had"
    elif not difference.causes:
        yield f"{named}: {after}, as before"
    else:
        yield f"{named}: {before} → {after or 'not counted'}"
    for cause, windows in difference.causes.items():
        how_many = f", in {plural(windows, 'windows', of=difference.compared)}" if difference.windows == CLOSED else ""
        rules = f" ({', '.join(difference.rules)})" if cause == causes.RULES else ""
        yield f"  {causes.IN_WORDS[cause]}{rules}{how_many}"
    if difference.unknown and before is not None:
        yield f"  without {plural(difference.unknown, 'windows')} that nothing remembers"


def _of_rejects(by_reason: Mapping[str, int] | None) -> str:
    if by_reason is None:
        return "unknown"
    return ", ".join(f"{count:,} {reason}" for reason, count in by_reason.items()) or "none"


def _of_period(period: Restated, kept: Kept) -> Iterator[str]:
    differing = {name: totals for name, totals in period.totals.items() if totals["rows"]}
    if not period.totals:
        yield f"period {period.name} is not compared: its aggregates have changed"
    elif not differing:
        yield f"period {period.name}: {', '.join(period.totals)} get no new adjustments"
    for name, totals in differing.items():
        rows = f"{plural(totals['rows'], 'rows')} of {name} {agreeing(totals['rows'], 'differ')}"
        yield f"period {period.name}: {rows}, by {numbers_of(totals)}"
    for name, why in kept.forgotten.items():
        yield f"  the adjustments of {name} stay incomplete, and get no new rows from this rebuild: {why}"


def outcome_lines(done: Rebuilt) -> Iterator[str]:
    """Say what a rebuild has done."""
    if done.id is None:
        yield "dry run: nothing was started"
    elif done.is_new:
        yield f"{done.id}: switched to generation {done.generation}; a view follows when it runs"
    else:
        yield f"{done.id} has switched to generation {done.generation} already"
    if done.stopped:
        yield f"stopped {', '.join(done.stopped)}"
