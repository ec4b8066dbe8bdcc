"""Files as people have them: each form gives the same records, or is refused with its cause."""

from __future__ import annotations

import bz2
import csv
import gzip
import io
import json
import lzma
import os
import tracemalloc
from datetime import UTC, date, datetime
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
import zstandard
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.errors import SurecountError
from surecount.feed.send import documents, tables, text_lines, unpack
from surecount.feed.send.forms import Expected
from surecount.feed.send.lines import Input, Position, opened
from surecount.feed.send.reading import LONGEST, Reading
from surecount.feed.send.sources import checked
from tests.support.examples import examples, few_cases, full_suite_only

TS = Expected(field=("ts",))
ROWS = [{"ts": "2024-03-01 10:00:00", "k": "Zoë", "v": "1.10"}, {"ts": "2024-03-02 11:00:00", "k": "b", "v": None}]
CSV = "ts,k,v\n2024-03-01 10:00:00,Zoë,1.10\n2024-03-02 11:00:00,b,\n"
HEADER, FIRST, SECOND = CSV.splitlines(keepends=True)
JSONL = "".join(json.dumps(row, ensure_ascii=False) + "\n" for row in ROWS)


def parquet(table):
    file = io.BytesIO()
    pq.write_table(table, file)
    return file.getvalue()


@pytest.fixture
def lines(tmp_path):
    def read(content, name="input", expected=TS, **options):
        path = tmp_path / name
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        with opened(path) as raw, checked(raw, Reading(**options), expected) as source:
            return [line for line in source.input.lines(LONGEST) if line and line.strip()]

    return read


@pytest.fixture
def records(lines):
    return lambda *arguments, **options: [json.loads(line) for line in lines(*arguments, **options)]


TEXTS = {
    "lines": JSONL,
    "lines with CR": JSONL.replace("\n", "\r"),
    "objects in one line": JSONL.replace("\n", ""),
    "array": json.dumps(ROWS),
    "indented array": json.dumps(ROWS, indent=2).replace("\n", "\r\n"),
    "an element a line": "[\n" + ",\n".join(JSONL.splitlines()) + "\n]\n",
    "indented objects": "".join(json.dumps(row, indent=1) + "\n" for row in ROWS),
    "document": json.dumps({"meta": {"n": 2}, "box": [1, 2], "data": {"rows": ROWS}}) + "\n",
    "commas": CSV,
    "semicolons": CSV.replace(",", ";"),
    "tabs": CSV.replace(",", "\t"),
    "CRLF": CSV.replace("\n", "\r\n"),
    "CR": CSV.replace("\n", "\r"),
    "no last line end": CSV.rstrip(),
    "blanks after commas": CSV.replace(",", ", "),
    "a comma at each end": CSV.replace("\n", ",\n"),
    "title": "Usage of March\n\n" + CSV,
    "padded title": "Usage,,\nAccount:,17,\n,,\n" + CSV,
    "title as wide as the table": "Usage, March, final\n\n" + CSV,
    "comment": "# usage, March, final\n" + CSV,
    "title with another delimiter": "Usage, March\n" + CSV.replace(",", ";"),
    "stated delimiter": "sep=;\n" + CSV.replace(",", ";"),
    "empty rows": f"\n{HEADER}\n{FIRST},,\n  \n{SECOND},,\n",
    "joined files": f"{HEADER}{FIRST}\ufeff{HEADER}{SECOND}",
    "bare NULL": '"ts","k","v"\n"2024-03-01 10:00:00","Zoë",1.10\n"2024-03-02 11:00:00","b",NULL\n',
}
PACKINGS = {
    "gzip": gzip.compress,
    "gzip members": lambda data: gzip.compress(data[:9]) + gzip.compress(data[9:]),
    "zstd frames": lambda data: zstandard.compress(data[:9]) + zstandard.compress(data[9:]),
    "bzip2": bz2.compress,
    "xz": lzma.compress,
}


@few_cases(6)
@pytest.mark.parametrize("form", TEXTS)
def test_each_form_gives_the_same_records_in_each_encoding(records, form):
    for encoding in ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"):
        marked = f"\ufeff{TEXTS[form]}".encode(encoding)
        assert records(marked) == records(marked, encoding="cp1252") == ROWS, encoding
        assert records(TEXTS[form].encode(encoding), encoding=encoding) == ROWS, encoding
    assert records(TEXTS[form]) == ROWS


