"""Avro, Protobuf and JSON Schema, written by Confluent's serializers, behind a real Apicurio Registry.

One pipeline for each format runs through all steps; that of Avro has ingest.
"""

from __future__ import annotations

import json
import random
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from decimal import Decimal
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer
from typer.testing import CliRunner

from surecount._util.waiting import wait_until
from surecount.audit.count.share import ALL
from surecount.audit.count.state import Store
from surecount.audit.follow.follow import Follower, Progress
from surecount.audit.run import audit
from surecount.cli.main import app
from surecount.cluster.kafka import clients
from surecount.history.cuts.consistent_cut import find_cut
from surecount.history.cuts.stages import aggregate_stage
from surecount.model import config
from surecount.model.registry import protoc
from surecount.model.registry.schemas import TYPES, Schema
from tests.support import order_schemas as schemas
from tests.support import random_schemas, seeds
from tests.support.apicurio import USERNAME, Apicurio, apicurio
from tests.support.both_readers import read
from tests.support.order_schemas import NOW
from tests.support.pipelines import Running, results
from tests.support.serializers import Order, serialized
from tests.support.terminal import invoke

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.in"]
format = "{kind}"
event_time = {{ field = "at", unit = "us" }}
idle_after = "1 h"
check = [{{ field = "quantity", min = 0 }}]
registry = {{ url = "{url}", username = "{username}", password_file = "{password_file}" }}
{more}

[[aggregate]]
name = "a"
key = ["shop.name", "state"]
sum = [{{ field = "amount", type = "decimal", scale = 2 }}, "quantity", {{ field = "fee", optional = true }}]
window = "10 s"

[performance]
worker_memory = "512 MiB"

[checkpoint]
interval = "2 s"
"""
JSON_SHOP = {"type": "object", "properties": {"name": {"type": "string"}}, "required": ["name"]}
JSON_FIELDS = {
    "at": {"type": "integer"},
    "shop": {"$ref": "shop.json"},
    "state": {"type": "string"},
    "amount": {"type": "string"},
    "quantity": {"type": "integer"},
}
FLOOD = 2_000
WAIT_S = 180


@dataclass
class Shop:
    """A running pipeline, and what its results and rejects must be. ``prefix`` is that of the first schema."""

    kind: Any
    run: Running
    jobs: list[str] = field(default_factory=list)
    prefix: bytes = b""
    totals: Counter[str] = field(default_factory=Counter)
    rejects: Counter[str] = field(default_factory=Counter)
    _micros: Iterator[int] = field(default_factory=count)

    @property
    def topic(self) -> str:
        return self.run.pipeline.first_topic

    def orders(self, number: int, second: int = 0, **same: Any) -> list[dict[str, Any]]:
        """Make orders that will count, unless their quantity is negative. Each has its own time."""
        draw, start = random.Random(number), (NOW + 1_000 * second) * 1_000
        made = [
            schemas.some_order(draw) | {"at": start + next(self._micros), "quantity": 2} | same for _ in range(number)
        ]
        for order in made:
            if order["quantity"] >= 0 and second < 60:
                self.count(order)
        return made

    def count(self, order: dict[str, Any]) -> None:
        amounts = {name: Decimal(order.get(name, 0)) for name in ("amount", "quantity", "fee")}
        self.totals.update({"count": 1, **amounts})

    def to_serialize(self, orders: list[dict[str, Any]], *, has_fee: bool) -> Order:
        if self.kind == "protobuf":
            text = schemas.PROTO_ORDER.replace(
                "Order parent", "int64 fee = 17; Order parent" if has_fee else "Order parent"
            )
            files = protoc.descriptors(Schema("protobuf", text, (("shop.proto", schemas.PROTO_SHOP),)))
            schema = "sales.Order", [file.SerializeToString() for file in files]
            return Order(self.kind, self.topic, schema, [*map(schemas.as_arguments, orders)])
        if self.kind == "avro":
            fields = [*schemas.AVRO_ORDER["fields"], *[{"name": "fee", "type": "long", "default": 0}] * has_fee]
            text = json.dumps(schemas.AVRO_ORDER | {"fields": fields})
            return Order(self.kind, self.topic, (text, [("sales.Shop", "shop-avro", 1)]), orders)
        fields = JSON_FIELDS | ({"fee": {"type": "integer"}} if has_fee else {})
        text = json.dumps({"title": "Order", "type": "object", "properties": fields, "required": [*JSON_FIELDS]})
        records = [{name: order[name] for name in fields} | {"amount": str(order["amount"])} for order in orders]
        return Order(self.kind, self.topic, (text, [("shop.json", "shop-json", 1)]), records)

    def produce(self, values: list[bytes]) -> None:
        producer = Producer({**clients.properties(self.run.pipeline.kafka), "message.max.bytes": 8 << 20})
        failed = []
        for value in values:
            producer.produce(self.topic, value, on_delivery=lambda error, _: error and failed.append(error))
        assert (producer.flush(WAIT_S), failed) == (0, [])

    def found_rejects(self) -> Counter[str]:
        messages = self.run.read(self.run.pipeline.topics.rejects)
        return Counter(dict(message.headers())["surecount.reason"].decode() for message in messages)

    def wait_for_rejects(self) -> None:
        wait_until(lambda: self.found_rejects() == self.rejects, WAIT_S, str(self.rejects), 1, seen=self.found_rejects)

    def found_totals(self) -> Counter[str]:
        totals: Counter[str] = Counter()
        for result in results(self.run):
            totals.update({"count": result["count"], **{name: Decimal(one) for name, one in result["sum"].items()}})
        return totals

    def waits(self) -> str:
        """What `status` says that the pipeline's jobs wait for."""
        done = CliRunner().invoke(app, ["status", "--dir", str(self.run.stack.directory), "--json"])
        own = tuple(f"{job.name} has waited" for job in self.run.pipeline.jobs)
        problems = [problem for problem in json.loads(done.stdout)["problems"] if any(map(problem.count, own))]
        assert done.exit_code == 1 or not problems
        return "; ".join(problems)

    def wait_for_totals(self, later: list[bytes]) -> None:
        """Close the window. Behind ingest, only the record after a later one brings the new watermark."""

        def are_right() -> bool:
            self.produce([later.pop()] if later else [])
            return self.found_totals() == self.totals

        wait_until(are_right, WAIT_S, f"the totals {self.totals}", 2, seen=self.found_totals)


