"""Describe the HTTP API of a pipeline by OpenAPI 3.1."""

from __future__ import annotations

from typing import Any

from surecount import __version__
from surecount.answers.view.key_search import LONGEST_TEXT, MATCHES, MOST_FOUND
from surecount.answers.view.key_types import BY_NAME
from surecount.answers.view.period_doubts import CODES
from surecount.answers.view.queries import MAX_CSV_ROWS, MAX_ROWS, UNITS
from surecount.answers.view.windows import Windows
from surecount.history.outputs.measures import (
    AVERAGE_DECIMALS,
    KINDS,
    LOWER_BOUND,
    NOT_MERGED,
    PARTIAL_MEASURES,
    ROLES,
    UNSETTLED,
)
from surecount.model.config import Pipeline
from surecount.model.spec import Aggregate, Field

_VALUES: dict[str, dict[str, Any]] = {
    "int": {"type": ["integer", "null"], "description": "exact, of any size"},
    "float": {"type": ["number", "null"]},
    "string": {"type": ["string", "null"]},
    "bool": {"type": ["boolean", "null"]},
}
_MARKS = {
    LOWER_BOUND: "records came very late, so there may be more distinct values",
    NOT_MERGED: "null, because the row covers several keys or windows",
    PARTIAL_MEASURES: "an upgrade added these, and they lack earlier records; the rest of the row is complete",
    UNSETTLED: "these may still have void events, or count a value twice; `notes` says what to run",
}
_TIME = {"type": "string", "format": "date-time"}
_TEXT = {"type": "string"}
_COUNT = {"type": "integer"}
_AS_OF = {
    "type": "object",
    "description": "how current the answer is",
    "properties": {
        "store": {"enum": ["primary", "alternate", "period"]},
        "complete_until": {
            **_TIME,
            "type": ["string", "null"],
            "description": "all results committed by this time are included; a stopped job commits none",
        },
        "age_s": {"type": ["number", "null"], "description": "how long ago that was"},
        "watermark": {**_TIME, "type": ["string", "null"], "description": "windows are closed up to this event time"},
        "kept_since": {**_TIME, "type": ["string", "null"], "description": "windows that ended by then are deleted"},
        "positions": {"type": "object", "additionalProperties": _COUNT, "description": "next offset of each partition"},
        "missing": {**_COUNT, "description": "offsets that the database will not get"},
        "version": {**_TEXT, "description": "changes with the content"},
        "generation": {"type": "integer", "description": "whose outputs the database has; left out for the first"},
        "incomplete_until": {
            **_TIME,
            "type": ["string", "null"],
            "description": "Kafka had deleted records up to about then; see `incomplete_before` of an answer",
        },
    },
}
_COVERS = {
    "type": "object",
    "description": "the event time that the rows cover: `from` and `to`, moved to the bounds of windows",
    "properties": {name: {**_TIME, "type": ["string", "null"]} for name in ("from", "to")},
}
_OBJECT = {"type": "object"}
_PERIOD_MEMBERS = {"name": _TEXT, "from": _TIME, "to": _TIME, "closed_at": _TIME, "digest": _TEXT}
_PERIOD = {"type": "object", "properties": _PERIOD_MEMBERS}
_PROVEN = {"type": "boolean", "description": "whether no evidence is missing, and no row has a mark"}
_LISTED_PERIOD = {"type": "object", "properties": {**_PERIOD_MEMBERS, "proven": _PROVEN}}
_RECORD = {
    "type": "object",
    "properties": {
        "topic": _TEXT, "partition": _COUNT, "offset": _COUNT,
        "account": {**_TEXT, "description": "such as result, correction, duplicate, rejected, filtered or voided"},
        "detail": {**_TEXT, "description": "why it is in this account"},
        "fields": {"description": "its measured values, by field"},
        "value": {"description": "the whole record; left out unless view.raw_values allows it"},
    },
}  # fmt: skip
_EXPLAINED = {
    "type": "object",
    "properties": {
        "verdict": {"enum": ["adds_up", "deleted", "differs", "open"]},
        "summary": _TEXT,
        "written": {**_OBJECT, "description": "the numbers in results and corrections"},
        "listed": {**_OBJECT, "description": "the numbers of all records that count, also beyond `limit`"},
        "accounts": {**_OBJECT, "additionalProperties": _COUNT},
        "records": {"type": "array", "items": _RECORD},
        "more": {**_COUNT, "description": "records after this page"},
        "next": {"type": ["string", "null"]},
        "deleted": {"type": "array", "items": _OBJECT, "description": "offsets that Kafka has deleted"},
        "notes": {"type": "array", "items": _TEXT},
    },
}


