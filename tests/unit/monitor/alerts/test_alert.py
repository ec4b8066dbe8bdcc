"""The parts of PromQL that alerts share."""

from __future__ import annotations

import pytest

from surecount.monitor import catalog
from surecount.monitor.alerts.alert import seconds, select
from tests.support.healthy_pipeline import SHOP


def test_a_selector_has_the_pipeline_and_the_operator_of_each_label() -> None:
    found = select(SHOP, catalog.CHECK_STATE, a="x", b="=~x|y", c="!~x")
    assert found == 'surecount_check_state{pipeline="shop",a="x",b=~"x|y",c!~"x"}'


@pytest.mark.parametrize(("ms", "text"), [(1_500, "1.5"), (60_000, "60"), (365 * 86_400_000 + 1_000, "31536001")])
def test_a_threshold_keeps_its_seconds_however_long_it_is(ms: int, text: str) -> None:
    assert seconds(ms) == text
