"""What a view keeps of a reject. tests/real/broker/test_view.py has the filling from Kafka."""

from __future__ import annotations

from dataclasses import replace

from surecount.answers.view.fetching import sample_of
from tests.support.rejects import reject


def test_the_sample_of_a_large_reject_is_small_and_has_no_header_of_the_producer() -> None:
    large = replace(reject(own=(("authorization", b"s3cret"),)), key=b"k" * 100_000, value=b"v" * 100_000)
    sample = sample_of(large)
    assert len(sample) < 3_000
    assert "missing_field" in sample and "authorization" not in sample
