"""Names of state in snapshots. tests/cluster/test_refusals.py reads real ones."""

from __future__ import annotations

import pytest

from surecount.flink.snapshot_metadata import check_state_names


def test_state_that_flink_has_renamed_is_an_error() -> None:
    check_state_names(["SourceReaderState", "writer_raw_states"])
    with pytest.raises(ValueError, match="'SourceReaderStateV2', which this version"):
        check_state_names(["SourceReaderStateV2"])
