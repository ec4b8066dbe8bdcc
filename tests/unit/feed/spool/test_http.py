"""Requests over real connections: answers, limits, and clients that are slow, broken or wrong."""

from __future__ import annotations

import gzip
import json
import os
import ssl
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from pathlib import Path
from select import select
from typing import Any

import pytest

from surecount._util import http_connections, http_server, lag
from surecount._util.http_server import Server, listen
from surecount._util.waiting import wait_until
from surecount.feed.spool import http as module
from tests.support import served_spool
from tests.support.examples import full_suite_only
from tests.support.spools import append, entry

Serve = Callable[..., Any]


@pytest.fixture
def serve(tmp_path: Path) -> Serve:
    return partial(served_spool.serve, tmp_path)


def test_a_request_that_is_sent_again_is_accepted_once(serve: Serve) -> None:
    with serve() as served:
        for replayed in (None, "true", "true"):
            response = served.send(b"[1, 2]", content_type="application/json", idempotency_key="k")
            assert (response.status, response.content) == (200, b'{"accepted":2}\n')
            assert response.headers["idempotent-replayed"] == replayed
        assert served.send(b"[1, 3]", content_type="application/json", idempotency_key="k").status == 200
        assert served.values() == [b"1", b"2", b"1", b"3"]


def test_many_clients_at_once(serve: Serve) -> None:
    with serve() as served, ThreadPoolExecutor(20) as pool:
        list(pool.map(lambda number: served.send(b"%d" % number), range(300)))
        assert sorted(map(int, served.values())) == list(range(300))


def test_events_without_content_are_no_events(serve: Serve) -> None:
    with serve() as served:
        assert served.send(b" \n").content == b'{"accepted":0}\n'
        assert served.values() == []


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        ({"path": "/"}, 404),
        ({"method": "GET"}, 405),
        ({"method": "GET", "path": "/healthz"}, 200),
        ({"method": "GET", "path": "/status"}, 200),
        ({"path": "/events?topic=shop.results"}, 404),
        ({"path": "/events?time=2999-01-01T00:00:00Z"}, 400),
        ({"host": "shop.example"}, 403),
        ({"forwarded": "for=192.0.2.1"}, 403),
        ({"x_forwarded_for": "192.0.2.1"}, 403),
        ({"x_forwarded_proto": "https"}, 403),
        ({"x_real_ip": "192.0.2.1"}, 403),
        ({"via": "1.1 proxy"}, 403),
        ({"via": "1.1 proxy", "method": "GET", "path": "/status"}, 403),
        ({"via": "1.1 proxy", "method": "GET", "path": "/healthz"}, 200),
        ({"host": "shop.example", "method": "GET", "path": "/healthz"}, 200),
        ({"host": "shop.example", "origin": "http://shop.example"}, 403),
        ({"host": "shop.example", "origin": "null"}, 403),
        ({"host": "localhost.shop.example:9880", "method": "GET", "path": "/status"}, 403),
        ({"host": "localhost:9880"}, 200),
        ({"host": "[::1]:9880"}, 200),
        ({"body": b"x" * 2_000}, 413),
        ({"body": iter([b"x" * 600] * 3), "transfer_encoding": "chunked"}, 413),
        ({"body": iter([b"x" * 60] * 3), "transfer_encoding": "chunked"}, 200),
        ({"content_encoding": "br"}, 415),
        ({"origin": "http://127.0.0.1"}, 403),
    ],
)
def test_what_is_refused_is_explained(serve: Serve, request_: dict[str, Any], status: int) -> None:
    with serve('max_request = "1 KiB"') as served:
        response = served.send(**request_)
        assert response.status == status
        if status != 200:
            assert {"error", "hint"} == json.loads(response.content).keys()
            assert served.values() == []


def test_a_token_is_needed(serve: Serve, tmp_path: Path) -> None:
    file = tmp_path / "tokens"
    file.write_text("secret\n")
    with serve(f'token_file = "{file}"') as served:
        assert served.send().status == served.send(path="/status", method="GET").status == 401
        assert served.send(path="/healthz", method="GET").status == 200
        assert served.send(authorization="Bearer secret", host="spool.example", via="1.1 proxy").status == 200


