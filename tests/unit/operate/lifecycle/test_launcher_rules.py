"""Which snapshot a job's own start restores, which codes it accepts, and which run has made a snapshot."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

from surecount.cluster.flink.launchers import APPLICATION, FLINK_RUN, LAUNCHER
from surecount.cluster.flink.run_ledger import Ledger, Run, run_of
from surecount.cluster.flink.snapshots import job_id_in, lineage, made_by
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError
from surecount.model.refusals import Refusal
from surecount.operate.lifecycle.launcher_rules import (
    LAST_STATE,
    acceptance,
    of_no_state,
    spelling_of,
    wanted_snapshot,
    where_options_go,
)
from surecount.operate.lifecycle.restore import LATEST

OURS, OTHER = "a" * 32, "b" * 32
SAVEPOINT, CHECKPOINT = "file:///s/savepoint-bbbbbb-1", f"file:///c/{OURS}/chk-7"


def run(number, job_id=OURS, snapshot=None, **fields):
    return Run(number, job_id, number, snapshot, 1, False, {}, "", "", {LAUNCHER: APPLICATION}, "", **fields)


@pytest.mark.parametrize(
    ("given", "runs", "checkpoint", "wanted"),
    [
        (None, [], None, None),
        (None, [run(1, OTHER)], None, None),
        (SAVEPOINT, [run(1, OTHER)], None, SAVEPOINT),
        (None, [run(1)], CHECKPOINT, LATEST),
        (LAST_STATE, [run(1)], CHECKPOINT, LATEST),
        (SAVEPOINT, [run(1, OTHER), run(2, snapshot=SAVEPOINT), run(3, snapshot=CHECKPOINT)], CHECKPOINT, LATEST),
        (SAVEPOINT, [run(1)], CHECKPOINT, SAVEPOINT),
        (LAST_STATE, [], CHECKPOINT, CHECKPOINT),
        (None, [], CHECKPOINT, CHECKPOINT),
        (LAST_STATE, [], None, LAST_STATE),
    ],
)
def test_a_job_id_with_checkpoints_goes_before_the_path_of_an_earlier_start(given, runs, checkpoint, wanted):
    assert wanted_snapshot(given, OURS, runs, checkpoint) == wanted


@pytest.mark.parametrize("seed", range(10))
def test_an_argument_that_stays_counts_for_one_start_at_most(seed):
    chance = random.Random(seed)
    arguments = {chance.choice(["drained", "records_gone"]) + chance.choice(["", "@1", "@3", "@4"]) for _ in range(3)}
    runs = []
    for number in range(1, 8):
        runs.append(run(number, accepted=acceptance(arguments, runs).codes))
    for code in ("drained", "records_gone"):
        given = [argument for argument in arguments if argument.startswith(code)]
        assert bool(given) <= sum(code in one.accepted for one in runs) <= len(given)


def test_a_code_that_a_command_has_accepted_is_not_spent():
    assert acceptance(["drained"], [replace(run(1, accepted=("drained",)), versions={})]).codes == ("drained",)


def test_an_unknown_code_is_refused():
    with pytest.raises(SurecountError, match="no such code"):
        acceptance(["anything@1"], [])


@pytest.mark.parametrize(
    ("launcher", "option"), [(APPLICATION, "initialSavepointPath"), (FLINK_RUN, "--fromSavepoint")]
)
def test_a_refusal_names_the_options_of_its_launcher(launcher, option):
    spelling = spelling_of(launcher, acceptance([], [run(1, accepted=("not_newest",))]))
    refusals = [*of_no_state("shop.aggregate", ["shop.results"], CHECKPOINT), Refusal("snapshot_gone", "it is gone")]
    text = "\n".join(refusal.worded(spelling) for refusal in refusals)
    assert option in where_options_go(launcher) and "with --from;" not in text
    assert [part for part in (option, CHECKPOINT, "--accept not_newest@2:") if part not in text] == []


@pytest.mark.parametrize("seed", range(20))
def test_each_checkpoint_of_a_shared_job_id_is_traced_to_its_run(seed):
    """Flink keeps the last three checkpoints, and a run may make none."""
    chance, runs, kept, makers = random.Random(seed), [], [], {}
    for number in range(1, 8):
        names = tuple(path.rpartition("/")[2] for path in kept)
        runs.append(run(number, snapshot=kept[-1] if kept else None, inherited=names))
        for _ in range(chance.choice([0, 1, 4])):
            path = f"file:///c/{OURS}/chk-{len(makers) + 1}"
            kept, makers[path] = [*kept[-2:], path], number
    assert [made_by(path, runs).number for path in kept] == [makers[path] for path in kept]
    assert [one.number for one in lineage(runs)] == sorted({*makers.values(), 7})


@pytest.mark.parametrize(
    ("path", "job_id"), [(CHECKPOINT, OURS), (SAVEPOINT, "bbbbbb".ljust(32, "0")), ("s3://b/kept", None)]
)
def test_the_job_id_in_a_path(path, job_id):
    assert job_id_in(path) == job_id


def test_a_run_keeps_what_it_has_adopted_and_inherited(tmp_path):
    ledger = Ledger(Folder(tmp_path.as_uri()), "shop.aggregate")
    runs = [run(1, OTHER, adopted=SAVEPOINT), run(2, snapshot=SAVEPOINT), run(3, inherited=("chk-7",))]
    for one in runs:
        ledger.add(one)
    ledger.stopped(runs[1], "file:///s/savepoint-aaaaaa-2")
    assert [replace(one, stopped_with=None, stopped_ms=None) for one in ledger.runs()] == runs
    assert run_of(ledger.runs(), OURS) == runs[2]
