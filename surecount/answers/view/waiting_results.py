"""Notice that results are aborted and wait to be written again. A window may then look closed, and lack rows."""

from __future__ import annotations

from contextlib import suppress

from surecount._util import clock
from surecount.cluster.kafka.reader import DeletedError, NoAnswerError
from surecount.history.cuts.aborted_results import WaitingOutputError, aborted_results, first_waiting_end
from surecount.model.config import Pipeline

_AGAIN_S = 2.0
_SEARCH_AGAIN_S = 30.0
_RESTORE_S = 10.0


class WaitingResults:
    """Asks Kafka at the first look, and after a transaction was open for too long: only such a one times out."""

    def __init__(self, pipeline: Pipeline, *, is_doubted: bool = False) -> None:
        """If the job's output ``is_doubted``, an open transaction counts as overdue at once."""
        self._pipeline = pipeline
        self._is_doubted = is_doubted
        self.first_end: int | None = None
        """The earliest end of a window that may lack results, in ms since 1970. None if no results wait."""
        self._searched_s = float("-inf")
        self._is_suspected = True
        self._problem = ""
        self._asked_s = self._found_s = float("-inf")

    def look(self, *, is_overdue: bool) -> bool:
        """Whether results wait. ``is_overdue`` tells of a transaction that is open for too long."""
        self._is_suspected |= is_overdue
        now_s = clock.monotonic()
        if self._is_suspected and not is_overdue and not (self._problem and now_s - self._asked_s < _AGAIN_S):
            if not self._problem:
                self._found_s = now_s
            try:
                self._problem, self._asked_s = aborted_results(self._pipeline), now_s
            except (NoAnswerError, DeletedError):
                return True  # it is unknown, and the next look asks again
            self._is_suspected = bool(self._problem)
        if not (is_overdue or self._is_doubted or self._problem):
            self.first_end, self._searched_s = None, float("-inf")
        elif now_s - self._searched_s > _SEARCH_AGAIN_S:
            with suppress(NoAnswerError, DeletedError):  # the next look asks again
                self.first_end, self._searched_s = first_waiting_end(self._pipeline), now_s
        return bool(self._problem)

    def check(self) -> None:
        """Raise WaitingOutputError if results have waited for longer than a restart takes."""
        patience_s = _RESTORE_S + 2 * self._pipeline.checkpoint.interval / 1000
        if self._problem and self._asked_s - self._found_s > patience_s:
            name = self._pipeline.aggregate_job.name
            raise WaitingOutputError(f"output of {name} is waiting to be written again: {self._problem}", may_run=True)
