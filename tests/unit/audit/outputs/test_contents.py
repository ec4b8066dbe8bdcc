"""The contents of records, compared by digests."""

from __future__ import annotations

from surecount.audit.outputs.contents import comparable_key


def test_keys_are_compared_up_to_32_mib() -> None:
    large, huge = b"k" * (31 << 20), b"k" * ((31 << 20) + 1)
    assert (comparable_key(None), comparable_key(b"")) == (None, b"")
    assert (comparable_key(large), comparable_key(huge)) == (large, None)
