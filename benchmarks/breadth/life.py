"""The checked commands and calls of a pipeline whose job runs. Each function returns the cost of the timed part.

The pipeline counts the quick events, and closes their month. Then it gets rules that count all events, and a replay and
a recount add the others. A cached function changes the pipeline, and so runs once. Each first calls the step it needs.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from functools import cache
from pathlib import Path

import orjson
import pyarrow as pa

from benchmarks.breadth import checks
from benchmarks.breadth.costs import Cost
from benchmarks.breadth.workload import AGGREGATE, MONTH, MONTH_KEYWORDS, PERIOD, REASON, Workload
from benchmarks.catching_up import catch_up
from surecount.model import config

_THIRDS = MONTH[1], "2026-04-11", "2026-04-21", MONTH[3]
"""The rejects of the month's first two thirds are dismissed, and those of the last are replayed."""


@cache
def deploy(work: Workload) -> Cost:
    cost = work.on_stack("deploy", work.changing, "--yes", "--json")
    checks.equal("has changed", work.printed()["changed"], True)
    catch_up(config.load(work.changing))
    return cost


def deploy_again(work: Workload) -> Cost:
    deployed, cost = work.call(_running(work), "deploy")
    checks.equal("has changed", deployed["changed"], False)
    return cost


def jobs(work: Workload) -> Cost:
    deploy(work)
    cost = work.on_stack("jobs", "--json")
    _check_runs(work, work.printed())
    return cost


def status(work: Workload) -> Cost:
    deploy(work)
    cost = work.on_stack("status", "--json")
    _check_runs(work, work.printed()["jobs"])
    return cost


def client_status(work: Workload) -> Cost:
    health, cost = work.call(_running(work), "status")
    _check_runs(work, health["jobs"])
    return cost


def doctor(work: Workload) -> Cost:
    cost = work.on_stack("doctor", _running(work), "--json")
    _check_findings(work.printed())
    return cost


def client_doctor(work: Workload) -> Cost:
    findings, cost = work.call(_running(work), "doctor")
    _check_findings(findings)
    return cost


def monitor(work: Workload) -> Cost:
    cost = work.on_stack("monitor", _running(work), "--once")
    lines = work.output.read_text(encoding="utf-8").splitlines()
    running = [float(line.split()[-1]) for line in lines if line.startswith("surecount_job_running{")]
    checks.equal("running jobs", running, [1])
    return cost


@cache
def savepoint(work: Workload) -> Cost:
    cost = work.on_stack("savepoint", _running(work), "--json")
    [job] = work.printed()
    checks.equal("has its files", _is_snapshot(job["savepoint"]), True)
    return cost


def list_snapshots(work: Workload) -> Cost:
    savepoint(work)
    cost = work.on_stack("snapshots", "list", work.changing, "--json")
    [job] = work.printed()
    checks.equal("has a savepoint", any("savepoint" in snapshot["path"] for snapshot in job["snapshots"]), True)
    return cost


def audit(work: Workload) -> Cost:
    report, cost = work.call(_running(work), "audit", fresh=True)
    [books] = report["books"]
    checks.equal("verdict and results", (report["balanced"], books["results"]), (True, work.answers.quick_events))
    return cost


def explain(work: Workload) -> Cost:
    answer, cost = work.call(_running(work), "explain", **MONTH_KEYWORDS)
    counted = sum(record["account"] == "result" for record in answer["records"])
    checks.equal("verdict and counted records", (answer["verdict"], counted), ("adds_up", work.answers.quick_events))
    return cost


def list_rejects(work: Workload) -> Cost:
    cost = work.on_stack("rejects", "list", _running(work), "--json")
    _check_rejects(work, checks.json_lines(work.output))
    return cost


def client_rejects(work: Workload) -> Cost:
    rejects, cost = work.call(_running(work), "rejects")
    _check_rejects(work, rejects)
    return cost


def count_rejects(work: Workload) -> Cost:
    counts, cost = work.call(_running(work), "count_rejects")
    checks.equal("rejects", sum(counts.values()), work.answers.untimed_lines.total())
    return cost


