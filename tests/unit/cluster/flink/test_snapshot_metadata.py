"""Names of state in snapshots. tests/real/life/test_refusals.py reads real ones."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from surecount.cluster.flink.snapshot_metadata import check_state_names, is_ours


def test_state_that_flink_has_renamed_is_an_error() -> None:
    check_state_names(["SourceReaderState", "writer_raw_states"])
    with pytest.raises(ValueError, match="'SourceReaderStateV2', which this version"):
        check_state_names(["SourceReaderStateV2"])


def test_each_operator_state_of_our_jar_is_known() -> None:
    sources = "".join(path.read_text() for path in Path("java/src/main/java/surecount").rglob("*.java"))
    names = re.findall(r'ListStateDescriptor<>\("(\w+)"', sources)
    assert "limit" in names
    check_state_names(names)


@pytest.mark.parametrize(
    ("uid", "is_read"),
    [
        ("shop.1_kafka", True),
        ("shop.replayed_2", True),
        ("Sink Committer: shop.dropped_sink", True),
        ("shop.deduplicate_gather", True),
        ("shop.alerts", False),
        ("shop.eu.1_kafka", False),
        ("shop_1_kafka", False),
        ("", False),
    ],
)
def test_of_an_own_job_only_the_pipelines_operators_are_read(uid, is_read):
    assert is_ours(uid, "shop.") == is_read
