"""A 200 means that the whole request was read and stored, however a client frames it."""

from __future__ import annotations

import random
import re
import socket
from contextlib import suppress

import pytest

from surecount._util.waiting import wait_until
from tests.support.served_spool import serve

OFFERS = {
    "no offer": b"",
    "h2c": b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQCAAAAAAIAAAAA\r\n",
    "websocket": b"connection: upgrade\r\nupgrade: websocket\r\n",
    "two offers": b"UPGRADE: TLS/1.2\r\nProxy-Connection: upgrade\r\nUpgrade: h2c\r\n",
}
POST = b"POST /events HTTP/1.1\r\nhost: localhost\r\n"


def request(body, more=b"", *, chunked=False):
    if not chunked:
        return POST + more + b"content-length: %d\r\n\r\n%s" % (len(body), body)
    chunks = b"".join(b"%x\r\n%s\r\n" % (len(part), part) for part in (body[:1], body[1:]) if part)
    return POST + more + b"transfer-encoding: chunked\r\n\r\n" + chunks + b"0\r\n\r\n"


def statuses(connection, count=None):
    """The statuses of so many final answers; without a count, of all until the connection ends."""
    answers = b""
    with suppress(ConnectionResetError):
        while (count is None or answers.count(b"}\n") < count) and (more := connection.recv(1 << 16)):
            answers += more
    return [int(status) for status in re.findall(rb"HTTP/1\.1 ([2-5]\d\d) ", answers)]


@pytest.mark.parametrize("chunked", [False, True])
@pytest.mark.parametrize("offer", OFFERS.values(), ids=OFFERS)
def test_the_body_is_stored_if_it_comes_with_the_head_or_after_it(tmp_path, offer, chunked):
    # The second body looks like a request, and must not be taken for one.
    bodies = [b"with the head", request(b"inner"), b"x" * 300_000]
    with serve(tmp_path) as served, served.connect() as connection:
        connection.sendall(request(bodies[0], offer, chunked=chunked))
        assert statuses(connection, 1) == [200]
        for body in bodies[1:]:
            head, end, rest = request(body, offer + b"expect: 100-continue\r\n", chunked=chunked).partition(b"\r\n\r\n")
            connection.sendall(head + end)
            assert connection.recv(1_000) == b"HTTP/1.1 100 Continue\r\n\r\n"
            connection.sendall(rest)
            assert statuses(connection, 1) == [200]
        assert served.values() == bodies


@pytest.mark.parametrize("seed", range(5))
def test_pipelined_requests_are_stored_wherever_the_stream_is_cut(tmp_path, seed):
    chance = random.Random(seed)
    bodies = [b"%d" % number + b"x" * chance.choice([0, 5, 70_000]) for number in range(40)]
    offers = list(OFFERS.values())
    stream = b"".join(request(body, chance.choice(offers), chunked=chance.random() < 0.5) for body in bodies)
    stream += request(b"last", b"connection: close, upgrade\r\nupgrade: h2c\r\n")
    with serve(tmp_path) as served, served.connect() as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while stream:
            stream = stream[connection.send(stream[: chance.choice([1, 7, 90, 100_000])]) :]
        assert statuses(connection) == [200] * 41
        assert served.values() == [*bodies, b"last"]


@pytest.mark.parametrize("chunked", [False, True])
@pytest.mark.parametrize("offer", [b"", OFFERS["h2c"]])
def test_a_truncated_body_is_neither_stored_nor_acknowledged(tmp_path, offer, chunked):
    with serve(tmp_path) as served, served.connect() as connection:
        connection.sendall(request(b"whole body", offer, chunked=chunked)[:-3])
        connection.shutdown(socket.SHUT_WR)
        assert statuses(connection) == []
        wait_until(lambda: served.app.refused == 1, 30, "the end of the request")
        assert served.values() == []


@pytest.mark.parametrize(
    ("sent", "status"),
    [
        (POST + b"connection: close\r\n\r\nno length", 411),
        (b"POST /events HTTP/1.0\r\n\r\nno length", 403),
        (POST + b"transfer-encoding: gzip, chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", 501),
        (POST + b"transfer-encoding: gzip\r\ntransfer-encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", 501),
        (POST + b'content-length: 4\r\n\r\n{"a": "too short a length"}', 400),
        (POST + OFFERS["h2c"] + b"transfer-encoding: chunked\r\n\r\n1\r\nx\r\nno size\r\n", 400),
        (b"CONNECT localhost:1 HTTP/1.1\r\n\r\n", 400),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 400),
    ],
)
def test_a_body_whose_end_or_coding_is_unclear_is_refused(tmp_path, sent, status):
    with serve(tmp_path) as served:
        with served.connect() as connection:
            connection.sendall(sent)
            assert statuses(connection) == [status]
        assert served.send(b"next").status == 200
        assert served.values() == [b"next"]


def test_trailers_are_no_headers_and_have_a_limit(tmp_path):
    begun = request(b"a\nb", chunked=True).removesuffix(b"\r\n")
    with serve(tmp_path) as served, served.connect() as connection:
        connection.sendall(begun + b"content-type: application/x-ndjson\r\n\r\n")
        assert statuses(connection, 1) == [200] and served.values() == [b"a\nb"]
        connection.sendall(begun + b"endless: ")
        with pytest.raises(ConnectionError):
            for _ in range(20_000):
                connection.sendall(b"x" * 1_000)
