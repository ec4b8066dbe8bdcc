"""A new pipeline is placed evenly, a snapshot keeps its placement, and the commands say what subtasks can be used."""

from __future__ import annotations

import json
import shutil

import pytest

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.flink.code import package_for, zip_code
from surecount.cluster.flink.run_ledger import LEDGER
from surecount.errors import SurecountError
from surecount.operate.lifecycle.life import Life
from tests.simulation import commands
from tests.support.pipelines import changed, life_of, results, send, wait_for_checkpoint

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
idle_after = "10 s"

[[aggregate]]
name = "usage"
key = ["customer"]
window = "1 min"

[checkpoint]
interval = "1 s"

[state]
"""
WITH_INGEST = PIPELINE.replace("idle_after", 'event_id = "customer"\ndeduplicate = "ingest"\nidle_after')
OTHER = {"even": "hashed", "hashed": "even"}


def stating(run, placement):
    """Set state.placement in the file, or remove it for None."""
    text = run.file.read_text().partition("[state]\n")[0] + "[state]\n"
    return changed(run, text + (f'placement = "{placement}"\n' if placement else ""))


def placements(run):
    """What each running job was built with."""
    return [job.graph.pipeline.state.placement for job in run.cluster.running]


def started(simulate, placement, toml=PIPELINE, partitions=1):
    """A pipeline with state in this placement, and a file that does not state it."""
    run = stating(simulate(toml, partitions), "hashed" if placement == "hashed" else None)
    run.command("submit")
    send(run, 10, clock.now_ms(), keys=5)
    wait_for_checkpoint(run, 10, job=run.pipeline.reading_job.short_name)
    return stating(run, None)


@pytest.mark.parametrize("placement", OTHER)
def test_a_snapshot_keeps_its_placement_through_every_restart(simulate, placement):
    run = started(simulate, placement)
    assert placements(run) == [placement]
    for steps in (
        [("stop",), ("start",)],
        [("stop",), ("submit", "--from", "latest")],
        [("rescale", "--parallelism", "2")],
        [("upgrade", "--yes", "--parallelism", "1")],
        [("backup", "backup")],
    ):
        for step in steps:
            run.command(*step)
        assert placements(run) == [placement], steps
    [listed] = json.loads(run.attempt("snapshots", "--json").out)
    assert [entry["placement"] for entry in listed["runs"]] == [placement] * 6
    run.world.advance(120_000)
    send(run, 1, clock.now_ms())
    wait_until(lambda: len(results(run)) >= 5, 120, "the results")
    assert [result["count"] for result in results(run)[:5]] == [2] * 5


@pytest.mark.parametrize("placement", OTHER)
def test_to_state_the_placement_that_a_pipeline_has_is_no_change(simulate, placement):
    run = started(simulate, placement)
    assert "stays as it is" in run.command("upgrade", "--dry-run")
    run = stating(run, placement)
    assert "stays as it is" in run.command("upgrade", "--dry-run")
    run.command("stop")
    assert "another version" not in run.command("start")
    assert len({entry.config_hash for entry in life_of(run).ledger(run.job).runs()}) == 1


@pytest.mark.parametrize("placement", OTHER)
def test_another_placement_is_refused_before_a_job_is_stopped_or_started(simulate, placement):
    run = stating(started(simulate, placement, WITH_INGEST), OTHER[placement])
    why = f'its state has the placement "{placement}", but state.placement is "{OTHER[placement]}"'

    def check_refused(*command):
        before = [*run.cluster.listed], run.cluster.running
        said = " ".join(run.command(*command, expect=1).split())
        assert why in said
        assert f'remove state.placement, or set it to "{placement}"' in said
        assert ([*run.cluster.listed], run.cluster.running) == before

    check_refused("rescale", "--parallelism", "2")
    check_refused("upgrade", "--yes")
    assert "has changed" in run.command("backup", "backup", expect=1)
    with pytest.raises(SurecountError, match=why):
        life_of(run).rescale([run.pipeline.aggregate_job], 2)
    assert placements(run) == [placement] * 2
    run.command("stop")
    check_refused("start")
    check_refused("start", "--job", "aggregate")
    check_refused("submit", "--from", "latest")
    with pytest.raises(SurecountError, match=why):  # without the start policy
        life_of(run).start([run.pipeline.aggregate_job])
    assert "placement" in run.command("start", "--accept", "placement", expect=2)


def test_a_new_job_does_not_start_if_the_next_one_would_be_refused(simulate):
    run = stating(simulate(WITH_INGEST), "hashed")
    run.command("submit", "--job", "aggregate")
    run.command("stop", "--job", "aggregate")
    assert 'has the placement "hashed"' in stating(run, "even").command("start", expect=1)
    assert placements(run) == []
    stating(run, None).command("start")
    assert placements(run) == ["hashed", "hashed"], "a job that comes later follows the others"


def test_a_recovery_keeps_the_placement_and_refuses_another(simulate):
    run = started(simulate, "even")
    run.command("stop")
    run.command("backup", "backup")
    run.cluster.restart()
    shutil.rmtree(run.stack.savepoints_dir / LEDGER)

    def recover():
        return commands.run(run.world, run.cluster, "recover", "backup", run.file.name)

    stating(run, "hashed")
    assert 'has the placement "even"' in recover().err
    assert placements(run) == []
    stating(run, None)
    assert recover().code == 0
    assert placements(run) == ["even"]


def test_code_that_does_not_know_the_even_placement_never_gets_it(simulate, tmp_path):
    run = simulate(PIPELINE)
    package_for(tmp_path / "code", run.file, run.pipeline)
    (tmp_path / "code/surecount/engine/state/placement.py").unlink()
    old_code = zip_code(tmp_path / "code")

    def start_old_code(run):
        Life(run.pipeline, run.file, run.flink, run.stack.flink_env(), code=old_code).start([run.job])

    with pytest.raises(SurecountError, match=r"the code of surecount 0\.3\.0"):
        start_old_code(stating(run, "even"))
    start_old_code(stating(run, None))
    assert placements(run) == ["hashed"]


def test_an_even_snapshot_is_refused_to_such_code(simulate, tmp_path):
    run = started(simulate, "even")
    run.command("stop")
    package_for(tmp_path / "code", run.file, run.pipeline)
    (tmp_path / "code/surecount/engine/state/placement.py").unlink()
    life = Life(run.pipeline, run.file, run.flink, run.stack.flink_env(), code=zip_code(tmp_path / "code"))
    with pytest.raises(SurecountError, match=r"the code of surecount 0\.3\.0"):
        life.start([run.job])
    assert len(life.ledger(run.job).runs()) == 1


@pytest.mark.parametrize(("placement", "most", "share", "best"), [("even", 8, 1, 8), ("hashed", 11, 1.38, 4)])
def test_rescale_says_what_a_job_can_use(simulate, placement, most, share, best):
    run = started(simulate, placement, partitions=8)
    [rescaled] = json.loads(run.attempt("rescale", "--parallelism", "2", "--json").out)
    figures = rescaled["subtasks"]
    assert (figures["placement"], figures["partitions"], figures["usable"]) == (placement, 8, 8)
    assert (figures["most_buckets"], figures["busiest_share"], figures["best_speedup"]) == (most, share, best)
    assert "can use 8 subtasks (8 partitions, 16 buckets" in run.command("rescale", "--parallelism", "2")


def test_more_subtasks_than_a_job_can_use_get_a_note(simulate):
    run = simulate(PIPELINE + "buckets = 1\n", 4)
    note = " ".join(run.attempt("submit", "--parallelism", "2").err.split())
    assert "shop.aggregate can use 1 subtask (4 partitions, 1 bucket, even placement)" in note
    assert "choose a parallelism of at most 1" in note
    assert "can use" not in run.attempt("rescale", "--parallelism", "1").err
