"""A table in which each row is a record is counted whole, whatever its numbers and names are by chance."""

import io
import json
import random

import pytest

from surecount.errors import SurecountError
from surecount.feed.send.forms import Expected, detected
from surecount.feed.send.reading import Reading
from tests.support.examples import full_suite_only
from tests.unit.feed.send.test_whole_files import read

SEED = 1
CUSTOMERS = ["Shell", "TotalEnergies", "Total", "Sum", "7-Eleven", "Summa GmbH", "time", "amount", "ada", "合计"]
TIMES = ["2026-03-{:02}T10:00:00Z", "2026-03-{:02}", "{:02}.03.2026", "03/{:02}/2026 10:00", "17723592{:02}"]


def ordinary_table(chance):
    """Few rows of small whole numbers. Often the last has the sum of the others."""
    count = chance.randint(1, 14)
    most = chance.choice([1, 3, 10, 1_000])
    time = chance.choice(TIMES)
    amounts = [chance.randint(0, most) for _ in range(count)]
    if chance.random() < 0.3:
        amounts[-1] = sum(amounts[:-1])
    optional = {
        "id": range(1, count + 1),
        "customer": chance.choices(CUSTOMERS, k=count),
        "quantity": chance.choices(range(-1, 4), k=count),
        "note": chance.choices(["", "", "paid", "total"], k=count),
    }
    columns = {"time": [time.format(day) for day in range(1, count + 1)], "amount": amounts}
    columns |= {name: cells for name, cells in optional.items() if chance.random() < 0.6}
    names = chance.sample([*columns], len(columns))
    return [{name: str(columns[name][row]) for name in names} for row in range(count)]


@full_suite_only
def test_of_a_thousand_ordinary_tables_no_row_is_lost_and_few_are_in_doubt():
    chance = random.Random(SEED)
    in_doubt = 0
    for _ in range(1_000):
        rows = ordinary_table(chance)
        delimiter = chance.choice(",;\t")
        text = "".join(delimiter.join(cells) + "\n" for cells in (rows[0], *map(dict.values, rows)))
        with detected(io.BytesIO(text.encode()), "a.csv", Reading(), Expected()) as form:
            records = [json.loads(line) for line in form.lines()]
        in_doubt += bool(form.doubts)
        assert records == [{name: cell or None for name, cell in row.items()} for row in rows], f"seed {SEED}:\n{text}"
    # A third of them end with their sum, and many have a name such as Total. Some of these look just like totals.

    assert in_doubt < 125


AGENT = '2026-03-01T10:00:00Z,ada,"Mozilla/5.0 (X11; Linux)",7\n'


@pytest.mark.parametrize("other", [";", "|", "\t"])
@pytest.mark.parametrize("odd", ["", "2026-03-01T10:00:00Z,ada,a; b\n"])
def test_the_header_decides_the_delimiter(other, odd):
    text = f"at,k,agent,n\n{odd}{AGENT * 5}".replace(";", other)
    if odd:
        with pytest.raises(SurecountError, match="line 2 has 3 cells, but the table has 4 columns"):
            read(text)
    else:
        assert [row["n"] for row in read(text)[0]] == ["7"] * 5


def test_without_a_header_the_rows_decide():
    assert read("a;1\nb,c;2\n", columns=("k", "n"))[0] == [{"k": "a", "n": "1"}, {"k": "b,c", "n": "2"}]


def test_a_title_with_a_comma_is_no_header_of_decimal_commas():
    assert read("Usage, March\nby ada, final\nk;n\n" + "a;1,5\n" * 5)[0] == [{"k": "a", "n": "1,5"}] * 5


def as_spark_writes(cell):
    if {*cell}.isdisjoint(',"\n'):
        return cell
    return '"' + cell.replace("\\", "\\\\").replace('"', '\\"') + '"'


def test_the_cells_of_spark_are_read_as_they_were_written():
    chance = random.Random(SEED)
    rows = [{"n": "1", "k": "".join(chance.choices('a\\",\n;', k=chance.randint(1, 6)))} for _ in range(500)]
    text = "n,k\n" + "".join(f"1,{as_spark_writes(row['k'])}\n" for row in rows)
    assert read(text, backslash_quotes=True)[0] == rows


@pytest.mark.parametrize("cell", ['{"a":"b","c":"d"}', 'a "b" (X11; Linux)', '5"', 'a",b'])
def test_a_backslash_before_a_quote_is_asked_about(cell):
    with pytest.raises(SurecountError, match="give --backslash-quotes"):
        read("at,k,n\n" + f"2026-03-01,{as_spark_writes(cell)},1\n" * 3)
    assert read('k,n\n"C:\\tmp\\",1\n')[0] == [{"k": "C:\\tmp\\", "n": "1"}]
