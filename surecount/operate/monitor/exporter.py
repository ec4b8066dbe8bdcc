"""Serve the metrics of pipelines to Prometheus.

A thread for each pipeline collects its facts, again and again. A scrape returns the samples of the last collection. So
it never waits for Kafka or Flink, and does not fail if they are away.
"""

from __future__ import annotations

import gc
import threading
import traceback
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Self

from prometheus_client import CollectorRegistry, make_asgi_app
from prometheus_client.core import GaugeMetricFamily
from starlette.datastructures import Headers
from starlette.responses import PlainTextResponse
from starlette.types import ASGIApp, Scope

from surecount._util import clock
from surecount._util.hosts import is_this_machine
from surecount.audit.count.state import Status, status_of
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError
from surecount.history.generations import own_folder
from surecount.operate.doctor import gather
from surecount.operate.doctor.facts import Facts, FileFacts, JournalFacts
from surecount.operate.doctor.open_rejects import WatchedRejects
from surecount.operate.lifecycle.file_changes import file_facts
from surecount.operate.lifecycle.what_runs import WhatRuns
from surecount.operate.monitor.backups import newest_ms
from surecount.operate.monitor.catalog import COLLECTED, METRICS
from surecount.operate.monitor.collect import Collected, Samples, away, broken, broken_among, collect, newest_snapshots
from surecount.operate.monitor.retention import headrooms

COSTLY_EVERY = 20
"""Costly facts are gathered in every 20th collection."""
_JVM_EVERY = 12
"""In silence, only every 12th of these starts a JVM."""
_AFTER_CHANGE = 2
# The longest that a collection takes: several clusters that do not answer, or a slow JVM.
_LONGEST_S = 120.0

# A machine with many pipelines must not start a JVM for each of them at once.
_one_at_a_time = threading.Lock()


