"""The run ledger: runs are read as they were written, and concurrent writers cannot take the same number."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from surecount.cluster.flink.run_ledger import LEDGER, Ledger, Lost, Moved, TakenError, begun, newest
from surecount.cluster.flink.storage import Folder, uri_of
from surecount.errors import SurecountError
from tests.support.lost_commits import write_lost_commits
from tests.support.runs import a_run


def ledger(tmp_path: Path, job: str = "aggregate") -> Ledger:
    return Ledger(Folder(tmp_path.as_uri()), f"shop.{job}")


def test_runs_are_read_as_they_were_written(tmp_path: Path) -> None:
    runs = [a_run(1), a_run(2, "b" * 32, "file:///s/chk-3"), a_run(10, "c" * 32)]
    for run in reversed(runs):
        ledger(tmp_path).add(run)
    ledger(tmp_path).stopped(runs[1], "file:///s/savepoint-bbbbbb-1")
    read = ledger(tmp_path).runs()
    assert read[1].stopped_ms is not None
    stopped = replace(runs[1], stopped_with="file:///s/savepoint-bbbbbb-1", stopped_ms=read[1].stopped_ms)
    assert read == [runs[0], stopped, runs[2]]
    # A recovery writes the translated offsets before the run, and may be interrupted in between.
    moved = Moved("savepoint-dddddd-1", (("in", 0, 9),))
    later = replace(a_run(11, "d" * 32), recovery_number=1)
    ledger(tmp_path).moved(later, moved)
    assert len(ledger(tmp_path).runs()) == 3
    ledger(tmp_path).add(later)
    assert ledger(tmp_path).runs()[-1] == replace(later, moved=moved)
    assert ledger(tmp_path, "ingest").runs() == []


def test_no_secret_is_written(tmp_path: Path) -> None:
    ledger(tmp_path).add(a_run())
    written = [path.read_text() for path in tmp_path.rglob("*.json")]
    assert len(written) == 1
    assert "secret" not in written[0]


@pytest.mark.parametrize("content", ["{", "{}", json.dumps({"version": 2}), json.dumps({"version": 1})])
def test_a_file_that_is_not_understood_is_an_error(tmp_path: Path, content: str) -> None:
    ledger(tmp_path).add(a_run())
    (tmp_path / LEDGER / "shop.aggregate" / f"000002-run-{'b' * 32}.json").write_text(content)
    with pytest.raises(SurecountError, match=r"shop\.aggregate"):
        ledger(tmp_path).runs()


def test_a_folder_that_cannot_be_reached_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(SurecountError, match="cannot be reached from this machine"):
        Ledger(Folder((tmp_path / "file").as_uri()), "shop.aggregate").add(a_run())


@pytest.mark.parametrize(
    ("path", "uri"),
    [
        ("/data/s", "file:///data/s"),
        ("file:/data/s/", "file:///data/s"),
        ("file:///data/s", "file:///data/s"),
        ("s3://bucket/s/", "s3://bucket/s"),
    ],
)
def test_paths_are_normalized_to_uris(path: str, uri: str) -> None:
    assert uri_of(path) == uri


def test_only_one_of_many_concurrent_commands_can_add_a_run(tmp_path: Path) -> None:
    def add(parallelism: int) -> int | None:
        mine = ledger(tmp_path)
        run = replace(a_run(job_id=mine.job_id(1)), parallelism=parallelism)
        try:
            mine.add(run)
        except TakenError:
            return None
        return parallelism

    with ThreadPoolExecutor(16) as pool:
        first = [done for done in pool.map(add, range(1, 65)) if done is not None]
    assert len(first) == 1
    assert [run.parallelism for run in ledger(tmp_path).runs()] == first
    assert [path.name for path in tmp_path.rglob(".*")] == []  # no temporary file remains


def test_concurrent_commands_get_the_same_job_id_and_other_ledgers_another(tmp_path: Path) -> None:
    with ThreadPoolExecutor(8) as pool:
        ids = set(pool.map(lambda _: ledger(tmp_path / "a").job_id(1), range(16)))
    assert len(ids) == 1
    others = [ledger(tmp_path / "a").job_id(2), ledger(tmp_path / "a", "ingest").job_id(1), ledger(tmp_path).job_id(1)]
    assert len({*ids, *others}) == 4
    assert all(len(job_id) == 32 and int(job_id, 16) for job_id in ids)


def test_a_run_number_can_be_used_once_even_with_another_job_id(tmp_path: Path) -> None:
    ledger(tmp_path).add(a_run(1, "a" * 32))  # as earlier versions chose ids
    with pytest.raises(TakenError, match="another command is starting run 1"):
        ledger(tmp_path).add(a_run(1, ledger(tmp_path).job_id(1)))


def test_two_runs_of_the_highest_number_are_refused(tmp_path: Path) -> None:
    folder = tmp_path / LEDGER / "shop.aggregate"
    for number, job_id in ((1, "a" * 32), (1, "b" * 32)):
        ledger(tmp_path / job_id[0]).add(a_run(number, job_id))
        folder.mkdir(parents=True, exist_ok=True)
        name = f"00000{number}-run-{job_id}.json"
        (folder / name).write_bytes((tmp_path / job_id[0] / LEDGER / "shop.aggregate" / name).read_bytes())
    runs = ledger(tmp_path).runs()
    assert [run.job_id for run in runs] == ["a" * 32, "b" * 32]
    with pytest.raises(SurecountError, match="two runs with number 1") as refused:
        newest(runs)
    assert "the other one's 000001-run-ID.json" in str(refused.value)
    ledger(tmp_path).add(a_run(2, "c" * 32))
    last = newest(ledger(tmp_path).runs())
    assert last is not None
    assert last.number == 2


def test_a_run_that_flink_refused_is_not_continued(tmp_path: Path) -> None:
    ledger(tmp_path).add(a_run(1))
    ledger(tmp_path).add(a_run(2, "b" * 32))
    ledger(tmp_path).refused(a_run(2, "b" * 32), "no slots")
    runs = ledger(tmp_path).runs()
    assert runs[1].refused == "no slots"
    assert begun(runs) == runs[:1]


def test_a_run_is_stopped_once(tmp_path: Path) -> None:
    ledger(tmp_path).add(a_run())
    ledger(tmp_path).stopped(a_run(), "file:///s/savepoint-1")
    ledger(tmp_path).stopped(a_run(), "file:///s/savepoint-1")
    with pytest.raises(TakenError, match="was stopped by another command"):
        ledger(tmp_path).stopped(a_run(), "file:///s/savepoint-2")
    assert ledger(tmp_path).runs()[0].stopped_with == "file:///s/savepoint-1"


def test_only_the_same_recovery_can_continue_after_an_interrupted_one(tmp_path: Path) -> None:
    kept, here = ledger(tmp_path / "backup"), ledger(tmp_path)
    kept.add(a_run(1))
    kept.job_id(1)
    with pytest.raises(KeyboardInterrupt), here.recovering("file:///backup"):
        kept.copy_events(here)
        raise KeyboardInterrupt
    with pytest.raises(SurecountError, match="is not complete") as refused:
        here.runs()
    assert "surecount recover file:///backup PIPELINE" in str(refused.value)
    assert here.known() == {"a" * 32}
    with pytest.raises(TakenError, match="from another backup"), here.recovering("file:///other"):
        pass
    with here.recovering("file:///backup"):
        kept.copy_events(here)
    assert here.runs() == kept.runs()
    assert here.job_id(2) != kept.job_id(2)  # the original stack may go on too


def test_commits_that_an_earlier_release_has_lost_are_remembered_until_they_are_accepted(tmp_path: Path) -> None:
    first, second = a_run(1), a_run(2, "b" * 32)
    of_job = ledger(tmp_path)
    of_job.add(first)
    of_job.add(second)
    assert of_job.lost() == []
    folder = Folder(tmp_path.as_uri())
    for seen in ({"results": 1}, {"results": 3}, {"results": 2}):
        write_lost_commits(folder, "shop.aggregate", first, seen)
    # Flink counted from 0 after a restart.
    write_lost_commits(folder, "shop.aggregate", first, {"results": 1, "rejects": 4}, restarts=1)
    write_lost_commits(folder, "shop.aggregate", second, {"rejects": 1})

    known = [(lost.number, lost.restarts, lost.commits) for lost in of_job.lost()]
    assert known == [(1, 0, {"results": 3}), (1, 1, {"results": 1, "rejects": 4}), (2, 0, {"rejects": 1})]
    assert len(of_job.runs()) == 2

    of_job.settle()
    assert of_job.lost() == []
    write_lost_commits(folder, "shop.aggregate", second, {"rejects": 2})
    (lost,) = of_job.lost()
    assert lost == Lost(2, second.job_id, 0, {"rejects": 2}, lost.at_ms)


def test_the_recovery_number_is_stored_as_generation(tmp_path: Path) -> None:
    ledger(tmp_path).add(replace(a_run(), recovery_number=2))
    (file,) = tmp_path.rglob("*-run-*.json")
    assert '"generation": 2' in file.read_text()
    assert "recovery_number" not in file.read_text()


def test_the_ends_of_a_bounded_run_are_in_a_file_of_their_own(tmp_path: Path) -> None:
    run = replace(a_run(), bounded=True, ends=(("in", 0, 9),))
    ledger(tmp_path).add(run)

    assert ledger(tmp_path).runs() == [run]
    [file] = tmp_path.rglob("*-run-*.json")
    assert "ends" not in json.loads(file.read_text())


@pytest.mark.parametrize("placement", ["hashed", "even"])
def test_a_run_keeps_its_placement(tmp_path: Path, placement) -> None:
    run = replace(a_run(), placement=placement)
    ledger(tmp_path).add(run)
    [content] = (json.loads(path.read_text()) for path in tmp_path.rglob("*.json"))
    assert (content["version"], content["placement"]) == (3, placement)
    assert ledger(tmp_path).runs() == [run]
