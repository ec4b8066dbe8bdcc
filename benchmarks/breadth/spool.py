"""Checked runs of a spool, its routes and its commands. Each function returns the cost of the timed part."""

from __future__ import annotations

import filecmp
import shutil
import socket
from functools import cache
from itertools import batched
from pathlib import Path

import orjson

from benchmarks.breadth import checks
from benchmarks.breadth.costs import Cost, Server, serving
from benchmarks.breadth.workload import Workload
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import topics
from surecount.model import config

_REQUEST_LINES = 1_000
_SEND_S = 600


def run(work: Workload) -> Cost:
    """The cost ends when the spool has sent all of the log to Kafka."""
    file = work.unused_pipeline()
    pipeline = config.load(file)
    topics.ensure_source(pipeline, 1)
    folder = work.folder / file.stem

    def is_sent() -> bool:
        [(_, end)] = topics.offsets(pipeline.kafka, [pipeline.name]).values()
        return end >= work.answers.lines

    with serving(["spool", "run", file, "--dir", folder], work.folder) as server:
        server.begin()
        _post_log(work, server)
        wait_until(is_sent, _SEND_S, "the spool", 0.25)
        cost = server.cost()
    checks.topic(work, file)
    shutil.rmtree(folder)
    return cost


@cache
def pages(work: Workload) -> Cost:
    """Ask a spool whose Kafka is down. The log stays in its folder for the cases below."""
    file = _waiting_pipeline(work)
    # A port that is bound, but not listening, refuses each connection.
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{refusing.getsockname()[1]}"
        without_kafka = work.folder / "without_kafka.toml"
        text = file.read_text(encoding="utf-8").replace(work.stage().stack.bootstrap_servers, address)
        without_kafka.write_text(text, encoding="utf-8")

        with serving(["spool", "run", without_kafka, "--dir", _folder(work), "--drain", "0 s"], work.folder) as server:
            _post_log(work, server)
            server.begin()
            checks.equal("health", server.ask("/healthz"), b"ok\n")
            checks.equal("waiting events", orjson.loads(server.ask("/status"))["waiting"], work.answers.lines)
            checks.equal("has metrics", b"surecount_spool_waiting_events" in server.ask("/metrics"), True)
            return server.cost()


def status(work: Workload) -> Cost:
    pages(work)
    cost = work.command("spool", "status", "--dir", _folder(work), "--json")
    checks.equal("waiting events", work.printed()["waiting"], work.answers.lines)
    return cost


def export(work: Workload) -> Cost:
    pages(work)
    cost = work.command("spool", "export", "--dir", _folder(work))
    checks.equal("equals the log", filecmp.cmp(work.output, work.jsonl, shallow=False), True)
    return cost


def drain(work: Workload) -> Cost:
    pages(work)
    file = _waiting_pipeline(work)
    topics.ensure_source(config.load(file), 1)
    cost = work.command("spool", "drain", file, "--dir", _folder(work))
    checks.topic(work, file)
    return cost


def _post_log(work: Workload, server: Server) -> None:
    server.session.headers["Content-Type"] = "application/x-ndjson"
    with work.jsonl.open("rb") as lines:
        for batch in batched(lines, _REQUEST_LINES, strict=False):
            server.ask("/events", body=b"".join(batch))


@cache
def _waiting_pipeline(work: Workload) -> Path:
    return work.unused_pipeline()


def _folder(work: Workload) -> Path:
    return work.folder / "waiting"
