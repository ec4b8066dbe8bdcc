"""Measure how fast a view answers over HTTP, from SQLite and from PostgreSQL."""

from __future__ import annotations

import os
import random
import secrets
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from pathlib import Path
from statistics import quantiles
from tempfile import TemporaryDirectory
from typing import Any

import requests

from benchmarks.filling import BATCH, BEGIN, KEYS, fill, pipeline_of, values_of
from benchmarks.tables import MarkdownTable
from surecount._util.http_server import Server, listen
from surecount.answers.view.answers import Answers
from surecount.answers.view.server import application
from surecount.cli.console import err, out
from surecount.model.config import Pipeline
from tests.support.postgres import PASSWORD, running_postgres

STORES = ("sqlite", "postgres")
_MINUTE = timedelta(minutes=1)
_COSTLY_S = 5.0
"""Questions of one kind are asked for at most this long, but at least five times."""

Question = Callable[[], dict[str, Any]]


def run(rows: int, rounds: int, stores: list[str]) -> None:
    """Print the median and the 99th percentile of each kind of question, in ms."""
    table = MarkdownTable(
        f"{rows:,} windows", *(f"{store} {what}" for store in stores for what in ("p50 ms", "p99 ms"))
    )
    found: dict[str, list[str]] = {}
    for store in stores:
        with TemporaryDirectory() as folder, _filled(store, Path(folder), rows) as pipeline, err.status(store):
            for name, times in _measure(pipeline, rows // KEYS, rounds).items():
                found.setdefault(name, []).extend((f"{times[49]:.1f}", f"{times[98]:.1f}"))
    for name, cells in found.items():
        table.add_row(name, *cells)
    out.print(table)


@contextmanager
def _filled(store: str, folder: Path, rows: int) -> Iterator[Pipeline]:
    batches = (values_of(range(first, min(rows, first + BATCH))) for first in range(0, rows, BATCH))
    if store == "sqlite":
        pipeline = pipeline_of({"store": f"sqlite:///{folder}/shop.db"})
        fill(pipeline, batches)
        yield pipeline
        return
    os.environ["VIEW_PASSWORD"] = PASSWORD
    with running_postgres() as server:
        pipeline = pipeline_of({"store": server.url, "password_env": "VIEW_PASSWORD"})
        fill(pipeline, batches)
        with server.connect() as connection:
            connection.execute("VACUUM ANALYZE")  # as autovacuum does soon
        yield pipeline


def _questions(chance: random.Random, windows: int) -> dict[str, Question]:
    """Parameters by kind of question. Each call returns others."""
    end = BEGIN + windows * _MINUTE
    top = {"group_by": "customer", "order": "-amount", "limit": 10}

    def key() -> str:
        return f"customer=customer-{chance.randrange(KEYS)}"

    def minute() -> str:
        return (BEGIN + chance.randrange(windows) * _MINUTE).isoformat()

    def last(count: int) -> str:
        return (end - count * _MINUTE).isoformat()

    return {
        "one key, 100 windows": lambda: {"key": key(), "from": minute(), "limit": 100},
        "one key, by day": lambda: {"key": key(), "group_by": "day"},
        "all keys, 100 rows from a time on": lambda: {"from": minute(), "limit": 100},
        "time series of 60 windows": lambda: {"group_by": "window", "from": last(60)},
        "time series of 60 hours": lambda: {"group_by": "hour", "from": last(3_600)},
        f"top 10 of {KEYS:,} keys in a window": lambda: {**top, "from": last(1)},
        f"top 10 of {KEYS:,} keys in 60 windows": lambda: {**top, "from": last(60)},
    }


def _measure(pipeline: Pipeline, windows: int, rounds: int) -> dict[str, list[float]]:
    """Percentiles in ms by kind of question."""
    found = {}
    listener = listen("127.0.0.1", 0)
    with tempfile.NamedTemporaryFile("w") as token_file, requests.Session() as session, ExitStack() as serving:
        print(token := secrets.token_urlsafe(), file=token_file, flush=True)
        session.headers["Authorization"] = f"Bearer {token}"
        app = application(Answers(pipeline), Path(token_file.name))
        serving.enter_context(Server(app, [listener], max_connections=8))
        for name, question in _questions(random.Random(2), windows).items():
            times: list[float] = []
            while len(times) < rounds and (len(times) < 5 or sum(times) < _COSTLY_S * 1000):
                parameters, began = question(), time.monotonic()
                answer = session.get(f"{listener.url}/v1/per_customer", params=parameters, timeout=60)
                times.append((time.monotonic() - began) * 1000)
                if not answer.json().get("rows"):
                    raise AssertionError(f"{name}: {answer.text[:500]}")
            found[name] = quantiles(times, n=100, method="inclusive")
    return found
