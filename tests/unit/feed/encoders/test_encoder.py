"""JSON records become what real serializers write, or are refused with the field and the cause."""

from __future__ import annotations

import io
import json
import random
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID

import fastavro
import pytest

from surecount.audit.records.schema_formats import shown_documents
from surecount.errors import SurecountError
from surecount.feed.encoders.encoder import Encoder, Writing, encoder_of, with_schema_file
from surecount.feed.encoders.parsing import MisfitError
from surecount.feed.send.encoding import check_fit
from surecount.feed.send.forms import Expected
from surecount.feed.send.lines import Position, chunks
from surecount.feed.send.reading import Reading
from tests.support.known_schemas import REGISTRY, know, order_schema
from tests.support.order_schemas import NOW, WRITERS, order_class, pipeline, some_order


def encoder(kind: str, **source: Any) -> Encoder:
    found = encoder_of(pipeline(kind, key=[], sums=[], **source), "orders")
    assert found is not None
    return found


def documents(kind: str, values: list[bytes]) -> list[Any]:
    format_ = pipeline(kind).source.schemas
    assert format_ is not None
    return [*shown_documents(format_, values)]


def record_of(**types: object) -> str:
    fields = [{"name": name, **(kind if "default" in str(kind) else {"type": kind})} for name, kind in types.items()]
    return json.dumps({"type": "record", "name": "R", "fields": fields})


@pytest.mark.parametrize("kind", WRITERS)
def test_a_shown_value_is_written_as_it_was(kind: str) -> None:
    draw, write = random.Random(kind), encoder(kind)
    values = [WRITERS[kind](some_order(draw)) for _ in range(100)]
    shown = documents(kind, values)
    written = [write(json.dumps(document).encode()) for document in shown]
    # Protobuf has several spellings of a decimal, and no order of a map's entries.
    assert written == values if kind == "avro" else documents(kind, written) == shown


