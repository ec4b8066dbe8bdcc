"""Which jobs `surecount stop`, `start`, `savepoint` and `rescale` act on."""

from __future__ import annotations

import pytest

from surecount.errors import SurecountError
from surecount.operate.lifecycle.control import chosen_jobs
from tests.support.healthy_pipeline import RELAYED, SHOP


def test_all_jobs_are_chosen_upstream_first_unless_one_is_named() -> None:
    assert [*map(str, chosen_jobs(RELAYED, None))] == ["relay.west", "ingest", "aggregate"]
    assert [*map(str, chosen_jobs(RELAYED, "relay.west"))] == ["relay.west"]
    with pytest.raises(SurecountError, match=r"--job relay\.east: the pipeline has no such job"):
        chosen_jobs(RELAYED, "relay.east")


def test_the_path_of_a_snapshot_is_never_given_to_several_jobs() -> None:
    assert len(chosen_jobs(SHOP, None, "file:///s")) == len(chosen_jobs(RELAYED, "ingest", "file:///s")) == 1
    with pytest.raises(SurecountError, match=r"add --job relay\.west or ingest or aggregate"):
        chosen_jobs(RELAYED, None, "file:///s")
