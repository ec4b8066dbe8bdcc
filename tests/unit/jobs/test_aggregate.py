"""The bundles of the aggregate job's Python operators. test_submission.py builds its graph."""

from __future__ import annotations

from surecount.datastream.parts import bundles
from tests.support.healthy_pipeline import pipeline


def test_a_bundle_of_windows_has_room_for_all_that_a_bundle_of_decode_returns() -> None:
    found = bundles(pipeline(state={"buckets": 256}))
    assert found["windows"].elements == 256 * found["decode"].elements


def test_pyflinks_own_operators_get_one_bundle_since_they_share_their_configuration() -> None:
    found = bundles(pipeline(performance={"replace_internals": False}))
    assert found["windows"] == found["decode"]
