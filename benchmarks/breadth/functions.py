"""One checked call of each Python function that needs no running job. Each function here returns its cost."""

from __future__ import annotations

from benchmarks.breadth import checks
from benchmarks.breadth.costs import Cost
from benchmarks.breadth.workload import Workload


def check(work: Workload) -> Cost:
    """It raises an error unless the file is valid."""
    return work.program("check", work.offline)


def testing_run(work: Workload) -> Cost:
    cost = work.program("testing_run", work.offline, work.jsonl)
    printed = work.printed()
    checks.customer_days(work, checks.flat(printed["rows"]))
    return cost._replace(cpu_s=printed["cpu_s"])


def send(work: Workload) -> Cost:
    file = work.unused_pipeline()
    _, cost = work.call(file, "send", file=work.jsonl, partitions=1)
    checks.topic(work, file)
    return cost


def on_bills(work: Workload, method: str) -> Cost:
    """A call that has made ``bills``. The cases of the audit and of ``explain`` check what the job has counted."""
    _ = work.bills
    return work.setup_costs[f"Client.{method}"]


def query(work: Workload) -> Cost:
    answer, cost = work.call(work.viewed, "query")
    checks.device_days(work, checks.flat(answer["rows"]))
    return cost
