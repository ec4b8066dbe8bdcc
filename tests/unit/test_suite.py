"""Every test is in a group, groups take turns, and the time limit hides no failure."""

from __future__ import annotations

import os
import subprocess
from collections import Counter
from fnmatch import fnmatch
from pathlib import Path

import pytest

from tests.suite import __main__ as command
from tests.suite import runner
from tests.suite.changes import find_change, in_order, is_touched
from tests.suite.groups import DEFAULT, GROUPS, HALF, REST, ROOT, WHOLE, Group, files_of, group_of
from tests.suite.runner import FAILED, NOT_RUN, PASSED, STOPPED, Outcome, pace_of, run
from tests.support.examples import full_suite_only

SECOND = 1 / 60
FILES = [path.relative_to(ROOT).as_posix() for path in (ROOT / "tests").rglob("test_*.py")]


def test_each_file_is_run_by_one_group() -> None:
    named = Counter(file for group in GROUPS.values() if group != DEFAULT for file in files_of(group))
    assert set(named.values()) == {1}
    assert {*named, *files_of(DEFAULT)} == set(FILES)


@pytest.mark.parametrize("group", GROUPS.values(), ids=GROUPS)
def test_the_paths_of_a_group_exist(group: Group) -> None:
    for pattern in group.tests.split():
        assert any(fnmatch(file, f"tests/{pattern}.py") for file in FILES), pattern
    for source in group.sources.split():
        assert any(ROOT.glob(f"{source}*")), source


def test_new_files_and_long_tests_fall_into_the_default_group(tmp_path: Path) -> None:
    (tmp_path / "tests/job").mkdir(parents=True)
    for name, text in {"new": "", "ingest": "@pytest.mark." + "long", "sources": "", "spool": ""}.items():
        (tmp_path / f"tests/job/test_{name}.py").write_text(text)
    assert files_of(DEFAULT, tmp_path) == ["tests/job/test_ingest.py", "tests/job/test_new.py"]
    assert files_of(GROUPS["jobs"], tmp_path) == ["tests/job/test_ingest.py", "tests/job/test_sources.py"]
    assert group_of("tests/job/test_ingest.py", ["long"]) == DEFAULT
    assert group_of("tests/job/test_spool.py", ["long"]) == GROUPS["send"]
    assert group_of("tests/job/test_spool.py", ["soak"]) is None


def test_touched_groups_are_first_and_all_take_turns() -> None:
    changed = ["surecount/spool/log.py", "tests/cluster/test_backup.py", "docs/glossary.md"]
    touched = [group for group in REST if is_touched(group, changed)]
    assert [group.name for group in touched] == ["send", "backup", "released"]
    orders = [in_order(REST, touched, turn) for turn in range(len(REST))]
    assert all(Counter(order) == Counter(REST) for order in orders)
    assert {order[0] for order in orders} == set(touched)
    assert {order[len(touched)] for order in orders} == set(REST) - set(touched)


def test_the_base_of_a_change(tmp_path: Path) -> None:
    def git(*arguments: str, hour: int = 0) -> None:
        date = f"{1_700_000_000 + 3_600 * hour} +0000"
        settings = ("-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false")
        environment = {**os.environ, "GIT_COMMITTER_DATE": date}
        subprocess.run(["git", *settings, *arguments], cwd=tmp_path, env=environment, check=True, capture_output=True)

    def commit(name: str, hour: int) -> None:
        (tmp_path / name).write_text(name)
        git("add", name)
        git("commit", "-m", name, hour=hour)

    git("init")
    commit("old", 0)
    assert find_change(root=tmp_path).files == {"old"}
    commit("first", 20)
    commit("second", 30)
    git("update-ref", "refs/remotes/origin/main", "HEAD")  # as in a fresh clone
    assert (find_change(root=tmp_path).files, find_change(root=tmp_path).turn) == ({"first", "second"}, 3)
    commit("branch", 31)
    (tmp_path / "untracked").touch()
    assert find_change(root=tmp_path).files == {"branch", "untracked"}
    assert find_change("HEAD~2", tmp_path).files == {"second", "branch", "untracked"}
    with pytest.raises(ValueError, match="nothing is no commit"):
        find_change("nothing", tmp_path)


def program(name: str, code: str, minutes: float = SECOND, share=HALF) -> Group:
    return Group(name, minutes, share, command=("-c", code))


def test_a_failure_stops_no_other_group_and_sets_the_exit_code(monkeypatch, capfd) -> None:
    groups = [program("bad", "print('the cause'); exit(3)"), program("huge", "", 600), program("good", "")]
    monkeypatch.setattr(command, "QUICK", groups)
    monkeypatch.setattr(command, "REST", ())
    assert command.main(["--minutes", "5"]) == 1
    output = " ".join(capfd.readouterr().out.split())
    for part in ("the cause", "bad FAILED", "exit code 3", "huge not run", "needs about", 'ARGS="bad huge"'):
        assert part in output
    assert "groups: 1 passed, 1 FAILED, 1 not run" in output


def test_groups_run_together_only_if_their_shares_fit(tmp_path: Path) -> None:
    def meeting(mine: str, other: str) -> Group:
        return program(
            mine,
            f"import os, time\nos.mkdir(r'{tmp_path / mine}')\n"
            f"while not os.path.exists(r'{tmp_path / other}'): time.sleep(0.01)\nos.mkdir(r'{tmp_path / mine}.end')",
        )

    alone = program("alone", f"import os; assert len(os.listdir(r'{tmp_path}')) == 4", share=WHOLE)
    assert [outcome.state for outcome in run([meeting("a", "b"), meeting("b", "a"), alone], 1)] == [PASSED] * 3


@pytest.mark.parametrize(("hangs_after", "state"), [(15, STOPPED), (0, FAILED)])
def test_the_time_limit_stops_a_group(hangs_after: float, state: str, monkeypatch) -> None:
    monkeypatch.setattr(runner, "HANGS_AFTER_MINUTES", hangs_after)
    endless = program("endless", "import signal; signal.pause()", SECOND / 100, WHOLE)
    assert [outcome.state for outcome in run([endless, program("late", "")], SECOND / 2)] == [state, NOT_RUN]


@full_suite_only
def test_a_test_that_failed_before_the_time_limit_fails_its_group(tmp_path: Path, monkeypatch) -> None:
    file, reached = tmp_path / "test_two.py", tmp_path / "reached"
    file.write_text(
        "import os, signal\ndef test_fails(): assert False\n"
        f"def test_endless(): os.mkdir(r'{reached}'); signal.pause()\n"
    )
    clock = runner.time.monotonic
    fake = type("Time", (), {"monotonic": lambda: clock() + 600 * reached.exists(), "sleep": runner.time.sleep})
    monkeypatch.setattr(runner, "time", fake)
    monkeypatch.setattr(runner, "files_of", lambda _: [str(file)])
    (outcome,) = run([Group(DEFAULT.name, 1, DEFAULT.share)], 10)
    assert outcome.state == FAILED
    assert outcome.why.endswith("::test_fails; then stopped")
    assert "test_two.py:2: assert False" in outcome.causes


def test_estimates_follow_the_pace_of_the_groups_that_passed() -> None:
    group = program("any", "", 4)
    assert pace_of([]) == 1
    assert pace_of([Outcome(group, PASSED, 6), Outcome(group, PASSED, 10), Outcome(group, FAILED, 0.1)]) == 2
