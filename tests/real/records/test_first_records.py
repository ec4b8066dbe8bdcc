"""What commands learn from the first records of a real topic."""

from __future__ import annotations

import pytest

from surecount.feed.send.send import Options, send
from surecount.model import config
from surecount.operate.lifecycle.rejected import warning_of_topics
from tests.support.sends import PIPELINE, raw
from tests.support.terminal import invoke

pytestmark = pytest.mark.release


def test_submit_warns_of_rejects_and_new_drafts_a_file_that_accepts_the_records(make, tmp_path):
    run = make(PIPELINE, partitions=3)
    assert warning_of_topics(run.pipeline, run.file) == ""
    file = tmp_path / "records.jsonl"
    file.write_text("".join(f'{{"ts": "2024-03-01T10:00:00Z", "k": "{"ab"[n % 2]}"}}\n' for n in range(150)))
    send(run.pipeline, Options(file))
    warning = warning_of_topics(run.pipeline, run.file)
    assert "100 of the first 100 records are rejected; the commonest reason is mistyped_field" in warning
    servers = run.pipeline.kafka.bootstrap_servers
    shown = invoke("new", "t", "--from-topic", raw(run.pipeline), "--bootstrap-servers", servers, "--folder", tmp_path)
    assert "150 records" in shown
    drafted = config.load(tmp_path / "t.toml")
    assert drafted.source.topics == [raw(run.pipeline)] and drafted.aggregate[0].key == ["k"]
    assert warning_of_topics(drafted, tmp_path / "t.toml") == ""
