"""``surecount demo --spool``: send events with curl while the broker is down, and count them when it is back."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from surecount._util import clock
from surecount._util.http_server import listen
from surecount._util.wording import plural
from surecount.cli.console import err, marked, out
from surecount.cli.watch import Watch, show
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.feed.spool.run import Options, Spool
from surecount.model.config import Pipeline

_REQUESTS, _EVENTS = 10, 1_000
_SENT_S = 120.0
_SHOWN_S = 30.0
"""Windows last for 10 s. They close by the clock when no more events come."""


def run(stack: Stack, pipeline: Pipeline, flink: Flink, folder: Path) -> None:
    """Send the events, and show the results of the running job. Raises SurecountError."""
    listener = listen("127.0.0.1", 0)
    with Spool(
        pipeline, Options(folder / "spool", [listener]), lambda problem: err.print(problem, style="dim")
    ) as spool:
        with _without_broker(stack):
            for number in range(_REQUESTS):
                _send(f"{listener.url}/events", number)
            out.print(marked("✓", "green", f"the spool has {plural(spool.account().waiting, 'events')} on disk"))
        with err.status("sending the events to Kafka"):
            if not spool.forwarder.wait_until_sent(_SENT_S):
                raise SurecountError(f"the events were not sent: {spool.forwarder.problem}", exit_code=1)
        out.print(marked("✓", "green", "all events are in Kafka"))
    with Watch(pipeline, flink) as view:
        show(view, lambda elapsed: elapsed < _SHOWN_S)


@contextmanager
def _without_broker(stack: Stack) -> Iterator[None]:
    """Freeze the broker until the end of the block."""
    pid = stack.processes()["kafka-1"]
    os.kill(pid, signal.SIGSTOP)
    out.print(marked("✗", "red", f"kill -STOP {pid} (the broker)"))
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)
        out.print(marked("✓", "green", f"kill -CONT {pid}"))


def _send(address: str, number: int) -> None:
    """Send a request with curl, and print it."""
    now_ms = clock.now_ms()
    events = [
        {"ts": now_ms, "customer": f"customer-{one % 100}", "country": "GB", "amount": one, "tax": one / 100}
        for one in range(_EVENTS)
    ]
    headers = ["--header", "Content-Type: application/json", "--header", f"Idempotency-Key: {number}"]
    command = ["curl", "--silent", "--show-error", *headers, "--data-binary", "@-", address]
    try:
        done = subprocess.run(command, input=json.dumps(events), capture_output=True, text=True, check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        raise SurecountError(f"curl failed: {getattr(error, 'stderr', None) or error}", "install curl") from error
    if not number:
        shown = f"$ curl --json @events.json --header 'Idempotency-Key: {number}' {address}"
        out.print(shown, soft_wrap=True)
    out.print(done.stdout.strip())
