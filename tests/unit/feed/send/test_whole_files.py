"""No row of a table, a Parquet file or an Avro file disappears or changes, and limits hold."""

import io
import json
import random
import re
import tracemalloc
import zlib
from datetime import datetime
from decimal import Decimal
from itertools import islice

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from fastavro import _write_py
from hypothesis import given
from hypothesis import strategies as st

from surecount.errors import SurecountError
from surecount.feed.send import formatted_numbers, parquet
from surecount.feed.send.forms import Expected, detected
from surecount.feed.send.reading import LONGEST, Reading
from surecount.model import config
from tests.support.examples import full_suite_only


def read(content, name="a.csv", **options):
    file = io.BytesIO(content.encode() if isinstance(content, str) else content)
    with detected(file, name, Reading(**options), Expected()) as form:
        return [json.loads(line, parse_float=Decimal) for line in form.lines() if line.strip()], form.tally


def warned(content, **options):
    """What `send` would refuse the table for, or warn of."""
    with detected(io.BytesIO(content.encode()), "a.csv", Reading(**options), Expected()) as form:
        assert [*form.lines()]
        return "\n".join([*form.doubts, *form.warnings])


@pytest.mark.parametrize("header", ["day,k,n,tax", "n,k,day", "day,n", '\ufeff"day","tax","k","n"'])
@pytest.mark.parametrize("before", [1, 300])
def test_a_joined_export_is_read_by_its_own_header(header, before):
    cells = {"day": "2024-04-01", "k": "b", "n": "7", "tax": "1"}
    row = ",".join(cells[name.strip('\ufeff"')] for name in header.split(","))
    rows, tally = read("Sales\nday,k,n\n" + "2024-03-01,a,10\n" * before + f"\n{header}\n{row}\n{row}\n")
    assert [one["n"] for one in rows] == ["10"] * before + ["7"] * 2
    assert tally == {"record": before + 2, "header": 2, "title": 1, "blank": 1}


def test_a_title_with_rows_and_a_renamed_column_get_warnings():
    two = "day,n\n2024-03-01,1\n2024-03-02,1\nwhen,who,amount\n2024-04-01,a,7\n"
    assert re.match(r"(?s)line 2 looks like a row.*--header-line 4", warned(two))
    assert read(two, header_line=4)[1] == {"record": 1, "header": 1, "title": 3, "blank": 0}
    renamed = "day,k,n\n2024-03-01,a,1\nday,k,sum\n2024-03-01,a,1\n"
    assert "line 3 is another header, with 'sum' and without 'n'" in warned(renamed)
    assert warned(renamed, skip_lines="3") == warned(two, header_line=4) == ""


@pytest.mark.parametrize(("header", "last"), [("k,n,n", "n_3"), ("k,n,", "column_3")])
def test_a_stated_header_may_have_repeated_and_empty_names(header, last):
    with pytest.raises(SurecountError, match="--header-line 1"):
        read(f"{header}\na,1,2\n")
    assert read(f"{header}\na,1,2\n", header_line=1)[0] == [{"k": "a", "n": "1", last: "2"}]


def test_short_rows_need_their_option_and_an_option_needs_its_column():
    with pytest.raises(SurecountError, match="--short-rows"):
        read("k,n,note\na,1\n")
    assert read("k,n,note\na,1\n", short_rows=True)[0] == [{"k": "a", "n": "1", "note": None}]
    with pytest.raises(SurecountError, match="it has no column 'm'"):
        read("k,n\na,1\n", numbers=("m",))


@given(
    st.decimals(0, 10**12, places=2),
    st.sampled_from([",.", ".,", " ,", "'.", "\u202f,"]),
    st.sampled_from(["{}", "${}", "{} €", "USD {}", "({})", "$ ({})", "(£{})", "{}-", "-R$ {}", "$-{}"]),
)
def test_a_formatted_number_keeps_its_value(number, marks, layout):
    text = layout.format(f"{number:,}".translate(str.maketrans(",.", marks)))
    assert Decimal(formatted_numbers.read(text, marks[1]).plain) == (-number if {*"(-"} & {*layout} else number)


