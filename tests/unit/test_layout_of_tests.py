"""The tests are laid out like the code: a test module for each module, and shared code in ``tests/support``."""

from __future__ import annotations

import ast
import re
from pathlib import Path

TESTS = {file: ast.parse(file.read_text(encoding="utf-8")) for file in sorted(Path("tests").rglob("*.py"))}

COVERED_ELSEWHERE = {
    # They declare names, types or settings, which other modules use.
    "engine/batchwise.py": "tests/unit/engine/test_own_decode.py",
    "engine/headers.py": "tests/unit/engine/test_clean_rows.py",
    "engine/reasons.py": "tests/unit/engine/test_decode.py",
    "engine/spec.py": "tests/unit/config/test_source.py",
    "engine/store.py": "tests/unit/engine/test_id_log.py",
    "config/aggregate.py": "tests/unit/config/test_loading.py",
    "config/base.py": "tests/unit/config/test_loading.py",
    "kafka/partition.py": "tests/unit/kafka/test_alignment.py",
    "audit/offsets/stages.py": "tests/unit/audit/offsets/test_consistent_cut.py",
    "doctor/facts.py": "tests/unit/doctor/test_findings.py",
    "chaos/seen.py": "tests/unit/chaos/test_report.py",
    "chaos/svg.py": "tests/unit/chaos/test_timeline.py",
    # They are parts of something that is tested as a whole.
    "engine/strict_json.py": "tests/unit/engine/test_checks.py",
    "generator/answers.py": "tests/unit/generator/test_plan.py",
    "config/reference.py": "tests/unit/test_docs.py",
    "audit/books/accounts.py": "tests/unit/audit/test_recount.py",
    "audit/follow/json_layout.py": "tests/unit/audit/follow/test_input_columns.py",
    "audit/follow/layouts.py": "tests/unit/audit/follow/test_input_columns.py",
    "audit/follow/running_recount.py": "tests/unit/audit/follow/test_follow.py",
    "audit/outputs/given_up.py": "tests/unit/audit/test_recount.py",
    "audit/outputs/written.py": "tests/unit/audit/test_upstream.py",
    "audit/records/fast_json.py": "tests/unit/audit/records/test_truth.py",
    "audit/records/rules.py": "tests/unit/audit/records/test_truth.py",
    "audit/relay.py": "tests/unit/audit/test_upstream.py",
    "view/bulk.py": "tests/unit/view/test_store.py",
    "view/database.py": "tests/unit/view/test_store.py",
    "view/layout.py": "tests/unit/view/test_store.py",
    "view/openapi.py": "tests/unit/view/test_server.py",
    "audit/books/spool_books.py": "tests/unit/audit/test_spools.py",
    "view/sqlite_functions.py": "tests/unit/view/test_expressions.py",
    # They call Kafka or Flink, and are tested with a real broker or cluster.
    "kafka/consumer_groups.py": "tests/cluster/test_backup.py",
    "kafka/topics.py": "tests/cluster/test_doctor.py",
    "kafka/positioned_producer.py": "tests/job/test_send.py",
    "kafka/transactional_producer.py": "tests/job/test_send.py",
    "flink/bounded.py": "tests/job/test_replay.py",
    "flink/gateway.py": "tests/cluster/test_transactions.py",
    "flink/launch.py": "tests/cluster/test_two_operators.py",
    "flink/metrics.py": "tests/cluster/test_doctor.py",
    "flink/restore.py": "tests/cluster/test_refusals.py",
    "flink/transactions.py": "tests/cluster/test_transactions.py",
    "flink/transactions_admin.py": "tests/cluster/test_transactions.py",
    "rejects/replay_evidence.py": "tests/job/test_replay.py",
    "audit/view/tables.py": "tests/job/test_view.py",
    "view/contents.py": "tests/job/test_view.py",
    "view/fill.py": "tests/job/test_view.py",
    "view/stores.py": "tests/job/test_view.py",
    "chaos/spool_process.py": "tests/job/test_spool.py",
    "generator/to_spool.py": "tests/job/test_spool.py",
    "spool/forward.py": "tests/job/test_spool.py",
    "spool/run.py": "tests/job/test_spool.py",
    "ops/life.py": "tests/cluster/test_life.py",
    "ops/recover.py": "tests/cluster/test_backup.py",
    "ops/upgrade.py": "tests/cluster/test_upgrade.py",
    "doctor/ask_kafka.py": "tests/cluster/test_doctor.py",
    "doctor/ask_rights.py": "tests/cluster/test_secure_stack.py",
    # They run before or beside the suite: `make setup` builds the class archive, and CI runs `make chaos`.
    "ops/class_archive.py": "Makefile",
    "chaos/inject.py": ".ci/run",
    "chaos/load.py": ".ci/run",
    "chaos/watcher.py": ".ci/run",
}
"""Modules without their own test module, and what tests them instead."""

PACKAGES = (
    "audit",
    "chaos",
    "config",
    "doctor",
    "engine",
    "flink",
    "generator",
    "kafka",
    "ops",
    "rejects",
    "send",
    "spool",
    "view",
)
"""Packages in which each module has a test module. Those of commands and local processes are tested as a whole."""


def imports(code: ast.Module) -> set[str]:
    """The modules that a file imports, and the names that it imports from packages, as dotted paths."""
    found = set()
    for node in ast.walk(code):
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and node.module:
            found |= {node.module, *(f"{node.module}.{alias.name}" for alias in node.names)}
    return found


def test_nothing_imports_a_test_module_or_conftest() -> None:
    wrong = re.compile(r"tests\.(conftest|.*\btest_).*")
    assert not [(str(file), name) for file, code in TESTS.items() for name in imports(code) if wrong.fullmatch(name)]


def test_each_folder_of_unit_tests_is_a_folder_of_the_project() -> None:
    for folder in {file.parent.relative_to("tests/unit") for file in TESTS if file.is_relative_to("tests/unit")}:
        assert Path("surecount", folder).is_dir() or Path(folder).is_dir(), f"tests/unit/{folder} mirrors no folder"


def test_each_module_has_a_test_module_or_is_covered_elsewhere() -> None:
    modules = {
        file.relative_to("surecount")
        for package in PACKAGES
        for file in Path("surecount", package).rglob("*.py")
        if file.name != "__init__.py"
    }
    untested = {str(file) for file in modules if not Path("tests/unit", file.parent, f"test_{file.name}").exists()}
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
