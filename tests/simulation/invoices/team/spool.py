"""Run the spool in a simulated world. A request goes straight to its application, without a socket."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from contextlib import closing
from typing import Any

import pytest

from surecount.feed.spool.run import Options, Spool
from surecount.model import config
from tests.simulation.invoices.advice import FILE
from tests.simulation.world import World

_STEP_S = 0.01


def post(world: World, body: bytes, content_type: str) -> int:
    """Start a spool, post events to it, and stop it when it has sent them. Returns the status of its answer."""

    def wait_for(_condition: threading.Condition, holds: Callable[[], object]) -> bool:
        return world.sleep(None, holds)  # simulated threads share a real one, so the lock stops none of them

    with pytest.MonkeyPatch.context() as patch, world.process("spool"):
        patch.setattr(threading.Condition, "wait_for", wait_for)
        patch.setattr(threading.Thread, "ident", 1)  # the spool joins only a thread that has one
        with Spool(config.load(world.folder / FILE), Options(world.folder / "spool")) as spool:
            return _request(world, spool._app, body, content_type)


def _request(world: World, application: Callable[..., Any], body: bytes, content_type: str) -> int:
    headers = [(b"content-type", content_type.encode()), (b"content-length", b"%d" % len(body))]
    scope = {"method": "POST", "path": "/events", "query_string": b"", "headers": headers, "client": None}
    answers = []

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": body, "more_body": False}

    async def send(message: dict[str, Any]) -> None:
        answers.append(message)

    with closing(asyncio.new_event_loop()) as loop:
        request = loop.create_task(application(scope, receive, send))
        while not request.done():
            loop.run_until_complete(asyncio.sleep(0))
            world.sleep(_STEP_S)
        request.result()
    return answers[0]["status"]
