"""How deeply a text nests, against a walk over its characters."""

from __future__ import annotations

import json
import random
import sys
from typing import Any

import pytest

from surecount.audit.records import rules


def depth_of(text: bytes) -> int:
    depth = deepest = 0
    is_in_string = is_escaped = False
    for character in text.decode():
        if is_escaped:
            is_escaped = False
        elif character == '"':
            is_in_string = not is_in_string
        elif is_in_string:
            is_escaped = character == "\\"
        else:
            depth += (character in "[{") - (character in "]}")
            deepest = max(deepest, depth)
    return deepest


@pytest.mark.parametrize("marks_at_once", [3, 1 << 16])
def test_any_text_is_too_deep_exactly_beyond_its_depth(monkeypatch: pytest.MonkeyPatch, marks_at_once: int) -> None:
    monkeypatch.setattr(rules, "_MARKS_AT_ONCE", marks_at_once)
    draw = random.Random(marks_at_once)
    for _ in range(1_500):
        text = "".join(draw.choices('[[{{]}""\\é\n', k=draw.randrange(30))).encode()
        depth = depth_of(text)
        for limit in range(max(depth - 1, 0), depth + 1):
            monkeypatch.setattr(rules, "MAX_DEPTH", limit)
            assert rules.is_too_deep(text) == (depth > limit), text


@pytest.mark.parametrize("name", ["a", 'a "b"'])
def test_the_calls_do_not_grow_with_the_items(name: str) -> None:
    def calls(items: int) -> int:
        text, events = json.dumps([{"name": name}] * items).encode(), list[Any]()
        sys.setprofile(lambda *event: events.append(event))
        try:
            assert not rules.is_too_deep(text)
        finally:
            sys.setprofile(None)
        return len(events)

    assert calls(3_000) <= calls(300) + 20  # a garbage collection may add some
