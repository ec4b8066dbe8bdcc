"""Flink's REST API, as far as commands use it. A job has one vertex, with the metrics of all its operators."""

from __future__ import annotations

import json
from collections.abc import Mapping
from statistics import fmean
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qsl

import requests

from tests.simulation.errors import Unsupported
from tests.simulation.flink.job import Job, SavepointRequest
from tests.simulation.flink.snapshots import Snapshot

if TYPE_CHECKING:
    from tests.simulation.flink.cluster import Cluster

_TASKMANAGER, _VERTEX = "taskmanager-1", "0" * 32
_FETCH_INTERVAL_MS = 10_000
_AGGREGATES = {"min": min, "max": max, "sum": sum, "avg": fmean}
_VERTEX_STATES = {"RESTARTING": "CANCELED"}


class _RefusalError(Exception):
    """Its arguments are a status and a message."""


class Rest:
    """As a JobManager, it answers with the metrics of its last fetch, and then fetches again if that is due."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster, self._world = cluster, cluster.world
        self._fetched: dict[str, dict[str, list[float]]] = {}
        self._fetched_ms = 0

    def request(self, method: str, url: str, path: str, _tls: object, _body: object = None, **_: object) -> Any:
        """Replaces ``surecount.cluster.flink.rest._request``."""
        self._world.call()
        if url != self._cluster.url:
            return requests.ConnectionError(f"nothing listens at {url}")
        path, _, query = path.partition("?")
        parts, response = path.split("/")[1:], requests.Response()
        try:
            if method == "GET":
                answer = self._get(parts, dict(parse_qsl(query)))
            else:
                answer = self._world.write(f"{method} {path}", lambda: self._change(method, parts))
            response.status_code = 200
        except _RefusalError as refusal:
            response.status_code, answer = refusal.args[0], {"errors": [refusal.args[1]]}
        response.encoding, response._content_consumed = "utf-8", True
        response._content = (answer if isinstance(answer, str) else json.dumps(answer)).encode()
        return response

    def _job(self, job_id: str) -> Job:
        if (job := self._cluster.listed.get(job_id)) is None:
            raise _RefusalError(404, f"Job {job_id} not found")
        return job

    def _change(self, method: str, parts: list[str]) -> object:
        match method, parts:
            case "PATCH", ["jobs", job_id]:
                if (job := self._job(job_id)).has_ended:
                    raise _RefusalError(409, f"Job cancellation failed because the job has already reached {job.state}")
                job.end("CANCELED")
                return {}
            case "POST", ["jobs", job_id, "checkpoints"]:
                self._job(job_id).trigger_checkpoint()
                return {"request-id": "0"}
            case "POST", ["jobs", job_id, "stop" | "savepoints" as kind]:
                job = self._job(job_id)
                job.requests.append(request := SavepointRequest(stops=kind == "stop"))
                if job.state != "RUNNING":
                    request.failure = "CheckpointException: Not all required tasks are currently running."
                return {"request-id": str(len(job.requests) - 1)}
        raise Unsupported(f"{method} /{'/'.join(parts)}")

    def _get(self, parts: list[str], query: Mapping[str, str]) -> object:
        installation = self._cluster.installation
        match parts:
            case ["jobs", "overview"]:
                return {"jobs": [*map(_overview, self._cluster.listed.values())]}
            case ["jobs", job_id, *rest]:
                return self._of_job(self._job(job_id), rest, query)
            case ["overview"]:
                return {"slots-available": self._cluster.free_slots}
            case ["config"]:
                return {"flink-version": installation.flink_version}
            case ["jobmanager", "config"]:
                return [{"key": key, "value": value} for key, value in installation.settings.items()]
            case ["jobmanager", "environment"]:
                return {"classpath": installation.jars, "jvm": {"version": installation.jvm}}
            case ["taskmanagers"]:
                return {"taskmanagers": [{"id": _TASKMANAGER}]}
            case ["taskmanagers", _, "log"]:
                return installation.log
            case ["jobmanager", "metrics"] | ["taskmanagers", _, "metrics"]:
                cpu = [{"id": query["get"], "value": str(self._fetched_ms)}]
                self._fetch_if_due()
                return cpu
        raise Unsupported(f"GET /{'/'.join(parts)}")

    def _of_job(self, job: Job, parts: list[str], query: Mapping[str, str]) -> object:
        match parts:
            case []:
                return _details(job, self._world.now_ms)
            case ["exceptions"]:
                newest = job.failures[::-1][: int(query["maxExceptions"])]
                return {"exceptionHistory": {"entries": [{"timestamp": at, "stacktrace": why} for at, why in newest]}}
            case ["checkpoints", *_] if job.graph.checkpoint_ms is None:
                raise _RefusalError(404, "Checkpointing has not been enabled.")
            case ["checkpoints"]:
                return _checkpoints(job)
            case ["checkpoints", "config"]:
                return {"interval": job.graph.checkpoint_ms, "timeout": job.graph.pipeline.checkpoint.timeout}
            case ["savepoints", number]:
                return _savepoint(job.requests[int(number)])
            case ["metrics"]:
                return [{"id": query["get"], "value": str(value)} for value in self._metrics(job).get(query["get"], ())]
            case ["vertices", _, "subtasks", "metrics"]:
                values = self._metrics(job)
                if "get" not in query:
                    return [{"id": name} for name in values if "." in name]
                names = [name for name in query["get"].split(",") if name in values]
                return [{"id": name, **_aggregated(values[name], query["agg"])} for name in names]
        raise Unsupported(f"GET /jobs/ID/{'/'.join(parts)}")

    def _metrics(self, job: Job) -> Mapping[str, list[float]]:
        values = self._fetched.get(job.id, {})
        self._fetch_if_due()
        return values

    def _fetch_if_due(self) -> None:
        now_ms, jobs = self._world.now_ms, [job for job in self._cluster.listed.values() if not job.has_ended]
        has_new_job = any(job.state == "RUNNING" and "uptime" not in self._fetched.get(job.id, ()) for job in jobs)
        if now_ms - self._fetched_ms >= _FETCH_INTERVAL_MS or has_new_job:
            self._fetched_ms = now_ms
            self._fetched = {job.id: _fetch(job, now_ms) for job in jobs}


def _fetch(job: Job, now_ms: int) -> dict[str, list[float]]:
    """The values of each metric, in the subtasks that have it."""
    values: dict[str, list[float]] = {"numRestarts": [job.restarts]}
    if job.state == "RUNNING":
        values["uptime"] = [now_ms - job.timestamps["RUNNING"]]
    for attempt in job.attempts:
        for name, read in attempt.metrics.items():
            values.setdefault(name, []).append(read())
    return values


def _aggregated(values: list[float], kinds: str) -> dict[str, float]:
    return {kind: float(_AGGREGATES[kind](values)) for kind in kinds.split(",")}


def _overview(job: Job) -> dict[str, object]:
    return {"jid": job.id, "name": job.graph.name, "state": job.state, "start-time": job.started_ms}


def _details(job: Job, now_ms: int) -> dict[str, object]:
    status = _VERTEX_STATES.get(job.state, job.state)
    vertex = {
        "id": _VERTEX,
        "name": "Source: all operators",
        "status": status,
        "tasks": {status: job.graph.parallelism},
        "start-time": job.timestamps.get("RUNNING", -1),
    }
    return _overview(job) | {
        "now": now_ms,
        "duration": (job.timestamps[job.state] if job.has_ended else now_ms) - job.started_ms,
        "timestamps": {"RUNNING": 0, "RESTARTING": 0, **job.timestamps},
        "vertices": [vertex],
    }


def _checkpoints(job: Job) -> dict[str, object]:
    history = [*map(_checkpoint, reversed(job.checkpoints))]
    return {
        "counts": {"completed": job.completed, "restored": job.restored, "failed": 0},
        "latest": {"completed": history[0] if history else None, "failed": None},
        "history": history,
    }


def _checkpoint(snapshot: Snapshot) -> dict[str, object]:
    return {
        "id": snapshot.id,
        "status": "COMPLETED",
        "trigger_timestamp": snapshot.triggered_ms,
        "latest_ack_timestamp": snapshot.completed_ms,
        "end_to_end_duration": snapshot.completed_ms - snapshot.triggered_ms,
        "external_path": f"file:{snapshot.path}",
    }


def _savepoint(request: SavepointRequest) -> dict[str, object]:
    if not (request.location or request.failure):
        return {"status": {"id": "IN_PROGRESS"}}
    operation = (
        {"location": request.location} if request.location else {"failure-cause": {"stack-trace": request.failure}}
    )
    return {"status": {"id": "COMPLETED"}, "operation": operation}
