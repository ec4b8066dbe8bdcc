"""Names in pipeline files: of fields, topics, pipelines and aggregates."""

from __future__ import annotations

from typing import Any

import pytest

from surecount.errors import SurecountError
from surecount.model import config


@pytest.mark.parametrize(
    "name", ["a b", "a'b", 'a"b', "a[0]", "a\\b", "a`b", "a..b", ".a", "a.", "", "a\x00", "\ud800"]
)
@pytest.mark.parametrize("setting", ["key", "sum", "time", "id", "check"])
def test_a_field_name_with_quotes_brackets_or_spaces_is_refused(name: str, setting: str) -> None:
    source: dict[str, Any] = {"topics": ["in"], "event_time": "kafka"}
    aggregate: dict[str, Any] = {"name": "a", "key": ["k"], "window": "1 min"}
    match setting:
        case "key" | "sum":
            aggregate[setting] = [name]
        case "time":
            source["event_time"] = {"field": name}
        case "id":
            source["event_id"] = name
        case "check":
            source["check"] = [{"field": name, "type": "int"}]
    with pytest.raises(SurecountError, match="control characters are not supported") as caught:
        config.parse({"name": "n", "source": source, "aggregate": [aggregate]}, "n.toml")
    assert f"{name!r}: write a field's name as in the record" in caught.value.message
    caught.value.message.encode()  # can be printed, whatever characters the name has


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({"name": "Shop"}, "name = 'Shop': a name has up to 63 letters a-z, digits, - and _, and begins with a letter"),
        ({"topics": {"results": "a b"}}, "topics.results = 'a b': a topic's name has up to 249 letters"),
    ],
)
def test_wrong_names_of_pipelines_and_topics_are_refused(changed: dict[str, Any], message: str) -> None:
    data = {
        "name": "n",
        "source": {"topics": ["in"]},
        "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
    }
    with pytest.raises(SurecountError) as caught:
        config.parse(data | changed, "n.toml")
    assert message in caught.value.message


@pytest.mark.parametrize("name", ["a{}", "%s", "a'b", "a-b", "Ä", ""])
def test_a_wrong_aggregate_name_is_refused(name: str) -> None:
    data = {"name": "n", "source": {"topics": ["in"]}, "aggregate": [{"name": name, "key": ["k"], "window": "1 min"}]}
    with pytest.raises(SurecountError, match="an aggregate's name has up to 63 letters a-z, digits and _"):
        config.parse(data, "n.toml")


@pytest.mark.parametrize("name", [{"name": "My Meter"}, {"name": "zähler"}, {"name": "m" * 300}, {"name": 7}, {}])
def test_an_invalid_name_is_one_error(name):
    aggregate = {"name": "total", "key": ["customer"], "window": "1 h", "running": "10 s"}
    rest = {"source": {"topics": ["in"]}, "aggregate": [aggregate]}
    with pytest.raises(SurecountError) as refusal:
        config.parse(name | rest, "shop.toml")
    [error] = refusal.value.message.splitlines()
    assert error.startswith("shop.toml: name ")
