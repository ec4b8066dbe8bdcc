"""Checkpoints and the run ledger follow their folder to another path."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from surecount.cluster.flink.relocation import relocate, with_folder
from surecount.cluster.flink.run_ledger import Ledger, Run
from surecount.cluster.local.storage import Storage

JOB, OTHER_JOB = "a" * 32, "b" * 32
FILE = "0c5e6d1a-7b1f-4c52-9a44-5d3f0e8b7a21"
NAME = "meter.aggregate"

paths = st.text("abz/-_.é", min_size=1, max_size=300)


def utf(text):
    return len(text.encode()).to_bytes(2) + text.encode()


def metadata(checkpoints, between=b"\x02", job=JOB):
    return between.join(utf(f"{checkpoints}/{job}/{folder}/{FILE}") for folder in ("shared", "chk-12", "taskowned"))


@given(paths, paths, st.binary(max_size=20))
def test_paths_of_any_length_are_replaced_and_nothing_else(old, new, between):
    stored = metadata(f"file:/{old}", between)
    assert with_folder(stored, f"file:///{new}", [JOB]) == metadata(f"file:/{new}", between)
    assert with_folder(stored, f"s3://{new}", [JOB]) == metadata(f"s3://{new}", between)
    assert with_folder(stored, f"file:///{new}", [OTHER_JOB]) == stored


def test_a_path_within_state_is_no_path_of_a_file():
    stored = utf(f'{{"customer": "file:/old/{JOB}/shared/{FILE}"}}')
    assert with_folder(stored, "file:///new", [JOB]) == stored


def test_runs_without_a_checkpoint_find_the_snapshots_that_they_started_from(tmp_path):
    old, new = (Storage.of(str(tmp_path / name)).snapshots() for name in ("old", "new"))

    def snapshots(folders):
        return folders.checkpoints.folder(JOB).folder("chk-12"), folders.savepoints.folder("savepoint-bbbbbb-1")

    checkpoint, savepoint = snapshots(old)
    checkpoint.write("_metadata", metadata(f"file:{tmp_path}/old/checkpoints"))
    savepoint.write("_metadata", b"")
    first = Run(1, JOB, 0, "file:///elsewhere/savepoint-cccccc-1", 1, False, {}, "", "", {}, "")
    second = replace(first, number=2, job_id=OTHER_JOB, snapshot=checkpoint.uri)
    ledger = Ledger(old.savepoints, NAME)
    ledger.add(first)
    ledger.add(second)
    ledger.stopped(second, savepoint.uri)
    assert not relocate(old, NAME)

    (tmp_path / "old").rename(tmp_path / "new")
    assert relocate(new, NAME)
    assert not relocate(new, NAME)

    checkpoint, savepoint = snapshots(new)
    runs = Ledger(new.savepoints, NAME).runs()
    assert [(run.snapshot, run.stopped_with) for run in runs] == [
        (first.snapshot, None),
        (checkpoint.uri, savepoint.uri),
    ]
    assert checkpoint.read("_metadata") == metadata(f"file:{tmp_path}/new/checkpoints")