@few_cases(24)
@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be", "cp1252"])
@pytest.mark.parametrize("form", sorted(TEXTS.keys() - {"joined files"}))
def test_another_encoding_without_a_mark_is_refused_until_it_is_named(records, form, encoding):
    content = TEXTS[form].replace("\\u00eb", "ë").encode(encoding)
    with pytest.raises(SurecountError) as refused:
        records(content)
    assert "--encoding" in refused.value.hint and refused.value.exit_code == 2
    assert records(content, encoding=encoding) == ROWS


@pytest.mark.parametrize(
    "options", [{"format": "lines"}, {"expected": Expected(has_decode=True)}, {"encoding": "utf-16"}]
)
def test_no_option_sends_utf_16_of_an_unknown_byte_order(lines, options):
    with pytest.raises(SurecountError, match="without a byte order mark"):
        lines(JSONL.encode("utf-16-le"), **options)


@pytest.mark.parametrize("encoding", ["utf-16-le", "cp1252"])
def test_a_stream_in_another_encoding_is_refused_before_it_ends(encoding):
    reader, writer = os.pipe()
    os.write(writer, JSONL.encode(encoding))
    with pytest.raises(SurecountError, match=r"^standard input: ") as refused:
        checked(Input("standard input", reader, None), Reading(), TS).__enter__()
    assert "--encoding" in refused.value.hint
    os.close(reader)
    os.close(writer)


@pytest.mark.parametrize(
    ("content", "options"),
    [
        (JSONL.encode() + JSONL.encode("cp1252"), {}),
        (b'{"k":"a"}\n{"k":"Zo\xc3\n\xff\n', {}),
        (JSONL.encode("cp1252"), {"encoding": "utf-8"}),
        (JSONL.encode("cp1252"), {"format": "lines"}),
        (JSONL.encode("cp1252"), {"expected": Expected(has_decode=True)}),
    ],
)
def test_broken_lines_and_lines_that_are_wanted_as_they_are_keep_their_bytes(lines, content, options):
    assert lines(content, **options) == content.splitlines(keepends=True)


def test_a_position_of_0_5_0_in_utf_16_without_a_mark_continues_at_the_same_record(tmp_path):
    known = Position.parse(
        51,
        '{"line": 1, "head": 51, "blake2b": "80c99fbd31c041b9244abfd3848d5763", "version": 2, "converted_from": "csv"}',
    )
    path = tmp_path / "input"
    path.write_bytes(CSV.encode("utf-16-le"))
    with opened(path) as raw, checked(raw, Reading(encoding="utf-16-le"), TS) as source:
        assert source.converted_from == known.converted_from
        source.input.skip_to(known, 0)
        assert [json.loads(line) for line in source.input.lines(LONGEST) if line] == ROWS[1:]


@pytest.mark.parametrize("packing", PACKINGS)
def test_compressed_files_are_read_and_truncated_ones_refused(records, packing):
    for content in (JSONL.encode(), CSV.encode("utf-16"), parquet(pa.Table.from_pylist(ROWS))):
        packed = PACKINGS[packing](content)
        assert records(packed) == ROWS
        with pytest.raises(SurecountError, match="damaged or incomplete"):
            records(packed[:-5])


