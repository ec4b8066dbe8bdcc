"""Files are converted once and by columns, to the very bytes that single rows give: ``send`` knows a file by them."""

import csv
import gzip
import io
import random
import struct
import tempfile
from datetime import date, datetime
from decimal import Decimal
from types import SimpleNamespace

import orjson
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from surecount.errors import SurecountError
from surecount.feed.send import converted_copy, parquet, table_blocks, table_columns, tables, unpack
from surecount.feed.send.forms import Expected, detected
from surecount.feed.send.lines import opened
from surecount.feed.send.reading import LONGEST, Reading
from surecount.feed.send.sources import checked
from tests.support.examples import examples, few_cases, full_suite_only

TEXTS = [
    "ada",
    "Zoë 北京",
    "a,b;c",
    'say "hi"',
    "C:\\tmp",
    "two\nlines",
    "\x01\x7f\t",
    "",
    "NULL",
    " x ",
    "\ufeffa",
    "nil",
]
ODD_LINES = [
    "", "{0}{0}{0}", "day{0}k{0}n{0}price", "n{0}day{0}k{0}price", "since{0}who{0}balance{0}rate", "remark",
    '2024-03-01{0}"a"b{0}1{0}2', '2024-03-01{0}5" disk{0}1{0}2', '2024-03-01{0}"open{0}1{0}2',
    "2024-03-01{0}a\rb{0}1{0}2",
    "2024-03-01{0}Total{0}1{0}2", "2024-03-01{0}a{0}1", "2024-03-01{0}a{0}1{0}2{0}3", "2024-03-01{0}a{0}1{0}5 €",
    '"2024-03-01"{0}NULL{0}1{0}NA', "\ufeff2024-03-01{0}a{0}1{0}2", "2024-03-01 to 2024-03-02{0}a{0}nan{0}$1",
]  # fmt: skip
OPTIONS = [
    {}, {}, {}, {"nulls": ("nil", "1")}, {"decimal_comma": True}, {"comma_numbers": ("price",)}, {"short_rows": True},
    {"join": ("day", "k"), "first_date": "day"}, {"skip_lines": "150,170-172"}, {"trim": True}, {"numbers": ("none",)},
]  # fmt: skip


def drawn_table(chance):
    """A table of a few blocks, with some odd lines, and maybe its totals."""
    delimiter, end = chance.choice(",;\t"), chance.choice(["\n", "\r\n"])
    texts, padding = chance.sample(TEXTS, 3), chance.choice([[], [], [""]])
    prices = chance.choice([["1.5", "20", ""], ["1,5", "1.234,50"], ["x", "3"]])
    rows = [["day", "k", "n", "price"]]
    rows += (["2024-03-01", chance.choice(texts), chance.randint(1, 9_999), chance.choice(prices)] for _ in range(300))
    if chance.random() < 0.3:
        rows.append(["2024-03-31", chance.choice(["all", "Total"]), sum(row[2] for row in rows[1:]), ""])
    quoting, lines = chance.choice([csv.QUOTE_MINIMAL, csv.QUOTE_NONNUMERIC]), []
    for row in rows:
        csv.writer(text := io.StringIO(), delimiter=delimiter, quoting=quoting).writerow(row + padding)
        lines.append(text.getvalue().removesuffix("\r\n"))
    for odd in chance.sample(ODD_LINES, chance.choice([0, 1, 1, 2])):
        lines.insert(chance.randint(20, len(lines)), odd.format(delimiter))
    return end.join(lines) + chance.choice([end, ""])


def outcome(text, options):
    """The lines, the tally and the doubts of a table, or its error."""
    try:
        with detected(io.BytesIO(text.encode()), "a.csv", Reading(**options), Expected()) as form:
            return [*form.lines()], {**form.tally}, form.doubts
    except SurecountError as error:
        return str(error)


def test_a_table_gives_the_same_by_columns_as_row_by_row(monkeypatch):
    by_columns, add_ordinary = [], tables.Table.add_ordinary
    monkeypatch.setattr(
        tables.Table, "add_ordinary", lambda *given: by_columns.append(given[1]) or add_ordinary(*given)
    )
    for seed in range(count := examples(100)):
        chance = random.Random(seed)
        text, options = drawn_table(chance), chance.choice(OPTIONS)
        expected = outcome(text, options)
        with monkeypatch.context() as patch:
            patch.setattr(table_blocks, "_BLOCK_CHARACTERS", chance.randint(500, 3_000))
            patch.setattr(unpack, "_BLOCK", chance.randint(50, 500))
            assert outcome(text, options) == expected, f"seed {seed}"
    assert sum(by_columns) > 75 * count