def test_avro_takes_cells_defaults_and_the_branch_of_the_same_type() -> None:
    millis, decimal = {"type": "long", "logicalType": "timestamp-millis"}, {"logicalType": "decimal", "precision": 4}
    text = record_of(
        at={"type": "long", "logicalType": "timestamp-micros"}, number="int", flag="boolean", either=["long", "string"],
        day={"type": "int", "logicalType": "date"}, id={"type": "string", "logicalType": "uuid"},
        note=["string", "null"],
        since={"type": millis, "default": 5}, price={"type": {"type": "bytes", "scale": 1, **decimal}, "default": "ÿ"},
    )  # fmt: skip
    given = {"at": NOW, "number": "4e1", "flag": "TRUE", "either": "5", "day": "2026-01-31", "id": str(UUID(int=1))}
    written = encoder("avro", schema_text=text)(json.dumps(given).encode())
    assert fastavro.schemaless_reader(io.BytesIO(written), json.loads(text), None) == {
        "at": datetime.fromtimestamp(NOW // 1_000, UTC), "number": 40, "flag": True, "either": "5", "note": None,
        "day": date(2026, 1, 31), "id": UUID(int=1), "since": datetime.fromtimestamp(0.005, UTC),
        "price": Decimal("-0.1"),
    }  # fmt: skip


@pytest.mark.parametrize(
    ("kind", "change", "problem"),
    [
        ("avro", {"amount": "1.234"}, 'amount is "1.234", but the schema wants a number of up to 12 digits, 2 of them'),
        ("avro", {"shop": {"name": "x"}}, "shop.open is missing"),
        ("avro", {"customer": None}, "customer is null, but the schema wants a string"),
        ("avro", {"code": "AA=="}, "wants 2 bytes in base64"),
        ("avro", {"tip": 1.5}, "tip is 1.5, but the schema wants an integer"),
        ("protobuf", {"card": 1, "cash": 2}, "are in one oneof"),
        *(
            (kind, change, problem)
            for kind in WRITERS
            for change, problem in (
                ({"colour": "red"}, "colour is not in the schema"),
                ({"quantity": 2**31}, "wants an integer from -2,147,483,648 to 2,147,483,647"),
                ({"quantity": True}, "quantity is true"),
                ({"state": "LOST"}, "wants one of NEW, PAID"),
                ({"weight": 1e300}, "within the range of its floats"),
                ({"sizes": [1, "x"]}, 'sizes.1 is "x"'),
                ({"customer": "\ud800"}, "customer is"),
                ({"at": "2026-01-31 12:00"}, "wants a time such as"),
                ({"at": NOW * 1_000}, "or a number of ms since 1970"),
            )
        ),
    ],
)
def test_nothing_is_lost_in_silence(kind: str, change: dict[str, object], problem: str) -> None:
    [document] = documents(kind, [WRITERS[kind](some_order(random.Random(1)))])
    with pytest.raises(MisfitError) as raised:
        encoder(kind)(json.dumps(document | change).encode())
    assert problem in raised.value.message


@pytest.mark.parametrize("text", [b"{", b"[]", b'{"at": 1, "at": 2}', b"[" * 100_000, b'{"at": 1e999999999999}'])
@pytest.mark.parametrize("kind", WRITERS)
def test_what_is_no_record_is_refused(kind: str, text: bytes) -> None:
    with pytest.raises(MisfitError):
        encoder(kind)(text)


def test_a_registry_gives_the_id_and_the_message_its_indexes(monkeypatch: pytest.MonkeyPatch) -> None:
    registered, orders = know(monkeypatch, order_schema("protobuf")), pipeline("protobuf", registry=REGISTRY)
    first, second = (encoder_of(orders, "orders", Writing(message=name)) for name in (None, "Order"))
    assert first and first(b'{"text": "a"}') == b"\0\0\0\0\x07\0\x0a\x01a"
    assert (
        second and second(b'{"quantity": 3}') == b"\0\0\0\0\x07\x02\x02" + order_class()(quantity=3).SerializeToString()
    )
    with pytest.raises(SurecountError, match=r"its messages: sales\.Ping, sales\.Order"):
        encoder_of(orders, "orders", Writing(message="Refund"))
    with pytest.raises(SurecountError, match=r"(?s)no subject other-value.*--register FILE"):
        encoder_of(orders, "other")
    with pytest.raises(SurecountError, match='has a schema for format = "protobuf"'):
        encoder_of(pipeline("avro", registry=REGISTRY), "orders")
    assert registered == []


def test_a_schema_is_registered_on_request_and_only_for_a_file_that_fits(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    registered, schema, file = know(monkeypatch), tmp_path / "r.avsc", tmp_path / "records.csv"
    schema.write_text(record_of(at="long", n="int"))
    file.write_text("at,n\n1,2\n3,x\n")
    write = encoder_of(pipeline("avro", registry=REGISTRY), "orders", Writing(register=schema))
    assert write is not None
    with pytest.raises(SurecountError, match=r'record 2 does not fit .*r\.avsc: n is "x"'):
        check_fit(file, Reading(), Expected(), write)
    assert registered == []
    assert write(b'{"at": 1, "n": 2}') == b"\0\0\0\0\x63\x02\x04"
    assert registered == [("orders-value", schema.read_text())]


def test_a_schema_file_replaces_the_registry(tmp_path: Path) -> None:
    (tmp_path / "r.avsc").write_text(record_of(at="long"))
    write = encoder_of(with_schema_file(pipeline("avro", registry=REGISTRY), tmp_path / "r.avsc"), "orders")
    assert write and write(b'{"at": 1}') == b"\x02"


def test_a_stream_ends_before_a_line_that_does_not_fit() -> None:
    lines = [b'{"at": 1}\n', b"\n", b'{"at": "x"}\n', b'{"at": 3}\n']
    write = encoder("avro", schema_text=record_of(at="long"))
    [chunk] = chunks(iter(lines), Position(), key=("at",), largest=100, stopped=lambda: False, encode=write)
    assert (chunk.keys, [*chunk.values], chunk.blank, chunk.unsent) == ([b"1"], [b"\x02"], 1, lines[2:])
    assert chunk.misfit.startswith('at is "x"')