def document(pipeline: Pipeline) -> dict[str, Any]:
    """The document for the aggregates of a pipeline."""
    paths: dict[str, Any] = {"/v1": {"get": _operation("Aggregates, books and health", {"type": "object"})}}
    for aggregate in pipeline.spec().aggregates:
        windows = f"Counts and measures of {aggregate.name}, with corrections"
        paths[f"/v1/{aggregate.name}"] = {
            "get": {**_operation(windows, _answer(aggregate)), "parameters": _asked(aggregate)}
        }
        single = f"The newest corrections of {aggregate.name}"
        paths[f"/v1/{aggregate.name}/corrections"] = {
            "get": {**_operation(single, _answer(aggregate, single=True)), "parameters": _asked(aggregate, single=True)}
        }
        paths[f"/v1/{aggregate.name}/csv"] = {"get": _download(f"All rows of {aggregate.name}", _asked(aggregate))}
        if pipeline.view.explain:
            explain = _explain(aggregate)
            paths[f"/v1/{aggregate.name}/explain"] = {"get": explain}
            paths[f"/v1/{aggregate.name}/explain/csv"] = {"get": _download(explain["summary"], explain["parameters"])}
    periods = {"type": "object", "properties": {"periods": {"type": "array", "items": _LISTED_PERIOD}}}
    paths["/v1/periods.json"] = {"get": _operation("The closed periods, the oldest first", periods)}
    paths["/v1/keys.json"] = {"get": _search()}
    return {
        "openapi": "3.1.0",
        "info": {"title": f"surecount: {pipeline.name}", "version": __version__},
        "paths": paths,
        "components": {"securitySchemes": {"token": {"type": "http", "scheme": "bearer"}}},
        "security": [{"token": []}],
    }


def _operation(summary: str, schema: dict[str, Any]) -> dict[str, Any]:
    problem = {"type": "object", "properties": {"error": _TEXT, "hint": _TEXT}}
    answers = {"200": ("the answer", schema), "400": ("a wrong question, and what would be right", problem),
               "401": ("no valid token", problem), "403": ("the view may not read this from Kafka", problem),
               "409": ("an unsettled measure would decide `at_least` or `order`", problem),
               "429": ("too many questions wait for Kafka", problem),
               "503": ("no database or no broker answers, or the question takes too long", problem)}  # fmt: skip
    return {
        "summary": summary,
        "responses": {
            status: {"description": text, "content": {"application/json": {"schema": found}}}
            for status, (text, found) in answers.items()
        },
    }


def _download(summary: str, asked: list[dict[str, Any]]) -> dict[str, Any]:
    download = _operation(f"{summary} as CSV, up to {MAX_CSV_ROWS:,}", _TEXT)
    download["responses"]["200"]["content"] = {"text/csv": {"schema": _TEXT}}
    text = "begin the file with a byte order mark, and each row with its local date"
    parameters = [one for one in asked if one["name"] not in ("limit", "after")]
    parameters.append(_parameter("spreadsheet", text, {"type": "boolean", "default": False}))
    return {**download, "parameters": parameters}


def _search() -> dict[str, Any]:
    found = {"type": "object", "properties": {"field": _TEXT, "value": {}, "match": {"enum": [*MATCHES]}}}
    keys = {"type": "object", "properties": {"keys": {"type": "array", "items": found}}}
    text = _parameter("text", "a part of a value, in any letter case", {**_TEXT, "maxLength": LONGEST_TEXT})
    return {**_operation(f"The {MOST_FOUND} values of key fields that fit a text best", keys), "parameters": [text]}


def _parameter(name: str, text: str, schema: dict[str, Any]) -> dict[str, Any]:
    return {"name": name, "in": "query", "description": text, "schema": schema}


def _explain(aggregate: Aggregate) -> dict[str, Any]:
    asked = {one["name"]: one for one in _asked(aggregate)}
    limit = asked["limit"] | {"description": "records", "schema": asked["limit"]["schema"] | {"default": 100}}
    parameters = [asked["key"], *(asked[name] | {"required": True} for name in ("from", "to")), asked["zone"], limit]
    cause = _parameter("cause", "only the records that are `late`, or that this void or recount has changed", _TEXT)
    parameters += [asked["after"], cause]
    return {**_operation(f"The records behind a number of {aggregate.name}", _EXPLAINED), "parameters": parameters}


def _asked(aggregate: Aggregate, *, single: bool = False) -> list[dict[str, Any]]:
    fields = [field.path for field in aggregate.key]

    zone, spans = {**_TEXT, "default": aggregate.window.zone_name}, ", ".join(Windows.of(aggregate).spans)
    groups = {"type": "array", "items": {"enum": [*dict.fromkeys([*fields, *UNITS])]}}
    names = ["count", *(f"{measure.kind}.{measure.field.name}" for measure in aggregate.measures)]
    measures = {"type": "array", "items": {**_TEXT, "examples": names}}

    found = [
        _parameter("key", f"FIELD=VALUE, with a field of {', '.join(fields)}", {"type": "array", "items": _TEXT}),
        _parameter("from", "windows that start at this time or later; a date or a time", _TEXT),
        _parameter("to", "windows that start before this time; a date or a time", _TEXT),
        _parameter("zone", "the time zone of spans, and of times without an offset", zone),
        _parameter("group_by", f"merge by these; in the aggregate's zone, these spans fit: {spans}", groups),
        _parameter("order", "a column, such as count or max.FIELD; with - the largest first", _TEXT),
        _parameter("limit", "rows", {"type": "integer", "minimum": 1, "maximum": MAX_ROWS, "default": 1000}),
        _parameter("after", "`next` of the page before", _TEXT),
        _parameter("period", "answer as of the closing of this period", _TEXT),
        _parameter("adjustments", "with `period`: list what came since", {"type": "boolean", "default": False}),
        _parameter(
            "open", "include open windows; the aggregate needs `running`", {"type": "boolean", "default": False}
        ),
        _parameter("at_least", "MEASURE=N: only rows that have reached this number", {"type": "array", "items": _TEXT}),
        _parameter("measure", "only the count and these measures; marks and doubts of others do not count", measures),
    ]
    return [one for one in found if not single or one["name"] in ("key", "from", "to", "zone", "limit", "after")]