@pytest.mark.parametrize(
    ("content", "options", "wanted"),
    [
        (FIRST + SECOND, {"columns": ("ts", "k", "v")}, ROWS),
        (CSV, {"columns": ("ts", "k", "v")}, ROWS),
        (CSV.replace("b,", 'b,"NA"'), {"nulls": ("NA", "-")}, ROWS),
        (CSV.encode("cp1252"), {"encoding": "cp1252"}, ROWS),
        (CSV.replace(",", "^"), {"delimiter": "^"}, ROWS),
        (json.dumps({"a": ROWS, "b": ROWS[:1]}), {"each": "a"}, ROWS),
        ("".join(json.dumps({"p": {"a": [row]}}) + "\n" for row in ROWS), {"each": "p.a"}, ROWS),
        ("a;b;c\n-1.234,50;1.234;10.100.100.100\n", {"decimal_comma": True},
         [{"a": "-1234.50", "b": "1234", "c": "10.100.100.100"}]),
        ("a;b\n1\xa0500;2,5\n", {"decimal_comma": True}, [{"a": "1500", "b": "2.5"}]),
        # NULL and NA are texts, unless the file's quotes tell them from texts.
        ("a,b\nNA,NULL\n", {}, [{"a": "NA", "b": "NULL"}]),
        ('"a","b"\nDE,1\nNA,2\n', {}, [{"a": "DE", "b": "1"}, {"a": "NA", "b": "2"}]),
        ('"a","b","c"\n"NULL","x"",NULL\ny",NULL\n', {}, [{"a": "NULL", "b": 'x",NULL\ny', "c": None}]),
        (',a,b\n0,x,y\n', {}, [{"column_1": "0", "a": "x", "b": "y"}]),
        ('a\tb\n"x" y\t1\nz\t2\n', {}, [{"a": '"x" y', "b": "1"}, {"a": "z", "b": "2"}]),
        ("k;v\nAcme, Inc.;1\nZeta, Ltd.;2\n", {}, [{"k": "Acme, Inc.", "v": "1"}, {"k": "Zeta, Ltd.", "v": "2"}]),
        ("ts\n1\n2\n", {"name": "one.csv.gz"}, [{"ts": "1"}, {"ts": "2"}]),
        ("k,v\nShell,1\nTotal,2\n", {}, [{"k": "Shell", "v": "1"}, {"k": "Total", "v": "2"}]),
        (HEADER, {"name": "empty.csv"}, []),
        ("", {}, []),
        ("[]", {}, []),
        ('{"ts":1,"items":[{"n":2}]}\n', {}, [{"ts": 1, "items": [{"n": 2}]}]),
    ],
)  # fmt: skip
def test_options_and_special_files(records, content, options, wanted):
    assert records(content, **options) == wanted


@few_cases(1)
@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (CSV + "2024-03-03 11:00:00,c", "line 4 has 2 cells, but the table has 3 columns"),
        (CSV + FIRST * 40_000 + "x,a,b,c\n", "line 40,004 has 4 cells"),
        (CSV + FIRST + 'x,"a,1\n' + FIRST, "line 5 has a quote"),
        (CSV + "Total,,1.10\n", "line 4 may have totals"),
        (FIRST + SECOND, "no header: line 1"),
        ("a,b,a\n1,2,3\n", "names two columns 'a'"),
        ("a,b;c\n1,2;3\n", "at commas or at semicolons"),
        (CSV.encode("cp1252"), "line 2 is not UTF-8: it has the byte 0xeb"),
        (CSV.encode("utf-16")[:-1], "is not UTF-16"),
        (json.dumps(ROWS)[:-1], "ends too early"),
        (json.dumps(ROWS, indent=1)[:-2] + ",\n]", "line 12, column 1 is not valid JSON"),
        ("[\n" + JSONL.replace("\n", ",\n", 1), "ends too early"),
        ("[1, 2]", "none of its 2 JSON values is an object"),
        ("[" * 100_000, "nested too deeply"),
        (json.dumps({"a": ROWS, "b": ROWS}), "several arrays of objects: a, b"),
        ("// exported\n" + json.dumps({"a": ROWS}), "line 1, column 1 is not valid JSON"),
        ('127.0.0.1 - - [01/Mar/2024:10:00:00 +0000] "GET / HTTP/1.1" 200 5\n' * 3, "not JSON, CSV or Parquet"),
        (b"PK\x03\x04\x14\x00", "a zip archive or a spreadsheet"),
        (parquet(pa.Table.from_pylist(ROWS))[:-9], "cannot be read as Parquet"),
    ],
    ids=lambda value: value if isinstance(value, str) and len(value) < 60 else "",
)
def test_a_refusal_names_its_cause_before_any_line_is_given(tmp_path, content, cause):
    path = tmp_path / "input"
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    with opened(path) as raw, pytest.raises(SurecountError) as refused:
        checked(raw, Reading(), TS).__enter__()
    assert refused.value.message.startswith(f"{path}: ") and cause in refused.value.message
    assert refused.value.hint and refused.value.exit_code == (1 if "totals" in cause else 2)


