"""A table in which each row is a record is counted whole, whatever its numbers and names are by chance."""

import io
import json
import random

from surecount.feed.send.forms import Expected, detected
from surecount.feed.send.reading import Reading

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
