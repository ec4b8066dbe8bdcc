"""The groups of tests. Each test is in exactly one, except those marked ``soak``, which are in none."""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass
from fnmatch import fnmatch
from fractions import Fraction
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
_LONG = re.compile(r"\bmark\.long\b")
THIRD, HALF, WHOLE = Fraction(1, 3), Fraction(1, 2), Fraction(1)


@dataclass(frozen=True)
class Group:
    """Tests that run in one process, and share its stack."""

    name: str
    minutes: float
    """Its estimated duration on 2 cores, beside other groups. `make test-all` prints the real one."""
    share: Fraction
    """Its share of the machine. Groups run at the same time while their shares add up to 1 at most."""
    tests: str = ""
    """Patterns of files in ``tests/``, without ``.py``. A file belongs to the first group that matches."""
    sources: str = ""
    """Beginnings of the paths whose changes concern this group more than others."""
    options: str = ""
    """Further options of pytest."""
    command: tuple[str, ...] = ()
    """Arguments of Python, to run instead of pytest."""

    def has(self, file: str) -> bool:
        return any(fnmatch(file, f"tests/{pattern}.py") for pattern in self.tests.split())


def _ours(paths: str) -> str:
    return " ".join(f"surecount/{path}" for path in paths.split())


_JOBS = "jobs/ udfs/ java/ surecount/engine/ surecount/datastream/"
_STARTS = _ours("ops/control ops/life ops/submit ops/restore ops/unfinished ops/rejected ops/trial flink/")

QUICK = (
    Group("unit", 5, WHOLE, "unit/*", options="-n auto --dist worksteal"),
    Group("restore", 2.5, HALF, "cluster/test_life job/test_kept_savepoints"),
    Group("jobs", 2.5, HALF, "job/test_rejects job/test_ingest job/test_sources job/test_fields"),
)
"""The groups of `make test`, which has 10 minutes."""

DEFAULT = Group("other", 13, THIRD, sources=_JOBS)
"""The files that no group names, and the tests marked ``long`` in the files of `make test`."""

