"""Every test is in a group, and the time limit leaves out only platforms, and hides no failure."""

from __future__ import annotations

from collections import Counter
from fnmatch import fnmatch
from pathlib import Path

import pytest

from tests.suite import __main__ as command
from tests.suite import runner
from tests.suite.groups import DEFAULT, GROUPS, HALF, REST, ROOT, SPARE, WHOLE, Group, files_of, group_of, in_order
from tests.suite.runner import FAILED, LEFT_OUT, PASSED, Outcome, pace_of, run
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


def test_new_files_and_long_tests_fall_into_the_default_group(tmp_path: Path) -> None:
    (tmp_path / "tests/job").mkdir(parents=True)
    for name, text in {"new": "", "ingest": "@pytest.mark." + "long", "sources": "", "spool": ""}.items():
        (tmp_path / f"tests/job/test_{name}.py").write_text(text)
    assert files_of(DEFAULT, tmp_path) == ["tests/job/test_ingest.py", "tests/job/test_new.py"]
    assert files_of(GROUPS["jobs"], tmp_path) == ["tests/job/test_ingest.py", "tests/job/test_sources.py"]
    assert group_of("tests/job/test_ingest.py", ["long"]) == DEFAULT
    assert group_of("tests/job/test_spool.py", ["long"]) == GROUPS["send"]
    assert group_of("tests/job/test_spool.py", ["soak"]) is None


def test_platforms_come_last() -> None:
    kinds = [group.is_platform for group in in_order(REST)]
    assert kinds == sorted(kinds) and any(kinds)


def program(name: str, code: str, minutes: float = SECOND, share=HALF) -> Group:
    return Group(name, minutes, share, command=("-c", code), is_platform=name in ("wheel", "security"))


def test_a_failure_stops_no_other_group_and_sets_the_exit_code(monkeypatch, capfd) -> None:
    groups = [program("bad", "print('the cause'); exit(3)"), program("wheel", "", 600), program("good", "", 600)]
    monkeypatch.setattr(command, "QUICK", groups)
    monkeypatch.setattr(command, "REST", ())
    assert command.main(["--minutes", "5"]) == 1
    output = " ".join(capfd.readouterr().out.split())
    for part in ("the cause", "bad FAILED", "exit code 3", "wheel left out", "needs about", 'ARGS="bad wheel"'):
        assert part in output
    assert "groups: 1 passed, 1 FAILED, 1 left out" in output


def test_groups_run_together_only_if_their_shares_fit(tmp_path: Path) -> None:
    def meeting(mine: str, other: str) -> Group:
        return program(
            mine,
            f"import os, time\nos.mkdir(r'{tmp_path / mine}')\n"
            f"while not os.path.exists(r'{tmp_path / other}'): time.sleep(0.01)\nos.mkdir(r'{tmp_path / mine}.end')",
        )

    alone = program("alone", f"import os; assert len(os.listdir(r'{tmp_path}')) == 4", share=WHOLE)
    assert [outcome.state for outcome in run([meeting("a", "b"), meeting("b", "a"), alone], 1)] == [PASSED] * 3


@pytest.mark.parametrize(
    ("name", "hangs_after", "state"), [("wheel", 15, LEFT_OUT), ("wheel", 0, FAILED), ("void", 15, FAILED)]
)
def test_at_the_time_limit_only_a_platform_is_left_out(name: str, hangs_after: float, state: str, monkeypatch) -> None:
    monkeypatch.setattr(runner, "HANGS_AFTER_MINUTES", hangs_after)
    monkeypatch.setattr(runner, "OVERTIME_MINUTES", 0)
    endless = program(name, "import signal; signal.pause()", SECOND / 100, WHOLE)
    outcomes = run([endless, program("late", ""), program("security", "")], SECOND / 2)
    assert [outcome.state for outcome in outcomes] == [state, FAILED, LEFT_OUT]


def test_only_other_groups_than_platforms_have_overtime() -> None:
    assert [outcome.state for outcome in run([program("void", ""), program("wheel", "")], 0)] == [PASSED, LEFT_OUT]


@full_suite_only
def test_a_test_that_failed_before_the_time_limit_fails_its_group(tmp_path: Path, monkeypatch) -> None:
    file, reached = tmp_path / "test_two.py", tmp_path / "reached"
    file.write_text(
        "import os, signal\ndef test_fails(): assert False\n"
        f"def test_endless(): os.mkdir(r'{reached}'); signal.pause()\n"
    )
    clock = runner.time.monotonic
    fake = type("Time", (), {"monotonic": lambda: clock() + 6_000 * reached.exists(), "sleep": runner.time.sleep})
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


def test_a_spare_group_runs_beside_a_whole_one_with_less_priority_and_sets_no_pace(tmp_path: Path) -> None:
    waits = f"import os, time\nwhile not os.path.exists(r'{tmp_path}/began'): time.sleep(0.01)\nassert os.nice(0) > 0"
    spare = program("spare", waits, share=SPARE)
    whole = program("whole", f"open(r'{tmp_path}/began', 'w')", share=WHOLE)
    assert [outcome.state for outcome in run(in_order([whole, spare]), 1)] == [PASSED] * 2
    assert pace_of([Outcome(spare, PASSED, 30)]) == 1
