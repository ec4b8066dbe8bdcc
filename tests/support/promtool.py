"""Metrics of a healthy pipeline, and ``promtool``, which evaluates the Prometheus rules on them."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Mapping
from pathlib import Path

from surecount.operate.doctor.checks import CHECKS
from surecount.operate.monitor.rules import groups
from tests.support.healthy_pipeline import RELAYED


def series(name: str, **labels: str) -> str:
    """Return a series of the pipeline ``shop``. ``name`` is the metric's name without ``surecount_``."""
    matchers = ",".join(f'{label}="{value}"' for label, value in {"pipeline": "shop", **labels}.items())
    return f"surecount_{name}{{{matchers}}}"


def check(name: str) -> str:
    """Return the series with the state of a check of `surecount doctor`."""
    return series("check_state", check=name)


def recent(kind: str) -> str:
    """Return the series that counts recent records of a kind, such as ``late``."""
    return series("recent_records", job="aggregate", kind=kind)


EXPECTED, RUNS, RESTARTS, CHECKPOINT, WATERMARK, PENDING = (
    series(name, job="aggregate")
    for name in (
        *("job_expected", "job_running", "job_restarts", "checkpoint_timestamp_seconds"),
        *("watermark_timestamp_seconds", "pending_records"),
    )
)
COLLECTED = series("collected_timestamp_seconds")
FLINK, WEST = (series("cluster_up", cluster=cluster) for cluster in ("flink", "pathway.west"))
TRANSACTION = series("oldest_transaction_seconds", cluster="kafka")
HEADROOM = series("retention_headroom_seconds", job="aggregate", topic="in")
DIFFERENCES, BEHIND, VERDICT, JUDGED = (
    series(f"audit_{name}") for name in ("differences", "records_behind", "verdict_timestamp_seconds", "windows_judged")
)
LSO_LAG, UNDER_REPLICATED, LEADERLESS = (
    series(name, cluster="kafka", topic="in")
    for name in ("last_stable_offset_lag", "under_replicated_partitions", "partitions_without_leader")
)
STORE_UP, STORE_COMPLETE, STORE_PENDING = (
    series(f"view_{name}", store="primary") for name in ("store_up", "complete_timestamp_seconds", "pending_records")
)

SPOOL_OLDEST, SPOOL_BYTES, SPOOL_LIMIT, SPOOL_LOST, SPOOL_ASIDE = (
    series(f"spool_{name}", instance="edge")
    for name in ("oldest_seconds", "bytes", "limit_bytes", "lost_events", "aside_events")
)
SPOOL_PATHWAY = series("spool_pathway_up", instance="edge", pathway="main")

ENTRIES = series("journal_entries", kind="void")
OPEN_REJECTS = series("open_rejects")
BROKEN = series("check_broken", check="watermarks")

HEALTHY = {
    BROKEN: "0x120",
    OPEN_REJECTS: "0x120",
    **dict.fromkeys((EXPECTED, RUNS, FLINK, WEST, STORE_UP, series("collection_seconds")), "1x120"),
    SPOOL_PATHWAY: "1x120",
    STORE_PENDING: "0x120",
    SPOOL_OLDEST: "0x120",
    SPOOL_BYTES: "100x120",
    SPOOL_LIMIT: "1000x120",
    series("spool_waiting_events", instance="edge"): "7x120",
    **dict.fromkeys((SPOOL_LOST, SPOOL_ASIDE), "0x120"),
    **dict.fromkeys(
        (series(f"spool_{name}", instance="edge") for name in ("accepted_events", "sent_events", "refused_requests")),
        "0+9x120",
    ),
    **dict.fromkeys(
        (*(check(one.id) for one in CHECKS), RESTARTS, UNDER_REPLICATED, LEADERLESS, DIFFERENCES, BEHIND), "0x120"
    ),
    **dict.fromkeys((COLLECTED, CHECKPOINT, WATERMARK, VERDICT, JUDGED, STORE_COMPLETE), "-5+60x120"),
    **dict.fromkeys((ENTRIES, series("adjustments", kind="void"), series("voided_records")), "2x120"),
    **dict.fromkeys((series("journal_timestamp_seconds"), series("closed_periods")), "1x120"),
    **dict.fromkeys(
        (series(name, aggregate="a") for name in ("adjusted_records", "unsettled_windows", "left_open_windows")),
        "0x120",
    ),
    PENDING: "40x120",
    LSO_LAG: "25x120",
    TRANSACTION: "9x120",
    recent("records"): "1000x120",
    recent("rejected"): "10x120",
    recent("late"): "5x120",
    recent("duplicates"): "0x120",
    recent("differing"): "0x120",
}
"""Series of a healthy pipeline in promtool's notation: one sample a minute, for two hours from time 0."""


def run_promtool(folder: Path, metrics: Mapping[str, str], expected: Mapping[tuple[str, int], list[str]]) -> None:
    """Evaluate the rules of a pipeline with two pathways on ``metrics``, and check the results of queries.

    ``expected`` maps a query and a minute to the labels of each resulting series. Each value must be 1.
    """
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in metrics.items()],
        "promql_expr_test": [
            {
                "expr": query,
                "eval_time": f"{minute}m",
                "exp_samples": [{"labels": labels, "value": 1} for labels in results],
            }
            for (query, minute), results in expected.items()
        ],
    }
    content = {"rule_files": ["rules.yml"], "evaluation_interval": "1m", "tests": [test]}
    (folder / "rules.yml").write_text(json.dumps(groups([RELAYED])), encoding="utf-8")
    (folder / "tests.yml").write_text(json.dumps(content), encoding="utf-8")
    done = subprocess.run(["promtool", "test", "rules", "tests.yml"], cwd=folder, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