def _answer(aggregate: Aggregate, *, single: bool = False) -> dict[str, Any]:
    """The schema of an answer about windows, or about ``single`` corrections."""
    keys = {
        field.path: {"type": [BY_NAME[field.type].json, "null"] if field.optional else BY_NAME[field.type].json}
        for field in aggregate.key
    }
    change = "the change of count since the result, by late records, recounts and voids; it may be negative"
    late = {"late_by_ms": "how late the records were"} if single else {"late": change}
    by_kind = {"type": "object", "additionalProperties": {"type": "array", "items": _TEXT}}
    row = {
        "start": _TIME, "end": _TIME, "count": _COUNT,
        **{name: {**_COUNT, "description": text} for name, text in late.items()},
        "partial": {"const": True, "description": "the aggregate, or only `partial_measures`, may lack records"},
        "incomplete": {"const": True, "description": "it has windows from before `incomplete_before`"},
        "open": {"const": True, "description": "it has the running total of an open window"},
        "as_of": {**_TIME, "description": "with `open`: when the job has last computed it"},
        "key": {"type": "object", "properties": keys},
        **{member: {"type": "object", "properties": fields} for member, fields in _measures(aggregate).items()},
        **{mark: {**by_kind, "description": text} for mark, text in _MARKS.items()},
    }  # fmt: skip
    text = "the recount or void that wrote this correction; its count, sums and averages are differences"
    row["adjustment"] = {"type": "object", "description": text, "properties": {"id": _TEXT, "reason": _TEXT}}
    if not single:  # with `adjustments`, the rows are corrections
        row |= {"late_by_ms": _COUNT, "partition": _COUNT, "offset": _COUNT, "at": {"type": ["string", "null"]}}
        row["id"] = {**_TEXT, "description": "with `adjustments`: names the row forever, so that it is settled once"}
    rows = {"type": "array", "items": {"type": "object", "properties": row, "additionalProperties": False}}
    parts = {"rows": rows, "as_of": _AS_OF, "next": {"type": ["string", "null"]}, "covers": _COVERS}
    notes = {"type": "array", "items": _TEXT, "description": "why measures are null or not exact, and how to ask"}
    zone = {**_TEXT, "description": "the zone of the question, unless it is UTC; times in answers are always in UTC"}
    parts["incomplete_before"] = {
        **_TIME,
        "description": "Kafka had deleted records of earlier windows of the question",
    }
    parts["deleted_before"] = {**_TIME, "description": "the question has earlier windows, whose totals are deleted"}
    if not single:
        parts["period"] = _PERIOD
        parts["totals"] = {**_OBJECT, "description": "with `adjustments`: of the statement, the adjustments, and now"}
        parts["complete"] = {"type": "boolean", "description": "with `adjustments`: whether there is no doubt"}
        parts["doubts"] = {"type": "array", "items": {"enum": [*CODES]}, "description": "why it is not `complete`"}
        parts["rejects"] = {**_OBJECT, "description": "with `adjustments`: the open ones since the close, by reason"}
    return {"type": "object", "properties": parts | {"zone": zone, "notes": notes}}


def _measures(aggregate: Aggregate) -> dict[str, dict[str, Any]]:
    """The schema of each field, by the member of a row."""
    members: dict[str, dict[str, Any]] = {"sum": {}}
    for measure in aggregate.measures:
        for member, schema in _members(measure.kind, measure.field).items():
            members.setdefault(member, {})[measure.field.name] = schema
    return members


def _members(kind: str, field: Field) -> dict[str, dict[str, Any]]:
    value = _VALUES.get(field.type) or _decimal(field.scale)
    if KINDS[kind].ratio:
        nearest = {**_VALUES["float"], "description": "the double nearest to the exact quotient"}
        exact = {"type": ["object", "null"], "properties": {"sum": value, "count": _COUNT}}
        return {
            kind: _decimal(field.scale + AVERAGE_DECIMALS) if field.type == "decimal" else nearest,
            f"{kind}_of": exact,
        }
    if time := KINDS[kind].time_role:
        return {kind: value, time: {**_TIME, "type": ["string", "null"]}}
    return {kind: _VALUES["int"] if ROLES[kind].is_count else value}


def _decimal(scale: int) -> dict[str, Any]:
    return {"type": ["string", "null"], "description": f"a number with {scale} decimals"}