# fmt: off
REST = (
    DEFAULT,
    Group("chaos", 7, 2 * THIRD, "cluster/test_chaos",
          f"{_JOBS} flink-conf/ examples/meters {_ours('chaos/ audit/ history/ generator/')}"),
    Group("measures", 6, THIRD,
          "job/test_measures job/test_audited_measures job/test_calendar job/test_all_zones job/test_watermarks "
          "job/test_event_times",
          f"{_JOBS} {_ours('audit/ ops/upgrade flink/zone_rules config/windows')}"),
    Group("recount", 7, THIRD, "cluster/test_recount job/test_counting",
          f"{_JOBS} {_ours('amend/ history/ journal/ cli/recount')}"),
    Group("remember", 3, THIRD, "cluster/test_remember",
          f"jobs/ udfs/ {_ours('engine/id_ audit/ingest audit/held_ids amend/ explain/ rejects/')}"),
    Group("amended-inputs", 12, THIRD, "cluster/test_amended_inputs", f"{_JOBS} {_ours('amend/ history/ explain/')}"),
    Group("void", 5, THIRD, "cluster/test_void cluster/test_explain",
          f"udfs/ {_ours('amend/ history/ journal/ explain/ kafka/ engine/id_log cli/void cli/explain')}"),
    Group("periods", 4.5, THIRD,
          "cluster/test_periods job/test_journal_operations job/test_audit_journal job/test_sifter",
          _ours("amend/ history/ journal/ periods/ view/period audit/adjustments/ cli/close cli/period")),
    Group("python", 11, THIRD,
          "cluster/test_python job/test_own_streams cluster/test_schema_registry job/test_waiting job/test_transform",
          f"{_JOBS} examples/own_job/ examples/ads/ {_ours('client pipelines user_modules config/python_files')} "
          + _ours("flink/code registry/ encoders/ audit/records/ draft/ rejects/ send/")),
    Group("hostile", 8, THIRD,
          "job/test_adversary job/test_large_records job/test_worker_memory job/test_many_windows", _JOBS),
    Group("channels", 3, HALF, "cluster/test_lost_channels", f"udfs/ java/ {_ours('flink/lost_channels')}"),
    Group("submit", 5, THIRD,
          "job/test_bounded job/test_own_decode job/test_internals job/test_topics_made_beforehand "
          "job/test_private_parts cluster/test_benchmarks",
          f"{_STARTS} udfs/ benchmarks/peers/ benchmarks/meter/ {_ours('cli/submit cli/templates kafka/topic')}"),
    Group("ids", 1.5, THIRD, "job/test_day_sent_again", f"udfs/ {_ours('engine/id_ engine/page_tree')}"),
    Group("replay", 4, THIRD, "job/test_replay*", _ours("rejects/ cli/rejects")),
    Group("contracts", 1.5, THIRD, "job/test_kafka_contracts",
          "tests/simulation/kafka/ tests/unit/simulation/ requirements"),
    Group("send", 6, THIRD, "job/test_send* job/test_admin job/test_spool*",
          _ours("send/ cli/send kafka/ spool/ cli/spool http_server")),
    Group("view", 10.5, THIRD, "job/test_view* cluster/test_view_page",
          _ours("view/ audit/view/ explain/ periods/ cli/view cli/deadline cli/query cli/page")),
    Group("doctor", 10, THIRD,
          "cluster/test_doctor* cluster/test_topic_ids cluster/test_transactions job/test_flink_metrics "
          "cluster/test_topic_pattern",
          f"java/ jobs/connectors {_ours('doctor/ flink/ cli/doctor cli/status config/ kafka/')}"),
    Group("monitor", 6, THIRD, "cluster/test_monitor* cluster/test_alerts",
          f"benchmarks/drills/ {_ours('monitor/ doctor/ cli/monitor local/monitoring')}"),
    Group("security", 15, THIRD, "job/test_security cluster/test_secrets cluster/test_secure_stack",
          _ours("kafka/ flink/rest local/secure cli/acls")),
    Group("stack", 4, THIRD, "cluster/test_stack cluster/test_entrypoint cluster/test_cli",
          f"flink-conf/ deploy/ {_ours('local/ container/ cli/stack cli/demo')}"),
    Group("wheel", 8, THIRD, "cluster/test_wheel cluster/test_example_project",
          f"pyproject.toml requirements NOTICE README.md deploy/wheel examples/ {_ours('testing/ pytest_plugin')}"),
    Group("any-kafka", 6, THIRD, "cluster/test_any_kafka job/test_restricted_topics",
          f"jobs/sinks {_ours('kafka/ engine/sizes audit/records/sizes cli/topics')}"),
    Group("oauth", 4, THIRD, "cluster/test_oauth", f"java/ {_ours('kafka/ config/security')}"),
    Group("audit", 2, HALF, "job/test_*audit* job/test_retention", _ours("audit/ cli/audit history/")),
    Group("sequences", 20, HALF, "cluster/test_sequences",
          _ours("amend/ history/ journal/ explain/ audit/adjustments/")),
    Group("upgrade", 7, HALF, "cluster/test_upgrade* cluster/test_launch cluster/test_refusals",
          f"{_STARTS} {_ours('ops/upgrade cli/upgrade config/')}"),
    Group("backup", 4.5, HALF, "cluster/test_backup",
          _ours("ops/backup ops/recover ops/offset_translation ops/namesakes cli/backup")),
    Group("failover", 1.5, HALF, "cluster/test_high_availability", f"flink-conf/ {_ours('local/ flink/rest')}"),
    Group("operators", 7, HALF, "cluster/test_two_operators", f"{_STARTS} {_ours('cli/life')}"),
    Group("pathways", 5, HALF, "cluster/test_pathways cluster/test_memory job/test_relay",
          f"{_JOBS} benchmarks/outage benchmarks/deduplication"),
    Group("company", 9, THIRD, "cluster/test_company", f"java/ {_STARTS} {_ours('kafka/ local/own_client')}"),
    Group("stock-flink", 8, THIRD, "cluster/test_stock_flink cluster/test_rest",
          f"java/ jobs/ flink-conf/ {_STARTS} {_ours('local/')}"),
    Group("s3", 7, THIRD, "cluster/test_object_storage cluster/test_s3_folders", _ours("flink/ ops/life ops/backup")),
    Group("released-samples", 6.5, THIRD, "cluster/test_released_samples cluster/test_view*",
          f"{_JOBS} tests/released/ {_ours('flink/ ops/ journal/ config/')}"),
    Group("released", 13.5, THIRD, "cluster/test_released*",
          f"{_JOBS} tests/released/ {_ours('flink/ ops/ spool/ view/ audit/follow/ send/ rejects/ config/')}"),
    Group("tutorials", 8.5, THIRD, "cluster/test_tutorials cluster/test_docs_site",
          f"docs/tutorials/ zensical.toml {_ours('cli/')}"),
)
"""The groups that `make test-all` adds. Those with half of the machine have tests that keep a rate or a deadline."""
# fmt: on

GROUPS = {group.name: group for group in (*QUICK, *REST)}


def group_of(file: str, markers: Collection[str] = ()) -> Group | None:
    """The group of a test, by the path of its file in the repository and the names of its markers."""
    if "soak" in markers:
        return None
    group = next((group for group in GROUPS.values() if group.has(file)), DEFAULT)
    return DEFAULT if "long" in markers and group in QUICK else group


def files_of(group: Group, root: Path = ROOT) -> list[str]:
    """The files that have tests of a group."""
    files = []
    for path in sorted((root / "tests").rglob("test_*.py")):
        file = path.relative_to(root).as_posix()
        markers = ["long"] if _LONG.search(path.read_text(encoding="utf-8")) else []
        if group in (group_of(file), group_of(file, markers)):
            files.append(file)
    return files
