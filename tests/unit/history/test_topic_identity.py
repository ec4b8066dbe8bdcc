"""Topics that were deleted or recreated while a run used them, found by their ids."""

from __future__ import annotations

import pytest

from surecount.history.deletions.topic_identity import recreated_or_deleted

WAS = {"in": "1", "results": "2"}


@pytest.mark.parametrize(
    ("now", "found"),
    [
        (WAS, {}),
        ({**WAS, "other": "9"}, {}),
        ({"results": "2"}, {"in": "deleted while"}),
        ({"in": "5", "results": "2"}, {"in": "while the job read it"}),
        ({"in": "1", "results": "5"}, {"results": "while the job wrote to it"}),
        ({}, {"in": "deleted while", "results": "deleted while"}),
    ],
)
def test_a_topic_with_another_id_is_another_topic(now: dict[str, str], found: dict[str, str]) -> None:
    messages = dict(recreated_or_deleted(WAS, now, {"in": "1"}))
    assert messages.keys() == found.keys()
    assert all(text in messages[topic] for topic, text in found.items())
