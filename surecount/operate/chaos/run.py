"""Run a pipeline under faults: start a stack, the jobs and a load, inject faults, then audit and judge."""

from __future__ import annotations

import shutil
import tempfile
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount._util.wording import plural
from surecount.audit.books.differences import Difference
from surecount.audit.books.report import Report, joined
from surecount.audit.run import audit
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.grants import grant
from surecount.cluster.kafka.rights import needed, principal
from surecount.cluster.local.flink import quickly_compiled
from surecount.cluster.local.stack import Stack
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.feed.generator.answers import expected
from surecount.feed.generator.generate import Summary
from surecount.feed.generator.options import Options
from surecount.feed.generator.plan import Plan
from surecount.feed.generator.schemas import plan_of
from surecount.history.ledger import history
from surecount.model import config
from surecount.model.config import Job, Pipeline
from surecount.operate.chaos.inject import Injector
from surecount.operate.chaos.judge import comparable, judge, unjudged
from surecount.operate.chaos.load import Load
from surecount.operate.chaos.long_faults import KAFKA_SETTINGS
from surecount.operate.chaos.request import Listener, Request, check, load_options, of_load, shortest_window_ms
from surecount.operate.chaos.schedule import schedule, short_timeout_ms
from surecount.operate.chaos.seen import Account, Expected, Verdict
from surecount.operate.chaos.spool_process import SpoolProcess
from surecount.operate.chaos.watcher import Watcher, committed
from surecount.operate.lifecycle.life import Life

_RECOVERY_S = 240.0
_AUDIT_S = 300.0
_TAKEOVER_S = 30.0
# How much older than its expected age the newest result may be.
_AGE_MARGIN_MS = 5_000


def run(pipeline: Pipeline, file: Path, request: Request, kept: Path, listener: Listener) -> Account:
    """Run a pipeline under faults on a temporary stack, which is removed afterwards.

    The logs of a failed run are copied to the folder ``kept``. Jobs that do not recover are a ``failure`` of the
    account. Raise SurecountError if the run is not possible, or cannot be completed.
    """
    check(pipeline, request)
    folder = Path(tempfile.mkdtemp(prefix="surecount-chaos-"))
    stack = Stack(folder / "stack", is_owned=True)
    failed = True
    try:
        with ExitStack() as stacks:
            relocated = _start_stacks(stacks, stack, folder, pipeline, request, listener)
            account = _Run(stack, relocated, file, request, listener).run(request.subtasks)
        failed = not account.passed
    finally:
        if failed and stack.logs_dir.exists():
            shutil.copytree(stack.logs_dir, kept, dirs_exist_ok=True)
        stack.down(purge=True)
        shutil.rmtree(folder)
    return replace(account, logs=str(kept) if failed else None)


def _start_stacks(
    stacks: ExitStack, stack: Stack, folder: Path, pipeline: Pipeline, request: Request, listener: Listener
) -> Pipeline:
    """Start ``stack``, and a second Kafka cluster if there are relays; return the pipeline with their addresses."""
    # Enough for all jobs on one TaskManager, also at the parallelism of 2 that a rescale may set.
    slots = max(2, request.subtasks) * len(pipeline.jobs)
    settings = {
        **quickly_compiled(),
        "taskmanager.load-balance.mode": "tasks",
        # To hit a commit, chaos needs newer answers from Flink's REST API than commands do.
        "rest.cache.execution-graph.timeout": "10 ms",
        "rest.cache.checkpoint-statistics.timeout": "10 ms",
    }
    stack.up(
        brokers=request.brokers, taskmanagers=request.taskmanagers, slots=slots, kafka_port=0, flink_port=0, ha=True,
        secure=request.secure, flink_settings=settings, kafka_settings=KAFKA_SETTINGS, on_ready=listener.ready,
    )  # fmt: skip
    used = [stack]
    own_cluster: dict[str, Any] = {"bootstrap_servers": None, "properties": {}, "security": None}
    other_cluster = own_cluster
    if any(pipeline.is_relayed(pathway) for pathway in pipeline.pathways):
        other = Stack(folder / "other", is_owned=True)
        other.up(
            flink=False, kafka_port=0, secure=request.secure,
            on_ready=lambda name, s: listener.ready(f"{name} of the other cluster", s),
        )  # fmt: skip
        stacks.callback(other.down, purge=True)
        other_cluster = {**own_cluster, **_connection(other)}
        used.append(other)
    pathways = [
        pathway.model_copy(update=other_cluster if pipeline.is_relayed(pathway) else own_cluster)
        for pathway in pipeline.source.pathway
    ]
    kafka = pipeline.kafka.model_copy(update={**own_cluster, **_connection(stack)})
    source = pipeline.source.model_copy(update={"pathway": pathways})
    relocated = pipeline.model_copy(update={"kafka": kafka, "source": source})
    if request.may_lose:
        timeout_ms = short_timeout_ms(pipeline.sink.transaction_timeout, pipeline.checkpoint.interval)
        sink = pipeline.sink.model_copy(update={"transaction_timeout": timeout_ms})
        relocated = relocated.model_copy(update={"sink": sink})
    # Validate again: topics of the same name on two remote clusters would now be one topic.
    relocated = config.parse(
        relocated.model_dump(mode="json"), f"{pipeline.name} with all remote pathways on one cluster"
    )
    if request.secure:
        rights = needed(relocated)
        for one in used:
            of_cluster = [need.right for need in rights if need.kafka.bootstrap_servers == one.bootstrap_servers]
            grant(one.kafka_as_admin, of_cluster, principal(one.kafka))
    return relocated


