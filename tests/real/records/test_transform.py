"""The example with a lookup in ``source.transform``, by `surecount run --stack`, and by `run` without it."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from tests.support.commands import run_command
from tests.support.run_outputs import comparable

pytestmark = pytest.mark.release

ROOT = Path(__file__).resolve().parents[3]


def test_the_ad_example_counts_views_by_campaign(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    folder = shutil.copytree(ROOT / "examples/ads", tmp_path / "ads")
    assert len((folder / "ads.py").read_text().splitlines()) < 40

    words = ("run", "ads.py", "events.jsonl", "--json", "--accept", "open_rejects")

    output, _ = json.JSONDecoder().raw_decode(run_command(folder, *words, "--stack"))
    quick, _ = json.JSONDecoder().raw_decode(run_command(folder, *words))

    assert comparable(quick) == comparable(output)
    counts = [(row["start"][17:19], row["key"]["campaign_id"], row["count"]) for row in output["results"]["views"]]
    assert sorted(counts) == [("00", "boots", 2), ("00", "coats", 1), ("10", "boots", 1), ("10", "coats", 1)]
    assert (output["audit"]["balanced"], output["audit"]["rejected_by_reason"]) == (True, {"null_field": 1})
    assert not list(tmp_path.glob("surecount-run-*"))
