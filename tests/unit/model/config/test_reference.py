"""The description of every setting, as parsed from the models."""

from __future__ import annotations

from docs.settings import tables
from surecount.model import config


def test_every_setting_is_described() -> None:
    schema = config.json_schema()
    models = [schema, *schema["$defs"].values()]
    assert all("description" in setting for model in models for setting in model["properties"].values())


def test_a_setting_has_its_range_and_its_default_as_in_a_file() -> None:
    found = {f"{table.heading} {one.name}": (one.kind, one.default) for table in tables() for one in table.settings}
    assert found["[[aggregate]] window"] == ("duration, 1 s to 30 d, or 1 day to 1 year", None)
    assert found["[[aggregate]] key"] == ("array of string or table", None)
    assert found["[[aggregate.sum]] type"] == ("`int` or `decimal` or `float`", '"int"')
    assert found["[source] out_of_orderness"][1] == '"5 s"'
    assert found["[topics] results"][1] == '"NAME.results"'