@cache
def close(work: Workload) -> Cost:
    closed, cost = work.call(_running(work), "close", name=PERIOD, accept=["open_rejects"], **MONTH_KEYWORDS)
    checks.equal("the count", closed["totals"][AGGREGATE]["count"], work.answers.quick_events)
    return cost


def audit_closed(work: Workload) -> Cost:
    """The audit now checks each row of the statement, too."""
    close(work)
    cost = work.on_stack("audit", work.changing, "--fresh", "--json")
    report = work.printed()
    checks.equal("verdict and journal", (report["balanced"], "journal" in report), (True, True))
    return cost


def periods(work: Workload) -> Cost:
    close(work)
    listed, cost = work.call(work.changing, "periods")
    checks.equal("periods", [period["name"] for period in listed], [PERIOD])
    return cost


def journal(work: Workload) -> Cost:
    close(work)
    entries, cost = work.call(work.changing, "journal")
    checks.equal("entries", [entry["name"] for entry in entries], [PERIOD])
    return cost


@cache
def export_period(work: Workload) -> Cost:
    close(work)
    digest, cost = work.call(work.changing, "export_period", name=PERIOD, file=_statement(work))
    checks.equal("the digest", hashlib.sha256(_statement(work).read_bytes()).hexdigest(), digest)
    return cost


def verify_period(work: Workload) -> Cost:
    export_period(work)
    checked, cost = work.call(work.changing, "verify_period", file=_statement(work))
    checks.equal("is valid", checked["valid"], True)
    return cost


@cache
def dismiss(work: Workload) -> Cost:
    close(work)
    third = "--from", _THIRDS[0], "--to", _THIRDS[1]
    cost = work.on_stack("rejects", "dismiss", work.changing, *third, "--note", REASON, "--yes", "--json")
    checks.equal("dismissed rejects", work.printed()["total"], _in_third(work.answers.untimed_lines, 0))
    return cost


@cache
def client_dismiss(work: Workload) -> Cost:
    dismiss(work)
    dismissed, cost = work.call(work.changing, "dismiss_rejects", note=REASON, since=_THIRDS[1], until=_THIRDS[2])
    checks.equal("dismissed rejects", dismissed["total"], _in_third(work.answers.untimed_lines, 1))
    return cost


@cache
def upgrade(work: Workload) -> Cost:
    client_dismiss(work)
    work.count_all_in_changing()
    cost = work.on_stack("upgrade", work.changing, "--yes", "--json")
    [job] = work.printed()
    checks.equal("aggregates to recount", job["recount"], [AGGREGATE])
    return cost


def prune_snapshots(work: Workload) -> Cost:
    savepoint(work)
    upgrade(work)
    cost = work.on_stack("snapshots", "prune", work.changing, "--keep", 1, "--json")
    checks.equal("removed snapshots exist", {_is_snapshot(removed["path"]) for removed in work.printed()}, {False})
    return cost


def plan_replay(work: Workload) -> Cost:
    upgrade(work)
    planned, cost = work.call(work.changing, "replay_rejects", dry_run=True)
    _check_replay(work, planned)
    return cost


@cache
def replay(work: Workload) -> Cost:
    upgrade(work)
    cost = work.on_stack("rejects", "replay", work.changing, "--json")
    _check_replay(work, work.printed())
    return cost


@cache
def recount(work: Workload) -> Cost:
    """It adjusts about half of the rows. ``update_view`` checks their numbers."""
    replay(work)
    cost = work.on_stack("recount", work.changing, *MONTH, "--reason", REASON, "--yes", "--json")
    checks.equal("has adjustments", work.printed()["adjustments"] > 0, True)
    return cost


def adjustments(work: Workload) -> Cost:
    recount(work)
    cost = work.on_stack("query", work.changing, "--period", PERIOD, "--adjustments", "--json")
    added = sum(row["count"] for row in work.printed()["rows"])
    checks.equal("added events", added, work.events - work.answers.quick_events)
    return cost


