"""The fields that the lists min, max, avg, latest and distinct name."""

import tomllib

import pytest

from surecount.errors import SurecountError
from surecount.model.config import parse
from surecount.model.spec import Field, Place


def pipeline(*aggregates, source=""):
    tables = [f'[[aggregate]]\nname = "a{n}"\nkey = ["k"]\nwindow = "1 h"\n{text}' for n, text in enumerate(aggregates)]
    return parse(tomllib.loads("\n".join([f'name = "p"\n[source]\ntopics = ["in"]\n{source}', *tables])), "p.toml")


def measures(*aggregates):
    return [(one.kind, one.field) for one in pipeline(*aggregates).spec().aggregates[0].measures]


def test_measures_are_in_the_order_of_results_with_their_default_types():
    found = measures('distinct = ["u", {field = "v"}]\nlatest = [{field = "n"}]\nmin = ["n"]\nsum = ["s"]')
    assert [(kind, field.name, field.type) for kind, field in found] == [
        ("sum", "s", "int"),
        ("min", "n", "int"),
        ("latest", "n", "int"),
        ("distinct", "u", "string"),
        ("distinct", "v", "string"),
    ]


def test_a_name_means_the_field_that_the_aggregate_declares():
    table = '{path = ["a b"], name = "price", type = "decimal", scale = 2, optional = true}'
    field = Field("price", "decimal", 2, True, at=Place("value", ("a b",)))
    assert measures(f'avg = [{table}]\nmax = ["price"]') == [("max", field), ("avg", field)]


def test_another_aggregate_gives_the_type_but_does_not_make_a_field_optional():
    found = measures('max = ["x"]', 'sum = [{field = "x", type = "float", optional = true}]')
    assert found == [("max", Field("x", "float"))]


def test_measured_fields_are_needed_and_follow_their_origin_behind_ingest():
    found = pipeline(
        'max = ["x"]\ndistinct = [{kafka = "partition"}]', source='event_id = "id"\ndeduplicate = "ingest"'
    )
    assert [field.name for field in found.spec().fields] == ["k", "x", "partition", "id"]
    assert found.aggregate_spec().aggregates[0].others[1].field.place.kind == "header"


def test_a_file_without_them_is_dumped_as_before():
    assert [*pipeline('sum = ["x"]').model_dump()["aggregate"][0]] == ["name", "key", "sum", "window"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('max = ["x", "x"]', "names the field 'x' twice"),
        ('max = ["k"]', "max needs numbers, but 'k' is declared as string"),
        ('sum = ["x"]\nmax = [{field = "x", type = "float"}]', "declares 'x' in two ways"),
        ('min = [{field = "x", type = "string"}]', "'int', 'decimal' or 'float'"),
        ('latest = [{field = "x", scale = 2}]', "scale = 2 goes with"),
    ],
)
def test_what_cannot_be_measured_is_refused(text, message):
    with pytest.raises(SurecountError, match=message):
        pipeline(text)
