"""What the page of a view shows about a pipeline's jobs and pathways, and the doctor's checks that are not ok."""

from __future__ import annotations

import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from surecount._util import clock
from surecount._util.wording import plural
from surecount.audit.count.state import Status, status_of
from surecount.cluster.flink.rest import Flink
from surecount.engine.fields import times
from surecount.errors import SurecountError
from surecount.fates.rejects.tally import Tally
from surecount.history.generations import own_folder
from surecount.model.config import Pipeline
from surecount.operate.doctor import CHECKS, gather
from surecount.operate.doctor.facts import AskFile, Facts, Flow, JobFacts, Split, Unknown
from surecount.operate.doctor.findings import examine
from surecount.operate.doctor.open_rejects import WatchedRejects

_EVERY_S = 15.0
_OUTDATED_S = 90.0
"""After this time an answer is not shown any more: no page was open, or the checks hang."""
_VERDICT_MS = 15 * 60_000


class Health:
    """Asks Kafka and Flink in a thread, every 15 s while a page is open. A call returns the last answer."""

    def __init__(
        self, pipeline: Pipeline, flink: Flink, audits: Path | None = None, ask_file: AskFile | None = None
    ) -> None:
        """``audits`` is the folder with the state of a continuous audit."""
        self._pipeline, self._flink, self._audits, self._ask_file = pipeline, flink, audits, ask_file
        self._last: tuple[float, dict[str, Any]] = (float("-inf"), {})
        self._rejects = WatchedRejects()
        self._is_wanted = threading.Event()
        threading.Thread(target=self._run, name="view health", daemon=True).start()

    def __call__(self) -> Mapping[str, Any]:
        """Return the last answer, unless it is outdated."""
        self._is_wanted.set()
        at_s, health = self._last
        return {"health": health if clock.monotonic() - at_s < _OUTDATED_S else {"error": "The checks are running."}}

    def _run(self) -> None:
        while True:
            self._is_wanted.wait()
            self._is_wanted.clear()
            self._check()
            threading.Event().wait(_EVERY_S)

    def _check(self) -> None:
        try:
            facts = gather(self._pipeline, self._flink, {}, costly=False, ask_file=self._ask_file)
            health = summary(facts, self._rejects.tally(facts))
        except SurecountError as error:
            health = {"error": error.message}
        except Exception as error:  # noqa: BLE001  # the next round may work; its text may hold anything
            health = {"error": f"The checks failed with {type(error).__name__}; run `surecount doctor`."}
        if self._audits is not None:
            health["audit"] = audit_verdict(self._pipeline, self._audits)
        self._last = clock.monotonic(), health


def audit_verdict(pipeline: Pipeline, folder: Path) -> dict[str, str]:
    """What the continuous audit has found, as a check. It is ok only if it has compared windows, and still runs."""
    try:
        status = status_of(own_folder(folder, pipeline), pipeline.name) or Status()
    except SurecountError as error:
        return {"state": "unknown", "told": error.message}
    if status.differences:
        return {"state": "fail", "told": f"The books do not balance. Differences: {status.differences:,}."}
    if not (status.verdict_ms and status.windows):
        return {"state": "unknown", "told": "The audit has compared no window yet."}
    if clock.now_ms() - status.verdict_ms > _VERDICT_MS + 2 * pipeline.checkpoint.interval:
        return {"state": "unknown", "told": f"The audit's last verdict is of {times.to_rfc3339(status.verdict_ms)}."}
    told = f"The audit has found no difference in {plural(status.windows, 'windows')}."
    if unproven := status.unjudged + status.unproven_entries:
        return {"state": "warn", "told": f"{told} Windows and journal entries that it cannot prove: {unproven:,}."}
    return {"state": "ok", "told": told}


def summary(facts: Facts, rejects: Tally | None = None) -> dict[str, Any]:
    """Jobs, pathways, the checks that are not ok, and the open rejects."""
    jobs = facts.jobs
    if isinstance(jobs, Unknown):
        return {"error": jobs.why}
    rows = examine((check for check in CHECKS if not check.costly), facts)
    return {
        "jobs": [_job(name, job, facts.now_ms) for name, job in jobs.items()],
        "pathways": _pathways(facts, jobs),
        "open_rejects": rejects and {**rejects.to_dict(), "told": str(rejects)},
        "checks": [
            {"id": row.check.id, "state": row.state, "told": "; ".join(finding.seen for finding in row.notable)}
            for row in rows
            if row.state != "ok"
        ],
    }


def _job(name: str, job: JobFacts | None, now_ms: int) -> dict[str, Any]:
    if job is None:
        return {"name": name, "state": "not running"}
    flow = job.flow if isinstance(job.flow, Flow) else None
    return {
        "name": name,
        "state": job.state,
        "rate": flow and round(flow.rate),
        "waiting": flow and round(flow.pending),
        "checkpoint_age_s": None if job.completed_ms is None else max(0, now_ms - job.completed_ms) // 1000,
        "restarts": job.restarts,
    }


def _pathways(facts: Facts, jobs: Mapping[str, JobFacts | None]) -> list[dict[str, Any]]:
    """The newest event time of each pathway, as the job sees it that joins them."""
    pipeline = facts.pipeline
    job = jobs.get("ingest" if pipeline.has_ingest else "aggregate")
    splits = job.flow.splits if job is not None and isinstance(job.flow, Flow) else {}
    topics = pipeline.ingested_topics
    found = []
    for pathway in pipeline.pathways:
        names = tuple(f"{topic} partition " for topic, owner in topics.items() if owner.name == pathway.name)
        own = [split for name, split in splits.items() if name.startswith(names)]
        away = facts.remote.get(pathway.name)
        newest_ms = max((split.watermark_ms or 0 for split in own), default=0)
        found.append(
            {
                "name": pathway.name,
                "state": f"its Kafka does not answer: {away.why}" if isinstance(away, Unknown) else _state(own),
                "newest": times.to_rfc3339(newest_ms) if newest_ms else None,
            }
        )
    return found


def _state(splits: list[Split]) -> str:
    if not splits:
        return "unknown"
    return "no records at present" if all(split.idle for split in splits) else "records arrive"
