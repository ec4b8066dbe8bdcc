"""The interfaces that are timed, each with its baseline and its goal."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from benchmarks.breadth import commands, functions, routes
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
    """Something to time. ``run`` does it once, checks its answer, and returns the cost."""

    title: str
    run: Callable[[Workload], Cost]


@dataclass(frozen=True)
class Case:
    """A row of the table. Goals hold at the larger size.

    - ``max_ratio``: the goal, as a multiple of the baseline's CPU time. With ``also_in_memory``, of its memory, too.
    - ``max_record_ms``: the goal for each record of a test case, which has a tenth of the events.
    - ``streams``: whether its memory should be independent of the size.
    """

    program: Program
    baseline: Program | None = None
    max_ratio: float | None = None
    also_in_memory: bool = False
    max_record_ms: float | None = None
    max_growth: float = MAX_GROWTH
    streams: bool = False


_AUDIT = Program("`audit --fresh`", commands.audit)
_AUDIT_OF_ROWS = Program("`audit --fresh`, many rows", commands.audit_of_rows)
_EXPLAIN_ALL = Program("`explain --json`", commands.explain_all)
_SEND = Program("`send`, JSON Lines", partial(commands.send, form="jsonl"))
_TOP = Program("`query`, top ten", commands.top_of_view)
_TOP_OF_PERIOD = Program("`query --period`, top ten", commands.top_of_period)
_PLAIN_CSV = Program("`sqlite3` and `csv`", commands.plain_csv)
_QUERY_JSON = Program("`query --json`", commands.query_json)
_RUN = Program("`run`, CSV", partial(commands.run, form="csv"))
_EXPLAIN = Program("`explain`", commands.explain)
_PRODUCER = Program("a plain producer", commands.plain_producer)

CASES = {
    "void": Case(Program("`void`", commands.void), _AUDIT, 2, also_in_memory=True),
    "explain": Case(_EXPLAIN, _AUDIT, 2, also_in_memory=True),
    "run-csv": Case(_RUN, Program("DuckDB", commands.duckdb), 12),
    "send-parquet": Case(Program("`send`, Parquet", partial(commands.send, form="parquet")), _SEND, 1.5, streams=True),
    "send-csv": Case(Program("`send`, CSV", partial(commands.send, form="csv")), _SEND, 1.5, streams=True),
    "send-jsonl": Case(_SEND, _PRODUCER, 1.5, streams=True),
    "query-period": Case(_TOP_OF_PERIOD, _TOP, 2),
    "query-csv": Case(Program("`query --csv`", commands.query_csv), _PLAIN_CSV, 2, streams=True),
    "view": Case(Program("`view --once`", commands.view), Program("plain inserts", commands.plain_inserts), 3),
    "http-pages": Case(Program(f"HTTP, {routes.PAGES} pages of `group_by`", routes.pages), max_growth=_CONSTANT),
    "test": Case(Program("`test`", commands.test), max_record_ms=0.1),
    "testing-run": Case(Program("`testing.run`", functions.testing_run), max_record_ms=0.1),
    "new": Case(Program("`new --from`, CSV", partial(commands.new, form="csv"))),
    "run-jsonl": Case(Program("`run`, JSON Lines", partial(commands.run, form="jsonl")), _RUN),
    "audit": Case(_AUDIT),
    "audit-rows": Case(_AUDIT_OF_ROWS),
    "close": Case(Program("`close --fresh --dry-run`", commands.close), _AUDIT_OF_ROWS),
    "recount": Case(Program("`recount --dry-run`", commands.recount), _AUDIT),
    "explain-json": Case(_EXPLAIN_ALL, _AUDIT),
    "rejects-count": Case(Program("`rejects count`", commands.count_rejects)),
    "rejects-list": Case(Program("`rejects list --json`", commands.list_rejects)),
    "query-top": Case(_TOP),
    "query-json": Case(_QUERY_JSON, _PLAIN_CSV, streams=True),
    "query-parquet": Case(Program("`query --parquet`", commands.query_parquet), _PLAIN_CSV, streams=True),
    "export": Case(Program("`periods export`", commands.export), streams=True),
    "export-csv": Case(Program("`periods export --csv`", commands.export_csv), _PLAIN_CSV, streams=True),
    "verify": Case(Program("`periods verify`", commands.verify), streams=True),
    "http-keys": Case(Program(f"HTTP, {routes.KEYS} single keys", routes.keys), max_growth=_CONSTANT),
    "http-period": Case(Program("HTTP, a period's top ten", routes.top_of_period), _TOP_OF_PERIOD),
    "http-csv": Case(Program("HTTP, a day as CSV", routes.csv_of_day), streams=True),
    "http-explain": Case(Program("HTTP, `explain`", routes.explain), _EXPLAIN),
    "http-spool": Case(Program("HTTP, a spool's `/events`", routes.spool), _PRODUCER, streams=True),
    "client-query": Case(Program("`Client.query`", functions.query), _QUERY_JSON),
    "client-explain": Case(Program("`Client.explain`", functions.explain), _EXPLAIN_ALL),
}
