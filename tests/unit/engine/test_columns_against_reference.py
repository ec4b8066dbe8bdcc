"""The JVM's scanner and the conversion by columns, held against the reference that reads record by record."""

from __future__ import annotations

import json
import random
from datetime import UTC, datetime, timedelta

import numpy as np
import pyarrow as pa
import pytest

from surecount.engine.decoding import verdicts
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.fields import strict_json, tokens
from surecount.engine.fields.envelopes import Envelopes
from surecount.engine.fields.reasons import RejectedError
from surecount.engine.fields.record_batches import read_batch, read_records, split
from surecount.model import config
from tests.support import checked_records
from tests.support.examples import few_cases, full_suite_only
from tests.support.records import BAD, FINE, NO_TIMES, NOW, SPEC, record
from tests.support.scanner import CLASSES, KafkaRecord, Scanner

pytestmark = pytest.mark.skipif(not CLASSES.exists(), reason="needs the jars: run `make setup`")


@pytest.fixture(scope="module")
def scanner():
    with Scanner() as running:
        yield running


def outcomes(spec, batch):
    """For each record: its reason and detail, or its time, or its time and the keys and sums of each aggregate."""
    columns, rejected = Decoder(spec)(batch)
    found = {one.row: (one.reason, one.detail) for one in rejected}
    found |= {row: ("filtered", ms) for row, ms in zip(columns.filtered_rows, columns.filtered_ms, strict=True)}
    lists = {name: column.to_pylist() for name, column in columns.fields.items()}
    for at, row in enumerate(columns.rows):
        wanting = [one for one in spec.aggregates if one.name not in columns.wanted or columns.wanted[one.name][at]]
        values = {one.name: [lists[field.column][at] for field in (*one.key, *one.sums)] for one in wanting}
        found[row] = ("accepted", columns.time_ms[at], values, [lists[field.column][at] for field in spec.event_id])
    assert len(found) == len(rejected) + len(columns.rows) + len(columns.filtered_rows)
    return [found[row] for row in range(len(batch.values))]


def compared(scanner, spec, records, monkeypatch=None):
    """Return the outcomes, which must be the same both ways. With ``monkeypatch``, only rejects may be read alone."""
    read = read_records(*read_batch(scanner.batch(spec, records)).columns)
    zeros = np.zeros(len(records), np.int64)
    envelopes = Envelopes(read.keys, read.headers, ["in"], zeros, zeros + 3)
    whole = pa.array([one.value for one in records], pa.binary())
    expected = outcomes(spec, Batch(whole, read.kafka_ms, envelopes=envelopes))
    alone, verdict = [], verdicts.verdict
    if monkeypatch:
        monkeypatch.setattr(verdicts, "verdict", lambda *arguments: alone.append(verdict(*arguments)) or alone[-1])
    found = outcomes(spec, Batch(read.values, read.kafka_ms, read.size, read.tokens, envelopes))
    for sent, fast, reference in zip(records, found, expected, strict=True):
        assert fast == reference, sent
    assert not alone
    return found


def spec_of(source=None, *aggregates):
    tables = [{"name": f"a{n}", "key": [], "window": "1 d", **one} for n, one in enumerate(aggregates or [{}])]
    return config.parse({"name": "t", "source": {"topics": ["in"], **(source or {})}, "aggregate": tables}, "t").spec()


def share(found, kind="accepted"):
    return sum(one[0] == kind for one in found) / len(found)


@full_suite_only
def test_known_records_keep_their_verdicts(scanner):
    values = [value for value, *_ in (*BAD.values(), *FINE.values())]
    found = compared(scanner, SPEC, [KafkaRecord(value, ms) for ms in (NOW, *NO_TIMES) for value in values])
    assert [one[0] for one in found[: len(values)]] == [reason for _, reason in BAD.values()] + ["accepted"] * len(FINE)
    checked = [*checked_records.FINE.values(), *(value for value, _ in checked_records.BAD.values())]
    assert 0 < share(compared(scanner, checked_records.SPEC, [KafkaRecord(value, NOW) for value in checked])) < 1


