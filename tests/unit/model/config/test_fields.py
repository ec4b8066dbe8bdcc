"""Tables that name a field, the event time's settings, and conditions."""

from __future__ import annotations

import json

import pytest

from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.spec import Condition, EventTime, Field, Place

RELEASED_SETTINGS = {
    "source": {"topics": ["in"], "event_time": {"field": "ts", "unit": "s"}},
    "aggregate": {"key": [{"field": "k", "type": "int"}], "sum": [{"field": "s", "type": "decimal", "scale": 2}]},
}


def parsed(source=None, **aggregate):
    data = {"name": "t", "source": {"topics": ["in"], **(source or {})}}
    return config.parse({**data, "aggregate": [{"name": "a", "key": [], "window": "1 d", **aggregate}]}, "t.toml")


@pytest.mark.parametrize(
    ("key", "field"),
    [
        ({"path": ["a", "b"]}, Field("a.b", "string")),
        ({"path": ["a.b"]}, Field("a.b", "string", at=Place("value", ("a.b",)))),
        ({"path": ["a", 0], "name": "first"}, Field("first", "string", at=Place("value", ("a", 0)))),
        ({"field": "a", "type": "bool", "optional": True}, Field("a", "bool", optional=True)),
        ({"kafka": "key"}, Field("key", "string", at=Place("key"))),
        ({"kafka": "partition"}, Field("partition", "int", at=Place("partition"))),
        ({"header": "tenant"}, Field("tenant", "string", at=Place("header", ("tenant",)))),
    ],
)
def test_a_table_names_a_field(key, field):
    pipeline = parsed(key=[key])
    assert pipeline.spec().aggregates[0].key == (field,)
    assert config.parse(json.loads(pipeline.model_dump_json()), "dump") == pipeline


@pytest.mark.parametrize(
    ("where", "condition"),
    [
        ({"field": "x", "equals": "a"}, Condition(Field("x", "string"), allowed=("a",))),
        ({"field": "x", "equals": False}, Condition(Field("x", "bool"), allowed=(False,))),
        ({"field": "x", "equals": 1.5}, Condition(Field("x", "float"), low=1.5, high=1.5)),
        ({"field": "x", "not_one_of": [1]}, Condition(Field("x", "int"), False, excluded=(1,))),
        ({"field": "x", "min": 500}, Condition(Field("x", "float"), low=500.0)),
        ({"field": "x", "min": 2**60}, Condition(Field("x", "int"), low=2**60)),
        ({"field": "x", "prefix": "/"}, Condition(Field("x", "string"), prefix="/")),
        ({"field": "x", "exists": True}, Condition(Field("x", "any"))),
        ({"field": "x", "exists": False}, Condition(Field("x", "any"), False, absent=True)),
        ({"field": "s", "equals": "1.5"}, Condition(Field("s", "decimal", 2), low=150, high=150)),
    ],
)
def test_a_condition_takes_its_type_from_the_file_or_from_its_values(where, condition):
    total = {"field": "s", "type": "decimal", "scale": 2, "optional": True}
    spec = parsed({"where": [where]}, where=[where], sum=[total]).spec()
    assert spec.where == spec.aggregates[0].where == (condition,)


@pytest.mark.parametrize(
    ("source", "aggregate", "message"),
    [
        ({}, {"key": [{"field": "a", "header": "b"}]}, "key[0]: field and header both name the field"),
        ({}, {"key": [{"path": [0]}]}, "begins with an index"),
        ({}, {"key": [{"path": ["a", -1]}]}, "aggregate[0].key[0].path[1] = -1"),
        ({}, {"key": [{"path": ["a", True]}]}, "True is not a name or an index"),
        ({}, {"key": [{"header": "surecount.topic"}]}, "surecount's own"),
        ({}, {"key": ["a", {"header": "a"}]}, "names the field 'a' twice"),
        ({}, {"sum": [{"field": "a", "round": "half-up"}]}, "round = 'half-up' goes with"),
        ({}, {"where": [{"field": "a"}]}, "where[0]: has no condition"),
        ({}, {"where": [{"field": "a", "exists": False, "min": 1}]}, "cannot both hold"),
        ({}, {"where": [{"field": "a", "min": "1.5"}]}, "the condition of 'a' needs a type"),
        ({}, {"where": [{"field": "a", "type": "int", "prefix": "1"}]}, "prefix of 'a' works for string"),
        ({"event_id": {"field": "id", "optional": True}}, {}, "every event needs an id"),
        ({"event_time": {"field": "t", "unit": "rfc3339", "zone": "UTC"}}, {}, 'set unit = "iso8601"'),
        ({"event_time": {"field": "t", "unit": "iso8601", "zone": "Mars"}}, {}, "'Mars' is not a time zone"),
        ({"event_time": {"field": "t", "unit": "iso8601", "zone": "../x"}}, {}, "is not a time zone"),
        ({"event_time": {"field": "t", "format": "%Y-%m-%d %H"}}, {}, "format has no offset"),
        ({"event_time": {"field": "t", "format": "%b %d %z"}}, {}, "needs a whole date"),
        ({"event_time": {"field": "t", "format": "%F %z"}}, {}, "format has %F"),
        ({"event_time": {"field": "t", "format": "%Y %j %I %z"}}, {}, "%I and %p together"),
        ({"event_time": {"field": "t", "format": "%Y %j %z", "unit": "s"}}, {}, "remove unit"),
    ],
)
def test_a_wrong_table_is_explained_in_one_line(source, aggregate, message):
    with pytest.raises(SurecountError) as caught:
        parsed(source, **aggregate)
    assert message in caught.value.message and "\n" not in caught.value.message


def test_a_dump_has_no_new_setting_unless_the_file_sets_it():
    check = {"field": "k", "type": None, "scale": 0, "required": True, "min": 1, "max": None, "one_of": None}
    dump = parsed({**RELEASED_SETTINGS["source"], "check": [check]}, **RELEASED_SETTINGS["aggregate"]).model_dump(
        mode="json"
    )
    assert dump["aggregate"] == [{"name": "a", "window": "1 d", **RELEASED_SETTINGS["aggregate"]}]
    assert dump["source"]["event_time"] == RELEASED_SETTINGS["source"]["event_time"]
    assert dump["source"]["check"] == [check]
    assert not {"lenient", "where"} & set(dump["source"])


def test_behind_ingest_headers_state_topic_and_partition():
    source = {"event_id": "id", "event_time": {"header": "at"}, "where": [{"field": "x", "exists": True}]}
    source["deduplicate"] = "ingest"
    spec = parsed(source, key=[{"kafka": "topic"}], where=[{"kafka": "partition", "max": 3}]).aggregate_spec()
    [aggregate] = spec.aggregates
    assert aggregate.key == (Field("topic", "string", at=Place("header", ("surecount.topic",))),)
    assert aggregate.where[0].field == Field("partition", "int", at=Place("header", ("surecount.partition",)))
    assert (spec.where, spec.event_time) == ((), EventTime("at", at=Place("header", ("at",))))


def test_a_pipeline_file_may_begin_with_a_byte_order_mark(tmp_path):
    file = tmp_path / "t.toml"
    text = 'name = "t"\r\n\r\n[source]\r\ntopics = ["in"]\r\n[[aggregate]]\r\nname = "a"\r\nkey = []\r\nwindow = "1 d"'
    file.write_bytes(text.encode("utf-8-sig"))
    assert config.load(file) == parsed()
