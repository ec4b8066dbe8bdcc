"""What a start decides before it reads a snapshot. tests/behaviour/test_refused_starts.py has the rest."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.flink.storage import Folder
from surecount.operate.lifecycle.restore import LATEST, find
from tests.support.snapshots import RUN, pipeline


def test_a_job_whose_only_run_flink_refused_starts_without_a_snapshot(tmp_path: Path) -> None:
    shop, folder = pipeline(), Folder(tmp_path.as_uri())
    runs = [replace(RUN, refused=True)]
    assert find(shop, shop.aggregate_job, Folders(folder, folder), runs, LATEST, {}, 1) == (None, [])
