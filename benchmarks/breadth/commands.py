"""One checked run of each command that needs no running job, and of its baseline. Each returns its cost."""

from __future__ import annotations

import hashlib
import json
import shutil
from itertools import islice
from pathlib import Path

import pyarrow.compute as pc
import pyarrow.parquet

from benchmarks.breadth import checks
from benchmarks.breadth.costs import Cost
from benchmarks.breadth.workload import AGGREGATE, MONTH, PERIOD, REASON, Workload
from surecount.cluster.kafka import topics
from surecount.model import config
from tests.support.fetched import packages

DUCKDB = "2.0.1"


def audit(work: Workload) -> Cost:
    return _audit(work, work.bills)


def audit_of_rows(work: Workload) -> Cost:
    return _audit(work, work.devices)


def explain(work: Workload) -> Cost:
    cost = work.on_stack("explain", work.bills, *_large_month(work), "--json", "--limit", 100)
    checks.explanation(work, work.printed(), has_all_records=False)
    return cost


def explain_all(work: Workload) -> Cost:
    cost = work.on_stack("explain", work.bills, *_large_month(work), "--json")
    checks.explanation(work, work.printed(), has_all_records=True)
    return cost


def explain_csv(work: Workload) -> Cost:
    cost = work.on_stack("explain", work.bills, *_large_month(work), "--csv")
    ids = checks.csv_rows(work.output).filter(pc.field("account") == "result")["event_id"]
    checks.equal("the listed events", sorted(ids.to_pylist()), sorted(work.answers.billed))
    return cost


