"""Generated events in Avro, Protobuf and JSON Schema have the expected answers and rejects, by the audit's reader."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest

from surecount.audit.records.rules import FILTERED, Row
from surecount.errors import SurecountError
from surecount.feed.encoders.encoder import Writing
from surecount.feed.generator import bad, schemas
from surecount.feed.generator.layout import Layout
from surecount.feed.generator.options import Options
from surecount.feed.generator.rows import Batches
from surecount.feed.generator.stream import stream
from surecount.model.registry.schemas import Schema
from tests.support.examples import few_cases
from tests.support.known_schemas import REGISTRY, know, order_schema
from tests.support.order_schemas import NOW, pipeline
from tests.support.verdicts import Truth

KEY = ["customer", "state", {"field": "shop.name", "optional": True}, {"field": "gone", "optional": True}]
SUMS = [
    {"field": "amount", "type": "decimal", "scale": 2},
    {"field": "weight", "type": "float"},
    *({"field": name, "optional": True} for name in ("quantity", "tip", "parent.quantity")),
    {"path": ["sizes", 1]},
]


@few_cases(1)
@pytest.mark.parametrize("unit", ["ms", "rfc3339"])
@pytest.mark.parametrize("kind", ["avro", "protobuf", "json-schema"])
def test_events_mean_what_their_json_means(monkeypatch: pytest.MonkeyPatch, kind: str, unit: str) -> None:
    know(monkeypatch, Schema("json-schema", "{}", id=7) if kind == "json-schema" else order_schema(kind))
    where = [{"field": "state", "equals": "NEW"}] if unit == "ms" else []
    source: dict[str, Any] = {"event_time": {"field": "at", "unit": unit}, "where": where, "lenient": True}
    orders = pipeline(kind, key=KEY, sums=SUMS, registry=REGISTRY, **source)
    options = Options(events=300, keys=6, bad=0.3, writing=Writing(message="Order" if kind == "protobuf" else None))
    encoder = schemas.encoder_for(orders, options)
    run = schemas.plan_for(orders, options, NOW, encoder)
    layout = Layout(run, 0)
    kinds = schemas.kinds_for(encoder, layout, bad.kinds(layout, huge=False))
    batches, [records] = Batches(orders, layout, kinds, options, encoder), stream(run, options)
    batch = batches.of(records)

    stamps = [ms or NOW for ms in batch.timestamps]
    verdicts = Truth(orders).judge_all(batch.values, stamps)
    of_json = Truth(pipeline("json", key=KEY, sums=SUMS, schema_text=None, **source))
    expected = of_json.judge_all(layout.values(records.event), stamps)
    for row, number in enumerate(records.kind.tolist()):
        if number >= 0:
            reason = kinds[batches.kind_of(number)].reason
            expected[row] = FILTERED if reason == bad.FILTERED else reason
    assert verdicts == expected
    found = Counter("counted" if isinstance(one, Row) and one is not FILTERED else one for one in verdicts)
    assert found["counted"] >= 100 and found["unknown_schema"] and found["event_time_ahead"]


@pytest.mark.parametrize(
    ("settings", "problem"),
    [
        ({"key": ["colour"]}, "has no field colour"),
        ({"key": ["due"]}, "reads it as string, and the schema has the type date"),
        ({"sums": [{"field": "amount", "type": "decimal", "scale": 3}]}, "a generated event does not fit the schema"),
        ({"where": [{"field": "customer", "exists": True}]}, "needs events without that field"),
    ],
)
def test_a_run_with_unknown_answers_is_refused(settings: dict[str, Any], problem: str) -> None:
    with pytest.raises(SurecountError, match=problem):
        schemas.plan_of(pipeline("avro", **({"key": ["state"], "sums": []} | settings)), Options(events=100), NOW)


def test_a_spool_gets_no_generated_avro() -> None:
    with pytest.raises(SurecountError, match="leave --spool out"):
        schemas.plan_of(pipeline("avro"), Options(events=100, spool=""), NOW)
