"""With the usual umask, what commands keep for themselves is for its owner only."""

import json
import os
import stat

import pytest

from surecount.client import Client
from tests.support.pipelines import PIPELINE

USUAL = 0o022
OF_OTHERS = stat.S_IRWXG | stat.S_IRWXO


@pytest.fixture
def usual_umask():
    before = os.umask(USUAL)
    yield
    assert os.umask(before) == USUAL, "the umask belongs to the program"


def open_to_others(*paths):
    assert paths
    return [path for path in paths if path.stat().st_mode & OF_OTHERS]


@pytest.mark.usefixtures("usual_umask")
def test_the_database_the_audits_state_and_a_backup_are_private(simulate, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    run = simulate(PIPELINE)
    run.command("submit")
    for ago_ms in (600_000, 300_000):
        event = {"ts": run.world.now_ms - ago_ms, "customer": "ada", "amount": 1}
        run.produce(run.pipeline.source.topics[0], json.dumps(event))
    assert run.cluster.settle()

    with run.world.process("program"):
        Client(run.file, directory=run.stack.directory, on_note=lambda _: None).update_view()
    run.attempt("audit", "--follow", "--state", "state", kill_after_ms=90_000)
    assert (tmp_path / "state" / "shop.state").exists()
    run.command("backup", "backup")

    assert open_to_others(*tmp_path.glob("shop.db*")) == []
    assert open_to_others(tmp_path / "state", *tmp_path.glob("state/**/*")) == []
    assert open_to_others(tmp_path / "backup", *(file for file in tmp_path.glob("backup/**/*") if file.is_file())) == []
    assert open_to_others(*tmp_path.glob("**/surecount-ledger/shop.aggregate")) == []