PIECES = [
    *(b'"', b"\\", b"\\u", b"\\ud83d", b"\\ude00", b"\\ud83d\\ude00", b"\\u0061", b"\\u00e9", b"\\u20AC"),
    *(b"\\n", b"\\x", b"e", b"E", b"0", b"\xef\xbb\xbf"),
    *(b"{", b"}", b"[", b"]", b",", b":", b" ", b"\n", b"\t", b"\x00", b"\x0c", b"\x7f", b"-", b"+", b"."),
    *(b"null", b"true", b"false", b"NaN", b"Infinity", b'"amount":1,', b'"\\u0061mount":1,', b'"id":1,', b'"shop":{},'),
    *("é".encode(), "€".encode(), "😀".encode(), b"\xc3", b"\xed\xa0\x80", b"\xc0\x80", b"\xf4\x90\x80\x80"),
    *(b'"x":' + b"[" * depth + b"]" * depth + b"," for depth in (198, 199, 200)),
]  # fmt: skip


@full_suite_only
@pytest.mark.parametrize("seed", range(3))
def test_the_scanner_accepts_exactly_what_the_strict_parser_accepts(scanner, seed):
    chance, values = random.Random(seed), []
    bases = [
        record(),
        record(x=["é\n", {"y": [1.5e3, None, True]}]),
        json.dumps(json.loads(record()), indent=1).encode(),
    ]
    for _ in range(6_000):
        value = chance.choice(bases)
        for _ in range(chance.choice([1, 1, 2, 3])):
            at = chance.choice([1, chance.randrange(len(value) + 1), chance.randrange(len(value) + 1)])
            piece = chance.choice([*PIECES, b"", chance.randbytes(1)])
            value = value[:at] + piece + value[at + chance.choice([0, 0, 1, 4, 999]) :] or b"{"
        values.append(value)
    records = [KafkaRecord(value, NOW) for value in values]
    scanned = read_records(*read_batch(scanner.batch(SPEC, records)).columns).tokens
    for value, is_read in zip(values, scanned.are_read, strict=True):
        try:
            strict_json.parse(value, SPEC)
        except RejectedError:
            assert not is_read, value
        else:
            assert is_read, value
    assert share(compared(scanner, SPEC, records)) > 0.02


def number(chance):
    def digits():
        return "".join(chance.choices("0123456789" if chance.random() < 0.5 else "059", k=chance.choice(LENGTHS)))

    text = chance.choice(["", "", "-"]) + (digits().lstrip("0") or "0")
    text += chance.choice(["", "." + digits(), "." + digits()[:2] + "5"])
    return text + chance.choice(["", "", "", f"e{chance.randint(-40, 40)}", f"E+{chance.randint(0, 400):02}", "e-330"])


LENGTHS = [1, 1, 2, 2, 3, 5, 9, 17, 18, 19, 20, 36, 37, 38, 39]
ODD = [
    *("null", "true", "false", "[]", "{}", '""', '" 1"', '"+1"', '".5"', '"5."', '"007"', '"TRUE"', '"false"', '"x"'),
    *('"-0"', "-0.0", "1e999999", "0e99999999999999999999", "1e-99999999999999999999", '"1e"', '"١"', '"NaN"', '"0x1"'),
    *(str(edge + by) for edge in (2**63, -(2**63), 10**38, 2**64) for by in (-1, 0)),
    *("9" * 38 + ".5", "9" * 36 + ".995", "18446744073709551615.5", "-18446744073709551616.0", "0.005", "-0.5e-2"),
    "-0",
]  # fmt: skip
SUMS = [
    {"type": "int"}, {"type": "float"},
    *({"type": "decimal", "scale": scale} for scale in (0, 2, 18, 38)),
    *({"type": "decimal", "scale": scale, "round": mode} for scale in (0, 2, 20) for mode in ("half-even", "half-up")),
]  # fmt: skip