def void(work: Workload) -> Cost:
    """Void another event in each round. It leaves the right answers, too."""
    billed = work.answers.billed
    event_id = next(islice(billed, len(billed) // 2, None))
    cost = work.on_stack("void", work.bills, "--id", event_id, "--reason", REASON, "--yes")
    del billed[event_id]

    work.on_stack("view", work.bills, "--once")
    work.on_stack("query", work.bills, *_large_month(work), "--json")
    [row] = work.printed()["rows"]
    actual = row["count"], row["distinct"][work.shape.user]
    checks.equal("count and distinct users", actual, (len(billed), len({*billed.values()})))
    return cost


def count_rejects(work: Workload) -> Cost:
    cost = work.on_stack("rejects", "count", work.bills, "--json")
    checks.equal("rejects", work.printed()["total"], work.answers.untimed_lines.total())
    return cost


def new(work: Workload, form: str) -> Cost:
    folder = work.folder / "draft"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    shape = work.shape
    choices = "--key", shape.customer, "--sum", shape.units, "--event-id", shape.id, "--window", "1 day"
    cost = work.command("new", "draft", "--from", getattr(work, form), "--folder", folder, *choices)

    # The draft has to find the event time and the types. It is tried on a short log.
    sample = work.sample
    work.command("run", folder / "draft.toml", getattr(sample, form), "--csv")
    rows = checks.csv_rows(work.output).to_pylist()
    counted = {(row[shape.customer], row["start"][:10]): int(row[shape.units]) for row in rows}
    checks.equal("units", counted, {cell: sums.units for cell, sums in sample.answers.customer_days.items()})
    return cost


def run(work: Workload, form: str) -> Cost:
    cost = work.command("run", work.offline, getattr(work, form), "--csv")
    checks.customer_days(work, checks.csv_rows(work.output))
    return cost


def duckdb(work: Workload) -> Cost:
    installed = packages(f"duckdb-{DUCKDB}", f"duckdb=={DUCKDB}")
    file = work.folder / "duckdb.csv"
    file.unlink(missing_ok=True)
    cost = work.program("duckdb_days", installed, work.csv, json.dumps(work.shape._asdict()), file)
    checks.customer_days(work, checks.csv_rows(file))
    return cost


def test(work: Workload) -> Cost:
    """The first round writes the expected output, which is checked here. ``test`` fails if its output differs."""
    case = work.folder / "cases" / "month"
    if not case.exists():
        case.mkdir(parents=True)
        shutil.copy(work.jsonl, case / "records.jsonl")
        work.command("test", work.offline, "--update")
    results = [line["result"] for line in checks.json_lines(case / "expected.jsonl") if "result" in line]
    checks.customer_days(work, checks.flat(results))
    return work.command("test", work.offline)


def send(work: Workload, form: str) -> Cost:
    file = work.unused_pipeline()
    cost = work.command("send", file, getattr(work, form), "--partitions", 1)
    checks.topic(work, file)
    return cost


def generate(work: Workload) -> Cost:
    file = work.unused_pipeline()
    cost = work.command("generate", file, "--events", work.events, "--partitions", 1, "--json")
    checks.equal("records", sum(map(len, checks.topic_values(work, file.stem))), work.events)
    work.stage().delete([file.stem])
    return cost


def check(work: Workload) -> Cost:
    cost = work.command("check", work.offline, "--json")
    checks.equal("aggregates", [aggregate["name"] for aggregate in work.printed()["aggregates"]], [AGGREGATE])
    return cost


def size(work: Workload) -> Cost:
    load = "--rate", work.events // 100, "--keys", work.events, "--value-bytes", 200
    cost = work.command("size", work.offline, *load, "--json")
    checks.equal("has needs", any(need["amount"] > 0 for need in work.printed()["needs"]), True)
    return cost


def acls(work: Workload) -> Cost:
    cost = work.on_stack("acls", work.devices, "--json")
    checks.equal("has the results", f"{work.devices.stem}.results" in {right["name"] for right in work.printed()}, True)
    return cost


def list_topics(work: Workload) -> Cost:
    cost = work.on_stack("topics", work.devices, "--json")
    checks.equal("has the results", f"{work.devices.stem}.results" in {topic["name"] for topic in work.printed()}, True)
    return cost


def plain_producer(work: Workload) -> Cost:
    file = work.unused_pipeline()
    pipeline = config.load(file)
    topics.ensure_source(pipeline, 1)
    cost = work.program("produce", pipeline.kafka.bootstrap_servers, pipeline.name, work.jsonl)
    checks.topic(work, file)
    return cost


def view(work: Workload) -> Cost:
    for file in work.folder.glob(f"{work.devices.stem}.db*"):
        file.unlink()
    cost = work.on_stack("view", work.devices, "--once")
    checks.device_days(work, checks.table_rows(work.devices.with_suffix(".db"), work.shape))
    return cost


def plain_inserts(work: Workload) -> Cost:
    copy = work.folder / "copy.db"
    copy.unlink(missing_ok=True)
    cost = work.program("sqlite_inserts", work.viewed.with_suffix(".db"), AGGREGATE, copy)
    checks.device_days(work, checks.table_rows(copy, work.shape))
    return cost._replace(cpu_s=work.printed()["cpu_s"])


def top_of_view(work: Workload) -> Cost:
    return _top_ten(work, work.viewed)


def top_of_period(work: Workload) -> Cost:
    return _top_ten(work, work.closed, "--period", PERIOD)


def query_csv(work: Workload) -> Cost:
    cost = work.on_stack("query", work.viewed, "--csv")
    checks.device_days(work, checks.csv_rows(work.output))
    return cost


def query_json(work: Workload) -> Cost:
    cost = work.on_stack("query", work.viewed, "--json")
    checks.device_days(work, checks.flat(work.printed()["rows"]))
    return cost


def query_parquet(work: Workload) -> Cost:
    file = work.folder / "rows.parquet"
    file.unlink(missing_ok=True)
    cost = work.on_stack("query", work.viewed, "--parquet", file)
    checks.device_days(work, pyarrow.parquet.read_table(file))
    return cost


def plain_csv(work: Workload) -> Cost:
    cost = work.program("sqlite_csv", work.viewed.with_suffix(".db"), AGGREGATE, work.shape.device)
    checks.device_days(work, checks.csv_rows(work.output))
    return cost


def submit(work: Workload) -> Cost:
    """The cases of the view check what this job has counted."""
    _ = work.devices
    return work.setup_costs["submit"]


def stop(work: Workload) -> Cost:
    work.on_stack("snapshots", "list", work.devices, "--json")
    [job] = work.printed()
    checks.equal("is a savepoint", "savepoint" in job["newest"], True)
    return work.setup_costs["stop"]


def close(work: Workload) -> Cost:
    show_period(work)
    return work.setup_costs["close"]


def show_period(work: Workload) -> Cost:
    cost = work.command("periods", "show", work.closed, PERIOD, "--json")
    period = work.printed()
    totals = period["totals"][AGGREGATE]
    expected = True, len(work.answers.device_days), work.events
    checks.equal("proof, rows and count", (period["proven"], totals["rows"], totals["count"]), expected)
    return cost


def list_periods(work: Workload) -> Cost:
    cost = work.command("periods", "list", work.closed, "--json")
    checks.equal("periods", [period["name"] for period in work.printed()], [PERIOD])
    return cost


def journal(work: Workload) -> Cost:
    cost = work.command("journal", work.closed, "--json")
    checks.equal("entries", [entry["name"] for entry in work.printed()], [PERIOD])
    return cost


def export(work: Workload) -> Cost:
    """A statement with the digest of the journal has the rows that ``export_csv`` checks."""
    cost = work.command("periods", "export", work.closed, PERIOD)
    digest = hashlib.sha256(work.output.read_bytes()).hexdigest()
    work.command("periods", "show", work.closed, PERIOD, "--json")
    checks.equal("the digest", digest, work.printed()["digest"])
    return cost


def export_csv(work: Workload) -> Cost:
    cost = work.command("periods", "export", work.closed, PERIOD, "--csv")
    checks.device_days(work, checks.csv_rows(work.output))
    return cost


def verify(work: Workload) -> Cost:
    file = work.folder / "statement.jsonl"
    if not file.exists():
        work.command("periods", "export", work.closed, PERIOD, "--output", file)
    cost = work.command("periods", "verify", work.closed, file, "--json")
    [checked] = work.printed()["statements"]
    expected = True, hashlib.sha256(file.read_bytes()).hexdigest(), len(work.answers.device_days)
    checks.equal("the statement", (checked["valid"], checked["digest"], checked["rows"]), expected)
    return cost


def _audit(work: Workload, pipeline: Path) -> Cost:
    cost = work.on_stack("audit", pipeline, "--fresh", "--json")
    report = work.printed()
    [books] = report["books"]
    # The topic also has the event that closes the month.
    checks.equal("verdict and records", (report["balanced"], books["records_in"]), (True, work.answers.lines + 1))
    return cost


def _top_ten(work: Workload, pipeline: Path, *options: str) -> Cost:
    question = "--group-by", work.shape.device, "--order", f"-{work.shape.units}", "--limit", 10
    cost = work.on_stack("query", pipeline, *question, *options, "--json")
    checks.top_ten(work, work.printed()["rows"])
    return cost


def _large_month(work: Workload) -> list[str]:
    return ["--key", f"{work.shape.customer}={work.shape.large}", *MONTH]