class Watch:
    """Collect the facts about one pipeline.

    ``environment`` is that of Flink's client. ``backups`` is the folder with backups, and ``audits`` that of continuous
    audits, if there is one. ``on_problem`` gets a line when a problem begins, from any thread. ``notes`` is for
    :class:`WhatRuns`.
    """

    def __init__(
        self,
        file: Path,
        flink: Flink,
        environment: Mapping[str, str],
        backups: Folder | None = None,
        on_problem: Callable[[str], None] = lambda _: None,
        audits: Path | None = None,
        notes: Folder | None = None,
    ) -> None:
        self._what_runs = WhatRuns(file, flink, notes)
        self.pipeline = self._what_runs.written
        self._seen: object = None
        self.is_deployed = True
        """False while the file is known to differ from what the jobs run."""
        self._file, self._flink, self._environment = file, flink, environment
        self._backups, self._audits, self._on_problem = backups, audits, on_problem
        self._costly: Facts | None = None
        self._costly_in = self._costly_done = 0
        self._snapshots: dict[str, int] = {}
        self._backup_ms: int | None = None
        self._rejects = WatchedRejects()
        self._problems: Collection[str] = ()
        self._valid_content: bytes | None = None
        # One attribute, so that readers in other threads see samples and their time together.
        self._last: tuple[float, Samples] = (clock.monotonic(), {COLLECTED: {(self.pipeline.name,): 0.0}})

    def samples(self, fresh_s: float) -> Samples:
        """The samples of the last collection. If it ended more than ``fresh_s`` seconds ago, only its time."""
        at_s, samples = self._last
        return samples if clock.monotonic() - at_s <= fresh_s else {COLLECTED: samples[COLLECTED]}

    def is_fresh(self, fresh_s: float) -> bool:
        """Whether the last collection, or the start, was at most ``fresh_s`` seconds ago."""
        return clock.monotonic() - self._last[0] <= fresh_s

    def collect(self, *, wait: bool = False) -> None:
        """Collect once. Costly facts are left out while another pipeline gathers them, unless ``wait``."""
        began = clock.monotonic()
        problems = self._read_file()
        costly = self._costly_in <= 0 and _one_at_a_time.acquire(blocking=wait)
        earlier = self._costly if self._costly_done % _JVM_EVERY else None
        try:
            facts = self._follow_job(self._gather(costly=costly, earlier=earlier), costly=costly)
            if costly:
                problems |= self._look_for_backups()
        finally:
            if costly:
                _one_at_a_time.release()
        self._keep_costly(facts, costly=costly)
        if isinstance(facts.file, FileFacts):
            self.is_deployed = not facts.file.changes
        for job, at_ms in newest_snapshots(facts).items():
            self._snapshots[job] = max(at_ms, self._snapshots.get(job, 0))
        kept_for = headrooms(facts)
        audit = self._look_for_audit(problems)
        rejects = self._rejects.tally(facts)
        now = clock.monotonic()
        found = Collected(facts, self._costly, kept_for, self._snapshots, self._backup_ms, audit, now - began, rejects)
        self._last = (now, collect(found))
        blind = broken_among(found.rows)
        self._tell(problems | away(facts) | {name: f"cannot check {name}: {why}" for name, why in blind.items()})

    def keep_collecting(self, every_s: float, ended: threading.Event) -> None:
        """Collect until ``ended``, with pauses of ``every_s`` seconds."""
        while not ended.is_set():
            try:
                self.collect()
            except SurecountError as error:
                self._tell({"collection": error.message})
            except Exception:  # noqa: BLE001  # the next collection may succeed; until then, the metrics show their age
                self._tell({"collection": traceback.format_exc()})
            # Kafka's admin clients are in reference cycles. Without this, their threads and connections pile up.
            gc.collect()
            clock.wait(ended, every_s)

    def _read_file(self) -> dict[str, str]:
        """Read the pipeline file again. Returns a problem if it is not usable.

        An unchanged file is validated again only with the costly facts, for the files that it names or imports.
        """
        content = _content_of(self._file)
        if content is not None and content == self._valid_content and self._costly_in > 0:
            return {}
        problem = self._what_runs.read_file()
        self._valid_content = None if problem else content
        self.pipeline = self._what_runs.pipeline()
        return {"file": problem} if problem else {}

    def _gather(self, *, costly: bool, earlier: Facts | None = None) -> Facts:
        written = None if self._valid_content is None else self._what_runs.written
        ask_file = partial(file_facts, self._file, written=written)
        with self._flink.one_look() as flink:
            return gather(self.pipeline, flink, self._environment, costly=costly, earlier=earlier, ask_file=ask_file)

    def _follow_job(self, facts: Facts, *, costly: bool) -> Facts:
        """Gather the facts again if the job has other rules, or another generation is the current one."""
        journal = None
        if isinstance(facts.journal, JournalFacts) and not (facts.journal.damage or facts.journal.log.is_hidden):
            journal = facts.journal.log
        run = facts.file.run if isinstance(facts.file, FileFacts) else None
        seen = run and run.job_id, journal and journal.current
        if seen == self._seen:
            return facts
        before, self._seen = self.pipeline, seen
        self.pipeline = self._what_runs.pipeline(journal)
        if self.pipeline.generation != before.generation:
            self._snapshots.clear()
        return facts if self.pipeline == before else self._gather(costly=costly)

    def _look_for_backups(self) -> dict[str, str]:
        if self._backups is not None:
            try:
                self._backup_ms = newest_ms(self._backups, self.pipeline.name)
            except SurecountError as error:
                self._backup_ms = self._backup_ms or 0
                return {"backups": error.message}
        return {}

    def _look_for_audit(self, problems: dict[str, str]) -> Status | None:
        """How far the continuous audit is. Without one, nothing was judged. Adds a problem if that is unknown."""
        if self._audits is None:
            return None
        try:
            return status_of(own_folder(self._audits, self.pipeline), self.pipeline.name) or Status()
        except SurecountError as error:
            problems["audit"] = error.message
            return None

    def _keep_costly(self, facts: Facts, *, costly: bool) -> None:
        """Keep costly facts until they are due again, or until a cluster goes or comes, or the pipeline changes."""
        if costly:
            # Look again soon at what has just broken: a hiccup must not last until the alert fires.
            has_broken = broken(facts).keys() - (broken(self._costly) if self._costly else {}).keys()
            self._costly, self._costly_in = facts, _AFTER_CHANGE if has_broken else COSTLY_EVERY
            self._costly_done += 1
        elif self._costly is None or not _are_alike(facts, self._costly):
            self._costly, self._costly_in = None, min(self._costly_in, _AFTER_CHANGE)
        self._costly_in -= 1

    def _tell(self, problems: Mapping[str, str]) -> None:
        began = [text for kind, text in problems.items() if kind not in self._problems]
        self._problems = problems.keys()
        with suppress(OSError):  # nobody reads standard error any more
            for text in began:
                self._on_problem(f"{self.pipeline.name}: {text}")