@pytest.fixture(scope="module")
def registry(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Apicurio]:
    with apicurio(tmp_path_factory.mktemp("registry")) as running:
        running.register("shop-avro", "AVRO", json.dumps(schemas.AVRO_SHOP))
        running.register("shop-json", "JSON", json.dumps(JSON_SHOP))
        yield running


def test_three_formats_through_a_new_version_an_outage_and_hostile_records(
    registry: Apicurio, make: Callable[..., Running], tmp_path: Path
) -> None:
    shops = []
    ingested = 'event_id = [{ field = "at", type = "int" }]\ndeduplicate = "ingest"'
    for kind, more in (("avro", ingested), ("protobuf", ""), ("json-schema", "")):
        shops.append(Shop(kind, make(PIPELINE.format(kind=kind, more=more, **registry.settings), partitions=1)))
    first = [shop.to_serialize(shop.orders(200) + shop.orders(1, quantity=-4), has_fee=False) for shop in shops]
    for shop, values in zip(shops, serialized(registry, first), strict=True):
        shop.prefix = values[0][: 7 if shop.kind == "protobuf" else 5]
        shop.produce(values)
        shop.rejects["below_minimum"] += 1
        shop.jobs = [*shop.run.submit_all().values()]
    for shop in shops:
        shop.wait_for_rejects()

    a_frozen_registry_delays_a_new_version(registry, shops)
    for shop in shops:
        new_drafts_a_pipeline(registry, shop, tmp_path / shop.kind)
        a_reject_is_shown_corrected_and_sent(shop, tmp_path)
        hostile_records_are_rejected(shop)
    for shop in shops:
        shop.wait_for_rejects()
    a_schema_is_registered_after_its_record(registry, shops)

    last = [shop.to_serialize(shop.orders(100, 60, fee=0), has_fee=True) for shop in shops]
    for shop, values in zip(shops, serialized(registry, last), strict=True):
        shop.wait_for_totals(values)
    generated_events_count_or_are_rejected(shops[1], "--message", "Order")
    for shop in shops:
        both_audits_balance(shop, tmp_path / "audit")
        assert shop.found_rejects() == shop.rejects
        assert shop.run.failures(*shop.jobs) == []


