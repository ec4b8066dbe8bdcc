"""The command ``surecount audit``."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import Annotated, NoReturn

import typer

from surecount._util.garbage import make_no_more_heaps, sparing_modules
from surecount._util.wording import plural
from surecount.audit import run as auditing
from surecount.audit.books.differences import naming_all
from surecount.audit.books.report import Report
from surecount.audit.count.share import Share
from surecount.audit.count.state import Store
from surecount.audit.follow.follow import Follower, Progress
from surecount.audit.proofs.view.tables import Open
from surecount.audit.tasks.work import Runner
from surecount.cli.audit_runner import Parallelism, runner_for
from surecount.cli.console import (
    AsJson,
    Directory,
    FlinkUrl,
    PipelineFile,
    err,
    out,
    parsed_option,
    print_json,
    progress,
)
from surecount.cli.generations import each_version, followed
from surecount.cli.notes import print_wrapped_note
from surecount.cluster.flink.code import check_decode
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka.kept import keeping
from surecount.cluster.kafka.reader import NoAnswerError
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.history.cuts.checkpointed_output import CheckpointedOutput
from surecount.history.generations import SwitchWatch, own_folder
from surecount.history.ledger import history
from surecount.history.periods import bounds
from surecount.history.versions import NO_PAST, History, Past
from surecount.model.config import Pipeline, parse_duration
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import cluster_and_history, cluster_if_any, flink_url
from surecount.operate.lifecycle.unchecked import refuse_unchecked, with_unread_ledger
from surecount.operate.lifecycle.what_runs import WhatRuns, notes_in


def audit(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    bounded: Annotated[bool, typer.Option(help="Expect no open windows, as after `submit --bounded`.")] = False,
    timeout: Annotated[str, typer.Option(help="Wait this long for a checkpoint or for records.")] = "2 min",
    follow: Annotated[
        bool, typer.Option("--follow", help="Continue as records come, and check the jobs at each checkpoint.")
    ] = False,
    state: Annotated[
        Path | None, typer.Option(metavar="FOLDER", help="With --follow: keep the state here; default: DIR/audit.")
    ] = None,
    sample: Annotated[
        float | None, typer.Option(help="With --follow: check only this fraction of the keys, always the same ones.")
    ] = None,
    shard: Annotated[
        str | None, typer.Option(metavar="N/M", help="With --follow: check only the Nth of M parts of the keys.")
    ] = None,
    with_view: Annotated[bool, typer.Option("--view", help="Compare the databases of `surecount view`, too.")] = False,
    as_json: AsJson = False,
    since: Annotated[
        str | None, typer.Option("--from", metavar="TIME", help="Prove only windows that start at this time or later.")
    ] = None,
    until: Annotated[
        str | None, typer.Option("--to", metavar="TIME", help="Prove only windows that start before this time.")
    ] = None,
    zone: Annotated[
        str | None, typer.Option("--zone", metavar="ZONE", help="Read times in this zone; default: the aggregates'.")
    ] = None,
    fresh: Annotated[bool, typer.Option("--fresh", help="Ignore stored subtotals, and count from the topics.")] = False,
    parallelism: Parallelism = None,
) -> None:
    """Count independently, and compare; exit 1 unless the books balance.

    The audit compares every window and sum, and shares no code with the jobs. It keeps subtotals of the input, so
    that it has to read only what is new.

    With --from and --to, the books are those of these windows, and it reads only what can concern them.

    With --follow, it never ends. It checks ingest and the aggregate job, but not relays and spools.
    """
    timeout_s = parsed_option("--timeout", parse_duration, timeout) / 1000
    if follow:
        excluded = {"--bounded": bounded, "--view": with_view, "--from": since, "--to": until, "--fresh": fresh}
        for option, given in excluded.items():
            if given:
                raise SurecountError(f"{option} and --follow exclude each other", f"leave out --follow, or {option}")
        share = _share(sample, shard)
        what_runs = WhatRuns(pipeline, cluster_if_any(directory, flink), notes_in(directory), print_wrapped_note)
        runner = runner_for(pipeline, directory, flink, parallelism)
        make_no_more_heaps()
        with sparing_modules():
            for present in each_version(what_runs, directory, flink):
                if not what_runs.is_of_run:
                    check_decode(pipeline, present)
                store = Store(own_folder(state or directory / "audit", present), present.name, share)
                past_of = _Pasts(present, directory, flink)
                cluster = cluster_if_any(directory, flink)
                with suppress(_SwitchedError), keeping(), naming_all() if as_json else nullcontext():
                    _follow(present, store, share, past_of, timeout_s, as_json=as_json, runner=runner, flink=cluster)
    for option, value in (("--state", state), ("--sample", sample), ("--shard", shard)):
        if value is not None:
            raise SurecountError(f"{option} needs --follow", f"leave out {option}, or add --follow")
    written = opening.load(pipeline, directory, flink)
    check_decode(pipeline, written)
    bounds.optional_range(written, since, until, zone)  # wrong usage needs no Kafka
    loaded = followed(written, directory, flink)
    between = bounds.optional_range(loaded, since, until, zone)
    cluster, known = cluster_and_history(loaded, directory, flink, print_wrapped_note)
    views = _views(loaded, pipeline, between) if with_view else []
    runner = runner_for(pipeline, directory, flink, parallelism)
    with naming_all() if as_json else nullcontext():
        report = run_audit(
            loaded, known, bounded=bounded, timeout_s=timeout_s, views=views, between=between, fresh=fresh,
            runner=runner, flink=cluster,
        )  # fmt: skip
    report = with_unread_ledger(report, cluster, directory, flink)
    if as_json:
        print_json(report.to_dict())
    else:
        report.print(out)
    if not report.balanced or any(view.is_unknown for view in report.views):
        raise typer.Exit(1)
    refuse_unchecked(report.unchecked)


def _views(pipeline: Pipeline, file: Path, between: tuple[int, int] | None) -> list[Open]:
    """The databases of a view."""
    from surecount.answers.view.contents import databases_of  # other audits need no database

    return databases_of(pipeline, file, between)


def _share(sample: float | None, shard: str | None) -> Share:
    """The share of the keys that ``--sample`` and ``--shard`` describe."""
    if sample is not None and not 0 < sample <= 1:
        raise SurecountError(f"--sample {sample}: not a fraction", "write a number above 0 and up to 1, such as 0.05")
    number, _, parts = (shard or "1/1").partition("/")
    if not (number.isdecimal() and parts.isdecimal() and 1 <= int(number) <= int(parts)):
        raise SurecountError(f"--shard {shard}: not a part", "write N/M, such as 1/4 for the first of four parts")
    return Share(1.0 if sample is None else sample, int(number), int(parts))


class _Pasts:
    """Reads what the run ledger knows of a job. Without it, an upgrade would look like wrong results."""

    def __init__(self, pipeline: Pipeline, directory: Path, flink: str | None) -> None:
        self._pipeline = pipeline
        self._directory = directory
        self._flink = flink

    def __call__(self, job: str = "aggregate") -> Past:
        try:
            with Flink(flink_url(self._directory, self._flink)).one_look() as flink:
                return history(self._pipeline, flink).get(job, NO_PAST)
        except SurecountError as error:
            raise NoAnswerError(f"the run ledger cannot be read: {error.message}") from error


class _SwitchedError(Exception):
    """A rebuild has replaced the generation that the audit follows."""


def _follow(
    pipeline: Pipeline,
    store: Store,
    share: Share,
    past: Callable[..., Past],
    timeout_s: float,
    *,
    as_json: bool,
    runner: Runner | None,
    flink: Flink | None,
) -> NoReturn:
    """Audit the jobs until Ctrl-C, or until another generation is the current one."""
    if pipeline.has_ingest and share.sample < 1:
        print_wrapped_note(
            f"a sample leaves ingest out; `surecount audit` compares {pipeline.topics.clean} with the raw topics"
        )
    elif pipeline.is_inline and share.sample < 1:
        print_wrapped_note(f"a sample believes {pipeline.dropped_topic}; `surecount audit` proves it")

    with err.status("looking for a checkpoint", refresh_per_second=1) as line:
        show = _print_line if as_json else _printer(line.update)
        follower = Follower(
            pipeline,
            store,
            share,
            timeout_s=timeout_s,
            past=past,
            on_progress=show,
            ingest_past=partial(past, "ingest") if pipeline.has_ingest else lambda: NO_PAST,
            runner=runner,
            ask_flink=CheckpointedOutput(pipeline, flink),
        )
        watch = SwitchWatch(pipeline)

        def check_generation() -> None:
            if watch.has_switched():
                raise _SwitchedError

        follower.run(
            lambda problem: err.print(f"{problem}; trying again", style="yellow", soft_wrap=True), check_generation
        )


def _print_line(progress: Progress) -> None:
    print(json.dumps(progress.to_dict(), default=str), flush=True)


def _printer(update: Callable[[str], object]) -> Callable[[Progress], None]:
    """Make a function that prints differences and notes, and shows how far the audit is."""

    def show(progress: Progress) -> None:
        status, found = progress.status, progress.findings
        for note in found.notes:
            out.print(f"note: {note}", style="yellow", soft_wrap=True)
        for difference in found.differences:
            out.print(str(difference), style="red", soft_wrap=True)
        if found.count:
            named = f", {len(found.differences):,} of them are listed" if found.count > len(found.differences) else ""
            out.print(
                f"books do not balance: {plural(found.count, 'new differences')}{named}",
                style="bold red",
                soft_wrap=True,
            )
        text = (
            f"{plural(status.windows, 'windows')} judged, {plural(status.differences, 'differences')}, "
            f"{plural(status.behind, 'records')} behind"
        )
        of_journal = (
            f"; {plural(status.entries, 'entries')}, {plural(status.adjustments, 'adjustments')}, "
            f"{status.voided:,} voided"
        )
        update(text + of_journal if status.entries or status.adjustments else text)

    return show


def run_audit(
    pipeline: Pipeline,
    past: History | None = None,
    *,
    bounded: bool = False,
    timeout_s: float = 120.0,
    views: Sequence[Open] = (),
    between: tuple[int, int] | None = None,
    fresh: bool = False,
    runner: Runner | None = None,
    flink: Flink | None = None,
) -> Report:
    """Run an audit with a progress bar."""
    with progress("records", None) as bar:
        return auditing.audit(
            pipeline,
            history=past,
            bounded=bounded,
            timeout_s=timeout_s,
            on_progress=bar,
            views=views,
            between=between,
            fresh=fresh,
            books_of_range=True,
            runner=runner,
            ask_flink=CheckpointedOutput(pipeline, flink),
        )
