"""Events that are not sent are kept with their reason, each once."""

from __future__ import annotations

import base64
from pathlib import Path

from surecount.feed.spool.aside import Aside, read
from surecount.feed.spool.events import Event


def test_events_are_counted_once(tmp_path: Path) -> None:
    file = tmp_path / "aside.jsonl"
    aside = Aside(file)
    event = Event(b"\xff\n", "k", "t", 7, (("a", "b"),))
    aside.refuse(3, event, "too large")
    aside.lose(5, 9, "damaged")
    assert file.stat().st_mode & 0o777 == 0o600
    again = Aside(file)
    again.refuse(3, event, "too large")
    again.lose(5, 9, "damaged")
    assert (again.refused, again.lost) == (1, 4)
    first, second = read(file)
    assert base64.b64decode(first.pop("value")) == event.value
    assert first == {
        "first": 3, "end": 4, "reason": "too large", "topic": "t", "key": "k", "time_ms": 7, "headers": [["a", "b"]],
    }  # fmt: skip
    assert second == {"first": 5, "end": 9, "reason": "damaged"}


def test_a_half_written_line_does_no_harm(tmp_path: Path) -> None:
    file = tmp_path / "aside.jsonl"
    Aside(file).refuse(1, Event(b"a"), "x")
    content = file.read_bytes()
    Aside(file).refuse(2, Event(b"b"), "x")
    file.write_bytes(file.read_bytes()[: len(content) + 9])
    aside = Aside(file)
    assert aside.refused == 1
    aside.refuse(2, Event(b"b"), "x")
    assert [one["first"] for one in read(file)] == [1, 2]