def test_what_nginx_sends_by_default_needs_a_token(serve: Serve, tmp_path: Path) -> None:
    (tmp_path / "tokens").write_text("secret\n")
    head = b"POST /events HTTP/1.0\r\nhost: 127.0.0.1:9880\r\nconnection: close\r\ncontent-length: 1\r\n"
    for settings, status, values in (("", b"403", []), (f'token_file = "{tmp_path}/tokens"', b"200", [b"x"])):
        with serve(settings) as served, served.connect() as connection:
            connection.sendall(head + b"authorization: Bearer secret\r\n\r\nx")
            assert connection.recv(1_000).split()[1] == status
            assert served.values() == values


def test_a_cloudevent_in_binary_mode_keeps_its_attributes(serve: Serve) -> None:
    sent = {"ce_specversion": "1.0", "ce_time": "2023-11-14T22:13:20Z", "ce_partitionkey": "J%C3%B6rg%201"}
    with serve() as served:
        for event_id, body in [("a", b"[1, 2]"), ("b", b"[1, 2]"), ("b", b"[1, 2]"), ("%ff", b"")]:
            response = served.send(body, **sent, ce_id=event_id, content_type="application/json", idempotency_key="k")
            assert response.content == b'{"accepted":1}\n'
        events = served.log.reader(0).read().events
    headers = {**sent, "ce_partitionkey": "Jörg 1", "content-type": "application/json"}
    assert [(event.value, event.key, event.time_ms, dict(event.headers)) for event in events] == [
        (body, "Jörg 1", 1_700_000_000_000, {**headers, "ce_id": event_id})
        for event_id, body in [("a", b"[1, 2]"), ("b", b"[1, 2]"), ("%ff", b"")]
    ]


@full_suite_only
def test_a_default_batch_of_vector_is_accepted(serve: Serve) -> None:
    events = [b'{"customer":"ada","n":"%024d"}' % number for number in range(200_000)]
    body = b"[" + b",".join(events) + b"]"
    assert len(body) > 10_000_000
    with serve() as served:
        response = served.send(gzip.compress(body, 1), content_type="application/json", content_encoding="gzip")
        assert response.status == 200 and served.values() == events


def test_a_full_spool_says_when_to_try_again(serve: Serve) -> None:
    with serve(max_bytes=10_000) as served:
        while (response := served.send(b"x" * 500)).status == 200:
            pass
        assert (response.status, response.headers["retry-after"]) == (503, "5")
        assert "its limit of 10,000 bytes" in response.content.decode()
        assert served.app.refused == 1
        served.log.forget(served.log.end)
        assert served.send().status == 200


def test_a_fast_client_is_slowed_down(serve: Serve) -> None:
    with serve("max_rate = 10") as served:
        assert served.send(b"1\n" * 50, content_type="application/x-ndjson").status == 200
        response = served.send()
        assert (response.status, response.headers["retry-after"]) == (429, "5")


def test_a_client_that_goes_away_leaves_nothing(serve: Serve) -> None:
    with serve() as served:
        with served.connect() as connection:
            connection.sendall(b"POST /events HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\nhalf")
        wait_until(lambda: served.app.refused == 1, 30, "the end of the connection")
        assert served.values() == [] and served.app._memory.used == 0


@pytest.mark.parametrize(
    "begun",
    [b"", b"POST /events HTTP/1.1\r\nho", b"POST /events HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\nx"],
)
def test_a_slow_client_is_cut_off(serve: Serve, monkeypatch: pytest.MonkeyPatch, begun: bytes) -> None:
    monkeypatch.setattr(http_connections, "REQUEST_S", 0.3)
    with serve() as served, served.connect() as connection:
        connection.sendall(begun)
        with suppress(ConnectionResetError):
            assert connection.recv(100) == b""


def test_an_endless_head_is_cut_off(serve: Serve) -> None:
    with serve() as served, served.connect() as connection:
        connection.sendall(b"POST /events HTTP/1.1\r\n")
        with pytest.raises(OSError):
            for number in range(10_000):
                connection.sendall(b"h%d: %s\r\n" % (number, b"x" * 1_000))


def test_there_is_a_limit_on_connections(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lag, "STALL_S", 600)
    with serve("max_connections = 2") as served:
        with served.connect(), served.connect(), served.connect() as third:
            assert third.recv(1_000).startswith(b"HTTP/1.1 503")

        def is_served() -> bool:
            with suppress(OSError, HTTPException):
                return served.send().status == 200
            return False

        wait_until(is_served, 30, "closed connections to count no more")


