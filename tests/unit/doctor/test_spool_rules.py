"""The doctor's check of spools."""

from __future__ import annotations

from surecount.doctor import spool_rules
from surecount.kafka.spool_positions import SpoolPosition
from tests.support.healthy_pipeline import NOW, checks_of, examined, expect_problem


def test_a_spool_that_is_silent_with_events_left_is_a_problem() -> None:
    silent = SpoolPosition("00aa", "r", 90, 95, 0, 0, NOW - 3_600_000 * 3)
    expect_problem(
        "spools", "warn", {"spools": (silent,)}, "spool 00aa has sent nothing for 3 h, and had 5 events left"
    )
    assert checks_of(spool_rules) == {"spools"}


def test_a_pipeline_needs_no_spool() -> None:
    assert examined("spools", {"spools": ()}).state == "ok"


def test_lost_events_are_a_problem() -> None:
    expect_problem(
        "spools", "warn", {"spools": (SpoolPosition("00aa", "r", 95, 95, 0, 2, NOW),)}, "lost up to 2 events"
    )
