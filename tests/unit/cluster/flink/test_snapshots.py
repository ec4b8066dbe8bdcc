"""Finding the newest snapshot of a job, and the offsets in it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from surecount.cluster.flink import snapshots
from surecount.cluster.flink.run_ledger import Moved, Run
from surecount.cluster.flink.snapshots import Snapshot, latest, maker, next_offsets, with_translated_offsets
from surecount.errors import SurecountError
from tests.support.snapshots import RUN, checkpoint, run


def test_the_newest_snapshot_is_of_the_last_run_or_the_one_it_began_from() -> None:
    first, second = run(1), run(2, checkpoint(run(1), 4).path)
    made = [checkpoint(first, 3), checkpoint(first, 4), checkpoint(second, 5), checkpoint(second, 12)]
    assert latest([first, second], made) == made[3]
    assert latest([first, second], made[:2]) == made[1]
    assert latest([first, second], [made[0]]) is None
    assert latest([first], made[:2]) == made[1]
    assert latest([], made) is None


def reading(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, seconds_each: float, named: Sequence[str] = ()
) -> list[Snapshot]:
    """Read the snapshots of two runs, each in ``seconds_each``, while one of them makes new ones.

    The first run has ended and left ten checkpoints. The second makes a checkpoint every second, with the second as its
    number, and keeps the last three. ``named`` are further paths to read.
    """
    clock = 100.0
    ended, running = run(1), run(2)

    def kept(seconds: float) -> dict[str, Run]:
        made = [(ended, number) for number in range(10)]
        made += [(running, int(seconds) - age) for age in range(3)]
        return {(tmp_path / owner.job_id / f"chk-{number}").as_uri(): owner for owner, number in made}

    def answer(path: str) -> dict[str, Any]:
        nonlocal clock
        clock += seconds_each
        found = {"path": path, "id": int(path.rpartition("-")[2]), "at_ms": 1, "savepoint": False, "drained": False}
        return found | (
            {"max_parallelism": 128, "offsets": [], "committables": []} if path in kept(clock) else {"error": "gone"}
        )

    @contextmanager
    def reader(environment: dict[str, str]) -> Iterator[Callable[[list[str]], list[dict[str, Any]]]]:
        assert environment == {"A": "B"}
        yield lambda paths: [answer(path) for path in paths]

    monkeypatch.setattr(snapshots, "_reader", reader)
    return snapshots.read(lambda: kept(clock) | dict.fromkeys(named, ended), {"A": "B"})


@pytest.mark.parametrize("seconds_each", [0.01, 0.4, 0.9])
def test_the_newest_checkpoints_are_read_even_if_reading_is_slow(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, seconds_each: float
) -> None:
    found = reading(monkeypatch, tmp_path, seconds_each)
    assert [snapshot.id for snapshot in found[:10]] == list(range(10))
    newest = [snapshot.id for snapshot in found[10:]]
    assert newest == list(range(newest[0], newest[0] + 3))
    assert newest[0] >= 98
    assert {snapshot.run.number for snapshot in found[10:]} == {2}


def test_a_missing_snapshot_is_left_out(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    missing = (tmp_path / "elsewhere" / "chk-1").as_uri()
    assert missing not in [snapshot.path for snapshot in reading(monkeypatch, tmp_path, 0.01, [missing])]


def test_checkpoints_that_are_deleted_before_they_can_be_read_are_an_error(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    with pytest.raises(SurecountError, match="earlier checkpoints before they could be read"):
        reading(monkeypatch, tmp_path, 4)


def test_a_checkpoint_whose_state_is_removed_before_its_metadata_is_gone(monkeypatch: pytest.MonkeyPatch) -> None:
    path, looks = checkpoint(RUN, 1).path, [False, True]
    monkeypatch.setattr(snapshots, "is_complete", lambda _: looks.pop())
    assert snapshots._parsed({path: RUN}, [{"path": path, "error": "no such file"}]) == ([], [path])
    monkeypatch.setattr(snapshots, "is_complete", lambda _: True)
    monkeypatch.setattr(snapshots, "_REMOVAL_S", 0)
    with pytest.raises(SurecountError, match="cannot be read: no such file"):
        snapshots._parsed({path: RUN}, [{"path": path, "error": "no such file"}])


def test_only_an_unreadable_checkpoint_before_a_readable_one_is_passed_over(monkeypatch: pytest.MonkeyPatch) -> None:
    """Flink was killed while it removed that checkpoint."""
    monkeypatch.setattr(snapshots, "is_complete", lambda _: True)
    monkeypatch.setattr(snapshots, "_REMOVAL_S", 0)
    path = checkpoint(RUN, 5).path

    def parsed(readable: Snapshot) -> object:
        return snapshots._parsed({path: RUN}, [{"path": path, "error": "no such file"}], [readable])

    assert parsed(checkpoint(RUN, 6)) == ([], [path])
    for other in (checkpoint(RUN, 4), checkpoint(run(2), 6)):
        with pytest.raises(SurecountError, match="cannot be read"):
            parsed(other)


def test_the_path_of_a_snapshot_names_its_run() -> None:
    runs = [run(1), run(2)]
    assert maker(f"file:///elsewhere/{runs[1].job_id}/chk-4", runs) == runs[1]
    assert maker("file:///elsewhere/savepoint-000001-abcdef", runs) == runs[0]
    with pytest.raises(SurecountError, match="no run of this job"):
        maker("file:///elsewhere/savepoint-000003-abcdef", runs)


def test_a_partition_without_records_has_the_offset_where_its_run_began() -> None:
    began = replace(RUN, offsets=(("in", 0, 30), ("in", 1, 40)))
    found = [("in", 0, -3), ("in", 1, 55), ("in", 2, -3), ("in", 3, -2)]
    assert next_offsets(found, began) == {("in", 0): 30, ("in", 1): 55, ("in", 2): -3, ("in", 3): -2}


def test_a_recovered_savepoint_has_the_translated_offsets_of_the_ledger() -> None:
    brought = replace(RUN, moved=Moved("savepoint-000001-x", (("in", 0, 7),)))
    snapshot = checkpoint(brought, 7, path="file:///there/savepoint-000001-x", committables=(("p", 1, 1),))
    died_at_once = replace(run(2, snapshot.path), recovery_number=1)
    for runs in ([brought], [brought, died_at_once]):
        moved = with_translated_offsets(snapshot, runs)
        assert (moved.offsets, moved.committables, moved.moved, moved.recovery_number) == ({("in", 0): 7}, (), True, 1)
    its_own = replace(checkpoint(died_at_once, 8), recovery_number=1)
    assert with_translated_offsets(its_own, [brought, died_at_once]) == its_own
    for old in (checkpoint(brought, 6), checkpoint(RUN, 6)):
        with pytest.raises(SurecountError, match="before the topics were restored"):
            with_translated_offsets(old, [brought, died_at_once])
