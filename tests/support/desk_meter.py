"""A simulated meter in New York with closed months, behind a real HTTP server. It is 4 January 2026."""

from __future__ import annotations

import asyncio
import json
import random
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

from surecount._util.http_server import Server, listen
from surecount.answers.view import places
from surecount.cli.page_health import summary
from tests.simulation.pipelines import Simulated, simulated
from tests.support import healthy_pipeline as healthy
from tests.support.filled_view import app_of

ZONE = ZoneInfo("America/New_York")
CUSTOMERS = ("Acme Corp", "globex", "initech", "Müller GmbH", "acme-labs")
BUSY_DAY, BUSY_EVENTS = date(2025, 12, 15), 230
"""The first customer has so many events on that day: more than a page."""
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"

[topics]
retention = "400 d"

[view]
store = "sqlite:///shop.db"

[checkpoint]
interval = "10 s"

[[aggregate]]
name = "hourly"
key = ["customer"]
sum = ["tokens"]
window = "1 h"
keep = "30 d"
close = false

[[aggregate]]
name = "daily"
key = ["customer", "model"]
sum = ["tokens"]
window = "1 day"
zone = "America/New_York"

[[aggregate]]
name = "monthly"
key = ["customer"]
sum = ["tokens"]
window = "1 month"
zone = "America/New_York"
running = "10 s"
"""


@dataclass(frozen=True)
class Event:
    id: str
    time: datetime
    customer: str
    model: str
    tokens: int


LOAD_TEST = Event("load-test", datetime(2025, 11, 12, 9, tzinfo=ZONE), "Acme Corp", "large", 90_000)
"""It is in November's statement, and void since."""
LATE = Event("late", datetime(2025, 11, 20, 9, tzinfo=ZONE), "globex", "small", 1_250)
"""It came after November was closed."""


@dataclass(frozen=True)
class Desk:
    """The page's address, and the events that count."""

    url: str
    events: list[Event]

    def used(self, time: str, customer: str | None = None, model: str | None = None) -> list[str]:
        """The count and the tokens of the local times that begin like ``time``, as the page writes them."""
        tokens = [
            event.tokens
            for event in self.events
            if event.time.isoformat().startswith(time)
            and customer in (None, event.customer)
            and model in (None, event.model)
        ]
        return [f"{len(tokens):,}", f"{sum(tokens):,}"]


class OneAtATime:
    """An ASGI application that passes on one request at a time, since the simulation has only one thread.

    A test holds ``turn`` while it uses the simulation itself.
    """

    def __init__(self) -> None:
        self.app: Any = None
        self.turn = threading.Lock()
        self._queue = asyncio.Lock()

    async def __call__(self, *request: Any) -> None:
        async with self._queue:
            with self.turn:
                await self.app(*request)


@contextmanager
def running_desk(folder: Path) -> Iterator[Desk]:
    """Start a browser before this: the simulation lets no program start."""
    listener, gate = listen("127.0.0.1", 0), OneAtATime()
    # The server's thread is a real one only if it starts first.
    with Server(gate, [listener], max_connections=64), simulated(folder, PIPELINE) as run:
        events = _live(run)
        pipeline = places.located(run.pipeline, run.file)
        gate.app = app_of(pipeline, lambda: {"health": summary(healthy.FACTS)})
        yield Desk(listener.url, events)


def _live(run: Simulated) -> list[Event]:
    """Count from October on. November is closed despite a reject, and December is proven."""
    chance, events = random.Random(5), [LOAD_TEST]
    for day in (date(2025, 10, 1) + timedelta(number) for number in range(96)):
        for rank, customer in enumerate(CUSTOMERS):
            is_busy = (day, rank) == (BUSY_DAY, 0)
            for _ in range(BUSY_EVENTS if is_busy else chance.randrange(1, 3)):
                time = datetime(day.year, day.month, day.day, tzinfo=ZONE) + timedelta(minutes=chance.randrange(1_440))
                tokens = chance.randrange(100, 200 if is_busy else 9_000 // (rank + 1))
                events.append(Event(f"e{len(events)}", time, customer, chance.choice(["small", "large"]), tokens))
    events.sort(key=lambda event: event.time)

    def send(event: Event, **changed: object) -> None:
        record = vars(event) | {"time": None, "ts": int(event.time.timestamp()) * 1000} | changed
        run.produce(run.pipeline.first_topic, json.dumps(record))

    run.world.advance(int(datetime(2026, 1, 5, tzinfo=ZONE).timestamp()) * 1000 - run.world.now_ms)
    for event in events:
        send(event)
    send(LATE, id="mistyped", tokens="many")
    run.command("submit")
    assert run.cluster.settle()
    run.command("close", "--from", "2025-11-01", "--to", "2025-12-01", "--name", "2025-11", "--accept", "open_rejects")
    run.command("close", "--from", "2025-12-01", "--to", "2026-01-01", "--name", "2025-12")
    run.command("void", "--id", LOAD_TEST.id, "--reason", "our own load test", "--yes", "--wait", 0)
    send(LATE)
    assert run.cluster.settle()
    run.command("view", "--once")
    return [*(event for event in events if event != LOAD_TEST), LATE]