@pytest.mark.parametrize("text", ["1,23", "0,500", "1.2.3", "(-1)", "--1", "$", "1$2", "12 kg", "5%", "-"])
def test_other_texts_are_no_numbers(text):
    assert formatted_numbers.read(text, ".") is None


def written(columns, **options):
    pq.write_table(pa.table(columns), file := io.BytesIO(), store_schema=False, write_statistics=False, **options)
    return file.getvalue()


@pytest.mark.parametrize("nest", [lambda one: one, lambda one: [{"at": one}]], ids=["flat", "nested"])
def test_int96_keeps_its_year(nest):
    times = {
        "9999-12-31T00:00:00.000000": datetime(9999, 12, 31),
        "2024-01-01T00:00:00.000000000": datetime(2024, 1, 1),
    }
    rows, _ = read(written({"k": ["a", None], "t": [*map(nest, times.values())]}, use_deprecated_int96_timestamps=True))
    assert rows == [{"k": k, "t": nest(text)} for k, text in zip(["a", None], times, strict=True)]


def test_the_checksum_of_a_page_is_checked():
    content = written({"k": ["customer"]}, write_page_checksum=True, compression="none")
    with pytest.raises(SurecountError, match="checksum"):
        read(content.replace(b"customer", b"costumer"))


@full_suite_only
def test_a_repeated_value_is_in_memory_once_and_a_long_row_is_refused():
    repeated = pa.DictionaryArray.from_arrays([0] * 2_000, ["a" * 100_000])
    file = io.BytesIO(written({"k": repeated}))
    tracemalloc.start()
    try:
        assert len([*islice(parquet.lines(file), 3)]) == 3
        assert tracemalloc.get_traced_memory()[1] < 10 << 20
    finally:
        tracemalloc.stop()
    for column in (["a" * (LONGEST + 1)], pa.ListArray.from_arrays([0, 2_000], repeated)):
        with pytest.raises(SurecountError, match="longer than 32 MiB"):
            read(written({"k": column}))