def a_frozen_registry_delays_a_new_version(registry: Apicurio, shops: list[Shop]) -> None:
    second = serialized(registry, [shop.to_serialize(shop.orders(100, fee=3), has_fee=True) for shop in shops])
    with registry.frozen():
        for shop, values in zip(shops, second, strict=True):
            assert not values[0].startswith(shop.prefix)
            shop.produce(values)
        why = f"the schema registry at {registry.url} does not answer"
        for shop in shops:
            wait_until(lambda s=shop: why in s.waits(), WAIT_S, "status to say why", 2, seen=shop.waits)
    for shop in shops:
        wait_until(lambda s=shop: not s.waits(), WAIT_S, "the end of the wait", 2, seen=shop.waits)
        assert shop.found_rejects() == shop.rejects


def new_drafts_a_pipeline(registry: Apicurio, shop: Shop, folder: Path) -> None:
    login = ("--registry-username", USERNAME, "--registry-password-file", registry.password_file)
    topic = ("--from-topic", shop.topic, "--dir", shop.run.stack.directory, "--registry", registry.url, *login)
    shown = invoke("new", "draft", "--folder", folder, *topic, "--sum", "amount", "--sum", "fee")
    assert "the commonest reason" not in shown
    draft = config.load(folder / "draft.toml")
    assert (draft.source.format, draft.spec().event_time.path) == (shop.kind, "at")
    amount, fee = draft.spec().aggregates[0].sums
    scale = 2 if shop.kind == "avro" else 6  # only Avro's schema has it
    assert (amount.type, amount.scale, fee.type) == ("decimal", scale, "int")
    assert (fee.optional, fee.default) == ((False, 0) if shop.kind == "avro" else (True, None))


def a_reject_is_shown_corrected_and_sent(shop: Shop, folder: Path) -> None:
    assert '"at": ' in invoke("rejects", "list", shop.run.file)
    order = json.loads(invoke("rejects", "list", shop.run.file, "--json"))["decoded"]
    assert order["quantity"] == -4
    file = folder / f"{shop.kind}.jsonl"
    file.write_text(json.dumps(order | {"quantity": 4}))
    invoke("send", shop.run.file, file, *["--message", "Order"] * (shop.kind == "protobuf"))
    shop.count(order | {"quantity": 4})


def hostile_records_are_rejected(shop: Shop) -> None:
    if shop.kind == "json-schema":
        bodies = {"not_json": [b'{"at": 1'], "nesting_too_deep": [b"[" * 100_000]}
    else:
        bodies = {f"not_{shop.kind}": [*schemas.malformed(shop.kind).values()]}
    values = {reason: [shop.prefix + body for body in some] for reason, some in bodies.items()}
    values["value_too_large"] = [shop.prefix + bytes(2 << 20)]
    values["not_wire_format"] = [b'{"at": 1}', b"\0\0"]
    values["unknown_schema"] = [(1_000 + 7 * number).to_bytes(5) + b"x" for number in range(FLOOD)]
    shop.produce([value for some in values.values() for value in some])
    shop.rejects.update({reason: len(some) for reason, some in values.items()})


