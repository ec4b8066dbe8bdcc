"""Facts about a Flink cluster, read from the text of its REST API."""

from __future__ import annotations

import pytest

from surecount.operate.doctor.ask_flink import _from_log, _java_of


@pytest.mark.parametrize(
    ("jvm", "java"),
    [
        ("OpenJDK 64-Bit Server VM - Debian - 17/17.0.15+6-Debian-1deb12u1", 17),
        ("Java HotSpot(TM) 64-Bit Server VM - Oracle Corporation - 1.8/25.392-b08", 1),
        ("", None),
    ],
)
def test_the_java_version_is_read_from_flinks_name_of_the_jvm(jvm: str, java: int | None) -> None:
    assert _java_of(jvm) == java


def start(version: str, *jars: str) -> str:
    """What a TaskManager logs at its start."""
    return (
        f"INFO  Starting TaskManager (Version: {version}, Scala: 2.12, Rev:1, Date:2026-01-01)\n"
        "INFO   JVM: OpenJDK 64-Bit Server VM - Debian - 17/17.0.15+6\n"
        f"INFO   Classpath: {':'.join(f'/lib/{jar}' for jar in jars)}\n"
    )


def test_versions_are_of_the_last_start_whose_lines_are_whole() -> None:
    old = start("2.3.0", "flink-python-2.3.0.jar", "surecount-flink-4.jar", "zstd-jni-1.5.6-10.jar")
    new = start("2.3.1", "flink-python-2.3.1.jar", "surecount-flink-5.jar")
    assert _from_log(old + new).connectors == ("flink-python-2.3.1.jar", "surecount-flink-5.jar")
    cut = old + new[: new.index("surecount-flink-5")]
    assert _from_log(cut).connectors == ("flink-python-2.3.0.jar", "surecount-flink-4.jar", "zstd-jni-1.5.6-10.jar")


def test_only_the_agent_of_the_last_start_counts():
    def with_option(option):
        return start("2.4.0", "surecount-flink-5.jar").replace("Classpath", f"JVM Options:\n {option}\n Classpath")

    ours, another = with_option("-javaagent:/lib/surecount-flink-5.jar"), with_option("-javaagent:/lib/profiler.jar")
    assert _from_log(another + ours).has_agent
    assert not _from_log(ours + another).has_agent