@pytest.mark.parametrize("codec", ["null", "deflate", "bzip2", "xz", "snappy", "zstandard"])
def test_an_avro_file_is_read_whole_or_refused(monkeypatch, codec):
    def write_block(encoder, block, _level):
        """fastavro needs other libraries for these codecs."""
        packed = pa.compress(block, "snappy" if codec == "snappy" else "zstd", asbytes=True)
        encoder.write_bytes(packed + zlib.crc32(block).to_bytes(4) * (codec == "snappy"))

    if codec in ("snappy", "zstandard"):
        monkeypatch.setitem(_write_py.BLOCK_WRITERS, codec, write_block)
    price = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
    fields = [{"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}}, {"name": "n", "type": price}]
    records = [{"at": 0, "n": Decimal(10**22 + number) / 100} for number in range(50)]
    _write_py.writer(file := io.BytesIO(), {"type": "record", "name": "R", "fields": fields}, records, codec, 100)
    assert read(file.getvalue())[0] == [{**one, "at": "1970-01-01T00:00:00Z"} for one in records]
    for size in (10, -1, -20):
        with pytest.raises(SurecountError, match="cannot be read as Avro"):
            read(file.getvalue()[:size])


@pytest.mark.parametrize(("name", "start"), [("p.toml", "x = "), ("p.json", "")])
def test_a_deep_pipeline_file_gets_an_error(tmp_path, name, start):
    (tmp_path / name).write_text(start + "[" * 20_000 + "]" * 20_000)
    with pytest.raises(SurecountError, match="nested too deeply"):
        config.load(tmp_path / name)


ROWS = "day,k,n\n" + "2024-03-01,a,1\n" * 60


@pytest.mark.parametrize(
    "content",
    [
        ROWS + "when,product,stock\n2024-03-01,b,500\n",
        ROWS + "\nproduct,stock,\nb,500,\n",
        "k,n\na,1\nK,stock\nb,500\n",
        "k,n\na,1\n\nproduct,stock\nb,500\n",
        "k,n\na,1\nproduct,stock\nb,500\n",
        "n\n1\nstock\n500\n",
    ],
    ids=["as wide", "narrower", "one shared name", "after a blank line", "one numeric column", "one column"],
)
def test_the_header_of_another_table_gets_a_warning(content):
    assert "looks like the header of another table" in warned(content)
    rest, row = re.findall(r"-lines ([\d-]+)", warned(content))
    assert read(content)[0][:-2] == read(content, skip_lines=rest)[0]
    assert warned(content, keep_lines=row) == warned(content, skip_lines=rest) == ""


def test_many_doubts_are_not_all_listed():
    assert warned(ROWS + "pending,zoe,tbd\n2024-03-01,a,1\n" * 30).count("looks like the header") == 10


@pytest.mark.parametrize("row", ["soon,a,many", "n/a,b,none", "soon,b,1", ",b,many", "x,b,x", "not a date,b,oops"])
def test_a_bad_row_is_no_header(row):
    assert read(f"{ROWS}{row}\n2024-03-01,b,1\n")[1]["record"] == 62
    assert warned(f"{ROWS}{row}\n2024-03-01,b,1\n") == ""


@pytest.mark.parametrize(
    "title",
    [
        "Account,Checking,EUR\nOpening balance,2024-03-01,100\nClosing balance,2024-03-31,107\n\n",
        "Meter\nFirst reading,2024-03-01,100\nLast reading,2024-03-31,107\n",
        "From,2024-03-01,00:00:00,\nTo,2024-03-31,23:59:59,\n\n",
        "Name,Ada\nAccount Number,17\nMeter,5\nStart Date,03/01/2024\nEnd Date,03/31/2024\n",
        "Naam,Ada\nRekening,17\nSoort,gas\nTeller,5\nVanaf,2024-03-01\n",
    ],
)
def test_a_title_may_have_dated_amounts(title):
    assert [row["n"] for row in read(f"{title}day,k,note,n\n2024-03-02,a,,7\n")[0]] == ["7"]
    assert warned(f"{title}day,k,note,n\n2024-03-02,a,,7\n") == ""


@pytest.mark.parametrize(
    "table",
    [
        "who,sum\na,1\nb,2\n",
        "a,1\nb,2\n",
        "who,sum\na,$1\nb,n/a\nc,$2\n",
        "order,sum\n#1,1\n#2,2\n",
        "who,N\na,1\n",
        "when,sum\n2024-03-01,1\n",
        "when,who\n2024-03-01,a\n2024-03-01,b\n",
    ],
)
def test_rows_are_not_skipped_as_a_title_in_silence(table):
    line = table.count("\n") + 1
    assert f"--header-line {line}`" in warned(table + ROWS)
    assert read(table + ROWS)[0] == read(table + ROWS, header_line=line)[0] == read(ROWS)[0]


def test_a_last_row_of_texts_is_no_header():
    assert read("Account,17\nBalance,2024-03-01,1\n\n" + ROWS + "the,very,end\n")[1]["record"] == 61


def test_a_header_that_moves_and_renames_columns_is_refused():
    with pytest.raises(SurecountError, match="--keep-lines 62"):
        read(ROWS + "k,day,sum\n")
    assert read(ROWS + "k,day,sum\n", keep_lines="62")[1]["record"] == 61


def amounts(*numbers):
    return "day,k,n\n" + "".join(f"2024-03-01,a,{number}\n" for number in numbers)


@full_suite_only
@pytest.mark.parametrize("after", ["", "Thank you,,\n", ROWS], ids=["last", "remark", "joined"])
@pytest.mark.parametrize(
    "table",
    [
        amounts(*[2] * 5_000, 10_000),
        amounts(*[0.33] * 100, 33.01),
        amounts(10.25, "n/a", -3, 20.5, 27.75),
        amounts(1, 2) + "2024-03-01,Account total,3\n",
    ],
    ids=["many rows", "rounded", "many digits", "label and sum"],
)
def test_a_record_with_the_sum_of_the_rows_above_is_in_doubt(table, after):
    line = str(table.count("\n"))
    assert re.match(f"(?s)line .* may have totals.*--skip-lines {line}`;.*--keep-lines {line}", warned(table + after))
    assert warned(table + after, keep_lines=line) == ""
    skipped, kept = read(table + after, skip_lines=line)[1], read(table + after)[1]
    assert skipped == {**kept, "record": kept["record"] - 1, "skipped": 1}


def test_a_last_row_that_is_called_total_is_in_doubt():
    table = amounts(3, 4) + "Total,,7\n"
    assert re.search(r"(?s)may have totals.*--skip-lines 4`;.*--keep-lines 4", warned(table))
    assert warned(table, keep_lines="4") == ""
    assert "line 4 may have totals" in warned(table + ROWS)
    assert "line 4 may have totals" in warned(amounts(3, 4) + "Total,,$7\n")
    assert "line 3 may have totals" in warned("ts,k,n,note\n1709251200,Shell,3,paid\n1709251300,Total,4,\n")


def dated(*rows):
    return "day,k,n\n" + "".join(f"2024-03-01,{row}\n" for row in rows)


@pytest.mark.parametrize(
    ("table", "lines", "total"),
    [
        (dated("a,5", "Subtotal a,5", "b,1", "b,2", "Subtotal b,3", "Total,8"), "3,6,7", 8),
        (dated("a,1", "a,2", "Summe,3", "b,4", "b,4", "Summe,9", "c,1", "c,1", "Summe,2", "d,7"), "4,7,10", 20),
        (dated("Total,12", "a,5", "b,7"), "2", 12),
    ],
    ids=["and a grand total", "one is off", "at the top"],
)
def test_totals_between_and_above_the_rows_are_in_doubt(table, lines, total):
    assert re.findall(r"--skip-lines ([\d,]+)", warned(table)) == [lines]
    assert warned(table, skip_lines=lines) == warned(table, keep_lines=lines) == ""
    assert sum(int(row["n"]) for row in read(table, skip_lines=lines)[0]) == total


def test_a_customer_called_total_has_no_subtotals():
    chance = random.Random(1)
    rows = [f"{chance.choice(['Total', 'Shell', 'BP'])},{chance.randint(1, 3)}" for _ in range(5_000)]
    assert warned(dated(*rows, "BP,1")) == ""


@pytest.mark.parametrize("numbers", [(1, 2, 3), (10, 20, 30, 60), (0,) * 20, (19.99, -19.99) * 9 + (19.99, 19.99)])
def test_a_sum_by_chance_is_a_row(numbers):
    assert read(amounts(*numbers))[1]["record"] == len(numbers)


def test_skipped_lines_need_not_be_csv():
    rows, tally = read('k,n\n"open\na,1\nx,y,z\n===\nb,2\nthe\nend\n', skip_lines="2,4-5,7-")
    assert [row["n"] for row in rows] == ["1", "2"]
    assert tally == {"record": 2, "header": 1, "title": 0, "blank": 0, "skipped": 5}


@pytest.mark.parametrize("text", ["0", "5-3", "-1", "1,", "last"])
def test_line_numbers_are_checked(text):
    with pytest.raises(SurecountError, match="names no lines"):
        Reading(skip_lines=text)


def test_blanks_after_quotes_have_an_option_that_allows_nothing_else():
    content = 'k,n\n"a"" ,\nb"\t, 1 \n'
    with pytest.raises(SurecountError, match="--trim"):
        read(content)
    assert read(content, trim=True)[0] == [{"k": 'a" ,\nb', "n": "1"}]
    for row in ('a,"1"2\n', 'a,"1\nb,2\n'):
        with pytest.raises(SurecountError, match="line 4 has a quote"):
            read(content + row, trim=True)


@pytest.mark.parametrize("content", ['day;00:00-00:15\n"2024-03-01";"0,1";\n', 'web | {"n":1}\nweb | {"n":2}\n'])
def test_a_first_line_with_values_is_a_question(content):
    with pytest.raises(SurecountError, match=r"--columns .* --header-line 1"):
        read(content)


@pytest.mark.parametrize("between", ["\n", "Bookings\n"])
def test_a_dated_table_in_the_title_gets_a_warning_whatever_follows_it(between):
    assert "--header-line 5" in warned("day,rate\n2024-03-01,1\n2024-03-02,2\n" + between + ROWS)


def test_another_table_gets_a_warning_although_it_has_the_same_keys():
    assert "line 62 looks like the header" in warned(
        ROWS + "since,customer,limit\n2024-03-01,b,500\n2024-03-01,a,500\n"
    )
