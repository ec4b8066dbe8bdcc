"""The search for the values of key fields."""

from __future__ import annotations

import random
from contextlib import closing
from typing import Any

from jsonschema import validate

from surecount.answers.view.database import Database
from surecount.answers.view.fill import shapes
from surecount.answers.view.key_search import MOST_FOUND, best_matches
from surecount.answers.view.openapi import document
from surecount.answers.view.store import Store
from surecount.model import config
from tests.support.filled_view import fill, get, result, served, shop, window
from tests.support.running import put_running


def found(url: str, text: str) -> list[Any]:
    return [one["value"] for one in get(f"{url}/v1/keys.json", params={"text": text}).json()["keys"]]


def test_the_best_values_are_those_of_a_plain_sort() -> None:
    chance = random.Random(1)
    for _ in range(300):
        values = ["".join(chance.choices("abAB", k=chance.randrange(5))) for _ in range(60)]
        text = chance.choice(values).swapcase()
        ranked = sorted(
            (
                value.lower() != text.lower(),
                not value.lower().startswith(text.lower()),
                value != text,
                len(value),
                value,
            )
            for value in {*values}
            if text.lower() in value.lower()
        )
        best = best_matches((("name", value) for value in values), text)
        assert [one["value"] for one in best] == [rank[-1] for rank in ranked[:MOST_FOUND]], (text, values)


def test_a_name_is_found_without_its_punctuation() -> None:
    names = [("name", name) for name in ("O'Neil & Sons, Ltd.", "d’Arc", "acme-labs")]
    for text, (_, name) in zip(("oneil sons", "d'arc", "Acme Labs"), names, strict=True):
        assert [(one["value"], one["match"] != "similar") for one in best_matches(names, text)] == [(name, True)]


def test_parts_of_names_are_found_in_any_case_and_are_no_patterns(view: dict[str, str]) -> None:
    pipeline, names = shop(view), ["Müller GmbH", "ΟΔΟΣ", "Straße", "100%", "a_b", "axb", "nul\0", "globex"]
    fill(pipeline, pipeline.view, [window(name, 0, 1, 1, shard=42) for name in names])
    with served(pipeline) as url:
        for text, name in zip(("ÜLLER g", "οδος", "STRASSE", "%", "_", "AX", "\0", "glbex"), names, strict=True):
            assert found(url, text) == [name]
        assert (found(url, "muller"), found(url, "42"), found(url, "nobody")) == ([names[0]], [42], [])
        described = document(pipeline)["paths"]["/v1/keys.json"]["get"]["responses"]["200"]
        answer = get(f"{url}/v1/keys.json?text=glbex").json()
        validate(answer, described["content"]["application/json"]["schema"])
        assert answer["keys"] == [{"field": "customer", "value": "globex", "match": "similar"}]
        for wrong in ("name=x", f"text={'x' * 201}"):
            assert get(f"{url}/v1/keys.json?{wrong}").status_code == 400


def test_a_name_is_found_whichever_aggregate_has_it(view: dict[str, str]) -> None:
    alike = {"key": ["customer"], "sum": ["amount"]}
    aggregates = [
        {"name": "weekly", "window": "7 d", **alike},
        {"name": "daily", "window": "1 d", "running": "1 s", **alike},
        {"name": "large", "window": "1 d", "where": [{"field": "amount", "min": 5}], **alike},
    ]
    pipeline = config.parse({"name": "shop", "source": {"topics": ["in"]}, "aggregate": aggregates, "view": view}, "")

    def row(aggregate: str, day: int, name: str) -> bytes:
        days = 7 if aggregate == "weekly" else 1
        return result(f"2025-01-{day:02}", days, 0, aggregate=aggregate, key={"customer": name}, sum={"amount": 5})

    weeks = [row("weekly", day, "x always") for day in (2, 9, 16)]
    others = [row("daily", 1, "x before"), row("daily", 24, "x after"), row("large", 10, "x other")]
    fill(pipeline, pipeline.view, [*weeks, *others, row("daily", 3, "x always")])
    with closing(Store(Database("shop", pipeline.view), "shop", shapes(pipeline))) as store, served(pipeline) as url:
        put_running(store, [row("daily", 25, "x open")])
        assert sorted(found(url, "X ")) == ["x after", "x always", "x before", "x open", "x other"]
