"""Pruning keeps every snapshot that a restore or a running job may need."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock
from uuid import uuid4

import pytest
from hypothesis import given
from hypothesis import strategies as st

from surecount.cluster.flink.rest import FlinkJob
from surecount.cluster.flink.run_ledger import Ledger, Run
from surecount.cluster.flink.snapshots import CHECKPOINT_DIR, SAVEPOINT_DIR, Folders, Snapshot, latest
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError
from surecount.operate.lifecycle.life import Listed
from surecount.operate.lifecycle.prune import Removable, find, removable
from tests.support.runs import PIPELINE


class Disk:
    """A savepoint and a checkpoint folder on disk, and the runs whose snapshots are in them."""

    def __init__(self, path: Path) -> None:
        self.folders = Folders(Folder(f"file://{path}/savepoints"), Folder(f"file://{path}/checkpoints"))
        self.runs: list[Run] = []
        self.snapshots: list[Snapshot] = []

    def run(self, *, began: bool = True, job_id: str | None = None) -> Run:
        number = len(self.runs) + 1
        newest = latest(self.runs, self.snapshots)
        run = Run(
            number=number, job_id=job_id or f"{number:06x}".ljust(32, "0"), started_ms=number,
            snapshot=newest.path if began and newest else None, parallelism=1, bounded=False, config={},
            config_hash="", code_hash="", versions={}, transactional_id_prefix="",
        )  # fmt: skip
        self.runs.append(run)
        return run

    def savepoint(self, digits: str = "aaaaaaaaaaaa") -> Folder:
        return self._made(self.folders.savepoints.folder(f"savepoint-{self.runs[-1].job_id[:6]}-{digits}"), True)

    def checkpoint(self, number: int) -> Folder:
        job = self.folders.checkpoints.folder(self.runs[-1].job_id)
        job.folder("shared").write("state", b"1234")
        return self._made(job.folder(f"chk-{number}"), False)

    def _made(self, folder: Folder, savepoint: bool) -> Folder:
        folder.write("_metadata", b"12345678")
        number = 1 + sum(s.run == self.runs[-1] for s in self.snapshots)
        self.snapshots.append(Snapshot(folder.uri, self.runs[-1], number, number, savepoint, False, 128, {}))
        return folder

    def removable(self, keep: int = 1, alive: tuple[str, ...] = (), others: tuple[str, ...] = ()) -> list[Removable]:
        listed = Listed(PIPELINE.aggregate_job, self.runs, self.snapshots, latest(self.runs, self.snapshots))
        return removable(listed, self.folders, alive, others, keep)

    def removed(self, **options: object) -> list[Folder]:
        return [one.folder for one in self.removable(**options)]  # type: ignore[arg-type]


@pytest.fixture
def disk(tmp_path: Path) -> Disk:
    return Disk(tmp_path)


def test_nothing_is_removed_without_snapshots(disk: Disk) -> None:
    assert disk.removable() == []
    disk.run()
    assert disk.removable() == []


def test_the_snapshot_that_the_last_run_began_from_is_kept_until_it_has_made_one(disk: Disk) -> None:
    disk.run()
    old = disk.savepoint("0")
    began = disk.savepoint("1")
    disk.run()
    assert disk.removed() == [old]
    disk.checkpoint(1)
    assert disk.removed() == [old, began]


def test_the_shared_files_of_a_needed_checkpoint_are_kept(disk: Disk) -> None:
    disk.run()
    disk.checkpoint(1)
    newest = disk.checkpoint(2)
    disk.run()
    assert disk.runs[-1].snapshot == newest.uri
    assert disk.removed() == []
    disk.savepoint()
    [one] = disk.removable()
    assert (one.run, one.what) == (1, "checkpoints")
    assert one.folder.size() == 4 + 2 * 8
    one.folder.remove()
    assert disk.folders.checkpoints.folders() == []


def test_checkpoints_of_the_last_run_are_left_to_flink(disk: Disk) -> None:
    disk.run()
    disk.checkpoint(1)
    disk.checkpoint(2)
    disk.savepoint()
    assert disk.removed() == []


def test_the_newest_snapshots_are_kept(disk: Disk) -> None:
    disk.run()
    made = [disk.savepoint(str(number)) for number in range(5)]
    assert disk.removed(keep=3) == made[:2]
    assert disk.removed(keep=9) == []


def test_an_incomplete_savepoint_is_removed_after_its_run_has_ended(disk: Disk) -> None:
    disk.run()
    part = disk.folders.savepoints.folder(f"savepoint-{disk.runs[0].job_id[:6]}-broken")
    part.write("state", b"12")
    disk.savepoint()
    assert disk.removed() == []
    disk.run()
    assert disk.removed(alive=(disk.runs[0].job_id,)) == []
    assert [(one.folder, one.what) for one in disk.removable()] == [(part, "part of a savepoint")]


def test_checkpoints_of_any_running_job_are_kept(disk: Disk) -> None:
    first = disk.run()
    disk.checkpoint(1)
    disk.savepoint()
    disk.run()
    disk.checkpoint(1)
    assert disk.folders.checkpoints.folder(first.job_id) not in disk.removed(alive=(first.job_id,))


def test_savepoints_of_other_pipelines_are_kept(disk: Disk) -> None:
    disk.run()
    disk.savepoint("0")
    disk.savepoint("1")
    disk.folders.savepoints.folder("savepoint-bbbbbb-000000000000").write("_metadata", b"")
    same_digits = disk.runs[0].job_id[:6] + "f" * 26
    assert len(disk.removed()) == 1
    assert disk.removed(others=(same_digits,)) == []


def test_nothing_is_removed_if_the_newest_snapshot_is_missing(disk: Disk) -> None:
    disk.run()
    disk.savepoint("0")
    newest = disk.savepoint("1")
    disk.run()
    newest.remove()
    disk.snapshots.pop()
    with pytest.raises(SurecountError, match="nothing was removed"):
        disk.removable()


def test_removing_a_removed_folder_is_no_error(disk: Disk) -> None:
    disk.run()
    folder = disk.savepoint()
    folder.remove()
    folder.remove()
    assert disk.folders.savepoints.folders() == []


def state_file(folder: Folder) -> str:
    """Write a file of state, and return its path."""
    name = str(uuid4())
    folder.write(name, b"state")
    return f"{folder.uri}/{name}"


def refer(snapshot: Folder, *paths: str) -> None:
    snapshot.write("_metadata", b"\x00\x7f".join(path.encode() for path in paths))


def test_a_claimed_checkpoint_stays_until_no_checkpoint_names_its_files(disk: Disk) -> None:
    first = disk.folders.checkpoints.folder(disk.run().job_id)
    shared = state_file(first.folder("shared"))
    disk.checkpoint(1)
    disk.run()
    older = disk.checkpoint(2)
    refer(older, shared)
    disk.checkpoint(3)
    assert disk.removed() == []  # Flink retains the older one, too
    older.remove()
    assert disk.removed() == [first]


@pytest.mark.parametrize("is_complete", [True, False])
def test_a_claimed_native_savepoint_stays_while_a_checkpoint_names_its_files(disk: Disk, is_complete: bool) -> None:
    disk.run()
    unused, claimed = disk.savepoint("0"), disk.savepoint("1")
    refer(unused, state_file(unused))
    name = state_file(claimed).rpartition("/")[2]
    disk.run()
    refer(disk.checkpoint(3), name)
    if not is_complete:
        claimed.delete("_metadata")
        del disk.snapshots[1]
    assert disk.removed() == [unused]


def test_a_folder_that_stays_keeps_those_that_its_own_checkpoints_need(disk: Disk) -> None:
    needed: list[str] = []
    for number in range(1, 5):
        folder = disk.folders.checkpoints.folder(disk.run().job_id)
        refer(disk.checkpoint(number), *needed)
        needed = [state_file(folder.folder("shared"))]
    assert disk.removed() == []


def test_files_stay_for_a_job_that_is_not_in_the_ledger(disk: Disk) -> None:
    disk.run()
    claimed = disk.savepoint("0")
    disk.savepoint("1")
    refer(disk.folders.checkpoints.folder("f" * 32).folder("chk-9"), state_file(claimed))
    assert disk.removed() == []


def test_a_running_job_keeps_its_origin_until_its_first_checkpoint(disk: Disk) -> None:
    disk.run()
    origin = disk.savepoint()
    alive = (disk.run().job_id,)
    disk.savepoint()
    assert disk.removed(alive=alive) == []
    disk.checkpoint(2)
    assert origin in disk.removed(alive=alive)


def test_a_snapshot_stays_that_a_job_without_a_ledger_has_just_restored(disk: Disk) -> None:
    disk.run()
    unused, restored, _ = disk.savepoint("0"), disk.savepoint("1"), disk.savepoint("2")
    job, folders = PIPELINE.aggregate_job, disk.folders
    life, flink = Mock(), Mock()
    life.snapshots.return_value = Listed(job, disk.runs, disk.snapshots, disk.snapshots[-1])
    life.ledger.return_value = Ledger(folders.savepoints, job.name)
    flink.settings.return_value = {SAVEPOINT_DIR: folders.savepoints.uri, CHECKPOINT_DIR: folders.checkpoints.uri}
    flink.jobs.return_value = [FlinkJob("f" * 32, "another", "RUNNING", 0)]
    as_flink_writes_it = restored.uri.replace("file://", "file:")
    flink.checkpoints.return_value = {"latest": {"completed": None, "restored": {"external_path": as_flink_writes_it}}}
    assert [old.folder for old in find(life, flink, job, 1)] == [unused]


@pytest.mark.parametrize("requests_before", range(1, 25))
def test_files_stay_if_the_job_replaces_its_checkpoint_meanwhile(
    disk: Disk, monkeypatch: pytest.MonkeyPatch, requests_before: int
) -> None:
    disk.run()
    shared = state_file(disk.savepoint())
    job = disk.folders.checkpoints.folder(disk.run().job_id)
    first = disk.checkpoint(2)
    refer(first, shared)
    system, requests = Folder._system, []

    def checkpoint_meanwhile(folder: Folder) -> object:
        requests.append(folder)
        if len(requests) == requests_before:
            refer(job.folder("chk-3"), shared)
            first.remove()
        return system(folder)

    monkeypatch.setattr(Folder, "_system", checkpoint_meanwhile)
    assert disk.removed() == []


@given(st.lists(st.sampled_from(["run", "savepoint", "checkpoint"]), max_size=12), st.integers(1, 4))
def test_the_newest_snapshot_is_never_removed(
    tmp_path_factory: pytest.TempPathFactory, steps: list[str], keep: int
) -> None:
    disk = Disk(tmp_path_factory.mktemp("disk"))
    disk.run()
    for number, one in enumerate(steps):
        match one:
            case "run":
                disk.run()
            case "savepoint":
                disk.savepoint(str(number))
            case "checkpoint":
                disk.checkpoint(number)
    newest = latest(disk.runs, disk.snapshots)
    removed = [folder.uri for folder in disk.removed(keep=keep)]
    if newest is not None:
        assert not any(newest.path == path or newest.path.startswith(f"{path}/") for path in removed)
    kept = [s for s in disk.snapshots if not any(s.path == path or s.path.startswith(f"{path}/") for path in removed)]
    assert len(kept) >= min(keep, len(disk.snapshots))
