"""Checked requests to each route of the view. Each function starts a server, whose start is not in the cost."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import islice
from pathlib import Path

import orjson
import pyarrow as pa
import pyarrow.compute as pc

from benchmarks.breadth import checks, life
from benchmarks.breadth.costs import Cost, Server, serving
from benchmarks.breadth.log import BEGIN
from benchmarks.breadth.workload import AGGREGATE, PERIOD, Workload

PAGES = 50
KEYS = 100
_PAGE_ROWS = 300
_ROWS = f"/v1/{AGGREGATE}"
_DAY: dict[str, object] = {"from": BEGIN.date(), "to": BEGIN.replace(day=2).date()}


def pages(work: Workload) -> Cost:
    """Page through the totals of the devices. After the last page, it begins again."""
    expected = work.answers.device_units
    first: dict[str, object] = {"group_by": work.shape.device, "limit": _PAGE_ROWS}
    question = first
    unlisted = dict(expected)
    with _view(work, work.viewed) as server:
        for _ in range(PAGES):
            page = orjson.loads(server.ask(_ROWS, question))
            checks.equal("rows of a page", len(page["rows"]), min(_PAGE_ROWS, len(unlisted)))
            for row in checks.flat(page["rows"]).to_pylist():
                checks.equal("units", row[work.shape.units], unlisted.pop(str(row[work.shape.device]), None))
            if unlisted:
                question = first | {"after": page["next"]}
            else:
                question = first
                unlisted = dict(expected)
        return server.cost()


def keys(work: Workload) -> Cost:
    """Ask for the days of one device after another."""
    with _view(work, work.viewed) as server:
        for device in islice(work.answers.device_units, KEYS):
            answer = orjson.loads(server.ask(_ROWS, {"key": f"{work.shape.device}={device}"}))
            expected = work.answers.device_table.filter(pc.field("key") == device)
            checks.days(checks.flat(answer["rows"]), work.shape, work.shape.device, expected)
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
    with _view(work, work.viewed) as server:
        work.output.write_bytes(server.ask(f"{_ROWS}/csv", _DAY))
        cost = server.cost()
    checks.days(checks.csv_rows(work.output), work.shape, work.shape.device, _first_day(work))
    return cost


def explain_day(work: Workload) -> Cost:
    """One day, and of the smaller pipeline, since the route has a time limit."""
    life.update_view(work)
    with _view(work, work.changing) as server:
        answer = orjson.loads(server.ask(f"{_ROWS}/explain", _DAY))
        cost = server.cost()
    expected = "adds_up", pc.sum(_first_day(work)["count"]).as_py()
    checks.equal("verdict and count", (answer["verdict"], answer["listed"]["count"]), expected)
    return cost


def search_keys(work: Workload) -> Cost:
    device = next(iter(work.answers.device_units))
    with _view(work, work.viewed) as server:
        best = orjson.loads(server.ask("/v1/keys.json", {"text": device}))["keys"][0]
        checks.equal("the best match", (str(best["value"]), best["match"]), (device, "equal"))
        return server.cost()


def overview(work: Workload) -> Cost:
    """What a browser asks before it shows numbers, and the description of the API."""
    _ = work.viewed
    with _view(work, work.closed) as server:
        checks.equal("is a page", b"<html" in server.ask("/"), True)
        checks.equal("has the rows", _ROWS in orjson.loads(server.ask("/v1/openapi.json"))["paths"], True)
        periods = orjson.loads(server.ask("/v1/periods.json"))["periods"]
        checks.equal("periods", [period["name"] for period in periods], [PERIOD])
        books = orjson.loads(server.ask("/v1"))["books"]
        checks.equal("counted events", sum(row["records"] for row in books), work.events)
        return server.cost()


def corrections(work: Workload) -> Cost:
    """A page of the replayed and recounted events."""
    life.update_view(work)
    with _view(work, work.changing) as server:
        rows = orjson.loads(server.ask(f"{_ROWS}/corrections"))["rows"]
        cost = server.cost()
    checks.equal("has rows", bool(rows), True)
    for row in rows:
        whole = work.answers.device_days[str(row["key"][work.shape.device]), row["start"][:10]]
        checks.equal("is a part of its window", 0 <= row["count"] <= whole.events, True)
    return cost


def _first_day(work: Workload) -> pa.Table:
    return work.answers.device_table.filter(pc.field("day") == BEGIN.date().isoformat())


@contextmanager
def _view(work: Workload, pipeline: Path) -> Iterator[Server]:
    with serving(["view", pipeline, "--dir", work.stack_folder], work.folder) as server:
        token = pipeline.with_suffix(".token").read_text(encoding="utf-8").strip()
        server.session.headers["Authorization"] = f"Bearer {token}"
        server.ask(_ROWS, {"limit": 1})  # imports what answers need
        server.begin()
        yield server