@few_cases(1)
@pytest.mark.parametrize("lenient", [False, True])
@pytest.mark.parametrize(
    "aggregate",
    [
        *({"sum": [{"field": "v", "optional": True, **total}]} for total in SUMS),
        *({"key": [{"field": "v", "type": kind}]} for kind in ("string", "int", "bool")),
    ],
    ids=str,
)
def test_each_spelling_of_each_type(scanner, aggregate, lenient):
    chance = random.Random(str(aggregate))
    texts = [*ODD, *(chance.choice(["%s", "%s", '"%s"']) % number(chance) for _ in range(1_200))]
    records = [KafkaRecord(b'{"v":%b}' % text.encode(), NOW) for text in texts]
    spec = spec_of({"lenient": lenient}, aggregate)
    assert share(compared(scanner, spec, records)) > 0
    compared(scanner, spec, [one for one in records if len(one.value) < 16])  # a batch without wide numbers


def time_text(chance, layout):
    day = chance.choice(
        ["2026-03-29", "2025-10-26", "2024-02-29", "1970-01-01", "1969-12-31", "2011-12-30", "2025-12-31"]
    )
    moment = datetime.fromisoformat(day) + timedelta(seconds=chance.uniform(0, chance.choice([14_400, 86_400])))
    offset = chance.choice(
        ["Z", "z", "+05:30", "-0330", "+05", "-00:00", "+23:59", "+24:00", "", "", " UTC", " +01:00"]
    )
    if layout is None:
        tail = chance.choice([":%S", ":%S", ":%S.%f", ":%S.%f123456", ":%S.5", ":%S,25", ""])
        layout = chance.choice([f"%Y-%m-%d{chance.choice('TTTt ')}%H:%M{tail}%z"] * 9 + ["%Y-%m-%d"])
    if "%.f" in layout:
        layout = layout.replace("%.f", chance.choice(["", ".%f", ".5"]))
        layout = layout.replace("%Z", chance.choice(["CET", "CEST", "cest", "EDT"]))
    text = moment.replace(tzinfo=UTC).strftime(layout.replace("%z", offset))
    text = chance.choice([text] * 5 + [text.upper(), text.replace(" 0", "  ").replace("/0", "/")])
    if chance.random() < 0.3:
        at = chance.randrange(len(text))
        text = text[:at] + chance.choice([*"0123456789:-+ .TZé\0", ""]) + text[at + chance.choice([0, 1, 1, 99]) :]
    return text


@full_suite_only
@pytest.mark.parametrize(
    "time",
    [
        {"unit": "rfc3339"},
        {"unit": "iso8601"},
        *({"unit": "iso8601", "zone": zone} for zone in ("UTC", "Europe/Berlin", "Pacific/Apia")),
        {"format": "%d/%b/%Y:%H:%M:%S %z"},
        {"format": "%Y%m%d%H%M%S%f", "zone": "Europe/Berlin"},
        {"format": "%A, %B %d, %y %I:%M %p %Z"},
        {"format": "%Y-%m-%d %H:%M:%S%.f %Z", "zone": "Europe/Berlin"},
        {"format": "%Y-%m-%d %H:%M:%S%.f %Z%z"},
        {"format": "%Y年%j %a 100%% %H.%f%z"},
        {"format": "%m/%d/%Y", "zone": "America/Santiago"},
    ],
    ids=str,
)
def test_times_as_texts_are_read_by_columns(scanner, time, monkeypatch):
    chance = random.Random(str(time))
    texts = [time_text(chance, time.get("format")) for _ in range(3_000)]
    records = [KafkaRecord(json.dumps({"t": text}).encode(), chance.choice([NOW + 10**10, -1])) for text in texts]
    assert 0.1 < share(compared(scanner, spec_of({"event_time": {"field": "t", **time}}), records, monkeypatch)) < 1


