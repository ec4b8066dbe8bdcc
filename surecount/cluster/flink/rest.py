"""A client of Flink's REST API."""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from copy import copy
from dataclasses import dataclass
from math import isnan
from typing import Any, NamedTuple
from urllib.parse import quote, unquote_to_bytes

import requests

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.flink.lost_channels import plain_cause
from surecount.cluster.flink.rest_session import LookSession
from surecount.cluster.flink.rest_tls import RestTls
from surecount.cluster.flink.storage import uri_of
from surecount.errors import DeniedError, SurecountError

_TIMEOUT_S = 10.0
# A killed JobManager stays leader until its ZooKeeper session ends (10 s). Then another one takes over.
_ELECTION_S = 30.0
_POLL_S = 0.5
_PYTHON_TRACE = "Traceback (most recent call last):"
_SERVER_ERROR = 500
# Flink refuses a request line of more than 4,096 bytes. The rest is for the path, and for a proxy's prefix.
_QUERY_BYTES = 3_500
# Another JobManager is about to take over a SUSPENDED job.
RUNNING_STATES = (
    *("INITIALIZING", "CREATED", "RUNNING", "FAILING", "RESTARTING", "CANCELLING", "RECONCILING"),
    "SUSPENDED",
)
_OLDER_KEYS = {
    "execution.checkpointing.dir": ("state.checkpoints.dir", "state.backend.fs.checkpointdir"),
    "execution.checkpointing.savepoint-dir": ("state.savepoints.dir", "savepoints.state.backend.fs.dir"),
}
"""Flink takes the first of these keys that is set, if the present one is not."""


class NotThereError(SurecountError):
    """Flink answers 404: the job, or what was asked of it, does not exist."""


# Flink itself has no logins, but a proxy before it may.
_ERRORS: dict[int, type[SurecountError]] = {401: DeniedError, 403: DeniedError, 404: NotThereError}


@dataclass(frozen=True)
class FlinkJob:
    """A job in Flink's overview. ``started_ms`` is in ms since 1970."""

    id: str
    name: str
    state: str
    started_ms: int


class Failure(NamedTuple):
    """A failure that restarted or ended a job: its time in ms since 1970, and its innermost cause."""

    at_ms: int
    cause: str


class Spread(NamedTuple):
    """A metric aggregated over the subtasks of a vertex."""

    min: float
    max: float
    sum: float


def _request(
    method: str,
    url: str,
    path: str,
    tls: RestTls,
    body: dict[str, Any] | None = None,
    *,
    session: requests.Session | None = None,
    **options: Any,
) -> requests.Response | requests.RequestException:
    try:
        with LookSession() if session is None else nullcontext(session) as used:
            return used.request(method, url + path, json=body, timeout=_TIMEOUT_S, **options, **tls.of_requests())
    except requests.RequestException as error:
        return error


def _without_login(url: str) -> tuple[str, tuple[bytes, bytes] | None]:
    """Split a URL into one that may be printed, and its user and password."""
    start, at, rest = url.rpartition("@")
    if not at:
        return url, None
    login = re.sub(r"^\w+://", "", start)
    user, _, password = login.partition(":")
    return start.removesuffix(login) + rest, (unquote_to_bytes(user), unquote_to_bytes(password))


def _openssl_message(error: BaseException) -> str:
    """OpenSSL's message inside an error that urllib3 and requests have wrapped."""
    for part in (getattr(error, "reason", None), *error.args):
        if isinstance(part, BaseException):
            return _openssl_message(part)
    return str(error)


def innermost(trace: str) -> str:
    """The innermost cause in a Java stack trace; empty if there is none.

    If a Python error is the cause, its traceback is part of the Java message. Then the result is the exception's type
    and the first line of its message.
    """
    # Java wraps the system's error for a program that cannot start, and only the wrapper names the program.
    cause = re.split(r"Caused by: (?!java.io.IOException: error=\d)", trace.strip())[-1].splitlines()
    starts = [number for number, line in enumerate(cause) if line.endswith(_PYTHON_TRACE)]
    if starts:
        # Java's stack frames follow the traceback.
        lines = [line for line in cause[starts[-1] + 1 :] if line.strip()]
        exception = next((line for line in lines if not line.startswith((" ", "\t"))), None)
        if exception is not None:
            return exception.strip()
    return cause[0].strip() if cause else ""


