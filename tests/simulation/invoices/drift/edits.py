"""The owner's edits of the files. Those named ``fitting_…`` let the rules read all that the producers have sent."""

from __future__ import annotations

from tests.simulation.invoices.changes import Edits
from tests.simulation.invoices.drift.producers import EVENT, HEARTBEAT, KIND, PREVIEW, Producers
from tests.simulation.invoices.rules import Rules

LENIENT = {"source.lenient": True}
LOCAL_TIMES = {"source.event_time": {"field": "time", "unit": "iso8601", "zone": "UTC"}}
SECONDS = {"aggregate.max": ["seconds"]}

_BY_HEADER = {"header": KIND, "equals": EVENT}


def tokens(rules: Rules, **field: object) -> Edits:
    """Read the tokens from a field with these settings."""
    if "transform" in rules.source:
        return {"source.fields": ["customer", {**field, "type": "int"}]}
    return {"aggregate.sum": [field]}


def by_type(rules: Rules, **condition: object) -> Edits:
    """Replace the condition on the field ``type``."""
    others = [old for old in rules.source.get("where", ()) if old == _BY_HEADER]
    return {"source.where": [*others, {"field": "type", **condition}]}


def by_header(rules: Rules) -> Edits:
    others = [old for old in rules.source.get("where", ()) if old != _BY_HEADER]
    return {"source.where": [_BY_HEADER, *others]}


def fitting_name(rules: Rules, producers: Producers) -> Edits:
    if producers.tokens_field == "tokens":
        return {}
    return tokens(rules, field="tokens", aliases=[producers.tokens_field])


def fitting_measure(rules: Rules, _: Producers) -> Edits:
    return {"aggregate.max": [{"field": "seconds", "optional": True}]} if "max" in rules.billed else {}


def fitting_table(rules: Rules, producers: Producers) -> Edits:
    if "transform" not in rules.source:
        return {}
    return {"customers": tuple(sorted([*producers.customers, *producers.former_customers]))}


def fitting_filter(rules: Rules, producers: Producers) -> Edits:
    condition = next((old for old in rules.source.get("where", ()) if old != _BY_HEADER), None)
    if condition is None:
        fits = not producers.free_types
    else:
        fits = condition.get("one_of") == producers.billed_types and not producers.has_sent_untyped
    # A record without the field meets only this kind of condition.
    return {} if fits else by_type(rules, not_one_of=[PREVIEW, HEARTBEAT])


FITTING = (fitting_name, fitting_measure, fitting_table, fitting_filter)
"""Each edits other settings."""


def is_change(rules: Rules, edits: Edits) -> bool:
    return rules.edited(edits).files("", None) != rules.files("", None)
