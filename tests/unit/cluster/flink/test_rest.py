"""The REST client with several JobManagers, some of which do not answer. Small HTTP servers stand in for them."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random
from threading import Thread
from urllib.parse import parse_qs, urlsplit

import pytest

from surecount.cluster.flink import rest
from surecount.cluster.flink.rest import Flink, innermost
from surecount.cluster.local import ports
from surecount.errors import SurecountError

NO_LEADER = b'{"errors":["Service temporarily unavailable due to an ongoing leader election. Please refresh."]}'


class JobManager:
    """A server that answers with ``status``, and keeps the methods and paths of its requests."""

    def __init__(self) -> None:
        self.status, self.body, self.authorization = 200, b'{"state":"RUNNING"}', None
        self.requests: list[str] = []
        jobmanager = self

        class Handler(BaseHTTPRequestHandler):
            def answer(self) -> None:
                jobmanager.requests.append(f"{self.command} {self.path}")
                jobmanager.authorization = self.headers["Authorization"]
                body = jobmanager.body if jobmanager.status < 500 else NO_LEADER
                self.send_response(jobmanager.status)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_PATCH = answer  # noqa: N815 -- the names that http.server calls

            def log_message(self, format: str, *args: object) -> None:
                pass

        self._server = ThreadingHTTPServer((ports.HOST, 0), Handler)
        Thread(target=self._server.serve_forever, kwargs={"poll_interval": 0.02}, daemon=True).start()

    @property
    def url(self) -> str:
        return f"http://{ports.HOST}:{self._server.server_address[1]}"

    def kill(self) -> None:
        self._server.shutdown()
        self._server.server_close()


@pytest.fixture
def pair() -> Iterator[tuple[JobManager, JobManager]]:
    found = JobManager(), JobManager()
    yield found
    for jobmanager in found:
        jobmanager.kill()


Pair = tuple[JobManager, JobManager]


def test_requests_go_to_the_other_jobmanager_if_one_is_gone(pair: Pair) -> None:
    first, second = pair
    flink = Flink(f"{first.url}/,{second.url}")
    assert (flink.state("j"), flink.url) == ("RUNNING", first.url)
    first.kill()
    assert (flink.state("j"), flink.url) == ("RUNNING", second.url)
    flink.cancel("j")
    assert second.requests[-1] == "PATCH /jobs/j?mode=cancel"


def test_requests_go_to_the_other_jobmanager_if_one_knows_no_leader(pair: Pair) -> None:
    first, second = pair
    first.status = 503
    flink = Flink(f"{first.url},{second.url}")
    flink.cancel("j")
    assert first.requests == ["GET /overview"]
    assert second.requests == ["GET /overview", "PATCH /jobs/j?mode=cancel"]


def test_the_client_waits_for_a_new_leader(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    first, second = pair
    first.status = second.status = 503

    def elected(_seconds: float) -> None:
        second.status = 200

    monkeypatch.setattr(rest.clock, "sleep", elected)
    assert Flink(f"{first.url},{second.url}").state("j") == "RUNNING"
    assert len(second.requests) == 2


def test_without_a_leader_the_error_contains_flinks_answer(pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    first, second = pair
    first.status = second.status = 503
    monkeypatch.setattr(rest, "_ELECTION_S", 0)
    with pytest.raises(SurecountError, match=r"503 .*leader election"):
        Flink(f"{first.url},{second.url}").state("j")


def no_waiting(_seconds: float) -> None:
    raise AssertionError("waited")


def single_without_leader(first: JobManager, _second: JobManager) -> str:
    first.status = 503
    return first.url


def none_running(first: JobManager, second: JobManager) -> str:
    urls = f"{first.url},{second.url}"
    first.kill()
    second.kill()
    return urls


@pytest.mark.parametrize(
    ("urls", "message"), [(single_without_leader, "503"), (none_running, r"no Flink answers at .*, ")]
)
def test_the_client_does_not_wait_if_no_leader_can_be_expected(
    pair: Pair, monkeypatch: pytest.MonkeyPatch, urls: Callable[[JobManager, JobManager], str], message: str
) -> None:
    monkeypatch.setattr(rest.clock, "sleep", no_waiting)
    with pytest.raises(SurecountError, match=message):
        Flink(urls(*pair)).state("j")


@pytest.mark.parametrize("seed", range(20))
def test_any_number_of_metrics_is_read_with_urls_that_flink_accepts(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    chance = Random(seed)
    stem = "".join(chance.choices("ab.[] &+ü", k=chance.randrange(1, 300)))
    values = {f"{stem}.partition.{number}.offset": float(number) for number in range(chance.choice([0, 1, 24, 400]))}

    def get(path: str) -> list[dict[str, object]]:
        assert len(f"GET {path} HTTP/1.1".encode()) <= 4_096
        if not (query := parse_qs(urlsplit(path).query)):
            return [{"id": name} for name in values]
        return [{"id": name, "min": 0, "max": 0, "sum": values[name]} for name in query["get"][0].split(",")]

    flink, ids = Flink("http://127.0.0.1:1"), ("j" * 32, "v" * 32)
    monkeypatch.setattr(flink, "get", get)
    assert flink.metric(*ids, ".offset") == [*values.items()]
    assert {name: spread.sum for name, spread in flink.spreads(*ids, [*values]).items()} == values


JAVA = """org.apache.flink.runtime.JobException: Recovery is suppressed
\tat org.apache.flink.A.b(A.java:1)
Caused by: java.lang.IllegalStateException: closed
\t... 3 more
Caused by: java.io.IOException: No space left on device
\tat java.base/java.io.X.y(X.java:2)
\t... 9 more
"""

PYTHON = """java.lang.RuntimeException: Failed to close remote bundle
\tat org.apache.flink.A.b(A.java:1)
Caused by: java.util.concurrent.ExecutionException: java.lang.RuntimeException: Error received from SDK harness for \
instruction 4: Traceback (most recent call last):
  File "sdk_worker.py", line 1, in _execute
    response = task()
