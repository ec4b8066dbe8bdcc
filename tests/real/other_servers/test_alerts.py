"""Two drills of `python -m tests.drills`, which raises every alert by its cause."""

from __future__ import annotations

from tests.drills.run import play
from tests.support.installed import needs_prometheus

pytestmark = needs_prometheus


def test_a_fault_raises_its_alert_alone_and_the_alert_ends_after_the_mend() -> None:
    report = play(["SurecountJobDown", "SurecountCheckFails"])
    assert not report.problems
    assert {one.expected.name for one in report.outcomes} == {"SurecountJobDown", "SurecountCheckFails"}
