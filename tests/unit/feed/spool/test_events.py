"""Requests are read as they were written."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from surecount.feed.spool.events import Entry, Event, FilePosition, decode, encode, file_of, read_index, request_of

texts = st.text(st.characters(exclude_categories=["Cs"]), max_size=5)
events = st.builds(
    Event,
    value=st.binary(max_size=20),
    key=st.none() | texts,
    topic=st.none() | st.sampled_from(["a", "b"]),
    time_ms=st.none() | st.integers(0, 1 << 50),
    headers=st.none() | st.lists(st.tuples(texts, texts), max_size=2).map(tuple),
)
entries = st.builds(
    Entry,
    events=st.lists(events, min_size=1, max_size=5),
    at_ms=st.integers(1, 1 << 50),
    request=st.sampled_from([b"", b"d" * 16]),
    file=st.none() | st.builds(FilePosition, texts, st.integers(0, 1 << 63), texts, st.integers(0, 1 << 50)),
)


@given(entries)
def test_what_is_written_is_read(entry: Entry) -> None:
    timed = [event if event.time_ms is not None else event._replace(time_ms=entry.at_ms) for event in entry.events]
    payload = encode(entry)
    assert decode(payload) == entry._replace(events=timed)
    assert (request_of(read_index(payload)), file_of(read_index(payload))) == (entry.request, entry.file)


def test_the_events_of_a_large_entry_are_read_in_parts(monkeypatch):
    monkeypatch.setattr("surecount.feed.spool.events._AT_ONCE", 3)
    events = [Event(b"x" * number, str(number), "topic", 5, (("a", "b"),)) for number in range(10)]
    stored = decode(encode(Entry(events, 7))).events
    assert (list(stored), stored[4:7], stored[8:20], stored[-1]) == (events, events[4:7], events[8:], events[-1])


def test_the_times_of_stored_events_can_give_way_to_that_of_their_acceptance() -> None:
    payload = encode(Entry([Event(b"old", time_ms=5), Event(b"plain", "key")], 7))
    assert [event.time_ms for event in decode(payload, keeps_times=False).events] == [7, 7]
