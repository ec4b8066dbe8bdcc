"""A chaos run on the cluster of hosts: its load, spool, judge and audit, with other faults, and with a view."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from itertools import islice
from pathlib import Path

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.chaos import report
from surecount.operate.chaos.request import Listener, Request
from surecount.operate.chaos.run import _Run
from surecount.operate.chaos.schedule import Step, schedule
from surecount.operate.chaos.seen import TimelineEvent
from surecount.operate.chaos.watcher import Watcher
from surecount.operate.doctor import health
from tests.hosts.cluster import Cluster, connected
from tests.hosts.faults import FAULTS
from tests.support.commands import COMMAND

# Two such waits and a fault's own time are far shorter than the transaction timeout, 15 min.
_WAIT_S = 180
# On a busy machine, checkpoints take several intervals.
_BUSY_MS = 30_000
_PAST_RESTART = re.compile(r"(.* restarted \d+ times?), the last (?!.*no checkpoint since)", re.DOTALL)


def run(mode: str, seed: int, names: Sequence[str], count: int, minutes: float = 45) -> None:
    """Inject ``count`` faults into a pipeline with a mode of deduplication. Its report is among the client's logs.

    A run that is not through after ``minutes`` is judged, and then fails.
    """
    with connected() as cluster:
        file = cluster.pipeline_file(f"{mode}{seed}", mode)
        request = Request(seed, minutes, [FAULTS[name] for name in names], rate=100, keys=10, spool=True)
        # Either way, both TaskManagers have work.
        account = _Partitions(cluster, file, request, count).run(parallelism=2 if mode == "inline" else 1)
        page = report.write(replace(account, command="pytest tests/hosts -m soak"), cluster.logs_dir / file.stem)
        print(page.read_text())
        assert account.passed, account.failure or (account.verdict.violations, account.books.summary())
        assert account.verdict.results > 0
        assert account.books.to_dict()["ingest"]["duplicates"] > 0
        cluster.command("view", file, "--once")
        print(cluster.command("audit", file, "--view"))
        assert account.faults == count, f"the time was over after {account.faults} faults"


def _print(event: TimelineEvent) -> None:
    if event.kind != "checkpoint":
        print(f"{event.at_s:7.1f} s  {event.kind}: {event.what}")


class _Partitions(_Run):
    def __init__(self, cluster: Cluster, file: Path, request: Request, count: int) -> None:
        super().__init__(cluster, config.load(file), file, request, Listener(print, lambda _: None, _print))
        self._count = count

    def _run_and_judge(self, watcher, options, planned, began_ms):
        self._hold_ms = planned.hold_ms
        with self._view():
            # An even trickle of events would keep a core busy.
            return super()._run_and_judge(watcher, replace(options, pace_ms=1_000), planned, began_ms)

    @contextmanager
    def _view(self) -> Iterator[None]:
        path = self._stack.logs_dir / "view.log"
        with (
            path.open("a") as log,
            subprocess.Popen([*COMMAND, "view", self._file], stdout=log, stderr=log) as view,
        ):
            try:
                yield
                assert view.poll() is None, f"the view has ended with {view.returncode}: {path.read_text()[-2_000:]}"
            finally:
                view.terminate()

    def _inject_faults(self, watcher, load, spool, max_age_ms) -> None:
        def recover() -> None:
            self._wait_for_recovery(clock.now_ms())
            self._wait_for_backlog(watcher, load, max_age_ms + _BUSY_MS)

        recover()
        first_spool = spool.pid
        for step in islice(schedule(self._request.seed, self._request.faults), self._count):
            if clock.monotonic() - watcher.began > self._request.minutes * 60:
                break
            self._inject(step, watcher)
            healed_ms = clock.now_ms()
            recover()
            watcher.add_event("recovered", f"{step.fault.name}, {(clock.now_ms() - healed_ms) / 1000:.0f} s after it")
        # The judge demands all of a window only once its late events are sent.
        due_ms = clock.now_ms() + self._hold_ms
        wait_until(lambda: watcher.newest_end_ms > due_ms, _WAIT_S, "the windows of the last fault")
        assert spool.pid == first_spool, "the spool has ended"

    def _last_checkpoint_ms(self, job) -> int:
        """Leave out a checkpoint of the time in which the JobManager's clock was ahead."""
        began_ms = super()._last_checkpoint_ms(job)
        return began_ms if began_ms <= clock.now_ms() else 0

    def _inject(self, step: Step, watcher: Watcher) -> None:
        fault = step.fault

        def candidates() -> Sequence[str]:
            with suppress(SurecountError):
                return fault.candidates(self._stack, self._pipeline)
            return ()

        known = self._wait_until_healthy() if fault.is_noticed else set()
        hosts = wait_until(candidates, _WAIT_S, f"a host for {fault.name}")
        host = hosts[step.pick % len(hosts)]
        with fault.begin(host) as lost:
            watcher.add_event("fault", f"{fault.name}: {host}")
            if lost is not None:
                wait_until(lost, _WAIT_S, f"{fault.name} to drop a packet", poll_s=0.5)
            clock.sleep(step.hold_s)
            if fault.is_noticed:
                new = wait_until(lambda: self._problems() - known, _WAIT_S, f"status to notice {fault.name}", poll_s=2)
                watcher.add_event("note", f"status: {min(new)[:200]}")

    def _wait_until_healthy(self) -> set[str]:
        """Return the restarts of earlier faults. They are problems for ten minutes, and prove nothing of the next."""

        def restarts() -> list[set[str]]:
            problems = self._problems()
            return [problems] if all(problem.endswith((" time", " times")) for problem in problems) else []

        return wait_until(restarts, _WAIT_S, "status to have no problem", poll_s=2, seen=self._problems)[0]

    def _problems(self) -> set[str]:
        """What ``status --flink`` says, without the age of past restarts."""
        problems, jobs = health.of_cluster(self._flink)
        problems += [text for job in jobs if job.name.startswith(f"{self._pipeline.name}.") for text in job.problems]
        # If an earlier fault stalled the spool beyond idle_after, its events were late. That is reported for minutes.
        problems = [text for text in problems if "came too late" not in text]
        return {past[1] if (past := _PAST_RESTART.match(text)) else text for text in problems}
