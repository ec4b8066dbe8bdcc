"""A pipeline with a filled view, without Kafka."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import cache
from itertools import groupby
from pathlib import Path
from typing import Any

import requests
from starlette.applications import Starlette

from surecount._util import temporary
from surecount._util.http_server import Server, listen
from surecount.answers.view.answers import Answers
from surecount.answers.view.batch import Batch
from surecount.answers.view.database import Database
from surecount.answers.view.fetching import sample_of
from surecount.answers.view.fill import shapes
from surecount.answers.view.positions import Position
from surecount.answers.view.server import About, application
from surecount.answers.view.store import Store
from surecount.fates.rejects.reading import Reject
from surecount.model import config
from surecount.model.config import Pipeline


def shop(view: Mapping[str, Any], **changed: Any) -> Pipeline:
    """A pipeline with sums of all types, and a composite key. ``changed`` are settings of its aggregate."""
    return config.parse(
        {
            "name": "shop",
            "source": {"topics": ["in"], "event_time": {"field": "ts"}},
            "aggregate": [
                {
                    "name": "per_customer",
                    "key": ["customer", {"field": "shard", "type": "int"}],
                    "sum": [
                        "amount",
                        {"field": "tax", "type": "decimal", "scale": 2},
                        {"field": "weight", "type": "float"},
                    ],
                    "window": "1 h",
                    **changed,
                }
            ],
            "view": view,
        },
        "shop.toml",
    )


def window(customer: str, hour: int, count: int, amount: int, *, shard: int = 1, late: bool = False) -> bytes:
    """The value of a result or a correction of a window that starts ``hour`` hours after 2026-01-05."""

    def time_of(hours: int) -> str:
        return f"2026-01-{5 + hours // 24:02}T{hours % 24:02}:00:00Z"

    content = {
        "aggregate": "per_customer",
        "key": {"customer": customer, "shard": shard},
        "start": time_of(hour),
        "end": time_of(hour + 1),
        "count": count,
        "sum": {"amount": amount, "tax": "0.10", "weight": 0.5},
        **({"late_by_ms": 5_000} if late else {}),
    }
    return json.dumps(content).encode()


def fill(
    pipeline: Pipeline,
    setting: config.Store,
    values: Iterable[bytes],
    *,
    rejects: Sequence[Reject] = (),
    behind_s: float = 0,
) -> None:
    """Add results, corrections and rejects. The database is ``behind_s`` seconds behind Kafka."""
    store = Store(Database(pipeline.name, setting), pipeline.name, shapes(pipeline))
    was = store.positions()
    batch = Batch()
    begins = {topic: was[topic, 0].next_offset if was else 0 for topic in pipeline.topics.all}
    for is_late, alike in groupby(values, lambda value: b"late_by_ms" in value):
        topic, some = "shop.corrections" if is_late else "shop.results", [*alike]
        batch.add((topic, 0), range(begins[topic], begins[topic] + len(some)), some)
        begins[topic] += len(some)
    for one in rejects:
        batch.add_reject(("shop.rejects", one.partition), begins["shop.rejects"], one.reason, sample_of(one))
        begins["shop.rejects"] += 1
    complete_ms = int((time.time() - behind_s) * 1000)
    now = {(topic, 0): Position(end, None, complete_ms) for topic, end in begins.items()}
    now = {one: replace(position, closed_until=batch.closed.get(one)) for one, position in now.items()}
    store.write(batch, was, now)
    store.close()


def result(start: str, days: float, amount: int, **more: Any) -> bytes:
    """The value of a result of ada with one record, in a window of some ``days``. ``start`` is in UTC."""
    at = datetime.fromisoformat(start).replace(tzinfo=UTC)
    times = {"start": at.isoformat(), "end": (at + timedelta(days)).isoformat()}
    return json.dumps(json.loads(window("ada", 0, 1, amount)) | times | more).encode()


SOME = [
    *(window("ada", hour, 10, 100) for hour in range(48)),
    *(window("bob", hour, 1, 10**40, shard=2) for hour in range(3)),
    window("ada", 7, 2, -5, late=True),
]
"""Two days of ada, three hours of bob, and a correction."""


TOKEN = "made-up-token"
LOGIN = {"Authorization": f"Bearer {TOKEN}"}


@cache
def _folder_with_token() -> temporary.Folder:
    folder = temporary.Folder("token")
    (folder.path / "token").write_text(TOKEN)
    return folder


def app_of(pipeline: Pipeline, about: About = dict) -> Starlette:
    """The view's application. Unless the pipeline names a file, its token is :data:`TOKEN`."""
    token_file = Path(pipeline.view.token_file or _folder_with_token().path / "token")
    return application(Answers(pipeline), token_file, about)


@contextmanager
def served(pipeline: Pipeline) -> Iterator[str]:
    listener = listen("127.0.0.1", 0)
    with Server(app_of(pipeline), [listener], max_connections=64):
        yield listener.url


def get(url: str, headers: Mapping[str, Any] | None = None, **how: Any) -> requests.Response:
    """Ask with :data:`TOKEN`, unless ``headers`` have another Authorization, or None for it."""
    return requests.get(url, timeout=20, headers={**LOGIN, **(headers or {})}, **how)