def test_requests_may_be_sent_without_waiting_for_answers(serve: Serve) -> None:
    with serve() as served, served.connect() as connection:
        one = b"POST /events HTTP/1.1\r\nhost: localhost\r\ncontent-length: %d\r\n\r\n%s"
        bodies = [os.urandom(size).hex().encode() for size in (10, 100_000, 10, 10)]
        connection.sendall(b"".join(one % (len(body), body) for body in bodies))
        answers = b""
        while answers.count(b"accepted") < len(bodies):
            answers += connection.recv(10_000)
        assert served.values() == bodies


def test_memory_is_limited_for_all_requests_together(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MEMORY_BYTES", 1_000)
    monkeypatch.setattr(lag, "STALL_S", 600)
    with serve('max_request = "1 KiB"') as served, served.connect() as slow:
        slow.sendall(b"POST /events HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1024\r\n\r\n" + b"x" * 1_023)
        wait_until(lambda: served.app._memory.used >= 1_023, 30, "a slow request")
        assert served.send(b"y" * 1_020).status == 200
        with served.connect() as another:
            another.sendall(b"POST /events HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1024\r\n\r\n" + b"x" * 1_023)
            wait_until(lambda: served.app._memory.used >= 2_046, 30, "two slow requests")
            response = served.send(b"y" * 100)
            assert (response.status, response.headers["retry-after"]) == (503, "1")
            assert b"2,048 bytes" in response.content


def test_a_stalled_upload_gives_way_only_while_memory_is_short(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MEMORY_BYTES", 1_000)
    monkeypatch.setattr(lag, "STALL_S", 0.05)
    begun = b"POST /events HTTP/1.1\r\nhost: localhost\r\ncontent-length: 1024\r\n\r\n" + b"x" * 1_023
    with serve('max_request = "1 KiB"') as served, served.connect() as first, served.connect() as second:
        first.sendall(begun)
        second.sendall(begun)
        [refused], _, _ = select([first, second], [], [], 30)
        assert refused.recv(1_000).startswith(b"HTTP/1.1 503")
        assert served.app._memory.used == 1_023
        kept = second if refused is first else first
        kept.sendall(b"y")
        assert kept.recv(1_000).startswith(b"HTTP/1.1 200")
        assert served.send(b"z" * 1_024).status == 200
        assert served.values() == [b"x" * 1_023 + b"y", b"z" * 1_024]


def test_requests_that_are_begun_are_answered_at_the_end(serve: Serve) -> None:
    with ThreadPoolExecutor(1) as pool:
        with serve() as served:
            assert append(served.log, entry(b"a")) == ["accepted"]
            answer = pool.submit(served.send, b"b" * 3_000_000)
            wait_until(lambda: served.app._memory.used or answer.done(), 30, "a request", poll_s=0.001)
        assert answer.result(30).status == 200


@full_suite_only
def test_events_arrive_over_tls(serve: Serve, pem: Path) -> None:
    listener = listen("127.0.0.1", 0, http_server.tls_context(str(pem / "one.pem"), str(pem / "one.key")))
    trusting = ssl.create_default_context(cafile=pem / "one.pem")
    trusting.check_hostname = False
    with serve() as served, Server(served.app, [listener], 8):
        address = listener.url.removeprefix("https://")
        plain, secure = HTTPConnection(address, timeout=30), HTTPSConnection(address, timeout=30, context=trusting)
        with pytest.raises((OSError, HTTPException)):
            plain.request("POST", "/events", b"plain")
            plain.getresponse()
        secure.request("POST", "/events", b"secure")
        assert secure.getresponse().status == 200 and served.values() == [b"secure"]
        plain.close()
        secure.close()


@pytest.mark.parametrize("connection", ["keep-alive", "close"])
def test_a_client_that_sends_its_whole_body_first_gets_the_refusal(serve: Serve, connection: str) -> None:
    """If the server closed the connection, the client would see a reset, and try again forever."""
    with serve('max_request = "1 KiB"') as served:
        assert served.send(b"x" * 20_000_000, connection=connection).status == 413


def test_a_client_that_waits_with_its_body_is_disconnected_after_the_refusal(serve: Serve) -> None:
    with serve('max_request = "1 KiB"') as served:
        response = served.send(b"", expect="100-continue", content_length="2000")
        assert (response.status, response.headers["connection"]) == (413, "close")
