"""The doctor's checks of Flink's settings and of installed versions."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.operate.doctor import flink_rules
from surecount.operate.doctor.facts import Installed, Versions
from tests.support.healthy_pipeline import (
    CONNECTORS,
    HERE,
    OLD,
    OLD_LOG4J,
    OTHER_JAR,
    PACKAGES,
    RUN,
    WITHOUT_PYTHON,
    WITHOUT_ZSTD,
    WORKERS,
    checks_of,
    examined,
    expect_problem,
    job,
    kafka,
    settings,
)

STOCK = replace(HERE, connectors=())
WITH_PYTHON = replace(HERE, connectors=("flink-python-2.3.0.jar",))
WITH_AGENT = replace(HERE, java=25, has_agent=True)
WITH_CONNECTOR = replace(HERE, connectors=("flink-connector-kafka-4.0.1-2.0.jar",))
RELEASED = replace(HERE, connectors=tuple(jar.replace(SURECOUNT_JAR, "surecount-flink-4.2.jar") for jar in CONNECTORS))


def cluster(jobmanager: Installed, taskmanager: Installed) -> dict[str, Any]:
    return {"versions": Versions(HERE, PACKAGES, jobmanager, {"TaskManager t": taskmanager})}


# fmt: off
PROBLEMS: list[tuple[str, str, dict[str, Any], str]] = [
    ("snapshot_folders", "fail", settings(execution_checkpointing_savepoint__dir=""), "savepoint-dir is not set"),
    ("checkpoint_retention", "fail", {"settings": {}}, "NO_EXTERNALIZED_CHECKPOINTS"),
    ("checkpoint_retention", "warn", settings(
        execution_checkpointing_externalized__checkpoint__retention="DELETE_ON_CANCELLATION"), "DELETE_ON"),
    ("checkpoint_mode", "fail", settings(execution_checkpointing_mode="AT_LEAST_ONCE"), "AT_LEAST_ONCE"),
    ("tolerable_failures", "warn", {"settings": {}}, "is 0"),
    ("state_backend", "warn", {"settings": {}}, "hashmap"),
    ("restart_strategy", "fail", {"settings": {"restart-strategy.type": "none"}}, "is none"),
    ("restart_strategy", "warn", {"settings": {"restart-strategy.type": "fixed-delay"}}, "never give up"),
    ("python_mode", "warn", {"settings": {"python.execution-mode": "thread"}}, "is thread"),
    ("flink_versions", "fail", {"versions": Versions(HERE, PACKAGES, HERE, {"TaskManager t": OLD})},
     "Flink of TaskManager t is 2.2.0, but here it is 2.3.0"),
    ("connector_versions", "fail", {"versions": Versions(HERE, PACKAGES, OLD, {})},
     f"4.0.0-2.0.jar, {SURECOUNT_JAR}, but here"),
    ("connector_versions", "fail", {"versions": Versions(OTHER_JAR, PACKAGES, OTHER_JAR, {})},
     f"this code needs {SURECOUNT_JAR}, but the lib folder here has surecount-flink-1.jar"),
    ("java_versions", "fail", {"versions": Versions(HERE, PACKAGES, HERE, {"TaskManager t": OLD})},
     "TaskManager t runs on Java 11"),
    ("fatal_errors", "warn", cluster(replace(HERE, java=25), HERE), "the JobManager runs on Java 25, where Flink"),
    ("fatal_errors", "warn", cluster(WITH_AGENT, replace(HERE, java=24)), "TaskManager t runs on Java 24"),
    ("broker_versions", "warn", kafka(features={"metadata.version": 21}), "transaction.version 0: below 2"),
    (
        *("jars", "fail", {"versions": Versions(HERE, PACKAGES, HERE, {"TaskManager t": WITHOUT_ZSTD})}),
        "TaskManager t has no jar zstd-jni-*: the first record that is compressed with zstd would restart the job",
    ),
    ("jars", "fail", {"versions": Versions(HERE, PACKAGES, OLD, {})}, "no jar zstd-jni-*"),
    (
        *("jars", "fail", {"versions": Versions(HERE, PACKAGES, WITHOUT_PYTHON, {})}),
        "the JobManager has no jar flink-python-*",
    ),
    (
        *("logging_versions", "warn", {"versions": Versions(HERE, PACKAGES, HERE, {"TaskManager t": OLD_LOG4J})}),
        "log4j of TaskManager t is log4j-core-2.25.3.jar, log4j-core-2.25.4.jar, but here it is log4j-core-2.25.4.jar",
    ),
    ("flink_versions", "warn", cluster(HERE, replace(HERE, flink="2.3.1")), "is 2.3.1, but here it is 2.3.0"),
    ("connector_versions", "fail", cluster(RELEASED, RELEASED), "surecount-flink-4.2.jar"),
    ("jars", "fail", cluster(WITH_PYTHON, STOCK), "TaskManager t has no jar flink-python-*"),
    ("jars", "fail", cluster(STOCK, WITH_CONNECTOR), "has flink-connector-kafka-4.0.1-2.0.jar, which Flink would load"),
    ("jars", "fail", cluster(STOCK, RELEASED), "surecount-flink-4.2.jar, which Flink would load"),
    ("cluster_settings", "warn", {"settings": {}}, "execution.checkpointing.num-retained is not set"),
    ("cluster_settings", "warn", {"settings": {"high-availability.type": "zookeeper"}}, "job-result-store"),
    ("cluster_settings", "warn", cluster(STOCK, STOCK) | settings(taskmanager_numberOfTaskSlots="8"), "metaspace"),
    ("worker_versions", "fail", job(workers=WORKERS - {("numpy", "2_1_3")} | {("numpy", "1_26")}), "numpy 1_26"),
    ("run_versions", "warn", {"runs": {"aggregate": (replace(RUN, versions={"surecount": "0.0.9"}),)}}, "0.0.9"),
    ("run_versions", "warn", job(id="2" * 32), "the ledger does not know job 222"),
]
# fmt: on


@pytest.mark.parametrize(("check", "state", "changes", "seen"), PROBLEMS, ids=[f"{c}-{s}" for c, s, _, _ in PROBLEMS])
def test_a_problem_is_found_with_its_fix(check: str, state: str, changes: dict[str, Any], seen: str) -> None:
    expect_problem(check, state, changes, seen)


def test_each_check_is_tested_with_a_problem() -> None:
    assert {check for check, *_ in PROBLEMS} == checks_of(flink_rules)


@pytest.mark.parametrize("servers", [(STOCK, STOCK), (WITH_PYTHON, WITH_PYTHON), (STOCK, WITH_PYTHON)])
@pytest.mark.parametrize("check", ["jars", "connector_versions"])
def test_a_cluster_needs_no_jar_that_jobs_bring(check: str, servers: tuple[Installed, Installed]) -> None:
    assert examined(check, cluster(*servers)).state == "ok"


def test_an_old_jar_in_lib_is_refused_with_the_steps_that_end_restarts_of_flink() -> None:
    (fix,) = examined("connector_versions", cluster(RELEASED, RELEASED)).mends
    assert "remove surecount-flink-* and the Kafka connector from every lib folder" in fix


def test_a_process_exits_after_a_fatal_error_with_the_agent_or_an_older_java():
    assert examined("fatal_errors", cluster(WITH_AGENT, replace(HERE, java=21))).state == "ok"