def _connection(stack: Stack) -> dict[str, Any]:
    """Return the settings of a pipeline file that connect to a stack's Kafka."""
    return {"bootstrap_servers": stack.kafka.bootstrap_servers, "security": stack.kafka.security}


class _Run:
    """A run on stacks that are up."""

    def __init__(self, stack: Stack, pipeline: Pipeline, file: Path, request: Request, listener: Listener) -> None:
        self._stack, self._pipeline, self._file, self._request, self._listener = (
            stack,
            pipeline,
            file,
            request,
            listener,
        )
        self._flink = Flink(stack.flink_url)
        self._life = Life(pipeline, file, self._flink, stack.flink_env(), code=request.code)

    def run(self, parallelism: int = 1) -> Account:
        """Start the jobs, run the load and the faults, audit and judge."""
        pipeline = self._pipeline
        topics.ensure_source(pipeline, self._request.partitions)
        topics.ensure_outputs(pipeline)
        self._listener.step("starting the jobs")
        self._life.start(pipeline.jobs, parallelism=parallelism)
        began_ms = clock.now_ms()
        options = load_options(pipeline, self._request, began_ms)
        planned = plan_of(of_load(pipeline, self._request), options, began_ms)
        with Watcher(pipeline, self._flink, self._listener.happened) as watcher:
            try:
                return self._run_and_judge(watcher, options, planned, began_ms)
            except WaitTimeoutError as error:
                failure = f"not recovered: {error.message}"
                watcher.add_event("note", failure)
                return self._account(began_ms, watcher, None, None, Verdict((), 0, 0, 0, 0), failure)

    def _run_and_judge(self, watcher: Watcher, options: Options, planned: Plan, began_ms: int) -> Account:
        pipeline = self._pipeline
        with ExitStack() as running:
            spool = running.enter_context(self._spool()) if self._request.spool else None
            options = replace(options, spool=spool.address if spool else None)
            load = running.enter_context(Load(of_load(pipeline, self._request), options))
            self._inject_faults(watcher, load, spool, self._max_age_ms(began_ms, planned))
            # Windows that end before this have closed. Later ones lack the late events that were not sent any more.
            closed_ms = watcher.newest_end_ms - planned.hold_ms
            sent = load.end()
        self._listener.step("auditing")
        books = audit(pipeline, history=history(pipeline, self._flink), timeout_s=_AUDIT_S)
        if self._request.spool:
            books = with_clients(books, sent.records)
        earlier = len(watcher.live)
        final = committed(pipeline)
        watcher.wait_until_seen(final)
        watcher.check()
        self._listener.step("judging")
        answers = expected(planned).answers
        output = Expected(
            answers, closed_ms, dict(sent.rejected), planned.out_of_orderness_ms, dict(sent.filtered), planned.spec
        )
        for note in unjudged(output):
            watcher.add_event("note", note)
        filtered = {one.aggregate: one.filtered for one in books.books}
        live = comparable(watcher.live, earlier, final)
        verdict = judge(output, live, final, filtered)
        if pipeline.has_running:
            watcher.add_event("note", f"{plural(watcher.running.seen, 'running totals are')} judged")
            verdict = watcher.running.judged(verdict, final)
        return self._account(began_ms, watcher, sent, books, verdict)

    def _spool(self) -> SpoolProcess:
        return SpoolProcess(self._pipeline, self._stack.directory / "spool", self._stack.logs_dir / "spool.log")

    def _inject_faults(self, watcher: Watcher, load: Load, spool: SpoolProcess | None, max_age_ms: int) -> None:
        """Inject faults until the time is over; after each one, wait until the jobs have recovered."""
        injector = Injector(self._stack, self._pipeline, self._flink, self._life, load, watcher.add_event, spool)
        self._wait_for_recovery(clock.now_ms())
        self._wait_for_backlog(watcher, load, max_age_ms)
        for number, step in enumerate(schedule(self._request.seed, self._request.faults), start=1):
            if clock.monotonic() - watcher.began + step.pause_s > self._request.minutes * 60:
                return
            clock.sleep(step.pause_s)
            self._listener.step(f"fault {number}: {step.fault.what}")
            injector.inject(step)
            self._listener.step(f"fault {number}: {step.fault.what}; waiting for the recovery")
            self._wait_for_recovery(clock.now_ms(), may_have_ended=step.fault.moment == "rescale")
            watcher.add_event("recovered", step.fault.name)
            self._wait_for_backlog(watcher, load, max_age_ms)

    def _wait_for_recovery(self, since_ms: int, *, may_have_ended: bool = False) -> None:
        """Wait until all processes run, and all jobs have completed a checkpoint that began after ``since_ms``."""
        stack, jobs = self._stack, self._pipeline.jobs
        checkpoint_s = _RECOVERY_S + 2 * self._pipeline.checkpoint.interval / 1000

        def without_checkpoint() -> list[str]:
            return [job.short_name for job in jobs if self._last_checkpoint_ms(job) < since_ms]

        def ended() -> list[Job]:
            return [job for job in jobs if job not in self._life.running(jobs)]

        wait_until(lambda: stack.status().ok, _RECOVERY_S, "all processes to run", poll_s=0.3, seen=stack.status)
        try:  # A JobManager that has just taken over does not list all jobs yet.
            wait_until(
                lambda: not ended(), _TAKEOVER_S, "all jobs to run", poll_s=0.3, seen=lambda: [*map(str, ended())]
            )
        except WaitTimeoutError:
            if not may_have_ended:
                raise
            # A failed rescale may leave its job stopped, and reports that.
            self._life.start(ended())
        wait_until(
            lambda: not without_checkpoint(),
            checkpoint_s,
            "a checkpoint of each job",
            poll_s=0.3,
            seen=without_checkpoint,
        )

    def _last_checkpoint_ms(self, job: Job) -> int:
        """Return the start time of the last completed checkpoint, or 0."""
        try:
            running = self._flink.running(job.name)
            found = running and self._flink.checkpoints(running.id)["latest"]["completed"]
        except SurecountError:  # while a JobManager takes over
            return 0
        return int(found["trigger_timestamp"]) if found else 0

    def _max_age_ms(self, began_ms: int, planned: Plan) -> int:
        """Return how old the newest result may be when the jobs have no backlog."""
        # The age is that of the window's end: the next window, the out-of-orderness, and two checkpoints of each job.
        checkpoints = 2 * len(self._pipeline.jobs) * self._pipeline.checkpoint.interval
        # Event times start with a window, so they are behind the clock.
        behind_ms = began_ms - planned.start_ms
        shortest_ms = shortest_window_ms(self._pipeline)
        return int(shortest_ms + planned.out_of_orderness_ms + checkpoints + _AGE_MARGIN_MS + behind_ms)

    def _wait_for_backlog(self, watcher: Watcher, load: Load, max_age_ms: int) -> None:
        """Wait until the jobs have processed their backlog, which would otherwise grow with each fault."""

        def age_ms() -> int:
            watcher.check()
            load.check()
            return clock.now_ms() - watcher.newest_end_ms

        self._listener.step("waiting until the backlog is processed")
        what = f"results younger than {max_age_ms / 1000:g} s (a lower --rate needs less time)"
        timeout_s = _RECOVERY_S + 2 * shortest_window_ms(self._pipeline) / 1000
        wait_until(lambda: age_ms() < max_age_ms, timeout_s, what, seen=age_ms)

    def _account(
        self,
        began_ms: int,
        watcher: Watcher,
        sent: Summary | None,
        books: Report | None,
        verdict: Verdict,
        failure: str | None = None,
    ) -> Account:
        return Account(
            pipeline=self._pipeline.name,
            seed=self._request.seed,
            command=self._request.command(self._file),
            began=to_rfc3339(began_ms - began_ms % 1000),
            seconds=round(sent.elapsed_s if sent else clock.monotonic() - watcher.began, 1),
            records=sent.records if sent else watcher.sent.total(),
            happened=tuple(watcher.happened),
            sent=tuple(sorted(watcher.sent.items())),
            results=tuple(sorted(watcher.results.items())),
            books=books,
            verdict=verdict,
            notes=(*(sent.notes if sent else ()), *(books.notes if books else ())),
            failure=failure,
        )


def with_clients(books: Report, acknowledged: int) -> Report:
    """Compare what clients were told with the books of the spool."""
    accepted = sum(spool.accepted for spool in books.spools)
    message = f"clients were told that {plural(acknowledged, 'events are')} accepted"
    if acknowledged == accepted:
        return joined([books], notes=[message])
    return joined([books], [Difference("spool_missing", f"{message}, and the spool has accepted {accepted:,}")])
