"""Commands with a pipeline of Avro or Protobuf: `test`, `rejects list`, `new`, and what refuses to work."""

from __future__ import annotations

import json
import random
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import pytest

from surecount import testing
from surecount.errors import SurecountError
from surecount.fates.rejects import reading
from surecount.fates.rejects.event_ids import EventIds
from surecount.fates.rejects.open_items import Item
from surecount.fates.rejects.states import State
from surecount.feed.spool.run import Options, Spool
from surecount.model.config.stored import config_of
from surecount.model.registry.client import Client
from surecount.model.registry.schemas import UnavailableError
from tests.support.examples import few_cases, full_suite_only
from tests.support.known_schemas import REGISTRY, know, order_schema
from tests.support.order_schemas import NOW, avro_of, pipeline, some_order
from tests.support.runs import a_run
from tests.support.terminal import invoke, refusal

SCHEMAS = {
    "avro": """{"type": "record", "name": "Sale", "fields": [
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-micros"}}, {"name": "n", "type": "int"}]}""",
    "protobuf": """syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Sale { google.protobuf.Timestamp at = 1; int32 n = 2; }""",
    "json-schema": "{}",
}
URL = REGISTRY["url"]
ORDER = some_order(random.Random(0)) | {"at": NOW * 1_000, "customer": "ada"}


def written(folder: Path, kind: str) -> Path:
    (folder / "sale.schema").write_text(SCHEMAS[kind])
    (folder / "shop.toml").write_text(f"""
        name = "shop"
        source = {{ topics = ["orders"], format = "{kind}", event_time.field = "at", registry.url = "{URL}" }}
        aggregate = [{{ name = "a", key = [], sum = ["n"], window = "1 min" }}]""")
    return folder / "shop.toml"


def down(*_: object) -> None:
    raise UnavailableError("the schema registry does not answer")


@few_cases(1)
@pytest.mark.parametrize("kind", SCHEMAS)
def test_cases_need_no_registry_with_a_schema_file(tmp_path: Path, kind: str) -> None:
    file, schema, case = written(tmp_path, kind), tmp_path / "sale.schema", tmp_path / "cases" / "one"
    case.mkdir(parents=True)
    records = [{"at": NOW, "n": 2}, {"at": NOW, "n": 3}, {"$record": {"base64": "/w=="}}]
    (case / "records.jsonl").write_text("".join(f"{json.dumps(record)}\n" for record in records))
    invoke("test", file, "--schema", schema, "--update")
    reject, result = map(json.loads, (case / "expected.jsonl").read_text().splitlines())
    assert reject["reject"]["reason"] == ("invalid_utf8" if kind == "json-schema" else f"not_{kind}")
    assert (result["result"]["count"], result["result"]["sum"]) == (2, {"n": 5})
    assert testing.run(file, map(testing.Record, records[:2]), schema=schema).results == [result["result"]]
    if kind != "json-schema":
        (case / "records.jsonl").write_text('{"at": 1, "n": "x"}\n')
        assert 'records.jsonl:1 does not fit the schema: n is "x"' in refusal("test", file, "--schema", schema)


@full_suite_only
def test_rejects_are_decoded_and_still_listed_without_the_registry(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    know(monkeypatch, order_schema("avro"))
    values = [b"\0\0\0\0\x07" + avro_of(ORDER | {"ratio": float("nan")}), b"\0\0\0\0\x07\xff", None]
    items = [Item(reading.Reject(0, at, 0, None, value, ()), State.OPEN, []) for at, value in enumerate(values)]
    monkeypatch.setattr("surecount.cli.rejects._selected", lambda *_: nullcontext())
    monkeypatch.setattr("surecount.fates.rejects.listing.newest", lambda *_, **__: items)
    monkeypatch.setattr("surecount.cli.rejects.followed", lambda pipeline: pipeline)
    file = written(tmp_path, "avro")
    assert 'value {"at": "2023-11-14T22:13:20Z", "customer": "ada"' in invoke("rejects", "list", file)
    first, *others = (json.loads(line) for line in invoke("rejects", "list", file, "--json").splitlines())
    assert (first["decoded"]["amount"], first["decoded"]["ratio"]) == (str(ORDER["amount"]), "NaN")
    assert "base64" in first["value"] and [other["decoded"] for other in others] == [None, None]
    monkeypatch.setattr(Client, "by_ids", down)
    assert len(invoke("rejects", "list", file, "--json").splitlines()) == 3


def test_a_replay_reads_exact_event_ids_or_stops(monkeypatch: pytest.MonkeyPatch) -> None:
    know(monkeypatch, order_schema("avro"))
    source = {"event_time": {"field": "at", "unit": "us"}, "event_id": [{"field": "at", "type": "int"}]}
    spec = pipeline("avro", registry=REGISTRY, **source).spec()
    values = [b"\0\0\0\0\x07" + avro_of(ORDER | {"at": NOW * 1_000 + micros}) for micros in (0, 1, 0)]
    rejects = [reading.Reject(0, 0, 0, None, value, ()) for value in values]
    first, second, copy = EventIds(spec).of(rejects)
    assert first is not None and first == copy != second
    monkeypatch.setattr(Client, "by_ids", down)
    with pytest.raises(SurecountError, match="event ids cannot be read now: the schema registry does not answer"):
        EventIds(spec).of(rejects)


@pytest.mark.parametrize("kind", SCHEMAS)
def test_run_counts_a_file_in_the_format_of_a_schema_file(tmp_path: Path, kind: str) -> None:
    file, records = written(tmp_path, kind), tmp_path / "sales.jsonl"
    records.write_text("".join(json.dumps({"at": NOW, "n": n}) + "\n" for n in (2, 3)))
    output = json.loads(invoke("run", file, records, "--schema", tmp_path / "sale.schema", "--json"))
    assert [(row["count"], row["sum"]) for row in output["results"]["a"]] == [(2, {"n": 5})]


@pytest.mark.parametrize("options", [[], ["--stack"]])
def test_run_refuses_a_file_that_does_not_fit(tmp_path: Path, options: list[str]) -> None:
    file, records = written(tmp_path, "avro"), tmp_path / "sales.csv"
    records.write_text(f"at,n\n{NOW},1\n{NOW},1.5\n")
    assert "record 2 does not fit" in refusal("run", file, records, "--schema", tmp_path / "sale.schema", *options)


def test_earlier_runs_are_audited_with_the_present_registry() -> None:
    earlier, present = (pipeline("avro", registry={"url": f"http://127.0.0.1:{port}"}) for port in (1, 2))
    assert replace(a_run(), config=config_of(earlier)).pipeline(present).source.registry == present.source.registry


def test_a_spool_refuses_lines(tmp_path: Path) -> None:
    with pytest.raises(SurecountError, match="application/octet-stream"):
        Spool(pipeline("avro"), Options(tmp_path, reads_stdin=True))


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        (["--registry", "http://127.0.0.1:1"], "add --from-topic"),
        (["--from-topic", "t", "--registry-username", "shop"], "add --registry URL"),
        (["--from-topic", "t", "--registry", "http://shop:secret@127.0.0.1:1"], "without user and password"),
        (["--from-topic", "t", "--registry", "http://127.0.0.1:1", "--registry-username", "shop"], "password_file"),
    ],
)
def test_new_checks_the_options_of_the_registry(tmp_path: Path, options: list[str], problem: str) -> None:
    said = refusal("new", "shop", "--folder", tmp_path, *options)
    assert problem in said and "secret" not in said