ValueError: the first
\tat java.base/java.util.X.y(X.java:2)
Caused by: java.lang.RuntimeException: Error received from SDK harness for instruction 4: Traceback (most recent \
call last):
  File "sdk_worker.py", line 1, in _execute
    response = task()
KeyError: 'inner'

During handling of the above exception, another exception occurred:

Traceback (most recent call last):
  File "sdk_worker.py", line 2, in _execute
    raise shop.OddError(...)
    ^^^^^^^^^^^^^^^^^^^^^^^^
shop.OddError: what happened
  and more of it

\tat org.apache.beam.X.y(X.java:3)
\t... 1 more
"""


@pytest.mark.parametrize(
    ("trace", "cause"),
    [
        (JAVA, "java.io.IOException: No space left on device"),
        (JAVA.partition("Caused")[0], "org.apache.flink.runtime.JobException: Recovery is suppressed"),
        (PYTHON, "shop.OddError: what happened"),
        ("java.lang.X: Traceback (most recent call last):", "java.lang.X: Traceback (most recent call last):"),
        ("", ""),
    ],
)
def test_the_innermost_cause_is_found(trace: str, cause: str) -> None:
    assert innermost(trace) == cause


def test_a_program_that_a_taskmanager_lacks_is_named() -> None:
    cause = 'java.io.IOException: Cannot run program "/opt/python": error=2, No such file or directory'
    assert innermost(f"{cause}\n\tat a\nCaused by: java.io.IOException: error=2, No such file or directory") == cause


@pytest.mark.parametrize("written", ["hush,@/#", "hush%2C%40%2F%23"])
def test_a_proxy_gets_its_password_and_no_error_shows_it(written: str) -> None:
    def error() -> str:
        with pytest.raises(SurecountError) as caught:
            flink.jobs()
        assert "hush" not in f"{caught.value} {caught.value.__cause__}"
        return caught.value.message

    proxy = JobManager()
    flink = Flink(f"{proxy.url}/team".replace("//", f"//me:{written}@"))
    try:
        assert (flink.state("a"), proxy.requests) == ("RUNNING", ["GET /team/jobs/a"])
        assert proxy.authorization == flink.authorization == f"Basic {b64encode(b'me:hush,@/#').decode()}"
        proxy.body = b"<html>Sign in</html>"
        assert "login page" in error()
        proxy.status = 502
        assert f"{proxy.url}/team: 502" in error()
    finally:
        proxy.kill()
    assert "no Flink answers" in error()


def test_one_look_fails_over_and_leaves_its_client_as_it_was(pair):
    first, second = pair
    first.body = second.body = b"[]"
    flink = Flink(f"{first.url},{second.url}")
    with flink.one_look() as look:
        assert look.settings() == look.settings() == flink.settings() == {}
        first.kill()
        assert look.get("/overview") == []
    assert (len(first.requests), flink.url) == (2, second.url)


def test_one_look_takes_the_proxy_of_each_server_and_asks_for_the_jobs_once(pair, monkeypatch):
    proxy, direct = pair
    proxy.body = direct.body = b'{"jobs": []}'
    monkeypatch.setenv("http_proxy", proxy.url)
    monkeypatch.setenv("no_proxy", "")  # loopback needs no entry
    with Flink(f"http://flink.invalid:1,{direct.url}").one_look() as look:
        assert look.jobs() == look.jobs() == []
        assert look.out_of_service() == {}
    assert proxy.requests == [f"GET http://flink.invalid:1{path}" for path in ("/jobs/overview", "/overview")]
    assert direct.requests == ["GET /overview"]
