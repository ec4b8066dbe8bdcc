"""The commands for programs: submit, stop, start, upgrade, audit, query and send.

Each method imports what it needs. A module with a user's functions may import :class:`Client`, and workers, which lack
the rest of surecount, import that module.
"""

from __future__ import annotations

import logging
import os
import signal
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import datetime
from decimal import Decimal
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from surecount.errors import SurecountError

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from surecount.answers.outbox.items import OutboxItem
    from surecount.answers.view.answers import Answer
    from surecount.audit.books.report import Report
    from surecount.fates.rejects.table import RejectTable, Selection
    from surecount.feed.send.send import Summary
    from surecount.history.periods.statement import Checked
    from surecount.model import config
    from surecount.model.config import Job
    from surecount.operate.amend.close import Closed
    from surecount.operate.amend.recount import Recounted
    from surecount.operate.amend.void import Voided
    from surecount.operate.deploy.plan import Deployed
    from surecount.operate.doctor.health import JobHealth
    from surecount.operate.lifecycle.control import Control
    from surecount.operate.lifecycle.life import Submitted
    from surecount.operate.lifecycle.upgrade_plan import Plan
    from surecount.operate.rebuild.outcome import Rebuilt
    from surecount.pipelines import Pipeline

_log = logging.getLogger("surecount")


def check(pipeline: Pipeline | str | os.PathLike[str]) -> None:
    """Validate a pipeline or a pipeline file, and import its functions. Neither Kafka nor Flink has to run.

    Raises SurecountError, which names file, line and setting.
    """
    Client(pipeline)


@dataclass(frozen=True)
class Status:
    """The health of a pipeline's jobs. ``jobs`` has the newest of each name that Flink lists.

    ``is_running`` says whether all jobs of the pipeline run. ``problems`` are those that ``surecount status`` shows for
    them. A job that was stopped, or never submitted, has none.
    """

    jobs: tuple[JobHealth, ...]
    is_running: bool
    problems: tuple[str, ...]


