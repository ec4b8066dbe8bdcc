"""The interfaces that are timed, each with its baseline and its goal."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from benchmarks.breadth import commands, functions, life, outbox, routes, spool
from benchmarks.breadth.costs import Cost
from benchmarks.breadth.workload import Workload

MAX_GROWTH = 12.0
"""At ten times the size, no interface may take more than this multiple of the CPU time."""
MAX_STREAMING_GROWTH = 2.0
"""The same for the memory of an interface that streams."""
_CONSTANT = 1.5
"""The growth that still counts as the same cost. Deeper indexes and noise need this room."""


@dataclass(frozen=True)
class Program:
    """Something to time. ``run`` does it once, checks its answer, and returns the cost.

    The title has each command, route or function that it times in backticks.
    """

    title: str
    run: Callable[[Workload], Cost]


@dataclass(frozen=True)
class Case:
    """A row of the table. Goals hold at the larger size.

    - ``max_ratio``: the goal, as a multiple of the baseline's CPU time. With ``also_in_memory``, of its memory, too.
    - ``max_record_ms``: the goal for each record of a test case.
    - ``streams``: whether its memory should be independent of the size.
    - ``is_tenth``: whether it runs at a tenth of both sizes.
    - ``from_tenth``: whether only its smaller size is a tenth, so that the larger one is a hundred times that.
    """

    program: Program
    baseline: Program | None = None
    max_ratio: float | None = None
    also_in_memory: bool = False
    max_record_ms: float | None = None
    max_growth: float = MAX_GROWTH
    streams: bool = False
    is_tenth: bool = False
    from_tenth: bool = False


def _case(
    title: str, run: Callable[[Workload], Cost], baseline: Program | None = None, *, streams: bool = False
) -> Case:
    return Case(Program(title, run), baseline, streams=streams)


def _tenth(title: str, run: Callable[[Workload], Cost]) -> Case:
    return Case(Program(title, run), is_tenth=True)


def _of_outbox(title: str, run: Callable[[Workload], Cost]) -> Case:
    return Case(Program(title, run), max_growth=_CONSTANT, from_tenth=True)


_AUDIT = Program("`audit --fresh`", commands.audit)
_AUDIT_OF_ROWS = Program("`audit --fresh`, many rows", commands.audit_of_rows)
_SEND = Program("`send`, JSON Lines", partial(commands.send, form="jsonl"))
_TOP = Program("`query`, top ten", commands.top_of_view)
_TOP_OF_PERIOD = Program("`query --period`, top ten", commands.top_of_period)
_PLAIN_CSV = Program("`sqlite3` and `csv`", commands.plain_csv)
_QUERY_JSON = Program("`query --json`", commands.query_json)
_RUN = Program("`run`, CSV", partial(commands.run, form="csv"))
_EXPLAIN = Program("`explain`", commands.explain)
_PRODUCER = Program("a plain producer", commands.plain_producer)

GOALS = {
    "explain": Case(_EXPLAIN, _AUDIT, 2, also_in_memory=True),
    "void": Case(Program("`void`", commands.void), _AUDIT, 2, also_in_memory=True),
    "run-csv": Case(_RUN, Program("DuckDB", commands.duckdb), 12),
    "send-jsonl": Case(_SEND, _PRODUCER, 1.5, streams=True),
    "send-parquet": Case(Program("`send`, Parquet", partial(commands.send, form="parquet")), _SEND, 1.5, streams=True),
    "send-csv": Case(Program("`send`, CSV", partial(commands.send, form="csv")), _SEND, 1.5, streams=True),
    "view": Case(Program("`view --once`", commands.view), Program("plain inserts", commands.plain_inserts), 3),
    "query-period": Case(_TOP_OF_PERIOD, _TOP, 2),
    "query-csv": Case(Program("`query --csv`", commands.query_csv), _PLAIN_CSV, 2, streams=True),
    "http-pages": Case(Program(f"`/v1/AGGREGATE`, {routes.PAGES} pages", routes.pages), max_growth=_CONSTANT),
    "outbox-take": _of_outbox(f"`outbox take`, {outbox.CHANGED:,} changed rows", outbox.take),
    "test": Case(Program("`test`", commands.test), max_record_ms=0.1, is_tenth=True),
    "testing-run": Case(Program("`testing.run`", functions.testing_run), max_record_ms=0.1, is_tenth=True),
}
"""The cases that run in several rounds."""

CASES = {
    # First, since later cases close its month.
    "audit-rows": Case(_AUDIT_OF_ROWS),
    **GOALS,
    "check": _case("`check`", commands.check),
    "python-check": _case("`sc.check`", functions.check),
    "size": _case("`size`", commands.size),
    "acls": _case("`acls`", commands.acls),
    "topics": _case("`topics`", commands.list_topics),
    "new": _case("`new --from`, CSV", partial(commands.new, form="csv")),
    "run-jsonl": _case("`run`, JSON Lines", partial(commands.run, form="jsonl"), _RUN),
    "generate": _case("`generate`", commands.generate),
    "client-send": _case("`Client.send`", functions.send, _SEND, streams=True),
    "spool": _case("`spool run`, `/events`", spool.run, _PRODUCER, streams=True),
    "spool-pages": _case("`/status`, `/metrics`, `/healthz`", spool.pages),
    "spool-status": _case("`spool status`", spool.status),
    "spool-export": _case("`spool export`", spool.export, streams=True),
    "spool-drain": _case("`spool drain`", spool.drain, _PRODUCER, streams=True),
    "submit": _case("`submit`", commands.submit),
    "stop": _case("`stop`", commands.stop),
    "client-submit": _case("`Client.submit`", partial(functions.on_bills, method="submit")),
    "client-stop": _case("`Client.stop`", partial(functions.on_bills, method="stop")),
    "audit": Case(_AUDIT),
    "explain-json": _case("`explain --json`", commands.explain_all, _AUDIT),
    "explain-csv": _case("`explain --csv`", commands.explain_csv, _AUDIT),
    "rejects-count": _case("`rejects count`", commands.count_rejects),
    "query-top": Case(_TOP),
    "query-json": Case(_QUERY_JSON, _PLAIN_CSV, streams=True),
    "query-parquet": _case("`query --parquet`", commands.query_parquet, _PLAIN_CSV, streams=True),
    "client-query": _case("`Client.query`", functions.query, _QUERY_JSON),
    "outbox-ack": _of_outbox("`outbox ack`", outbox.ack),
    "outbox-list": _of_outbox("`outbox list`", outbox.list_readers),
    "client-outbox": _of_outbox(f"`Client.outbox`, {outbox.CHANGED:,} changed rows", outbox.loop),
    "close": _case("`close --fresh`", commands.close, _AUDIT_OF_ROWS),
    "journal": _case("`journal`", commands.journal),
    "periods-list": _case("`periods list`", commands.list_periods),
    "periods-show": _case("`periods show`", commands.show_period),
    "export": _case("`periods export`", commands.export, streams=True),
    "export-csv": _case("`periods export --csv`", commands.export_csv, _PLAIN_CSV, streams=True),
    "verify": _case("`periods verify`", commands.verify, streams=True),
    "http-overview": _case("`/`, `/v1`, `/v1/openapi.json`, `/v1/periods.json`", routes.overview),
    "http-keys": Case(Program(f"`/v1/AGGREGATE`, {routes.KEYS} keys", routes.keys), max_growth=_CONSTANT),
    "http-search": _case("`/v1/keys.json`", routes.search_keys),
    "http-period": _case("`/v1/AGGREGATE`, a period's top ten", routes.top_of_period, _TOP_OF_PERIOD),
    "http-csv": _case("`/v1/AGGREGATE/csv`, a day", routes.csv_of_day, streams=True),
    # The life of one pipeline. Each case expects that no later one has run.
    "deploy": _tenth("`deploy`, first", life.deploy),
    "client-deploy": _tenth("`Client.deploy`, no change", life.deploy_again),
    "jobs": _tenth("`jobs`", life.jobs),
    "status": _tenth("`status`", life.status),
    "client-status": _tenth("`Client.status`", life.client_status),
    "doctor": _tenth("`doctor`", life.doctor),
    "client-doctor": _tenth("`Client.doctor`", life.client_doctor),
    "monitor": _tenth("`monitor --once`", life.monitor),
    "savepoint": _tenth("`savepoint`", life.savepoint),
    "snapshots-list": _tenth("`snapshots list`", life.list_snapshots),
    "client-audit": _tenth("`Client.audit`", life.audit),
    "client-explain": _tenth("`Client.explain`", life.explain),
    "rejects-list": _tenth("`rejects list --json`", life.list_rejects),
    "client-rejects": _tenth("`Client.rejects`", life.client_rejects),
    "client-count-rejects": _tenth("`Client.count_rejects`", life.count_rejects),
    "client-close": _tenth("`Client.close`", life.close),
    "audit-closed": _tenth("`audit --fresh`, a closed month", life.audit_closed),
    "client-periods": _tenth("`Client.periods`", life.periods),
    "client-journal": _tenth("`Client.journal`", life.journal),
    "client-export": _tenth("`Client.export_period`", life.export_period),
    "client-verify": _tenth("`Client.verify_period`", life.verify_period),
    "dismiss": _tenth("`rejects dismiss`", life.dismiss),
    "client-dismiss": _tenth("`Client.dismiss_rejects`", life.client_dismiss),
    "upgrade": _tenth("`upgrade`", life.upgrade),
    "snapshots-prune": _tenth("`snapshots prune`", life.prune_snapshots),
    "client-replay": _tenth("`Client.replay_rejects`, dry run", life.plan_replay),
    "replay": _tenth("`rejects replay`", life.replay),
    "recount": _tenth("`recount`", life.recount),
    "adjustments": Case(Program("`query --adjustments`", life.adjustments), streams=True, is_tenth=True),
    "client-view": _tenth("`Client.update_view`", life.update_view),
    "http-corrections": _tenth("`/v1/AGGREGATE/corrections`", routes.corrections),
    "http-explain": _tenth("`/v1/AGGREGATE/explain`, a day", routes.explain_day),
    "publish": _tenth("`view --once`, publishing", life.publish),
    "rebuild": _tenth("`rebuild`", life.rebuild),
    "client-void": _tenth("`Client.void`", life.void),
    "backup": _tenth("`backup`", life.backup),
    "rescale": _tenth("`rescale`", life.rescale),
    "start": _tenth("`start`", life.start),
}
"""All cases, in the order in which they run."""

UNTIMED = {
    "runs until it is stopped": ("serve", "watch"),
    "runs for a given time": ("chaos", "demo"),
    "starts or stops Kafka and Flink, and reads no records": ("up", "down"),
    "needs a second stack, with mirrored topics": ("recover",),
    "needs a spool that is lost, or events that Kafka refuses": ("spool abandon", "spool dismiss"),
    "starts a job by the function of its command, which is timed": (
        "Client.start",
        "Client.upgrade",
        "Client.recount",
        "Client.rebuild",
    ),
    "builds a job, which the benchmarks `meter` and `operator` time": (
        "datastream.read",
        "datastream.aggregate",
        "datastream.write",
        "datastream.add_jars",
    ),
    "only marks a function": ("sc.batchwise",),
}
"""The interfaces without a case, by reason."""
