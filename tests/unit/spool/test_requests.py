"""Bodies become events, byte for byte."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.spool import requests as module
from surecount.spool.events import Event
from surecount.spool.limits import RequestError
from surecount.spool.requests import Given, events, parse_query

JSON = "application/json"
EVENT = "application/cloudevents+json"
BATCH = "application/cloudevents-batch+json"
jsons = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False) | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=6,
)


def values(body: bytes, content_type: str) -> list[bytes]:
    return [event.value for event in events(body, content_type, Given())]


@given(st.lists(jsons, max_size=5), st.sampled_from(["", " ", "\n\t"]), st.booleans())
def test_each_element_of_an_array_is_an_event(elements: list[object], space: str, escapes: bool) -> None:
    texts = [json.dumps(element, ensure_ascii=escapes) for element in elements]
    body = f"{space}[{space}{f'{space},{space}'.join(texts)}{space}]{space}".encode("utf-8", "surrogatepass")
    try:
        body.decode()
    except UnicodeDecodeError:
        with pytest.raises(RequestError):
            values(body, JSON)
    else:
        assert values(body, JSON) == [text.encode() for text in texts]


@pytest.mark.parametrize(
    ("body", "content_type", "found"),
    [
        (b'{"a": 1.50}', JSON, [b'{"a": 1.50}']),
        (b'{"a": 1.50}\n', "", [b'{"a": 1.50}\n']),
        (
            b"[1.50, 1e400, 123456789012345678901234567890]",
            JSON,
            [b"1.50", b"1e400", b"123456789012345678901234567890"],
        ),
        (b"a\r\n\n \t\r\nb\nc", "application/x-ndjson; charset=utf-8", [b"a", b"b", b"c"]),
        (b"\xff\n", "application/x-ndjson", [b"\xff"]),
        (b"any\nthing", "text/plain", [b"any\nthing"]),
        (b"[1]", "text/plain", [b"[1]"]),
        (b" \n", "application/x-www-form-urlencoded", []),
        (b"", JSON, []),
        (b"[]", JSON, []),
        (b"[]", BATCH, []),
    ],
)
def test_the_content_type_tells_where_events_end(body: bytes, content_type: str, found: list[bytes]) -> None:
    assert values(body, content_type) == found


@pytest.mark.parametrize(
    "body", [b"[", b"[1", b"[1,", b"[1,]", b"[,1]", b"[1 2]", b"[1]]", b"[NaN]", b"[1] 2", b"[\xff]", b"[" * 100_000]
)
def test_no_event_of_a_broken_array_is_accepted(body: bytes) -> None:
    with pytest.raises(RequestError, match="not valid JSON"):
        events(body, JSON, Given())


def test_cloudevents_have_their_partition_key() -> None:
    def one(**more: object) -> dict[str, object]:
        return {"specversion": "1.0", "id": "1", "source": "s", "type": "t", **more}

    keys = ["k", None, 7, "\ud800", "ä"]
    body = json.dumps([one(partitionkey=key) for key in keys]).encode()
    found = events(body, BATCH, Given(topic="t", headers=(("a", "b"),)))
    assert [event.key for event in found] == ["k", None, "7", None, "ä"]
    assert {event.headers for event in found} == {
        (("a", "b"), ("content-type", "application/cloudevents+json; charset=UTF-8"))
    }
    (single,) = events(json.dumps(one(partitionkey="k")).encode(), EVENT, Given(key="given"))
    assert (single.key, json.loads(single.value)) == ("given", one(partitionkey="k"))
    for wrong in (b"[]", b'{"id": 1}', b"1"):
        with pytest.raises(RequestError, match="not a CloudEvent"):
            events(wrong, EVENT, Given())


def test_the_key_may_be_a_field() -> None:
    found = events(b'{"a":{"k":"x"}}\n{"a":{"k":7}}\nno json', "application/x-ndjson", Given(), ("a", "k"))
    assert [event.key for event in found] == ["x", "7", None]
    (one,) = events(b'{"a":{"k":"x"}}', JSON, Given(key="given"), ("a", "k"))
    assert one.key == "given"


def test_the_query_is_about_all_events() -> None:
    given = parse_query(b"topic=t&key=%C3%A4&time=2023-11-14T22:13:20Z&header=a:b:c&header=d:")
    assert given == Given("t", "ä", 1_700_000_000_000, (("a", "b:c"), ("d", "")))
    assert parse_query(b"time=1700000000000").time_ms == given.time_ms
    assert events(b"x", JSON, given) == [Event(b"x", "ä", "t", given.time_ms, given.headers)]


@pytest.mark.parametrize(
    "query", [b"key=a&key=b", b"other=1", b"time=now", b"time=0", b"time=17000000000000000", b"header=a", b"key=%ff"]
)
def test_a_query_that_is_not_understood_is_refused(query: bytes) -> None:
    with pytest.raises(RequestError):
        parse_query(query)


@pytest.mark.parametrize(("body", "kind"), [(b"1\n" * 11, "application/x-ndjson"), (b"[" + b"1," * 10 + b"1]", JSON)])
def test_too_many_events_are_refused(monkeypatch: pytest.MonkeyPatch, body: bytes, kind: str) -> None:
    monkeypatch.setattr(module, "MOST_EVENTS", 10)
    with pytest.raises(RequestError) as refused:
        events(body, kind, Given())
    assert refused.value.status == 413


def test_the_header_by_which_the_audit_counts_cannot_be_forged() -> None:
    with pytest.raises(RequestError, match="sets the header"):
        parse_query(b"header=surecount.spool:00aa+7")
