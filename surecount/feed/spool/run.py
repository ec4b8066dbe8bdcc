"""Run a spool: accept events, send them, and stop with all kept."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self

from surecount._util.http_server import Listener, Server
from surecount.errors import SurecountError
from surecount.feed.spool import metrics
from surecount.feed.spool.account import Account, account
from surecount.feed.spool.folder import Folder
from surecount.feed.spool.follow import LONGEST_LINE
from surecount.feed.spool.forward import Forwarder
from surecount.feed.spool.http import Application
from surecount.feed.spool.lines import Lines
from surecount.feed.spool.log import Log
from surecount.feed.spool.pathways import chosen
from surecount.feed.spool.position import Known
from surecount.model.config import Pipeline
from surecount.model.config.units import format_size

_SIGNAL_S = 1.0
"""Python may handle a signal only when the main thread wakes."""


@dataclass(frozen=True)
class Options:
    """What a machine decides, beyond the pipeline file.

    - ``listeners``: sockets for HTTP.
    - ``follow``: files whose lines are events.
    - ``reads_stdin``: whether lines of standard input are events.
    - ``max_bytes``: the limit of the log.
    - ``drain_s``: how long to go on sending when the spool stops.
    - ``accept_copies``: where it is unknown which events Kafka has, send them again.
    """

    folder: Path
    listeners: Sequence[Listener] = ()
    follow: Sequence[Path] = field(default_factory=list)
    reads_stdin: bool = False
    max_bytes: int = 10 << 30
    drain_s: float = 10.0
    accept_copies: bool = False


class Spool:
    """A running spool, as a context manager.

    ``on_problem`` is called with a line about each problem, from any thread. ``on_step`` is called with the name of
    each step (:mod:`surecount.feed.spool`), for tests that end the process there.

    Raises SurecountError if the folder or the pipeline's pathways cannot be used.
    """

    def __init__(
        self,
        pipeline: Pipeline,
        options: Options,
        on_problem: Callable[[str], object] = lambda _: None,
        on_step: Callable[[str], object] = lambda _: None,
    ) -> None:
        chosen(pipeline)
        pipeline = _fitted(pipeline, options.max_bytes)
        _check_limit(pipeline, options)
        _check_format(pipeline, options)
        self._pipeline, self._options = pipeline, options
        self._ended = threading.Event()
        self._failure: SurecountError | None = None
        folder = Folder(options.folder)
        known = Known.load(folder)
        self._log = Log(
            folder, max_bytes=options.max_bytes, sent=known.position if known else 0, on_problem=on_problem,
            on_failure=self._fail, on_step=on_step,
        )  # fmt: skip
        self.forwarder = Forwarder(
            pipeline, self._log, accept_copies=options.accept_copies, on_problem=on_problem, on_step=on_step
        )
        names = [topic for pathway in chosen(pipeline) for topic in pathway.topics]
        pages = {"/metrics": ("text/plain; version=0.0.4", self.metrics), "/status": ("application/json", self.status)}
        self._app = Application(pipeline, names, self._log, pages)
        key = pipeline.spool.key
        self._inputs = [Lines(self._log, key, follow=path, on_problem=on_problem) for path in options.follow]
        if options.reads_stdin:
            self._inputs.append(Lines(self._log, key, on_problem=on_problem, on_end=self._end_of_input))
        self._running = ExitStack()

    def __enter__(self) -> Self:
        """Start all threads."""
        self.forwarder.start()
        for one in self._inputs:
            one.start()
        if self._options.listeners:
            listeners = list(self._options.listeners)
            self._running.enter_context(Server(self._app, listeners, self._pipeline.spool.max_connections))
        return self

    def __exit__(self, *_: object) -> None:
        """Accept no more events, go on sending for a while, and keep the rest."""
        self._running.close()
        for one in self._inputs:
            one.stop()
        if self._failure is None:
            self.forwarder.wait_until_sent(self._options.drain_s)
        self.forwarder.stop()
        self._log.close()

    def wait(self) -> None:
        """Wait for the end of standard input, if nothing else is read. Raises SurecountError if the disk fails."""
        while not self._ended.wait(_SIGNAL_S):
            pass
        if self._failure is not None:
            raise self._failure

    def account(self) -> Account:
        """The present account."""
        reader = self._log.reader(self.forwarder.position)
        return account(reader, self._log.end, self._log.size, self.forwarder.aside)

    def status(self) -> str:
        """The account, and why events do not go on, as JSON."""
        pathways = {route.name: route.breaker.reason or "ok" for route in self.forwarder.routes}
        about = {"spool": self._log.identity.id, "pathways": pathways, "problem": self.forwarder.problem}
        inputs = [one.problem for one in self._inputs if one.problem]
        return json.dumps({**self.account().to_dict(), **about, "input_problems": inputs}) + "\n"

    def metrics(self) -> str:
        """The metrics for Prometheus."""
        now, name = self.account(), self._pipeline.name
        values = {
            metrics.BYTES: now.bytes,
            metrics.LIMIT: self._options.max_bytes,
            metrics.OLDEST: now.oldest_s,
            metrics.WAITING: now.waiting,
            metrics.ACCEPTED: now.accepted,
            metrics.SENT: now.sent,
            metrics.ASIDE: now.aside,
            metrics.LOST: now.lost,
            metrics.REFUSED: self._app.refused,
            metrics.STALLED_FILES: sum(bool(one.problem) for one in self._inputs),
            metrics.SYNCS: self._log.syncs,
        }
        up: dict[tuple[str, ...], float] = {
            (name, route.name): float(not route.breaker.reason) for route in self.forwarder.routes
        }
        samples: metrics.Samples = {metric: {(name,): float(value)} for metric, value in values.items()}
        return metrics.text({**samples, metrics.PATHWAY_UP: up})

    def _fail(self, failure: SurecountError) -> None:
        self._failure = failure
        self._ended.set()

    def _end_of_input(self) -> None:
        if not (self._options.listeners or self._options.follow):
            self._ended.set()


def _fitted(pipeline: Pipeline, max_bytes: int) -> Pipeline:
    """Lower the default of ``spool.max_request`` for a small log, down to the size of the longest line."""
    if "max_request" in pipeline.spool.model_fields_set:
        return pipeline
    largest = max(LONGEST_LINE, min(pipeline.spool.max_request, max_bytes // 2))
    return pipeline.model_copy(update={"spool": pipeline.spool.model_copy(update={"max_request": largest})})


def _check_format(pipeline: Pipeline, options: Options) -> None:
    """Raise SurecountError for lines as input, if the pipeline's values are binary: the spool encodes nothing."""
    format_ = pipeline.source.schemas
    if (options.follow or options.reads_stdin) and format_ and (format_.registry or format_.kind != "json-schema"):
        raise SurecountError(
            f'the spool keeps lines as they are, but {pipeline.name} has format = "{format_.kind}", and rejects them',
            "post each serialized value as application/octet-stream, or write JSON Lines with `surecount send`",
        )


def _check_limit(pipeline: Pipeline, options: Options) -> None:
    """Raise SurecountError if the log could be too small for a request or a line, which would then wait forever."""
    largest, what = pipeline.spool.max_request, "requests of {} (spool.max_request)"
    if (options.follow or options.reads_stdin) and largest < LONGEST_LINE:
        largest, what = LONGEST_LINE, "lines, which may have {}"
    if options.max_bytes < 2 * largest:
        raise SurecountError(
            f"--max-bytes {format_size(options.max_bytes)} is too small for {what.format(format_size(largest))}",
            f"give at least {format_size(2 * largest)}",
        )
