"""The doctor says that a window outlives Kafka's retention, and only if it does."""

import pytest

from surecount.cli import plan
from tests.support.healthy_pipeline import KAFKA, changed, examined, kafka, pipeline, topic

DAY_MS = 86_400_000


def shop(window):
    return pipeline(aggregate=[{"name": "a", "key": [], "window": "1 min"}, {"name": "b", "key": [], "window": window}])


def kept(window, days):
    topics = changed(KAFKA.topics, topic("in", retention_ms=str(max(-1, days * DAY_MS))))
    return examined("window_retention", {"pipeline": shop(window), **kafka(topics=topics)})


def test_a_month_outlives_a_week_of_retention():
    row = kept("1 month", 7)
    assert row.state == "warn"
    assert "in is kept for 7 d, less than the windows of b (1 month) are open" in row.findings[0].seen
    assert "--follow" in row.mends[0]
    assert kept("1 month", int(row.mends[0].split('"')[1].removesuffix(" d"))).state == "ok"


@pytest.mark.parametrize(("window", "days"), [("1 month", -1), ("1 month", 32), ("1 day", 7), ("1 year", 400)])
def test_enough_retention_is_no_alarm(window, days):
    assert kept(window, days).state == "ok"


def test_check_says_how_long_new_topics_keep_records():
    assert plan.plan(shop("1 month"))["costs"]["retention"].endswith("at least 69 d")
    assert not plan.warnings(shop("1 month"))
