"""Released names that have gone with what they stood for. The changelog has a step for each that the docs showed."""

from __future__ import annotations

NAMES = frozenset({"outage", "surecount_lost_commits", "SurecountLostCommit", "SurecountTransactionTimeoutNear"})
"""Checks, metrics, alerts and other codes."""

JSON_PATHS = frozenset({".costs.outage"})
JSON_FIELDS = frozenset(path.rpartition(".")[2] for path in JSON_PATHS)

_DECODERS = ("Decode", "DecodeAndCombine", "DecodeAndIdentify", "DecodeReplayed")

PYTHON: dict[str, tuple[str, ...]] = {
    "surecount.doctor.ask_flink": ("with_lost_commits",),
    "surecount.doctor.facts": ("JobFacts", "JobFacts.failed_commits", "JobFacts.lost"),
    "surecount.doctor.job_rules": ("check_commits",),
    "surecount.doctor.kafka_rules": ("OUTAGE_MS", "outage"),
    "jobs.sinks": ("max_uncommitted_ms",),
    "udfs.decode": ("UNCOMMITTED", *(f"{name}.touches_all_buckets" for name in _DECODERS)),
    "udfs.recount": ("DecodeAndSelect.touches_all_buckets",),
    "surecount.engine.aggregate_changes": ("AggregateChanges.need_newest",),
    "surecount.flink.restore_rules": ("check_restore",),
    "surecount.ops.restore_rules": ("check_restore",),
    "surecount.flink.metrics": ("failed_commits", "note_failed_commits"),
    "surecount.flink.run_ledger": ("Ledger.note_lost",),
    "surecount.monitor.catalog": ("LOST_COMMITS",),
    "surecount.monitor.flink_metrics": ("FAILED_COMMITS",),
}
"""By released module, the names that are gone or take other arguments. The reference has shown none of them."""
