"""The groups of tests. Each test is in exactly one, except those marked ``soak``, which are in none."""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass
from fnmatch import fnmatch
from fractions import Fraction
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
_LONG = re.compile(r"\bmark\.long\b")
THIRD, HALF, WHOLE = Fraction(1, 3), Fraction(1, 2), Fraction(1)
SPARE = Fraction(0)
"""The share of a group that has no deadlines. It runs beside all others, mostly while they wait."""


@dataclass(frozen=True)
class Group:
    """Tests that run in one process, and share its stack."""

    name: str
    minutes: float
    """Its estimated duration on 2 cores, beside other groups. `make test-all` prints the real one."""
    share: Fraction
    """Its share of the machine. Groups run at the same time while their shares add up to 1 at most."""
    tests: str = ""
    """Patterns of files in ``tests/``, without ``.py``. A file belongs to the first match, of REST before QUICK."""
    options: str = ""
    """Further options of pytest."""
    command: tuple[str, ...] = ()
    """Arguments of Python, to run instead of pytest."""
    is_platform: bool = False
    """Whether it tests other brokers, clusters, logins or installations. A slow machine may leave it out."""

    def has(self, file: str) -> bool:
        return any(fnmatch(file, f"tests/{pattern}.py") for pattern in self.tests.split())


QUICK = (
    Group("unit", 7, WHOLE, "unit/*", options="-n auto --dist worksteal"),
    Group("restore", 2.5, HALF, "cluster/test_life job/test_kept_savepoints"),
    Group("jobs", 2.5, HALF, "job/test_rejects job/test_ingest job/test_sources"),
)
"""The groups of `make test`, which has 10 minutes."""

DEFAULT = Group("other", 11.5, THIRD)
"""The files that no group names, and the tests marked ``long`` in the files of `make test`."""

# fmt: off
REST = (
    DEFAULT,
    Group("histories", 27, SPARE, command=("-m", "tests.simulation.histories", "--processes", "1")),
    Group("slow-unit", 4, THIRD,
          "unit/simulation/test_bills unit/simulation/test_dead_ends unit/simulation/test_inline_audit "
          "unit/simulation/test_inline_tools unit/simulation/test_followed_ingest unit/audit/follow/test_follow "
          "unit/audit/adjustments/test_proof unit/flink/test_own_packages unit/cli/test_serve"),
    Group("chaos", 3, 2 * THIRD, "cluster/test_chaos"),
    Group("measures", 7.5, THIRD,
          "job/test_measures job/test_audited_measures job/test_calendar job/test_all_zones job/test_watermarks "
          "job/test_event_times"),
    Group("recount", 5.5, THIRD,
          "cluster/test_amended_inputs job/test_counting job/test_day_sent_again job/test_continuous_audit"),
    Group("periods", 6, THIRD,
          "cluster/test_periods job/test_journal_operations job/test_audit_journal job/test_sifter job/test_replay "
          "job/test_kafka_contracts"),
    Group("python", 9.5, THIRD,
          "cluster/test_python job/test_own_streams cluster/test_schema_registry job/test_waiting job/test_transform"),
    Group("hostile", 6.5, THIRD,
          "job/test_adversary job/test_large_records job/test_worker_memory job/test_many_windows"),
    Group("channels", 3.5, THIRD, "cluster/test_lost_channels"),
    Group("submit", 5, THIRD,
          "job/test_bounded job/test_own_decode job/test_internals job/test_private_parts cluster/test_benchmarks "
          "cluster/test_pathways job/test_relay job/test_fields"),
    Group("send", 8.5, THIRD, "job/test_send* job/test_admin job/test_spool*"),
    Group("view", 7.5, THIRD, "job/test_view* cluster/test_view_page"),
    Group("doctor", 6.5, THIRD,
          "cluster/test_doctor* cluster/test_topic_ids cluster/test_transactions job/test_flink_metrics "
          "cluster/test_topic_pattern"),
    Group("monitor", 5, THIRD, "cluster/test_monitor* cluster/test_alerts"),
    Group("stack", 3, THIRD, "cluster/test_stack cluster/test_entrypoint cluster/test_cli"),
    Group("upgrade", 11.5, THIRD,
          "cluster/test_upgrade cluster/test_refusals cluster/test_two_operators cluster/test_backup"),
    Group("failover", 1, THIRD, "cluster/test_high_availability"),
    Group("forgetting", 6, THIRD, "cluster/test_forgetting cluster/test_real_traces"),
    Group("released-samples", 8, THIRD, "cluster/test_released_samples cluster/test_view*"),
    Group("released", 11, THIRD, "cluster/test_released*"),
    Group("tutorials", 7, THIRD, "cluster/test_tutorials cluster/test_docs_site"),
    Group("security", 13, THIRD, "job/test_security cluster/test_secrets cluster/test_secure_stack", is_platform=True),
    Group("wheel", 6.5, THIRD, "cluster/test_wheel cluster/test_example_project", is_platform=True),
    Group("any-kafka", 5.5, THIRD, "cluster/test_any_kafka job/test_restricted_topics", is_platform=True),
    Group("oauth", 1, THIRD, "cluster/test_oauth", is_platform=True),
    Group("company", 8, THIRD, "cluster/test_company", is_platform=True),
    Group("stock-flink", 8, THIRD, "cluster/test_stock_flink cluster/test_rest", is_platform=True),
    Group("s3", 7, THIRD, "cluster/test_object_storage cluster/test_s3_folders", is_platform=True),
    Group("hosts", 4.5, 2 * THIRD, "hosts/*", is_platform=True),
)
"""The groups that `make test-all` adds."""
# fmt: on

GROUPS = {group.name: group for group in (*QUICK, *REST)}


def in_order(groups: Collection[Group]) -> list[Group]:
    """Spare groups come first, and platforms last. Small groups follow large ones, to fill the machine to the end."""
    return sorted(groups, key=lambda group: (group.is_platform, group.share != SPARE, -group.share, -group.minutes))


def group_of(file: str, markers: Collection[str] = ()) -> Group | None:
    """The group of a test, by the path of its file in the repository and the names of its markers."""
    if "soak" in markers:
        return None
    group = next((group for group in (*REST, *QUICK) if group.has(file)), DEFAULT)
    return DEFAULT if "long" in markers and group in QUICK else group


def files_of(group: Group, root: Path = ROOT) -> list[str]:
    """The files that have tests of a group."""
    return [file for file, groups in _groups_of_files(root).items() if group in groups]


@cache
def _groups_of_files(root: Path) -> dict[str, set[Group | None]]:
    groups = {}
    for path in sorted((root / "tests").rglob("test_*.py")):
        file = path.relative_to(root).as_posix()
        markers = ["long"] if _LONG.search(path.read_text(encoding="utf-8")) else []
        groups[file] = {group_of(file), group_of(file, markers)}
    return groups