def test_a_wrong_each_names_the_arrays(records):
    with pytest.raises(SurecountError, match=r"no such array\n.*its arrays: box, data\.rows"):
        records(TEXTS["document"], each="rows")


@pytest.mark.parametrize("broken", [b"no json\n", b'{"ts":\n', b"[1,2]\n", b"[INFO] start\n", b"a,b\n", b"\xff\n"])
def test_json_lines_with_broken_ones_go_as_they_are(lines, broken):
    good = JSONL.encode().splitlines(keepends=True)
    for content in ([broken, *good], [*good, broken]):
        assert lines(b"".join(content)) == content


def test_lines_for_a_decode_function_go_as_they_are(lines):
    wanted, own = CSV.encode().splitlines(keepends=True), Expected(has_decode=True)
    assert lines(CSV, "orders.csv", own) == lines(gzip.compress(CSV.encode()), "orders.csv.gz", own) == wanted
    assert lines(CSV, format="lines") == wanted


def test_numbers_keep_their_digits(lines):
    record = '{"a":0.1000000000000000055511151231257827,"b":123456789012345678901234567890,"c":1.10,"d":1e400}'
    assert lines(f"[{record}]") == lines("[" + record.replace(",", ",\n  ") + "]") == [record.encode() + b"\n"]


def test_the_types_of_parquet(lines):
    moment = datetime(2024, 3, 1, 10, tzinfo=UTC)
    columns = {
        "decimal": pa.array([Decimal("12345678901234567890.10"), None]),
        "u64": pa.array([2**64 - 1, None], pa.uint64()),
        "f32": pa.array([0.1, float("nan")], pa.float32()),
        "zoned": pa.array([moment, None], pa.timestamp("ms", "Asia/Tokyo")),
        "local": pa.array([1709287200_000000001, None], pa.timestamp("ns")),
        "day": pa.array([date(2024, 3, 1), None]),
        "bytes": pa.array([b"a", b"\xff"]),
        "coded": pa.array(["x", None]).dictionary_encode(),
        "nested": pa.array([{"a": [Decimal("1.50"), None], "b": True}, None]),
        "map": pa.array([[("k", 1)], None], pa.map_(pa.string(), pa.int8())),
    }
    first, second = lines(parquet(pa.table(columns)))
    assert first == (
        b'{"decimal":12345678901234567890.10,"u64":18446744073709551615,"f32":0.1,"zoned":"2024-03-01T10:00:00.000Z",'
        b'"local":"2024-03-01T10:00:00.000000001","day":"2024-03-01","bytes":"a","coded":"x",'
        b'"nested":{"a":[1.50,null],"b":true},"map":{"k":1}}\n'
    )
    assert json.loads(second) == {**dict.fromkeys(columns), "f32": "NaN", "bytes": "/w=="}


VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=3), inner, max_size=3),
    max_leaves=6,
)


def in_blocks(text, size):
    return [text[at : at + size] for at in range(0, len(text), size)]


@settings(max_examples=examples(200), deadline=None, derandomize=True)
@given(values=st.lists(VALUES, max_size=4), other=VALUES, indent=st.sampled_from([None, 0, 2]), size=st.integers(1, 9))
def test_an_array_is_split_wherever_its_blocks_end(values, other, indent, size):
    values = [{}, *values]
    text = json.dumps({"before": other, "rows": values, "after": other}, indent=indent, ensure_ascii=bool(size % 2))
    found = list(documents.lines(in_blocks(text, size), "rows"))
    assert [json.loads(line) for line in found] == values
    assert all(line.count(b"\n") == 1 for line in found)


