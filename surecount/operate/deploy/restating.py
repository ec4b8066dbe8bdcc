"""Run the recounts of a deploy: dry ones before any job is replaced, and real ones afterwards."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError
from surecount._util.wording import plural
from surecount.cluster.flink.rest import Flink
from surecount.engine.fields.times import to_rfc3339
from surecount.errors import SurecountError
from surecount.history.journal import advice
from surecount.history.journal.entries import Span
from surecount.history.log import KafkaLog
from surecount.history.periods.bounds import shown, zone_of
from surecount.model.config import Pipeline
from surecount.model.spec import DAY_MS
from surecount.operate.amend import recount
from surecount.operate.amend.moves import consent
from surecount.operate.amend.moves.summary import Move
from surecount.operate.deploy.numbers import Restatement
from surecount.operate.deploy.observer import DeployObserver

NOW = "now"
_UNTIL_CLOSE_MS = 35 * DAY_MS
"""From the first record of a month until its close."""
_LEAVE = f"`surecount deploy PIPELINE --from {NOW}` applies the new rules only to later records"
_BEHIND = "deploy when the job has caught up; or run `surecount upgrade PIPELINE` now, and deploy afterwards"


@dataclass(frozen=True)
class Restating:
    """``since_ms`` is the deploy's ``--from``, and ``accept`` has its codes. The methods raise SurecountError."""

    pipeline: Pipeline
    file: Path
    flink: Flink
    environment: dict[str, str]
    reason: str
    since_ms: int | None
    accept: Collection[str]
    observer: DeployObserver

    def rehearse(self, restatements: Sequence[Restatement]) -> list[recount.Recounted]:
        """Count by the new rules, and write nothing. Whatever would stop the real recounts is refused here."""
        accept = [code for code in self.accept if code in consent.CODES]
        try:
            recounts = self._recount(restatements, accept, dry_run=True)
        except consent.ConsentError:
            raise
        except SurecountError as error:
            problem = f"nothing was changed, since the past cannot be restated: {error.message}"
            hint = f"{error.hint}\n  → {_LEAVE}" if error.hint else _LEAVE
            if isinstance(error.__cause__, WaitTimeoutError):
                hint = f"{_BEHIND}\n  → {_LEAVE}"
            raise SurecountError(problem, hint, exit_code=error.exit_code) from error
        for recounted in recounts:
            self._check_whole(recounted)
            self._check_bounds(recounted)
            self._check_settling(recounted)
        return recounts

    def restate(self, restatements: Sequence[Restatement]) -> list[recount.Recounted]:
        """Write the differences. The jobs have the new rules now."""
        try:
            # The rehearsal has got its consent. Records that came after it get what the new job would have given them.
            recounts = self._recount(restatements, consent.CODES, dry_run=False)
        except SurecountError as error:
            problem = f"the jobs run the new rules, but the past is not restated yet: {error.message}"
            raise SurecountError(
                problem, error.hint or "run the same command again", exit_code=error.exit_code
            ) from error
        if left_open := [span for recounted in recounts for span in recounted.plan.left_open]:
            raise SurecountError(
                f"the jobs run the new rules, but {self._named(left_open[0])} is not restated yet",
                "run the same command again",
                exit_code=1,
            )
        return recounts

    def _check_whole(self, recounted: recount.Recounted) -> None:
        if left_open := recounted.plan.left_open:
            problem = "; ".join(note for note in recounted.plan.notes if "left out" in note)
            raise SurecountError(
                f"nothing was changed, since {self._named(left_open[0])} cannot be restated: {problem}",
                _LEAVE,
                exit_code=1,
            )

    def _check_settling(self, recounted: recount.Recounted) -> None:
        """Refuse to leave a measure unsettled if Kafka deletes the records before the month is closed."""
        billed = {aggregate.name for aggregate in self.pipeline.aggregate if aggregate.close}
        changes = recounted.comparison.aggregates
        marked = [
            span for span in recounted.plan.open if span.aggregate in billed and changes[span.aggregate].has_unsettled
        ]
        if not marked:
            return
        with closing(KafkaLog(self.pipeline.kafka)) as log:
            settings = log.settings([*recounted.plan.offsets()])
        for topic, config in settings.items():
            if 0 <= (kept_ms := int(config.get("retention.ms", -1))) < _UNTIL_CLOSE_MS:
                raise SurecountError(
                    f"nothing was changed, since a min, max, latest or distinct of {self._named(marked[0])} would stay "
                    f"unsettled: `close` needs the records for that, and {topic} keeps them for only "
                    f"{plural(kept_ms // DAY_MS, 'days')}",
                    f"keep the topic for {_UNTIL_CLOSE_MS // DAY_MS} days\n  → {_LEAVE}",
                    exit_code=1,
                )

    def _check_bounds(self, recounted: recount.Recounted) -> None:
        """Refuse to change records on both sides of the time at which the restatement begins."""
        moves, zone = recounted.moves, zone_of(self.pipeline)
        if (first_ms := moves.first_ms(Move.SHIFTED)) is not None:
            raise SurecountError(
                f"nothing was changed, since the new event times move {plural(moves.count(Move.SHIFTED), 'records')} "
                "into or out of the restated windows, which would then be in two bills or in none",
                f"to restate the earlier windows, too, add --from {shown(first_ms, zone)}\n  → {_LEAVE}",
                exit_code=1,
            )
        first_ms = moves.first_ms(Move.CHANGED, Move.ADMITTED, *consent.TAKING_OUT)
        if self.since_ms is not None and first_ms is not None and first_ms < self.since_ms:
            earliest = min(recounted.plan.spans, key=lambda span: span.begin)
            raise SurecountError(
                f"nothing was changed, since --from {shown(self.since_ms, zone)} cuts a window of "
                f"{earliest.aggregate}: a window is restated whole, so the new rules would also change earlier records",
                f"to restate it, give --from {shown(earliest.begin, zone)}\n  → {_LEAVE}",
                exit_code=1,
            )

    def _recount(
        self, restatements: Sequence[Restatement], accept: Collection[str], *, dry_run: bool
    ) -> list[recount.Recounted]:
        """Aggregates with the same start share a recount, and so one pass over the raw topics."""
        by_begin = defaultdict(list)
        for span, _ in restatements:
            by_begin[span.begin].append(span)
        recounts = []
        for begin, spans in sorted(by_begin.items()):
            options = recount.Options(
                since=to_rfc3339(begin),
                until=to_rfc3339(max(span.end for span in spans)),
                reason=self.reason,
                aggregates=[span.aggregate for span in spans],
                dry_run=dry_run,
                accept=accept,
                precedes_upgrade=dry_run,
                names_time=self._as_option,
            )
            with self.observer.recounting(is_rehearsal=dry_run) as observer:
                recounts.append(
                    recount.recount(self.pipeline, self.file, self.flink, self.environment, options, observer)
                )
        return recounts

    def _as_option(self, first_ms: int) -> str:
        return NOW if first_ms > clock.now_ms() else shown(first_ms, zone_of(self.pipeline))

    def _named(self, span: Span) -> str:
        return advice.named(span, zone_of(self.pipeline, span.aggregate))
