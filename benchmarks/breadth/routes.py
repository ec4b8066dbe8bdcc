"""Checked requests to each HTTP route. Each function starts a server, and returns its cost without that start."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import batched, islice
from pathlib import Path

import orjson

from benchmarks.breadth import checks
from benchmarks.breadth.costs import Cost, Server, serving
from benchmarks.breadth.log import BEGIN, END, Days
from benchmarks.breadth.workload import AGGREGATE, PERIOD, Workload
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import topics
from surecount.model import config

PAGES = 50
KEYS = 100
_PAGE_ROWS = 300
_REQUEST_LINES = 1_000
_SEND_S = 600
_ROWS = f"/v1/{AGGREGATE}"


def pages(work: Workload) -> Cost:
    """Page through the totals of the devices. After the last page, it begins again."""
    expected = work.answers.device_units()
    first: dict[str, object] = {"group_by": work.shape.device, "limit": _PAGE_ROWS}
    question = first
    unlisted = dict(expected)
    with _view(work, work.viewed) as server:
        for _ in range(PAGES):
            page = orjson.loads(server.ask(_ROWS, question))
            checks.equal("rows of a page", len(page["rows"]), min(_PAGE_ROWS, len(unlisted)))
            for row in checks.flat(page["rows"]):
                checks.equal("units", row[work.shape.units], unlisted.pop(str(row[work.shape.device]), None))
            if unlisted:
                question = first | {"after": page["next"]}
            else:
                question = first
                unlisted = dict(expected)
        return server.cost()


def keys(work: Workload) -> Cost:
    """Ask for the days of one device after another."""
    expected: dict[str, Days] = {device: {} for device in islice(work.answers.device_units(), KEYS)}
    for (device, day), sums in work.answers.device_days.items():
        if device in expected:
            expected[device][device, day] = sums
    with _view(work, work.viewed) as server:
        for device, days in expected.items():
            answer = orjson.loads(server.ask(_ROWS, {"key": f"{work.shape.device}={device}"}))
            checks.days(checks.flat(answer["rows"]), work.shape, work.shape.device, days)
        return server.cost()


def top_of_period(work: Workload) -> Cost:
    question = {"period": PERIOD, "group_by": work.shape.device, "order": f"-{work.shape.units}", "limit": 10}
    _ = work.viewed  # or else the server would fill the view meanwhile
    with _view(work, work.closed) as server:
        answer = server.ask(_ROWS, question)
        cost = server.cost()
    checks.top_ten(work, orjson.loads(answer)["rows"])
    return cost


def csv_of_day(work: Workload) -> Cost:
    """One day, since a download has at most 100,000 rows."""
    day = BEGIN.date().isoformat()
    with _view(work, work.viewed) as server:
        work.output.write_bytes(server.ask(f"{_ROWS}/csv", {"from": day, "to": BEGIN.replace(day=2).date()}))
        cost = server.cost()
    expected = {cell: sums for cell, sums in work.answers.device_days.items() if cell[1] == day}
    checks.days(checks.csv_rows(work.output), work.shape, work.shape.device, expected)
    return cost


def explain(work: Workload) -> Cost:
    question = {"key": f"{work.shape.customer}={work.shape.large}", "from": BEGIN.date(), "to": END.date()}
    work.on_stack("view", work.bills, "--once")
    with _view(work, work.bills) as server:
        answer = server.ask(f"{_ROWS}/explain", question)
        cost = server.cost()
    checks.explanation(work, orjson.loads(answer), has_all_records=False)
    return cost


def spool(work: Workload) -> Cost:
    """Post the log in batches. The cost ends when the spool has sent all of it to Kafka."""
    file = work.unused_pipeline()
    pipeline = config.load(file)
    topics.ensure_source(pipeline, 1)
    folder = work.folder / file.stem

    def is_sent() -> bool:
        [(_, end)] = topics.offsets(pipeline.kafka, [pipeline.name]).values()
        return end >= work.answers.lines

    with serving(["spool", "run", file, "--dir", folder], work.folder) as server, work.jsonl.open("rb") as lines:
        server.session.headers["Content-Type"] = "application/x-ndjson"
        server.begin()
        for batch in batched(lines, _REQUEST_LINES, strict=False):
            server.ask("/events", body=b"".join(batch))
        wait_until(is_sent, _SEND_S, "the spool", 0.25)
        cost = server.cost()
    checks.topic(work, file.stem)
    shutil.rmtree(folder)
    return cost


@contextmanager
def _view(work: Workload, pipeline: Path) -> Iterator[Server]:
    with serving(["view", pipeline, "--dir", work.stack_folder], work.folder) as server:
        token = pipeline.with_suffix(".token").read_text(encoding="utf-8").strip()
        server.session.headers["Authorization"] = f"Bearer {token}"
        server.ask(_ROWS, {"limit": 1})  # imports what answers need
        server.begin()
        yield server
