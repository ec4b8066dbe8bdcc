"""The changes that an owner makes. Each setting of the schema is in one of them, or is listed here with a reason."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from tests.simulation.invoices.rules import IDS, MORE, RAW, TRANSFORM

Edits = Mapping[str, Any]
"""As for ``Rules.edited``."""


def _where(**condition: Any) -> Edits:
    return {"source.where": [condition]}


def _customer(*more: str, **field: Any) -> Edits:
    return {"aggregate.key": [{"name": "customer", **field}, *more]}


def _amount(**field: Any) -> Edits:
    return {"aggregate.sum": [{"name": "amount", **field}, "cost"]}


def _words(**field: Any) -> Edits:
    return TRANSFORM | {"source.fields": [{"name": "words", **field}]}


def _topic(kind: str) -> Edits:
    return {f"topics.{kind}": f"shop.own-{kind}-GENERATION"}


_DAILY = {"name": "daily", "key": ["env"], "window": "1 d", "zone": "Europe/Berlin"}
_TUNING = {
    "source.out_of_orderness": "1 h",
    "source.idle_after": "4 s",
    "source.discover_partitions_every": "1 min",
    "aggregate.running": None,
    "checkpoint.interval": "3 s",
    "checkpoint.timeout": "1 min",
    "sink.transaction_timeout": "10 min",
    "sink.compression": "zstd",
    "performance.batch_records": 3,
    "performance.batch_time": "50 ms",
    "topics.retention": "500 d",
}

CHANGES: dict[str, dict[str, Edits]] = {
    "filter": {
        "none": {"source.where": None},
        "equals": _where(field="env", equals="live"),
        "one_of": _where(field="env", one_of=["stage", "test"]),
        "not_one_of": _where(field="env", not_one_of=["stage"]),
        "prefix": _where(field="env", prefix="live"),
        "exists": _where(field="team", exists=True),
        "range": _where(field="price", type="decimal", scale=1, round="half-up", min="500", max="30000"),
        "aggregate": {"aggregate.where": [{"field": "size", "min": 300}]},
    },
    "validation": {
        "lenient": {"source.lenient": True},
        "check": {"source.check": [{"field": "size", "type": "int", "max": 800}]},
        "required": {"source.check": [{"field": "plan", "equals": "pro", "required": False}]},
        "optional": {"source.check": [{"field": "plan", "equals": "free", "optional": True}]},
        "max_ahead": {"source.max_ahead": "0 s"},
        "max_value": {"source.max_value": "1 KiB"},
        "format": {"source.format": "json-schema", "source.schema_file": "any.json", "source.decode": None},
    },
    "sum": {
        "field": _amount(path=["size"]),
        "decimal": _amount(field="price", type="decimal", scale=1, round="half-up"),
        "optional": _amount(field="amount", optional=True),
        "default": _amount(field="amount", default=7),
        "aliases": _amount(field="volume", aliases=["size"]),
        "base64": _amount(field="packed", type="decimal", base64=True),
    },
    "key": {
        "field": _customer(field="account"),
        "kafka": _customer(kafka="key"),
        "default": _customer(field="team", default="dee"),
        "optional": _customer(field="team", optional=True),
        "type": _customer(field="number", type="int"),
        "added": _customer("env", field="customer"),
    },
    "measures": {
        "added": {"aggregate.min": ["size"], "aggregate.avg": ["size"], "aggregate.latest": ["size"]},
        "removed": {"aggregate.max": None},
        "distinct": {"aggregate.distinct": ["env"]},
        "aggregate": {"aggregate.next": _DAILY},
        "renamed": {"aggregate.name": "usage"},
    },
    "calendar": {
        "east": {"aggregate.zone": "Europe/Helsinki"},
        "west": {"aggregate.zone": None},
        "anchor": {"aggregate.anchor": "2025-01-01T06:00"},
        "window": {"aggregate.window": "1 day"},
        "tzdata": {"has_other_tzdata": True},
    },
    "time": {
        "field": {"source.event_time": {"field": "ordered", "unit": "s"}},
        "text": {"source.event_time": {"field": "text", "unit": "rfc3339", "zone_name": True}},
        "zone": {"source.event_time": {"field": "clock", "format": "%d.%m.%Y %H:%M:%S", "zone": "Europe/Paris"}},
    },
    "ids": {
        "unique": IDS | {"source.event_id": ["customer", "id"]},
        "header": IDS | {"source.event_id": {"header": "uid"}},
        "none": dict.fromkeys((*IDS, "source.deduplicate", "topics.duplicates")),
    },
    "deduplication": {
        "ingest": IDS | {"source.deduplicate": "ingest", "topics.duplicates": "shop.copies-GENERATION"},
        "inline": IDS | {"source.deduplicate": "inline", "topics.duplicates": None},
        "horizon": {"source.horizon": "1 h"},
        "remember": IDS | {"source.remember": "3 d"},
    },
    "code": {
        "transform": TRANSFORM | {"factor": 1},
        "import": TRANSFORM | {"surcharge": 5},
        "file": TRANSFORM | {"rate": 3},
        "comment": TRANSFORM | {"comment": "Prices, in cents."},
        "function": TRANSFORM | {"source.transform": "price:double_costs"},
        "none": dict.fromkeys(TRANSFORM),
        "decode": {"source.decode": "reader:read", "source.format": None, "source.schema_file": None},
        "column": _words(field="price", type="decimal", scale=0, round="half-up", optional=True),
        "array": _words(field="parts", type="int", array=True),
        "each": _words(field="items", each=[{"field": "words", "type": "int"}]),
    },
    "layout": {
        "source": {"source.topics": [RAW, MORE]},
        "state": {"state.buckets": 3, "state.max_parallelism": 64, "state.placement": "hashed"},
        "outputs": _topic("results") | _topic("corrections") | _topic("rejects") | _topic("recounts"),
        "replay": IDS | {"topics.replay": "shop.own-replay"},
        "stores": {"view.store": "sqlite:///other.db", "view.keep": "10 d"},
        "tuning": _TUNING,
    },
    "journal_name": {
        "journal": {"topics.journal": "shop.own-journal"},
        "periods": {"topics.periods": "shop.own-periods"},
    },
}
"""By kind, then by name. Pairs have one change of each kind."""

HIDE_THE_TRUTH = ("journal_name",)
"""Kinds after which no command finds the journal or the statements."""

HARMLESS = {
    "Pipeline.name": "another name is another pipeline, and billing's references begin with it",
    "Pipeline.generation": "each rebuild raises it",
    "Pipeline.kafka Clients.* Kafka.* Security.*": "they say how to reach Kafka; another cluster is a loss",
    "Registry.*": "they say how to reach a registry, whose schemas never change under their ids",
    "Pipeline.spool Spool.*": "they apply before a record is in Kafka",
    "Store.password_* View.alternate View.open_after View.probe_every": "they say how to reach a database",
    "View.*token_file View.explain View.raw_values": "they say who may ask what",
    "Pipeline.audit Audit.store": "another folder is the loss of the subtotals",
    "Topics.clean Topics.dropped Topics.running": "one rule refuses all other outputs, and `layout.outputs` draws it",
    "Performance.worker_memory Performance.replace_internals": "they apply to a worker's process, and to no record",
    "Sink.max_record": "it shortens the copy of a reject",
    "Aggregate.keep": "like `view.keep`, it deletes rows of the view, and no job reads it",
    "Aggregate.publish": "it copies rows of the view, which the histories compare; no job reads it",
    "Aggregate.close": "it is the default of `close --aggregate`, and no job reads it",
}
"""Patterns of settings that decide no number, by the class that defines them."""

NOT_SIMULATED = {
    "Source.topic_pattern Source.pathway Pathway.*": "the simulation has no patterns and no relays",
    "Source.requirements": "simulated workers install nothing; the file is a rule as those of `code.file` are",
    "Source.registry Source.schema_message Source.schema_text Source.schema_imports": "all records are JSON",
}
"""Patterns of settings that decide numbers, and that no history changes."""