@settings(max_examples=examples(200), deadline=None, derandomize=True)
@given(
    rows=st.lists(st.lists(st.text('a1,;\t"\n\r é\u2028', min_size=1, max_size=4), min_size=2, max_size=2), max_size=5),
    delimiter=st.sampled_from(",;\t"),
    block=st.integers(1, 9),
)
def test_a_table_gives_the_cells_that_were_written(tmp_path_factory, rows, delimiter, block):
    written = [["2024-03-01", *row] for row in rows]
    path = tmp_path_factory.getbasetemp() / "written.csv"
    with path.open("w", newline="", encoding="utf-8") as file:
        csv.writer(file, delimiter=delimiter).writerows([["ts", "k", "v"], *written])
    with pytest.MonkeyPatch.context() as patch, opened(path) as raw:
        patch.setattr(unpack, "_BLOCK", 4 + block)
        with checked(raw, Reading(), TS) as source:
            assert [[*json.loads(line).values()] for line in source.input.lines(LONGEST) if line] == written


@full_suite_only
def test_a_converted_file_is_resumed_from_every_position_and_only_with_its_options(tmp_path):
    path = tmp_path / "input.csv.gz"
    content = f"Title\n{HEADER}{FIRST * 2_000}\n{SECOND.rstrip()}NA\n{FIRST}"
    path.write_bytes(gzip.compress(content.encode()))

    def rest(known, **options):
        with opened(path) as raw, checked(raw, Reading(**options), TS) as source:
            assert source.input.skip_to(Position.parse(known.byte, known.metadata), 0) == known
            return list(filter(None, source.input.lines(LONGEST)))

    start = Position(converted_from="csv")
    whole = rest(start)
    assert len(whole) == 2_003
    for count in (1, 1_500, 2_001, 2_002, 2_003):
        assert rest(start.after(whole[:count])) == whole[count:]
    with pytest.raises(SurecountError, match="is a different input"):
        rest(start.after(whole[:2_002]), nulls=("b",))
    path.write_bytes(gzip.compress((content + FIRST).encode()))
    assert rest(start.after(whole)) == whole[:1]


def test_positions_have_a_version():
    released = '{"line": 2, "head": 8, "blake2b": "f71d668fb51f4a7d2bf58c5f080db5f5"}'
    assert Position.parse(8, released).converted_from is None
    assert Position.parse(8, Position.parse(8, released).metadata) == Position.parse(8, released)
    with pytest.raises(SurecountError, match="a newer version"):
        Position.parse(8, released.replace("{", '{"version": 5, '))


@pytest.mark.parametrize("form", ["lines", "document", "title", "indented array"])
def test_standard_input_is_read_like_a_file(form):
    read, write = os.pipe()
    with open(read, "rb") as reader, open(write, "wb", buffering=0) as writer:  # noqa: PTH123
        writer.write(TEXTS[form].encode())
        if form != "lines":  # only lines are sent before the input ends
            writer.close()
        with checked(Input("pipe", reader.fileno(), None), Reading(), TS) as source:
            found = filter(None, source.input.lines(LONGEST))
            assert [json.loads(next(found)) for _ in ROWS] == ROWS


@full_suite_only
@pytest.mark.parametrize("start", ['{"ts":1}\n{"a":"', '[{"a":"', 'a,b\n1,2\n1,2\n1,"', "a,b\n1,2\n1,2\n1,"])
def test_a_record_without_an_end_is_refused_early(lines, monkeypatch, start):
    for module in (unpack, documents, tables, text_lines):
        monkeypatch.setattr(module, "LONGEST", 2 << 20)
    # 8 GiB, which would take minutes to read.
    content = gzip.compress(start.encode()) + gzip.compress(b"x" * (8 << 20)) * 1_024
    with pytest.raises(SurecountError, match="is longer than"):
        lines(content)


@pytest.mark.release
@full_suite_only
@pytest.mark.parametrize("form", ["csv", "document"])
def test_memory_does_not_grow_with_the_file(tmp_path, form):
    row = ("x" * 2_000, "1")
    start, item, end = (
        ("k,v\n", ",".join(row) + "\n", "") if form == "csv" else ('{"rows":[', json.dumps(dict([row])) + ",", "{}]}")
    )
    path = tmp_path / "large"
    path.write_bytes(
        gzip.compress(start.encode()) + gzip.compress(item.encode() * 1_000) * 50 + gzip.compress(end.encode())
    )
    tracemalloc.start()
    try:
        with opened(path) as raw, checked(raw, Reading(), TS) as source:
            assert source.input.size > 100_000_000
        assert tracemalloc.get_traced_memory()[1] < 20_000_000
    finally:
        tracemalloc.stop()