def drawn_columns(chance, rows):
    def column(draw, kind=None):
        share_of_nulls = chance.choice([0, 0.3])
        return pa.array([None if chance.random() < share_of_nulls else draw() for _ in range(rows)], kind)

    def any_float():
        return struct.unpack("d", struct.pack("Q", chance.getrandbits(64) & ~(1 << 52)))[0]

    def any_time():
        return datetime(chance.choice([1, 1970, 2026, 9999]), 3, 1, microsecond=chance.choice([0, 5_000]))

    text = column(lambda: chance.choice(TEXTS), pa.string())
    return {
        'a "name"': text,
        "large": text.cast(pa.large_string()),
        "category": text.dictionary_encode(),
        "bytes": column(lambda: chance.randbytes(3), pa.binary()),
        "nothing": pa.nulls(rows, pa.string()),
        "int": column(lambda: chance.getrandbits(64), pa.uint64()),
        "bool": column(lambda: chance.random() < 0.5, pa.bool_()),
        "float": column(any_float, pa.float64()),
        "round": column(lambda: chance.choice([1.0, -0.0, 1e15, 1e16, 1e-5, 1e-7, 0.1]), pa.float64()),
        "infinite": column(lambda: chance.choice([1.5, float("nan"), float("inf")]), pa.float64()),
        "single": column(chance.random, pa.float32()),
        "money": column(lambda: Decimal(chance.randint(-999, 999)) / 100, pa.decimal128(9, 4)),
        "tiny": column(lambda: Decimal(chance.randint(-9, 9)).scaleb(-12), pa.decimal128(38, 12)),
        "local": column(any_time, pa.timestamp("ms")),
        "zoned": column(any_time, pa.timestamp("us", "Europe/Berlin")),
        "day": column(lambda: date(2026, 3, chance.randint(1, 31)), pa.date32()),
        "list": column(lambda: chance.sample(TEXTS, chance.randint(0, 2)), pa.list_(pa.string())),
        "map": column(lambda: [(chance.choice(TEXTS), 1)], pa.map_(pa.string(), pa.int8())),
        "struct": column(lambda: {"k": chance.choice([*TEXTS, None]), "in": chance.choice([None, {"n": 1.0}])}),
    }


@pytest.mark.parametrize("seed", range(5))
def test_parquet_gives_the_same_by_columns_as_row_by_row(monkeypatch, seed):
    monkeypatch.setattr(parquet, "_BATCH_ROWS", 7 + 30 * seed)
    table = pa.table(drawn_columns(random.Random(seed), 200))
    pq.write_table(table, file := io.BytesIO(), row_group_size=120)
    rows = parquet._objects(table.column_names, [column.chunk(0) for column in table.columns])
    assert b"".join(parquet.lines(file)).splitlines() == [*map(orjson.dumps, rows)]


def test_the_quick_check_of_quotes_accepts_only_rows_that_the_full_one_does(monkeypatch):
    layout, chance = SimpleNamespace(delimiter=",", has_quotes=True), random.Random(1)
    pieces = [b'"', b'""', b'"a"', b",", b"a", b"\n", b"\r\n", b"\r"]
    blocks = [b"".join(chance.choices(pieces, k=chance.randint(0, 8))) + b"\n" for _ in range(5_000)]
    accepted = [block for block in blocks if table_columns._has_simple_quotes(block, layout)]
    assert 500 < len(accepted) < 4_000

    monkeypatch.setattr(table_columns, "_has_simple_quotes", lambda *_: False)
    assert [table_columns._whole_rows(block, layout) for block in accepted] == accepted


@full_suite_only
def test_no_batch_of_parquet_brings_the_ids_of_the_batches_before_it(monkeypatch):
    sizes, batches = [], parquet._RowGroup._batches

    def measured(*given):
        for batch in batches(*given):
            sizes.append(batch.nbytes)
            yield batch

    monkeypatch.setattr(parquet._RowGroup, "_batches", measured)
    ids = [f"{number:036}" for number in range(100_000)]
    table = pa.table({"id": ids, "ids": [[]] * 300 + [[one] for one in ids[300:]]})
    pq.write_table(table, file := io.BytesIO(), dictionary_pagesize_limit=10_000)
    assert b"".join(parquet.lines(file)).count(b"\n") == len(ids)
    assert sum(sizes) < 1.2 * table.nbytes


def no_file():
    raise OSError("read-only file system")


@few_cases(1)
@pytest.mark.parametrize(
    ("module", "name", "value", "conversions"),
    [
        (converted_copy, "_BLOCK", 1_001, 1),
        (converted_copy, "_MOST_BYTES", 300_000, 3),
        (tempfile, "TemporaryFile", no_file, 3),
        (tempfile, "TemporaryFile", lambda: open("/dev/full", "r+b"), 3),  # noqa: PTH123, SIM115
    ],
)
def test_a_file_is_converted_once_if_its_lines_have_room(tmp_path, monkeypatch, module, name, value, conversions):
    passes, split = [], unpack.lines
    monkeypatch.setattr(unpack, "lines", lambda content: passes.append(1) or split(content))
    monkeypatch.setattr(module, name, value)
    lines = [b'{"n": %d}\n' % number for number in range(50_000)]
    (file := tmp_path / "a.jsonl.gz").write_bytes(gzip.compress(b"".join(lines), 1))
    with opened(file) as raw, checked(raw, Reading(), Expected()) as source:
        for _ in range(2):
            assert [*filter(None, source.from_start().lines(LONGEST))] == lines
    assert len(passes) == conversions
