"""The SQL of each measure merges as its Python does: into a stored row, and over the rows of a group."""

import json
import random
from functools import reduce

import pytest

from surecount.answers.view import period_source
from surecount.answers.view.totals import measures_of
from surecount.history.outputs.merging import Output, merge
from surecount.history.outputs.parsing import parse, read_output
from surecount.history.outputs.totals import Total
from tests.support.examples import full_suite_only
from tests.support.filled_view import fill
from tests.support.measured_view import ask, encoded, events, measured, outputs

FLOATS = [(0.1, None), (1e16, [0.3, 1e-18]), (-1e16, [-0.75]), (5e-324, None), (1.7e308, [1e-300])]


def drawn(chance):
    """Outputs of which some lack a measure, have marks, or have a remainder."""
    records = [json.loads(value) for value in outputs(chance, events(chance, 150, hours=2))]
    for record in records:
        record["sum"]["x"], remainder = chance.choice(FLOATS)
        record |= {"remainder": {"sum": {"x": remainder}}} if remainder else {}
        match chance.randrange(12):
            case 0:
                del record["max"]["x"], record["sum"]["price"], record["latest"]["word"], record["avg"]["n"]
            case 1:
                record |= {"partial": True, "partial_measures": {"latest": ["on"], "min": ["n"]}}
            case 2:
                record["lower_bound"] = {"distinct": ["word"]}
    return encoded(*records)


def place_of(record):
    return record["start"][:13], *record["key"].values()


@full_suite_only
@pytest.mark.parametrize("seed", range(4))
def test_rows_and_groups_equal_the_merge_in_python(view, seed):
    chance, pipeline = random.Random(seed), measured(view)
    [aggregate], values = pipeline.spec().aggregates, drawn(chance)
    for first in range(0, len(values), 7):
        fill(pipeline, pipeline.view, values[first : first + 7])
    cells = {}
    for offset, value in enumerate(values):
        cells.setdefault(place_of(parse(value)), []).append(Output(b"late_by_ms" in value, 0, offset, value))
    totals = {place: merge(some, 0, ["price"]).total for place, some in cells.items()}

    with period_source.opened("shop", pipeline.view) as source:
        rows = {place_of(row): row for row in source.windows(aggregate, 0, 1 << 45)}
    identity = ("aggregate", "key", "start", "end", "late")
    stored = {place: {name: row[name] for name in row if name not in identity} for place, row in rows.items()}
    assert stored == {place: total.members() for place, total in totals.items()}

    for row in ask(pipeline, group_by=["customer"]):
        group = reduce(Total.joined, (total for place, total in totals.items() if place[1] == row["key"]["customer"]))
        expected = {member: of for member, of in measures_of(aggregate, group).items() if member in row}
        del expected["distinct"]  # it is not merged over windows
        assert len(expected) >= 7 and {member: row[member] for member in expected} == expected


def test_a_batch_merges_as_single_outputs_do():
    totals = [read_output(parse(value))[0] for value in drawn(random.Random(0))]
    added = Total(0, 0, {})
    for total in totals:
        added.add(total)
    assert added == reduce(Total.plus, reversed(totals))