def a_schema_is_registered_after_its_record(registry: Apicurio, shops: list[Shop]) -> None:
    """The record is rejected, and a replay counts it. The Protobuf schema is a text, as other languages register it."""
    newest = registry.register("newest", "AVRO", '"long"')
    texts = {
        "avro": (json.dumps(schemas.AVRO_ORDER | {"doc": "late"}), ("sales.Shop", "shop-avro")),
        "protobuf": (schemas.PROTO_ORDER, ("shop.proto", "shop.proto")),
        "json-schema": (json.dumps(JSON_SHOP | {"title": "late", "required": []}), None),
    }
    for schema_id, shop in enumerate(shops, newest + 1):
        [order] = shop.orders(1)
        plain = {name: order[name] for name in JSON_FIELDS}
        body = (
            schemas.WRITERS[shop.kind](order)
            if shop.kind in schemas.WRITERS
            else json.dumps(plain, default=str).encode()
        )
        shop.produce([schema_id.to_bytes(5) + shop.prefix[5:] + body])
        shop.rejects["unknown_schema"] += 1
    for shop in shops:
        shop.wait_for_rejects()
    for schema_id, shop in enumerate(shops, newest + 1):
        text, reference = texts[shop.kind]
        references = [{"name": reference[0], "subject": reference[1], "version": 1}] if reference else []
        assert registry.register(f"late-{shop.kind}", TYPES[shop.kind], text, references) == schema_id
        replayed = json.loads(invoke("rejects", "replay", shop.run.file, "--reason", "unknown_schema", "--json"))
        assert replayed["replayed"][0]["count"] == FLOOD + 1
        shop.rejects["unknown_schema"] += FLOOD
    for shop in shops:
        shop.wait_for_rejects()


def generated_events_count_or_are_rejected(shop: Shop, *options: str) -> None:
    options = ("--accept", "real_records", *options)
    sent = json.loads(invoke("generate", shop.run.file, "--events", 200, "--bad", 0.1, "--json", *options))
    assert sent["rejected"][f"not_{shop.kind}"] > 0
    shop.rejects.update(sent["rejected"])
    shop.wait_for_rejects()


def both_audits_balance(shop: Shop, folder: Path) -> None:
    pipeline, note = shop.run.pipeline, "1 record was rejected as unknown_schema, but the registry knows"
    report = audit(pipeline, timeout_s=WAIT_S)
    assert report.balanced, report.summary()
    assert sum(one.startswith(note) for one in report.notes) == 1, report.notes
    steps: list[Progress] = []
    follower = Follower(pipeline, Store(folder, pipeline.name, ALL), timeout_s=WAIT_S, on_progress=steps.append)

    def has_judged() -> bool:
        follower.step(find_cut(aggregate_stage(pipeline), bounded=False, timeout_s=WAIT_S))
        return any(step.status.windows for step in steps)

    wait_until(has_judged, WAIT_S, "the continuous audit to judge a window", 1, seen=lambda: steps[-1:])
    assert steps[-1].status.differences == 0


@pytest.mark.parametrize("kind", ["avro", "protobuf"])
def test_job_and_audit_read_what_confluents_deserializer_reads(registry, kind):
    make_orders = getattr(random_schemas, kind)
    orders = [
        one for seed in range(seeds.SEED, seeds.SEED + 4) for one in make_orders(random.Random(seed), f"{kind}{seed}")
    ]
    sums = [{"field": name, "type": "decimal", "scale": 2, "default": 0} for name in "ab"]
    key = ["k", {"kafka": "schema"}]
    pipeline = schemas.pipeline(kind, key=key, sums=sums, event_time="kafka", registry=registry.settings)
    for order, pairs in zip(orders, serialized(registry, orders, reads_back=True), strict=True):
        name = order.schema[0] if kind == "protobuf" else "shop.R"
        expected = [(one["k"], name, (one["a"] or 0) * 100, (one["b"] or 0) * 100) for _, one in pairs]
        assert read(pipeline, [value for value, _ in pairs], topic=order.topic) == expected, order.topic


def test_a_rename_in_a_subject_of_any_name(registry):
    old_id, _ = (
        registry.register("usage", "AVRO", json.dumps({"type": "record", "name": "Use", "fields": [member]}))
        for member in ({"name": "n", "type": "long"}, {"name": "amount", "type": "long", "aliases": ["n"]})
    )
    sums = [{"field": "amount", "default": 0}]
    pipeline = schemas.pipeline("avro", key=[], sums=sums, event_time="kafka", registry=registry.settings)
    assert read(pipeline, [old_id.to_bytes(5) + b"\x0e"], topic="orders") == [(7,)]
