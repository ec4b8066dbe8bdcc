"""Read metrics of a job over Flink's REST API: make sure that they are current, and read waits and restarts."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from itertools import product
from urllib.parse import quote

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.flink.rest import Flink
from surecount.errors import SurecountError

_CPU = "Status.JVM.CPU.Time"
_FRESH_MS = 15_000
_REFRESH_S = 5.0
_BETWEEN_FETCHES_S = 10.0
_WAITS_MS, _WAITS_FOR = "decodingWaitsMs", "decodingWaitsFor"
"""Gauges of WaitNote.java."""


def refresh(flink: Flink) -> None:
    """Make Flink fetch current metrics of the running jobs. Raises SurecountError if they stay outdated.

    A JobManager answers with the metrics of its last fetch, however old. A request also triggers a new fetch, if the
    last one has ended or timed out (``web.timeout``), and at most once in ``metrics.fetcher.update-interval``. That is
    2 s with flink-conf/, and 10 s by default.
    """
    if (job := next((job for job in flink.jobs() if job.state == "RUNNING"), None)) is None:
        return
    managers = ["/jobmanager", *(f"/taskmanagers/{row['id']}" for row in flink.get("/taskmanagers")["taskmanagers"])]
    before = {manager: _cpu(flink, manager) for manager in managers}
    if (age_ms := _age_ms(flink, job.id)) < _FRESH_MS:
        return
    # A job without metrics may have started right after a fetch.
    timeout_s = _REFRESH_S + (_BETWEEN_FETCHES_S if math.isinf(age_ms) else 0)
    outdated = set(managers)

    def fetched() -> bool:
        outdated.difference_update([manager for manager in outdated if _cpu(flink, manager) != before[manager]])
        return not outdated

    try:
        wait_until(fetched, timeout_s, "metrics", poll_s=0.1)
    except WaitTimeoutError as error:
        raise SurecountError(f"Flink returns outdated metrics of {', '.join(sorted(outdated))}") from error


def _cpu(flink: Flink, manager: str) -> str:
    """The CPU time of a process. It differs between any two fetches, and so shows that a fetch took place."""
    rows = flink.get(f"{manager}/metrics?get={_CPU}")
    return str(rows[0]["value"]) if rows else ""


def _age_ms(flink: Flink, job_id: str) -> float:
    """The age of the metrics: the job's real uptime less the uptime metric; infinite if there is no such metric."""
    details, uptime = flink.get(f"/jobs/{job_id}"), flink.job_metric(job_id, "uptime")
    since = details["timestamps"].get("RUNNING") or 0
    return float("inf") if uptime is None or not since else details["now"] - since - uptime


def waits(flink: Flink, job_id: str, names: Mapping[str, Iterable[str]]) -> dict[str, int]:
    """Why a job's decoding waits, each reason with its longest time in ms. ``names`` are the metrics by vertex."""
    reasons: dict[str, int] = {}
    for vertex, of_vertex in names.items():
        gauges = flink.spreads(job_id, vertex, [name for name in of_vertex if name.endswith(_WAITS_MS)])
        operators = [name.removesuffix(_WAITS_MS) for name, of_subtasks in gauges.items() if of_subtasks.sum]
        if not operators:
            continue
        path = f"/jobs/{job_id}/vertices/{vertex}"
        for subtask, operator in product(range(flink.get(path)["parallelism"]), operators):
            query = ",".join(quote(operator + gauge) for gauge in (_WAITS_FOR, _WAITS_MS))
            rows = flink.get(f"{path}/subtasks/{subtask}/metrics?get={query}")
            values = {row["id"].removeprefix(operator): row["value"] for row in rows}
            if reason := values.get(_WAITS_FOR):
                reasons[reason] = max(reasons.get(reason, 0), int(values.get(_WAITS_MS, 0)))
    return reasons


def restarts(flink: Flink, job_id: str) -> int:
    """How often Flink has restarted a job."""
    return int(flink.job_metric(job_id, "numRestarts") or 0)
