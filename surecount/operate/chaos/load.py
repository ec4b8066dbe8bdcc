"""Generate the load of a chaos run in its own process, so that it can be paused."""

from __future__ import annotations

import multiprocessing
import os
import signal
from concurrent.futures import Future, ProcessPoolExecutor
from contextlib import suppress
from typing import Self

import psutil

from surecount._util import clock
from surecount.feed.generator.generate import Summary, generate
from surecount.feed.generator.options import Options
from surecount.model.config import Pipeline

_END_S = 150.0


class Load:
    """Send events until :meth:`end`. A context manager, which stops the process."""

    def __init__(self, pipeline: Pipeline, options: Options) -> None:
        self._pool = ProcessPoolExecutor(1, multiprocessing.get_context("spawn"))
        self._pid = self._pool.submit(os.getpid).result()
        self._sending: Future[Summary] = self._pool.submit(generate, pipeline, options)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        if not self._sending.done():
            with suppress(psutil.NoSuchProcess):  # Ctrl-C has reached it, too
                psutil.Process(self._pid).kill()
        self._pool.shutdown()

    def check(self) -> None:
        """Raise the generator's error, if it failed."""
        if self._sending.done():
            self._sending.result()

    def hold_back(self, seconds: float) -> None:
        """Pause for some seconds; afterwards the backlog is sent at once."""
        os.kill(self._pid, signal.SIGSTOP)
        try:
            clock.sleep(seconds)
        finally:
            os.kill(self._pid, signal.SIGCONT)

    def end(self) -> Summary:
        """Stop sending, and return what was sent and acknowledged."""
        if not self._sending.done():
            os.kill(self._pid, signal.SIGINT)
        return self._sending.result(_END_S)