def _content_of(file: Path) -> bytes | None:
    try:
        return file.read_bytes()
    except OSError:
        return None


def _are_alike(facts: Facts, before: Facts) -> bool:
    return away(facts).keys() == away(before).keys() and facts.pipeline == before.pipeline


class Exporter:
    """A collector for prometheus_client. As a context manager, it collects in threads until the end of the block."""

    def __init__(self, watches: Sequence[Watch], every_s: float) -> None:
        self._watches, self._every_s = watches, every_s
        self._fresh_s = 2 * every_s + _LONGEST_S
        self._ended = threading.Event()

    def __enter__(self) -> Self:
        for watch in self._watches:
            name = f"monitor {watch.pipeline.name}"
            arguments = (self._every_s, self._ended)
            threading.Thread(target=watch.keep_collecting, args=arguments, name=name, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()

    def describe(self) -> Iterator[GaugeMetricFamily]:
        """All metrics, without samples."""
        for metric in METRICS:
            yield GaugeMetricFamily(metric.name, metric.help, labels=metric.labels)

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """The metrics that have samples."""
        found = [watch.samples(self._fresh_s) for watch in self._watches]
        for metric, family in zip(METRICS, self.describe(), strict=True):
            for samples in found:
                for labels, value in samples.get(metric, {}).items():
                    family.add_metric(labels, value)
            if family.samples:
                yield family

    @property
    def stuck(self) -> list[str]:
        """The pipelines whose collection takes too long, or has ended."""
        return [watch.pipeline.name for watch in self._watches if not watch.is_fresh(self._fresh_s)]

    @property
    def not_deployed(self) -> list[str]:
        """The pipelines whose file differs from what the jobs run."""
        return [watch.pipeline.name for watch in self._watches if not watch.is_deployed]


def application(exporter: Exporter, *, is_local: bool) -> ASGIApp:
    """Answer ``/metrics``, ``/healthz`` and ``/livez``. If ``is_local``, only requests that name this machine."""
    registry = CollectorRegistry()
    registry.register(exporter)
    metrics: ASGIApp = make_asgi_app(registry)

    def answer_to(scope: Scope) -> ASGIApp:
        if is_local and not is_this_machine(Headers(scope=scope).get("host", "localhost")):
            refusal = "the Host is not this machine; use localhost, or --listen at another address\n"
            return PlainTextResponse(refusal, 403)
        if scope["path"] == "/metrics":
            return metrics
        if scope["path"] not in ("/healthz", "/livez"):
            return PlainTextResponse("see /metrics, /healthz and /livez\n", 404)
        if stuck := exporter.stuck:
            return PlainTextResponse(f"no collection of {', '.join(stuck)}\n", 503)
        # A restart does not cure a refused file.
        if scope["path"] == "/healthz" and (names := exporter.not_deployed):
            return PlainTextResponse(f"the file of {', '.join(names)} is not deployed; see `surecount doctor`\n", 503)
        return PlainTextResponse("ok\n")

    return lambda scope, receive, send: answer_to(scope)(scope, receive, send)
