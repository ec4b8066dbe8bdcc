"""The tests are laid out like the code: a test module for each module, and shared code in ``tests/support``."""

from __future__ import annotations

import ast
import re
from pathlib import Path

TESTS = {file: ast.parse(file.read_text(encoding="utf-8")) for file in sorted(Path("tests").rglob("*.py"))}

COVERED_ELSEWHERE = {
    # It only declares an interface.
    "surecount/engine/store.py": "tests/unit/engine/test_id_log.py",
    # They need a broker.
    "surecount/audit/view/tables.py": "tests/job/test_view.py",
    "surecount/kafka/consumer_groups.py": "tests/cluster/test_backup.py",
    "surecount/kafka/positioned_producer.py": "tests/job/test_send.py",
    "surecount/kafka/topics.py": "tests/job/test_topics_made_beforehand.py",
    "surecount/flink/transactions_admin.py": "tests/cluster/test_transactions.py",
    "surecount/rejects/replay_evidence.py": "tests/job/test_replay.py",
    "surecount/chaos/spool_process.py": "tests/job/test_spool.py",
    # They need Flink.
    "jobs/relay.py": "tests/job/test_relay.py",
    "udfs/bucket_state.py": "tests/job/test_kept_savepoints.py",
    "udfs/windows.py": "tests/job/test_watermarks.py",
    "surecount/doctor/__init__.py": "tests/cluster/test_doctor.py",
    "surecount/flink/bounded.py": "tests/job/test_replay.py",
    "surecount/flink/metrics.py": "tests/cluster/test_doctor.py",
    "surecount/pytest_plugin.py": "tests/cluster/test_example_project.py",
    # They need a whole stack, and run outside the suite: in `make setup` and `make chaos`.
    "surecount/ops/class_archive.py": "Makefile",
    "surecount/chaos/load.py": ".ci/run",
    "surecount/chaos/watcher.py": ".ci/run",
}
"""Modules that have nothing to test by themselves, and what exercises them."""


def imports(code: ast.Module) -> set[str]:
    """The modules that a file imports, and the names that it imports from packages, as dotted paths."""
    found = set()
    for node in ast.walk(code):
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and node.module:
            found |= {node.module, *(f"{node.module}.{alias.name}" for alias in node.names)}
    return found


def unit_tests_of(module: Path) -> Path:
    """The test module of a module. The packages of surecount are directly in tests/unit, beside jobs and udfs."""
    folders = module.parent.parts[1:] if module.is_relative_to("surecount") else module.parent.parts
    name = module.parent.name if module.stem == "__init__" else module.stem
    return Path("tests/unit", *folders, f"test_{name}.py")


def only_imports(module: Path) -> bool:
    """Whether it is an ``__init__.py`` without functions and classes."""
    return module.stem == "__init__" and not re.search("^(def|class) ", module.read_text(encoding="utf-8"), re.M)


def test_nothing_imports_a_test_module_or_conftest() -> None:
    wrong = re.compile(r"tests\.(conftest|.*\btest_).*")
    assert not [(str(file), name) for file, code in TESTS.items() for name in imports(code) if wrong.fullmatch(name)]


def test_each_folder_of_unit_tests_is_a_folder_of_the_project() -> None:
    for folder in {file.parent.relative_to("tests/unit") for file in TESTS if file.is_relative_to("tests/unit")}:
        assert Path("surecount", folder).is_dir() or Path(folder).is_dir(), f"tests/unit/{folder} mirrors no folder"


def test_each_module_has_a_test_module_or_is_covered_elsewhere() -> None:
    modules = {file for top in ("surecount", "jobs", "udfs") for file in Path(top).rglob("*.py")}
    untested = {str(file) for file in modules if not only_imports(file) and not unit_tests_of(file).exists()}
    assert untested == set(COVERED_ELSEWHERE)
    assert {test for test in COVERED_ELSEWHERE.values() if not Path(test).exists()} == set()


def test_every_sleep_has_a_comment() -> None:
    """Tests wait for conditions with ``wait_until``. A sleep that is part of a test has a comment."""
    for file, code in TESTS.items():
        for node in ast.walk(code):
            match node:
                case ast.Call(func=ast.Attribute(attr="sleep") | ast.Name(id="sleep")):
                    lines = file.read_text(encoding="utf-8").splitlines()[node.lineno - 2 : node.lineno]
                    assert "#" in "".join(lines), f"{file}:{node.lineno}"
