"""How far Kafka timestamps may be ahead, by the settings of topics."""

from __future__ import annotations

import pytest

from surecount.history.deletions.event_time_limits import timestamps_ahead_ms

LIMIT = "message.timestamp.after.max.ms"


@pytest.mark.parametrize(
    ("settings_", "most"),
    [
        ([{LIMIT: "3600000"}, {LIMIT: "60000"}], 3_600_000),
        ([{LIMIT: "3600000"}, {LIMIT: str((1 << 63) - 1)}], None),
        ([{}], None),
        ([{LIMIT: "9", "message.timestamp.difference.max.ms": "7"}], 7),
        ([{LIMIT: str((1 << 63) - 1), "message.timestamp.type": "LogAppendTime"}], 0),
    ],
)
def test_the_limit_is_that_of_the_most_lenient_topic(settings_: list[dict[str, str]], most: int | None) -> None:
    assert timestamps_ahead_ms(settings_) == most