def with_present_keys(settings: Mapping[str, str]) -> dict[str, str]:
    """Flink's settings, with its two folders under their present keys, even if they are set by older ones."""
    present = dict(settings)
    for key, older_keys in _OLDER_KEYS.items():
        for older in older_keys:
            if older in settings:
                present.setdefault(key, settings[older])
    return present


class Flink:
    """A Flink cluster, given by the root URL of its REST API, or by the comma-separated URLs of all its JobManagers.

    The attribute ``url`` is that of the JobManager that answered last. It need not be the leader, because a standby
    forwards requests. A URL may have a path, and ``USER:PASSWORD@`` for a proxy, which the attribute leaves out.
    """

    def __init__(self, url: str) -> None:
        urls = re.split(r",(?=\s*\w+://|[^@]*$)", url)  # not at a comma in a password
        self._logins = dict(_without_login(part.strip().rstrip("/")) for part in urls)
        self._urls = list(self._logins)
        self.url = self._urls[0]
        self._tls = RestTls.from_environment()
        self._lasting: dict[str, Any] | None = None
        self._session: requests.Session | None = None
        self._as_ended: Collection[str] = ()

    def without_jobs(self, names: Collection[str]) -> Flink:
        """A client that takes these jobs for ended, so that nothing waits for a job that keeps failing."""
        client = copy(self)
        client._as_ended = names
        return client

    @contextmanager
    def one_look(self) -> Iterator[Flink]:
        """A client for a short block in one thread. It keeps its connection.

        It asks once for the settings, the jobs, the free slots and the names of metrics.
        """
        look = copy(self)
        look._lasting = {}
        with LookSession() as look._session:
            yield look
        self.url = look.url

    def _get_lasting(self, path: str) -> Any:
        known = {} if self._lasting is None else self._lasting
        if path not in known:
            known[path] = self.get(path)
        return known[path]

    @property
    def authorization(self) -> str | None:
        """The header Authorization for ``url``, if that was given with a login."""
        login = self._logins.get(self.url)
        return f"Basic {b64encode(b':'.join(login)).decode()}" if login else None

    def get(self, path: str) -> Any:
        """GET a path and return its JSON. Raises SurecountError if Flink does not answer or refuses."""
        return self._call("GET", path)

    def _call(self, method: str, path: str, body: dict[str, Any] | None = None) -> Any:
        response = self._request(method, path, body)
        try:
            return response.json() if response.content else None
        except ValueError:
            raise SurecountError(
                f"{method} {path} at {self.url}: the answer is not JSON; it may be a proxy's login page",
                "name Flink's REST API itself, or a proxy that takes http://USER:PASSWORD@HOST or a client certificate",
            ) from None

    def _send(
        self, method: str, url: str, path: str, body: dict[str, Any] | None = None, *, stream: bool = False
    ) -> requests.Response | requests.RequestException:
        login = {"auth": self._logins[url]} if self._logins.get(url) else {}
        return _request(method, url, path, self._tls, body, session=self._session, stream=stream, **login)

    def _request(
        self, method: str, path: str, body: dict[str, Any] | None = None, *, stream: bool = False
    ) -> requests.Response:
        if method != "GET" and len(self._urls) > 1:
            # A request that changes something is sent only once. This first finds a JobManager that answers.
            self._get("/overview")
        response = self._get(path, stream=stream) if method == "GET" else self._send(method, self.url, path, body)
        if isinstance(response, requests.RequestException):
            raise self._unanswered(response) from response
        if not response.ok:
            refused = _ERRORS.get(response.status_code, SurecountError)
            raise refused(f"{method} {path} at {self.url}: {response.status_code} {response.text[:300]}")
        return response

    def _unanswered(self, error: requests.RequestException) -> SurecountError:
        what = f"no Flink answers at {', '.join(self._urls)}: {type(error).__name__}"
        if isinstance(error, requests.exceptions.SSLError):
            return SurecountError(
                f"{what}: {_openssl_message(error)}",
                "--ca must name the authority that signed Flink's certificate, and the certificate must be for the "
                "host in --flink; if Flink requires a client certificate, give --cert and --key",
            )
        return SurecountError(what, "`surecount up` starts a local one; --flink URL selects another")

    def _get(self, path: str, *, stream: bool = False) -> requests.Response | requests.RequestException:
        """The answer of the first JobManager without a server error. If there are several JobManagers, retry while they
        elect a leader."""
        deadline = clock.monotonic() + _ELECTION_S
        while True:
            answers = []
            for url in sorted(self._urls, key=lambda url: url != self.url):
                answers.append(answer := self._send("GET", url, path, stream=stream))
                if isinstance(answer, requests.Response) and answer.status_code < _SERVER_ERROR:
                    self.url = url
                    return answer
            unreachable = all(isinstance(answer, requests.RequestException) for answer in answers)
            if len(self._urls) == 1 or unreachable or clock.monotonic() >= deadline:
                return answers[0]
            clock.sleep(_POLL_S)

    def out_of_service(self) -> dict[str, str]:
        """The JobManagers that do not answer or do not reach the leader, by URL, each with the reason."""
        reasons = {}
        for url in self._urls:
            answer = self._send("GET", url, "/overview")
            if isinstance(answer, requests.RequestException):
                reasons[url] = type(answer).__name__
            elif answer.status_code >= _SERVER_ERROR:
                reasons[url] = f"{answer.status_code} {answer.reason}"
        return reasons

    def jobs(self) -> list[FlinkJob]:
        """All jobs that the cluster lists, ended ones included, the newest first."""
        rows = self._get_lasting("/jobs/overview")["jobs"]
        jobs = [FlinkJob(row["jid"], row["name"], row["state"], row["start-time"]) for row in rows]
        return sorted(jobs, key=lambda job: -job.started_ms)

    def running(self, name: str) -> FlinkJob | None:
        """The job of that name that has not ended, if there is one; the newest if there are several."""
        return next(iter(self.all_running(name)), None)

    def all_running(self, name: str) -> list[FlinkJob]:
        """All jobs of that name that have not ended, the newest first. There should be at most one."""
        if name in self._as_ended:
            return []
        return [job for job in self.jobs() if job.name == name and job.state in RUNNING_STATES]

    def remembered(self, job_id: str) -> str | None:
        """The state of a running or ended job; None if the cluster does not list it."""
        return next((job.state for job in self.jobs() if job.id == job_id), None)

    def state(self, job_id: str) -> str:
        """The state of a job, such as RUNNING."""
        return str(self.get(f"/jobs/{job_id}")["state"])

    def settings(self) -> dict[str, str]:
        """The JobManager's configuration, as :func:`with_present_keys` returns it."""
        return with_present_keys({row["key"]: row["value"] for row in self._get_lasting("/jobmanager/config")})

    def free_slots(self) -> int:
        """Number of free slots on all TaskManagers."""
        return int(self._get_lasting("/overview")["slots-available"])

    def savepoint(self, job_id: str, timeout_s: float, *, stop: bool) -> str:
        """Take a savepoint, without draining, and return its path. If ``stop``, the job stops with it."""
        path, body = ("stop", {"drain": False}) if stop else ("savepoints", {"cancel-job": False})
        request = self._call("POST", f"/jobs/{job_id}/{path}", {**body, "formatType": "CANONICAL"})["request-id"]

        def ended() -> dict[str, Any]:
            answer: dict[str, Any] = self.get(f"/jobs/{job_id}/savepoints/{request}")
            return answer["operation"] if answer["status"]["id"] == "COMPLETED" else {}

        operation = wait_until(ended, timeout_s, "the savepoint")
        if "location" not in operation:
            cause = innermost(operation["failure-cause"]["stack-trace"])
            raise SurecountError(f"the savepoint failed: {cause}", exit_code=1)
        return uri_of(operation["location"])

    def cancel(self, job_id: str) -> None:
        """Cancel a job without a savepoint. Its checkpoints are kept. Does not wait for the end."""
        self._call("PATCH", f"/jobs/{job_id}?mode=cancel")

    def cause(self, job_id: str) -> str:
        """The innermost cause of a job's last failure, as Java words it; empty if there was none."""
        return next((failure.cause for failure in self.failures(job_id, 1)), "")

    def failures(self, job_id: str, most: int) -> list[Failure]:
        """The ``most`` last failures of a job, oldest first. A JobManager that takes a job over knows none."""
        history = self.get(f"/jobs/{job_id}/exceptions?maxExceptions={most}")["exceptionHistory"]["entries"]
        failures = []
        for entry in reversed(history):
            causes = [innermost(one["stacktrace"]) for one in (entry, *entry.get("concurrentExceptions", ()))]
            failures.append(Failure(entry["timestamp"], plain_cause(*causes)))
        return failures

    def checkpoints(self, job_id: str) -> dict[str, Any]:
        """Checkpoint statistics: counts, latest and history."""
        found: dict[str, Any] = self.get(f"/jobs/{job_id}/checkpoints")
        return found

    def trigger_checkpoint(self, job_id: str) -> None:
        """Ask for a checkpoint, without waiting for it."""
        self._call("POST", f"/jobs/{job_id}/checkpoints", {})

    def checkpoint_config(self, job_id: str) -> dict[str, Any] | None:
        """A job's checkpoint settings, such as ``interval`` and ``timeout`` in ms; None if it has no checkpoints."""
        try:
            found: dict[str, Any] = self.get(f"/jobs/{job_id}/checkpoints/config")
        except NotThereError:
            return None
        return found

    def vertices(self, job_id: str) -> list[dict[str, Any]]:
        """The job's operator chains, sources first."""
        found: list[dict[str, Any]] = self.get(f"/jobs/{job_id}")["vertices"]
        return found

    def records_read(self, job_id: str) -> int:
        """Number of records that the job's Kafka consumers have read since the job was last started or restarted.

        Taken from the consumers' metrics, because Flink's own count each record batch as one record.
        """
        sources = (v for v in self.vertices(job_id) if v["name"].startswith("Source: "))
        found = (self.metric(job_id, v["id"], "KafkaConsumer.records-consumed-total") for v in sources)
        return int(sum(count for counts in found for _, count in counts))

    def metric(self, job_id: str, vertex_id: str, name: str) -> list[tuple[str, float]]:
        """All metrics of a vertex whose names end with ``name``: full name, and the sum over subtasks."""
        names = [found for found in self.metric_names(job_id, vertex_id) if found.endswith(name)]
        return [(row["id"], float(row["sum"])) for row in self._aggregated(job_id, vertex_id, names, "sum")]

    def spreads(self, job_id: str, vertex_id: str, names: Sequence[str]) -> dict[str, Spread]:
        """Metrics of a vertex by name, aggregated over subtasks. Those without a value are omitted."""
        rows = self._aggregated(job_id, vertex_id, names, "min,max,sum")
        values = {row["id"]: Spread(*(float(row[of]) for of in ("min", "max", "sum"))) for row in rows}
        # Flink reports a gauge without a value as NaN.
        return {name: spread for name, spread in values.items() if not isnan(spread.sum)}

    def _aggregated(self, job_id: str, vertex_id: str, names: Iterable[str], how: str) -> Iterator[dict[str, Any]]:
        for query in _queries(names):
            yield from self.get(f"{_metrics(job_id, vertex_id)}?get={query}&agg={how}")

    def metric_names(self, job_id: str, vertex_id: str) -> list[str]:
        """The names of a vertex's metrics."""
        return [str(row["id"]) for row in self._get_lasting(_metrics(job_id, vertex_id))]

    def job_metric(self, job_id: str, name: str) -> float | None:
        """A job-level metric; None if it does not exist."""
        rows = self.get(f"/jobs/{job_id}/metrics?get={name}")
        return float(rows[0]["value"]) if rows else None

    def text(self, path: str, most: int) -> str:
        """GET a path and return the first ``most`` bytes as text."""
        found = b""
        with self._request("GET", path, stream=True) as response:
            for chunk in response.iter_content(1 << 16):
                found += chunk
                if len(found) >= most:
                    break
        return found[:most].decode("utf-8", "replace")


def _queries(names: Iterable[str]) -> Iterator[str]:
    """Quote metric names, and join them by commas into as few queries as fit into URLs."""
    query = ""
    for name in map(quote, names):
        if query and len(query) + 1 + len(name) > _QUERY_BYTES:
            yield query
            query = ""
        query = f"{query},{name}" if query else name
    if query:
        yield query


def _metrics(job_id: str, vertex_id: str) -> str:
    return f"/jobs/{job_id}/vertices/{vertex_id}/subtasks/metrics"
