"""One checked call of each Python function. Each function here returns the cost of the timed part."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from benchmarks.breadth import checks
from benchmarks.breadth.costs import Cost
from benchmarks.breadth.log import BEGIN, END
from benchmarks.breadth.workload import Workload


def testing_run(work: Workload) -> Cost:
    small = work.tenth
    cost = small.program("testing_run", small.offline, small.jsonl)
    printed = small.printed()
    checks.customer_days(small, checks.flat(printed["rows"]))
    return cost._replace(cpu_s=printed["cpu_s"])


def query(work: Workload) -> Cost:
    rows, cost = _call(work, work.viewed, "query")
    checks.device_days(work, checks.flat(rows))
    return cost


def explain(work: Workload) -> Cost:
    key = {work.shape.customer: work.shape.large}
    answer, cost = _call(work, work.bills, "explain", key=key, since=BEGIN.isoformat(), until=END.isoformat())
    checks.explanation(work, answer, has_all_records=True)
    return cost


def _call(work: Workload, pipeline: Path, method: str, **keywords: object) -> tuple[Any, Cost]:
    cost = work.program("client", pipeline, work.stack_folder, method, json.dumps(keywords))
    printed = work.printed()
    return printed["returned"], cost._replace(cpu_s=printed["cpu_s"])