class Client:
    """Controls the jobs of one pipeline. Each method does what the command of its name does, with the same checks.

    - ``pipeline``: a :class:`Pipeline`, or the path of a pipeline file. It is validated at once.
    - ``directory``: the folder of a local stack. Default: ``$SURECOUNT_DIR``, or ``.surecount``.
    - ``flink``: the REST address of another Flink cluster, such as ``"http://flink.example:8081"``.
    - ``on_note``: gets each warning. Default: the logger ``surecount``.

    Kafka's address is in the pipeline. All methods wait until their work is done, and raise SurecountError if it fails.
    ``job`` chooses one job, such as ``"ingest"``. ``accept`` has the codes of refusals to override.
    """

    def __init__(
        self,
        pipeline: Pipeline | str | os.PathLike[str],
        *,
        directory: str | os.PathLike[str] | None = None,
        flink: str | None = None,
        on_note: Callable[[str], None] | None = None,
    ) -> None:
        from surecount.cluster.flink.code import check_decode
        from surecount.cluster.kafka import security
        from surecount.cluster.local.stack import DEFAULT_DIRECTORY
        from surecount.model import config

        self._written, self._file = config.resolve(pipeline)
        self._directory = Path(directory or os.environ.get("SURECOUNT_DIR") or DEFAULT_DIRECTORY)
        self._flink = flink
        self._on_note = on_note or _log.warning
        check_decode(self._file, self._written)
        for warning in security.check(self._written):
            self._on_note(warning)

    def deploy(
        self,
        *,
        since: str | datetime | None = None,
        reason: str | None = None,
        parallelism: int | None = None,
        dry_run: bool = False,
        accept: Collection[str] = (),
    ) -> Deployed:
        """Make the jobs and the numbers follow the pipeline. It does not ask.

        It restates the unbilled time, or from ``since``; ``"now"`` restates nothing. The outcome says whether it has
        ``changed`` anything, and has ``to_dict()`` with all that ``surecount deploy --json`` prints.
        """
        from surecount.operate.deploy.observer import DeployObserver
        from surecount.operate.deploy.run import DeployOptions, deploy
        from surecount.operate.lifecycle.clusters import find_cluster

        _check_parallelism(parallelism)
        options = DeployOptions(reason, _optional_text(since), parallelism, dry_run, accept)
        flink, environment = find_cluster(self._directory, self._flink)
        return deploy(self._pipeline, self._file, flink, environment, options, DeployObserver(self._on_note))

    def submit(
        self, *, parallelism: int = 1, bounded: bool = False, job: str | None = None, accept: Collection[str] = ()
    ) -> list[Submitted]:
        """Start the jobs from nothing, and wait for a checkpoint. Source topics must exist; output topics are created.

        With ``bounded``, they read to the present end of the topics and close all windows, and this waits for that.
        """
        _check_parallelism(parallelism)
        return self._control().submit(self._jobs(job), parallelism=parallelism, bounded=bounded, accepted=accept)

    def stop(self, *, job: str | None = None) -> dict[str, str]:
        """Stop the jobs, each with a savepoint that keeps its open windows. Returns the savepoints' paths by job."""
        return _by_name(self._control().stop_for_good(self._jobs(job)))

    def start(
        self,
        *,
        snapshot: str | None = None,
        parallelism: int | None = None,
        job: str | None = None,
        accept: Collection[str] = (),
    ) -> dict[str, str]:
        """Start stopped jobs from their newest snapshots, or one from ``snapshot``. Returns Flink's job ids by job."""
        from surecount.operate.lifecycle.restore import LATEST

        _check_parallelism(parallelism)
        jobs = self._jobs(job, None if snapshot == LATEST else snapshot)
        ids = self._control().start(jobs, snapshot=snapshot or LATEST, parallelism=parallelism, accepted=accept)
        return _by_name(ids)

    def upgrade(
        self,
        *,
        dry_run: bool = False,
        parallelism: int | None = None,
        job: str | None = None,
        accept: Collection[str] = (),
    ) -> list[Plan]:
        """Replace the running jobs by those of this pipeline and code, and roll back if that fails.

        Returns the plan of each job. With ``dry_run``, nothing is changed.
        """
        from surecount.operate.lifecycle.upgrade import default_within_s, refused

        _check_parallelism(parallelism)
        control = self._control()
        plans = control.plans(self._jobs(job), parallelism)
        refused(plans)
        if dry_run:
            control.try_rules([plan.job for plan in plans if plan.changes], accept)
        else:
            control.upgrade(plans, within_s=default_within_s(self._opened), parallelism=parallelism, accepted=accept)
        return plans

    def status(self, *, accept: Collection[str] = ()) -> Status:
        """Ask Flink for the health of the jobs.

        A check that lacks a right is a problem, unless ``accept`` has ``unchecked:CHECK``, or ``unchecked`` for all.
        """
        from surecount.cluster.flink.rest import Flink
        from surecount.operate.doctor import health
        from surecount.operate.lifecycle.clusters import flink_url

        names = {job.name for job in self._pipeline.jobs}
        listed = health.of_jobs(Flink(flink_url(self._directory, self._flink)), names, accept=accept)
        newest = {job.name: job for job in reversed(listed)}
        is_running = {name for name, job in newest.items() if job.state == "RUNNING"} == names
        return Status(tuple(newest.values()), is_running, tuple(text for job in listed for text in job.problems))

    def audit(
        self,
        *,
        bounded: bool = False,
        timeout_s: float = 120.0,
        since: str | datetime | None = None,
        until: str | datetime | None = None,
        view: bool = False,
        fresh: bool = False,
    ) -> Report:
        """Count independently, and compare with the outputs. A difference raises no error: ask ``report.balanced``.

        With ``bounded``, no window may be open, as after a bounded ``submit``. ``timeout_s`` limits the wait for a
        checkpoint or for records. ``since`` and ``until`` limit it to the windows that start between them.

        With ``view``, the databases of the view are compared, too. If nothing of one could be compared, its entry in
        ``report.views`` has ``is_unknown``. With ``fresh``, stored subtotals are ignored.

        The report lists all differences. If it has none, but a part could not be checked, SurecountError is raised.
        """
        from surecount.answers.view.contents import databases_of
        from surecount.audit.books.differences import naming_all
        from surecount.audit.run import audit
        from surecount.history.cuts.checkpointed_output import CheckpointedOutput
        from surecount.history.periods.bounds import optional_range
        from surecount.operate.lifecycle.clusters import cluster_and_history
        from surecount.operate.lifecycle.unchecked import refuse_unchecked, with_unread_ledger

        pipeline = self._current()
        flink, past = cluster_and_history(pipeline, self._directory, self._flink, self._on_note)
        between = optional_range(pipeline, _optional_text(since), _optional_text(until), None)
        views = databases_of(pipeline, self._file, between) if view else []
        with naming_all():
            report = audit(
                pipeline, history=past, bounded=bounded, timeout_s=timeout_s, views=views, between=between, fresh=fresh,
                ask_flink=CheckpointedOutput(pipeline, flink), books_of_range=True,
            )  # fmt: skip
        report = with_unread_ledger(report, flink, self._directory, self._flink)
        if report.balanced:
            refuse_unchecked(report.unchecked)
        return report

    def doctor(self, *, accept: Collection[str] = ()) -> list[dict[str, Any]]:
        """Check for risks of loss, duplicates and delay. A finding raises no error.

        Each check has ``id``, ``state``, ``findings``, ``why`` and ``mend``. Its state is ``ok``, ``unknown``,
        ``warn``, ``broken`` or ``fail``; the command exits with 1 for the last two. A check that lacks a right is
        ``broken``, or ``unknown`` if ``accept`` has ``unchecked:ID``, or ``unchecked`` for all.
        """
        from surecount.operate.doctor import diagnose
        from surecount.operate.lifecycle.clusters import find_cluster
        from surecount.operate.lifecycle.file_changes import file_facts

        flink, environment = find_cluster(self._directory, self._flink)
        ask_file = partial(file_facts, self._file, written=self._written)
        return [row.to_dict() for row in diagnose(self._pipeline, flink, environment, accept, ask_file=ask_file)]

    def journal(self) -> list[dict[str, Any]]:
        """List recounts, voids, dismissals and closed periods, the oldest first, like ``surecount journal --json``."""
        from surecount.history.journal.entries import to_dict
        from surecount.history.journal.reading import read_journal

        return [{"id": entry.id, **to_dict(entry)} for entry in read_journal(self._pipeline).entries]

    def rejects(
        self,
        *,
        reason: str | Collection[str] = (),
        limit: int | None = None,
        with_settled: bool = False,
        since: str | datetime | None = None,
        until: str | datetime | None = None,
    ) -> list[dict[str, Any]]:
        """List the open rejects, the newest last, each with its reason, origin, key, value and state."""
        from surecount.fates.rejects import listing

        if limit is not None and limit < 1:
            raise SurecountError(f"limit = {limit}: out of range", "choose 1 or more")
        with self._selected_rejects(reason, since, until) as rejects:
            return [listing.to_dict(item) for item in listing.newest(rejects, limit, with_settled=with_settled)]

    def count_rejects(
        self,
        *,
        by: str | None = None,
        with_settled: bool = False,
        since: str | datetime | None = None,
        until: str | datetime | None = None,
    ) -> dict[str | None, int]:
        """Count the open rejects by reason, or by the field ``by``. Records without that field are under None."""
        from surecount.fates.rejects import listing

        with self._selected_rejects((), since, until) as rejects:
            counts = listing.count(rejects, with_settled=with_settled, by=by)
        numbers: dict[str | None, int] = {}
        for (reason, value, *_), number in counts.shown.items():
            key = reason if by is None else value
            numbers[key] = numbers.get(key, 0) + number
        return dict(sorted(numbers.items(), key=lambda pair: pair[0] or ""))

    def dismiss_rejects(
        self,
        note: str,
        *,
        reason: str | Collection[str] = (),
        since: str | datetime | None = None,
        until: str | datetime | None = None,
    ) -> dict[str, Any]:
        """Write open rejects off, without a question. Returns what ``surecount rejects dismiss --json`` prints."""
        from surecount.fates.rejects.dismiss import dismiss, outcome
        from surecount.operate.lifecycle.clusters import with_counted_past

        selection = self._reject_selection(reason, since, until)
        pipeline, past = with_counted_past(self._pipeline, self._directory, self._flink)
        return outcome(dismiss(pipeline, selection, note, past))

    def replay_rejects(
        self,
        *,
        reason: str | Collection[str] = (),
        dry_run: bool = False,
        forgotten: Literal["skip", "send"] | None = None,
    ) -> dict[str, Any]:
        """Send rejects again after a fix, each exactly once. Returns what ``surecount rejects replay --json`` prints.

        ``forgotten`` decides on rejects of which Kafka no longer knows whether they were replayed. If it withholds
        rejects that it cannot check, it sends the others, and then raises SurecountError.
        """
        from surecount.fates.rejects.replay import replay
        from surecount.operate.lifecycle.clusters import with_counted_past

        if forgotten not in ("skip", "send", None):
            raise SurecountError(f"forgotten = {forgotten!r}: no such choice", 'choose "skip" or "send"')
        pipeline, past = with_counted_past(self._pipeline, self._directory, self._flink, self._on_note)
        summary = replay(pipeline, _names(reason), dry_run=dry_run, forgotten=forgotten, history=past)
        summary.check_whole()
        return summary.to_dict()

    def update_view(self, *, accept: Collection[str] = ()) -> None:
        """Copy the present results and corrections to the database for queries, like ``surecount view --once``.

        The pipeline's ``view`` names the database: by default, a SQLite file. A running ``surecount view`` makes this
        needless. It raises SurecountError if the job has output left to commit, or if that is unknown and ``accept``
        lacks ``unchecked:committed_output`` and ``unchecked``.
        """
        from surecount.answers.view import places
        from surecount.answers.view.fill import fill_once
        from surecount.answers.view.stores import members
        from surecount.operate.lifecycle.unchecked import unwritten_output

        pipeline = places.located(self._current(), self._file, above=False)
        unwritten = unwritten_output(pipeline, self._directory, self._flink, accept, self._on_note)
        for member in members(pipeline, self._on_note):
            gaps = fill_once(pipeline, member.database, is_doubted=unwritten is not None)
            if lost := [missing for missing in gaps if missing.lost]:
                raise SurecountError(
                    f"{member.database} lacks records; the first: {lost[0].reason}",
                    "`surecount audit PIPELINE --view` names their offsets",
                    exit_code=1,
                )
        if unwritten is not None:
            raise unwritten

    def query(
        self,
        aggregate: str | None = None,
        *,
        key: Mapping[str, str | int | bool] | None = None,
        since: str | datetime | None = None,
        until: str | datetime | None = None,
        group_by: Sequence[str] = (),
        order: str | None = None,
        limit: int | None = None,
        after: str | None = None,
        zone: str | None = None,
        period: str | None = None,
        adjustments: bool = False,
        open: bool = False,
        at_least: Mapping[str, int | float | Decimal | str] | None = None,
        measure: str | Collection[str] = (),
    ) -> Answer:
        """Ask the database of a view for results, with corrections added. :meth:`update_view` fills it.

        - ``aggregate``: its name. Default: the only one.
        - ``since``, ``until``: take windows that start in this time, such as ``"2026-01-31T23:00Z"``.
        - ``group_by``: key fields, or ``hour``, ``day``, ``week``, ``month`` or ``year``.
        - ``order``: ``start``, ``count`` or the name of a sum. With ``-`` in front, the largest comes first.
        - ``limit``, ``after``: a page of rows, and the ``next`` of the page before. Default: all rows.
        - ``zone``: the time zone of ``group_by``, and of times without an offset. Default: the aggregate's.
        - ``period``: answer as of the closing of this period. It needs no view.
        - ``adjustments``: list what came for ``period`` since. ``to_dict()`` then has ``totals`` and ``complete``.
        - ``open``: include the running totals of open windows. Their rows have ``open`` and ``as_of``.
        - ``at_least``: take only rows that have reached these numbers, such as ``{"tokens": 1_000_000}``.
        - ``measure``: answer with the count and these measures only, such as ``["tokens", "distinct.user"]``.

        A row is a ``dict`` with ``key``, ``start``, ``end``, ``count``, ``sum`` and the other measures, as far as the
        grouping keeps them. Without ``open``, only closed windows count: ``as_of.watermark`` says up to when.
        ``on_note`` learns of other gaps, for example that a job does not run.

        It raises SurecountError if windows of the question are deleted, or if ``at_least`` or ``order`` meets an
        unsettled measure.
        """
        from surecount.answers.view import places, queries
        from surecount.answers.view.answers import Answers
        from surecount.operate.lifecycle.clusters import with_zones
        from surecount.operate.lifecycle.query_notes import about_question, as_counted, check_kept, job_states, warnings

        written, directory = places.located(self._opened, self._file), places.find(self._directory, self._file)
        pipeline = (as_counted if period is None else with_zones)(written, directory, self._flink)
        answers = Answers(pipeline) if limit else Answers(pipeline, timeout_s=600)
        texts: dict[str, Any] = {
            "key": [f"{name}={_text(value)}" for name, value in (key or {}).items()],
            "since": _text(since) if since else None, "until": _text(until) if until else None, "group_by": group_by,
            "order": order, "limit": 1 if limit is None else limit, "after": after, "zone": zone,
            "with_open": open, "at_least": [f"{name}={number}" for name, number in (at_least or {}).items()],
            "measures": _names(measure),
        }  # fmt: skip
        if period is not None:
            from surecount.answers.view.periods import Periods

            periods = Periods(answers, keeps=False)
            asked = periods.parse(period, aggregate, **texts)
            frozen = periods.ask(period, asked if limit else replace(asked, limit=1 << 62), adjustments)
            for note in frozen.notes if adjustments else warnings(asked, frozen, None):
                self._on_note(note)
            return frozen
        if adjustments:
            raise SurecountError("adjustments needs a period", "name one of periods()")
        asked = queries.parse(pipeline, aggregate, former=answers.former, **texts)
        answer = answers.ask(asked if limit else replace(asked, limit=1 << 62))
        jobs = job_states(pipeline, directory, self._flink, answer.as_of.generation)
        # With the usual time limit: a note is not worth the wait for all rows.
        about = about_question(Answers(pipeline), asked, answer, written, self._file, texts["key"], in_python=True)
        for note in (*warnings(asked, answer, jobs), *about):
            self._on_note(note)
        check_kept(asked, answer, in_python=True)
        return answer

    def outbox(self, aggregate: str, *, reader: str, since: str | datetime | None = None) -> Iterator[OutboxItem]:
        """Yield what has changed in an aggregate since a reader was last told, and then end. It needs a view.

        An item is acknowledged when the loop asks for the next one, or reaches the end. That is stored twice a second.
        After a crash, an exception or a ``break``, the next call begins with the unacknowledged items, with their ids.

        ``since`` is the start of a new reader's first window. Default: after the last closed period, or else the
        oldest open window. It raises SurecountError if another process of this reader takes over.
        """
        from surecount.answers.outbox.reader import Outbox
        from surecount.answers.view import places
        from surecount.operate.lifecycle.query_notes import as_counted

        written, directory = places.located(self._opened, self._file), places.find(self._directory, self._file)
        pipeline = as_counted(written, directory, self._flink)
        with closing(Outbox(pipeline, aggregate, reader, self._on_note)) as outbox:
            yield from outbox.follow(_optional_text(since))

    def recount(
        self,
        *,
        since: str | datetime,
        until: str | datetime,
        reason: str,
        aggregate: str | Sequence[str] = (),
        zone: str | None = None,
        dry_run: bool = False,
        parallelism: int = 1,
        trust_timestamps: bool = False,
        accept: Collection[str] = (),
        timeout_s: float = 120.0,
    ) -> Recounted:
        """Count the windows from ``since`` to ``until`` again, and write the differences as adjustments.

        It does not ask. The outcome has the ``id`` of its entry in the journal, or None if nothing was written, the
        number of ``adjustments``, and ``to_dict()`` with all that ``surecount recount --json`` prints.
        """
        from surecount.operate.amend.recount import Observer, Options, recount
        from surecount.operate.lifecycle.clusters import find_cluster

        _check_parallelism(parallelism)
        names = [aggregate] if isinstance(aggregate, str) else aggregate or ()
        bounds = _text(since), _text(until)
        options = Options(
            *bounds,
            reason,
            names,
            zone,
            dry_run,
            trust_timestamps,
            parallelism,
            timeout_s,
            lists_all=True,
            accept=accept,
        )
        flink, environment = find_cluster(self._directory, self._flink)
        return recount(self._pipeline, self._file, flink, environment, options, Observer(self._on_note))

    def rebuild(
        self,
        *,
        reason: str,
        dry_run: bool = False,
        parallelism: int | None = None,
        accept: Collection[str] = (),
        timeout_s: float = 120.0,
    ) -> Rebuilt:
        """Count the pipeline's ``generation`` from the raw topics, prove it, and switch to it. It does not ask.

        The outcome has the ``id`` of its entry in the journal, and ``to_dict()`` with all that
        ``surecount rebuild --json`` prints. A dry run raises no error for the ``doubts`` of its plan.
        """
        from surecount.operate.lifecycle.clusters import find_cluster
        from surecount.operate.rebuild.observer import Observer
        from surecount.operate.rebuild.switching import Options, rebuild

        _check_parallelism(parallelism)
        options = Options(reason, dry_run, parallelism, _names(accept), timeout_s)
        flink, environment = find_cluster(self._directory, self._flink)
        return rebuild(self._pipeline, self._file, flink, environment, options, Observer(self._on_note))

    def close(
        self,
        name: str,
        *,
        since: str | datetime,
        until: str | datetime,
        aggregates: Collection[str] = (),
        zone: str | None = None,
        accept: Collection[str] = (),
        dry_run: bool = False,
        timeout_s: float = 120.0,
        audit: str | Path | None = None,
        fresh: bool = False,
    ) -> Closed:
        """Freeze the windows that start in a time as the period ``name``, of all aggregates or of some.

        It is refused unless the period is proven, or ``accept`` has each doubt's code. Repeating it changes nothing.
        ``audit`` is the ``--state`` folder of a continuous audit, which proves windows that Kafka has deleted.
        ``fresh`` counts all records again, and ignores stored subtotals.
        """
        from surecount.answers.view import places
        from surecount.history.periods import bounds
        from surecount.operate.amend.close import Closer
        from surecount.operate.amend.close_recounts import Recounter
        from surecount.operate.lifecycle.clusters import cluster_and_history, with_past

        pipeline = with_past(places.located(self._pipeline, self._file), self._directory, self._flink, self._on_note)
        period = bounds.parse(pipeline, name, _text(since), _text(until), zone=zone, aggregates=aggregates)
        flink, past = cluster_and_history(pipeline, self._directory, self._flink, self._on_note)
        return Closer(
            pipeline=pipeline, flink=flink, history=past, accept=accept, dry_run=dry_run, timeout_s=timeout_s,
            on_note=self._on_note, on_step=_log.info, audit_folder=Path(audit or self._directory / "audit"),
            fresh=fresh, recount_with=Recounter(self._pipeline, self._file, self._directory, self._flink),
        ).close(period, are_chosen=bool(aggregates))  # fmt: skip

    def periods(self) -> list[dict[str, Any]]:
        """List the closed periods. Each has the members of its statement's head, ``digest`` and ``proven``."""
        from surecount.history.journal.reading import read_journal
        from surecount.history.periods.statement import summary

        return [*map(summary, read_journal(self._pipeline).periods.values())]

    def export_period(
        self, name: str, file: str | os.PathLike[str], *, csv: bool = False, aggregate: str | None = None
    ) -> str:
        """Write the statement of a period, or with ``csv`` the rows of one aggregate. Returns the period's digest."""
        from surecount.history.periods import stored

        close = stored.period(self._pipeline, name)
        with stored.exported(self._pipeline, close, as_csv=csv, aggregate=aggregate) as text:
            stored.save(text, Path(file))
        return close.digest

    def verify_period(self, file: str | os.PathLike[str]) -> Checked:
        """Check an exported statement against the journal. A change raises no error: ask ``is_valid``."""
        from surecount.history.periods.stored import verify_file

        return verify_file(Path(file), pipeline=self._pipeline)

    def explain(
        self,
        aggregate: str | None = None,
        *,
        key: Mapping[str, str | int | bool | None] | None = None,
        since: str | datetime,
        until: str | datetime,
        zone: str | None = None,
        limit: int | None = None,
        read_all: bool = False,
    ) -> dict[str, Any]:
        """List the records behind a number. Returns the object that ``surecount explain --json`` prints.

        ``aggregate``, ``key``, ``since``, ``until`` and ``zone`` are as for :meth:`query`. ``limit`` lists fewer
        records, and ``read_all`` reads every offset. A difference raises no error: ask ``answer["verdict"]``.
        """
        from surecount.operate.lifecycle.explaining import Request, explained
        from surecount.operate.lifecycle.unchecked import refuse_unchecked

        texts = [
            f'{{"{name}":null}}' if value is None else f"{name}={_text(value)}" for name, value in (key or {}).items()
        ]
        request = Request(aggregate, texts, _text(since), _text(until), zone, limit, read_all)
        answer = explained(self._pipeline, request, self._directory, self._flink)
        for note in answer["notes"]:
            self._on_note(note)
        if answer["verdict"] in ("adds_up", "open"):
            refuse_unchecked(answer.get("unchecked", ()))
        return answer

    def send(
        self,
        file: str | os.PathLike[str],
        *,
        topic: str | None = None,
        key: str | None = None,
        partitions: int | None = None,
        resume: bool = False,
        again: bool = False,
    ) -> Summary:
        """Send the records of a file exactly once: JSON Lines, JSON, CSV or Parquet.

        ``key`` names the field for Kafka's key. With ``partitions``, a missing topic is created. A file that was sent
        before is refused, unless you ``resume`` it or send it ``again``.
        """
        from surecount.feed.send.send import Options, send

        options = Options(Path(file), topic=topic, key=key, partitions=partitions, resume=resume, again=again)
        summary = send(self._opened, options)
        if summary.stopped_by is not None:  # the last transaction has ended, so the signal may now take effect
            signal.raise_signal(summary.stopped_by)
        return summary

    def void(
        self,
        ids: Sequence[str | int | Sequence[str | int]] = (),
        *,
        origins: Sequence[str] = (),
        reason: str = "",
        settle: bool = False,
        wait_s: float = 60.0,
        dry_run: bool = False,
        accept: Collection[str] = (),
        timeout_s: float = 120.0,
        since: str | datetime | None = None,
        until: str | datetime | None = None,
    ) -> Voided:
        """Take events out of the counts for good, and keep them in the books. It asks for no confirmation.

        - ``ids``: values of ``source.event_id``; a tuple for an id of several fields.
        - ``origins``: records, such as ``"events:0:17"`` for topic, partition and offset.
        - ``settle``: instead, only complete what earlier voids have left.
        - ``wait_s``: wait for unsettled windows that should close within this time.
        - ``since``, ``until``: look for the ids among the events of this time, and not in all topics.

        The outcome has the journal's new ``entries``, each with the records ``taken`` out, the windows that stay
        ``unsettled``, and the ids that ``may_stay`` in a total because Kafka has deleted records.
        """
        from surecount.cluster.flink.rest import Flink
        from surecount.history.ledger import history
        from surecount.history.periods.bounds import optional_range
        from surecount.operate.amend.void import Voiding
        from surecount.operate.amend.void_request import request
        from surecount.operate.lifecycle.clusters import flink_url, with_past

        pipeline = with_past(self._pipeline, self._directory, self._flink, self._on_note)
        between = optional_range(pipeline, _optional_text(since), _optional_text(until), None)
        if isinstance(ids, str) or isinstance(origins, str):
            raise SurecountError("ids and origins are lists", 'write void(["e-1"], reason=…)')
        if settle and (ids or origins or reason or accept):
            raise SurecountError("settle=True takes no events and no reason", "leave it out: every void also settles")
        asked = None if settle else request(pipeline, ids, origins, reason, accept, between)
        flink = Flink(flink_url(self._directory, self._flink))
        voiding = Voiding(pipeline, flink, history(pipeline, flink), timeout_s, dry_run, self._on_note)
        return voiding.settle(wait_s) if asked is None else voiding.void(asked, wait_s)

    @property
    def _pipeline(self) -> config.Pipeline:
        """The pipeline as the generation that its file describes now. Any deploy may switch to another."""
        from surecount.history.journal.newest import with_newest

        return with_newest(self._opened)

    @cached_property
    def _opened(self) -> config.Pipeline:
        """The pipeline, once it is known that its file names the jobs that it has."""
        from surecount.operate.lifecycle.opening import opened

        return opened(self._written, self._directory, self._flink, needs_generation=False)

    def _reject_selection(
        self, reason: str | Collection[str], since: str | datetime | None, until: str | datetime | None
    ) -> Selection:
        from surecount.fates.rejects.table import Selection
        from surecount.history.periods.bounds import optional_range

        between = optional_range(self._opened, _optional_text(since), _optional_text(until), None)
        return Selection.of(between, _names(reason))

    def _selected_rejects(
        self, reason: str | Collection[str], since: str | datetime | None, until: str | datetime | None
    ) -> AbstractContextManager[RejectTable | None]:
        from surecount.fates.rejects.listing import selected
        from surecount.operate.lifecycle.clusters import with_counted_past

        selection = self._reject_selection(reason, since, until)
        pipeline, past = with_counted_past(self._current(), self._directory, self._flink)
        return selected(pipeline, selection, past, self._on_note)

    def _current(self) -> config.Pipeline:
        from surecount.operate.lifecycle.clusters import current_pipeline

        return current_pipeline(self._pipeline, self._directory, self._flink, self._on_note)

    def _control(self) -> Control:
        from surecount.operate.lifecycle.clusters import find_cluster
        from surecount.operate.lifecycle.control import Control

        flink, environment = find_cluster(self._directory, self._flink)
        return Control(self._pipeline, self._file, flink, environment, _log.info, on_note=self._on_note)

    def _jobs(self, name: str | None, snapshot: str | None = None) -> tuple[Job, ...]:
        from surecount.operate.lifecycle.control import chosen_jobs

        return chosen_jobs(self._pipeline, name, snapshot)


def _check_parallelism(parallelism: int | None) -> None:
    if parallelism is not None and parallelism < 1:
        raise SurecountError(f"parallelism = {parallelism}: out of range", "choose 1 or more")


def _names(given: str | Collection[str]) -> list[str]:
    return [given] if isinstance(given, str) else [*given]


def _by_name(values: Mapping[Job, str]) -> dict[str, str]:
    return {job.short_name: value for job, value in values.items()}


def _optional_text(value: str | datetime | None) -> str | None:
    return None if value is None else _text(value)


def _text(value: str | int | datetime) -> str:
    """A value as the command line takes it."""
    if isinstance(value, datetime):
        return value.isoformat()
    return str(value).lower() if isinstance(value, bool) else str(value)