@few_cases(1)
@pytest.mark.parametrize("lenient", [False, True])
@pytest.mark.parametrize("unit", ["s", "ms", "us", "ns"])
def test_epoch_times_in_any_unit_and_spelling(scanner, unit, lenient):
    chance, records = random.Random(unit), []
    for _ in range(1_500):
        seconds = chance.choice([NOW // 1000, NOW // 1000 - 10**9, 5, 0, -1, 253_370_764_799]) - chance.randrange(2)
        text = str(seconds * chance.choice([1, 10**3, 10**6, 10**9])) + chance.choice(["", "", ".9996", "e0"])
        text = chance.choice([text, text, f'"{text}"', chance.choice(ODD)])
        records.append(KafkaRecord(b'{"t":%b}' % text.encode(), chance.choice([NOW, NOW, *NO_TIMES])))
    spec = spec_of({"lenient": lenient, "event_time": {"field": "t", "unit": unit}})
    assert share(compared(scanner, spec, records)) > 0.01


@full_suite_only
@pytest.mark.parametrize("lenient", [False, True])
def test_filters_checks_paths_and_envelopes(scanner, lenient, monkeypatch):
    source = {
        "lenient": lenient,
        "event_time": {"field": "ts"},
        "event_id": ["id", {"kafka": "partition"}],
        "where": [{"field": "env", "not_one_of": ["test"]}, {"field": "drop", "exists": False}],
        "check": [
            {"field": "note", "prefix": "é", "required": False},
            {"field": "on", "equals": True, "optional": True},
        ],
    }
    first = {
        "where": [{"field": "type", "equals": "a"}, {"field": "data", "exists": True}],
        "key": [{"kafka": "key", "optional": True}, {"header": "n", "type": "int"}, {"kafka": "topic"}],
        "sum": [{"path": ["data", "items", 1, "p.q"], "optional": True}],
    }
    second = {
        "where": [{"field": "level", "min": 2, "max": 3.5}],
        "key": [{"field": "data.k", "type": "bool", "optional": True}],
    }
    items = [[], [1], [0, None], [0, {"p.q": 7}], [0, {"p.q": "8"}, 1], [0, 5], {}, None]
    members = {
        "ts": [NOW] * 9 + ["x", NOW * 9], "id": ["e"] * 9 + [5], "env": ["prod"] * 5 + ["test", None, 1],
        "drop": [None] * 9 + [False, {}], "type": ["a", "a", "b", 1], "level": [1, 2, 3.5, 3.6, "2", None],
        "note": ["éa"] * 9 + ["a", None], "on": [True] * 9 + [False],
        "data": [None, "text", *({"items": one, "k": k} for one in items for k in (True, "false", None))],
    }  # fmt: skip
    chance, records = random.Random(lenient), []
    for _ in range(4_000):
        document = {name: chance.choice(values) for name, values in members.items() if chance.random() < 0.93}
        value = json.dumps(dict(chance.sample([*document.items()], len(document))), indent=chance.choice([None, 1]))
        headers = [(chance.choice("nnnm"), chance.choice([b"1", b"-2", b"3", b"x", None, b"\xff"])) for _ in range(2)]
        key = chance.choice([b"k", b"", None, "é".encode(), b"\xc3"])
        records.append(KafkaRecord(chance.choice(["", "", "\ufeff"]).encode() + value.encode(), NOW, key, (*headers,)))
    spec = spec_of(source, first, second)
    assert compared(scanner, spec, [KafkaRecord(None, NOW)]) == [("filtered", -1)]
    found = compared(scanner, spec, records, monkeypatch)
    assert min(share(found, kind) for kind in ("accepted", "filtered", "mistyped_field")) > 0.02


def test_a_batch_that_is_split_into_single_records_keeps_their_tokens(scanner):
    values = [record(), None, b"x", record(customer="é" * 40), record(amount=10**20)]
    batch = read_batch(scanner.batch(SPEC, [KafkaRecord(value, NOW) for value in values]))
    whole, nodes = read_records(*batch.columns).tokens, tokens.nodes_of(SPEC)
    for row, single in enumerate(split(batch.columns)):
        alone = read_records(*(pa.array([column], pa.binary()) for column in single.columns)).tokens
        assert alone.are_read[0] == whole.are_read[row] == (row not in (1, 2))
        assert not alone.are_read[0] or alone.document(nodes, 0) == whole.document(nodes, row)