@cache
def update_view(work: Workload) -> Cost:
    recount(work)
    _, cost = work.call(work.changing, "update_view")
    checks.device_days(work, checks.table_rows(work.changing.with_suffix(".db"), work.shape))
    return cost


def publish(work: Workload) -> Cost:
    """Fill another database. The newest record of a key and window counts."""
    recount(work)
    topic = f"{work.changing.stem}.published"
    file = work.folder / "publishing.toml"
    text = work.changing.read_text(encoding="utf-8")
    file.write_text(f'view.store = "sqlite:///publishing.db"\n{text}\npublish = "{topic}"\n', encoding="utf-8")
    cost = work.on_stack("view", file, "--once")

    newest = {}
    for values in checks.topic_values(work, topic):
        for row in map(orjson.loads, values):
            newest[row[work.shape.device], row["window_start"]] = row
    checks.device_days(work, pa.Table.from_pylist([*newest.values()]))
    return cost


@cache
def rebuild(work: Workload) -> Cost:
    recount(work)
    text = work.changing.read_text(encoding="utf-8")
    work.changing.write_text(f"generation = 2\n{text}", encoding="utf-8")
    cost = work.on_stack("rebuild", work.changing, "--reason", REASON, "--yes", "--json")
    [compared] = work.printed()["from_old"]
    checks.equal("rows that differ from the old generation", compared["differing"], 0)
    return cost


def void(work: Workload) -> Cost:
    recount(work)
    event_id = next(checks.json_lines(work.jsonl))[work.shape.id]
    voided, cost = work.call(work.changing, "void", ids=[event_id], reason=REASON)
    checks.equal("voided events", voided["taken"], [1])
    return cost


def backup(work: Workload) -> Cost:
    folder = work.folder / "backup"
    cost = work.on_stack("backup", _running(work), folder, "--json")
    checks.equal("savepoints", len([*folder.rglob("_metadata")]), 1)
    return cost


def rescale(work: Workload) -> Cost:
    cost = work.on_stack("rescale", _running(work), "--parallelism", 2, "--json")
    checks.equal("subtasks", _subtasks(work), 2)
    return cost


def start(work: Workload) -> Cost:
    """The last case, so it leaves the job stopped."""
    work.on_stack("stop", _running(work))
    cost = work.on_stack("start", work.changing, "--parallelism", 1, "--json")
    checks.equal("subtasks", _subtasks(work), 1)
    work.on_stack("stop", work.changing)
    return cost


def _running(work: Workload) -> Path:
    deploy(work)
    return work.changing


def _statement(work: Workload) -> Path:
    return work.folder / "quick.jsonl"


def _in_third(by_day: Mapping[str, int], third: int) -> int:
    since, until = _THIRDS[third : third + 2]
    return sum(count for day, count in by_day.items() if since <= day < until)


def _is_snapshot(uri: str) -> bool:
    return Path(uri.removeprefix("file:"), "_metadata").exists()


def _subtasks(work: Workload) -> int:
    """The parallelism of the job that the last command has started."""
    [job] = work.printed()
    vertices = work.stage().flink.get(f"/jobs/{job['job']}")["vertices"]
    return max(int(vertex["parallelism"]) for vertex in vertices)


def _check_runs(work: Workload, listed: Sequence[checks.Row]) -> None:
    states = [job["state"] for job in listed if job["name"].startswith(work.changing.stem)]
    checks.equal("the states of its jobs", states, ["RUNNING"])


def _check_findings(findings: Sequence[checks.Row]) -> None:
    states = {check["state"] for check in findings}
    checks.equal("passed and failed checks", states & {"ok", "broken", "fail"}, {"ok"})


def _check_rejects(work: Workload, rejects: Iterable[checks.Row]) -> None:
    checks.equal("rejects", len({reject["offset"] for reject in rejects}), work.answers.untimed_lines.total())


def _check_replay(work: Workload, outcome: checks.Row) -> None:
    """Of the copies of an event, only one is replayed."""
    replayed = sum(row["count"] for row in outcome["replayed"])
    checks.equal("replayed rejects", replayed, _in_third(work.answers.untimed_events, 2))
