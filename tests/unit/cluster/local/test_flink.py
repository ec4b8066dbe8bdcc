"""Configuration of the Flink processes of a local stack, and the files of flink-conf/."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from surecount.cluster.local import flink
from surecount.cluster.local.layout import FLINK_CONF, Layout
from surecount.errors import SurecountError

CONF = (FLINK_CONF / "config.yaml").read_text(encoding="utf-8")


def test_settings_of_a_stack_replace_those_of_the_file() -> None:
    merged = flink.merge_conf("# why\na.b: 1\nc: x: y\n", {"a.b": "2", "d": "3"})
    assert flink.conf_value(merged, "a.b") == "2"
    assert flink.conf_value(merged, "c") == "x: y"
    assert flink.conf_value(merged, "d") == "3"
    assert merged.count("a.b") == 1
    assert "# why" in merged


def test_settings_can_be_given_as_options() -> None:
    given = ["taskmanager.memory.process.size=2 gb", "env.java.opts.taskmanager=-Da=b"]
    expected = {"taskmanager.memory.process.size": "2 gb", "env.java.opts.taskmanager": "-Da=b"}
    assert flink.parse_settings(given) == expected


@pytest.mark.parametrize("text", ["", "a.b", "a.b=", "a.b= c", "a.b=c\nd: e", "=c", "a: b=c", "a b.c=d"])
def test_invalid_settings_are_named(text: str) -> None:
    with pytest.raises(SurecountError, match=re.escape(repr(text))):
        flink.parse_settings([text])


def test_a_missing_setting_is_named() -> None:
    with pytest.raises(SurecountError, match=r"env\.java\.opts\.all is missing"):
        flink.conf_value("a: 1", "env.java.opts.all")


def test_the_results_of_flinks_script_are_separated_from_its_log() -> None:
    printed = "INFO x\nBASH_JAVA_UTILS_EXEC_RESULT:-Xmx1g\nBASH_JAVA_UTILS_EXEC_RESULT:-D a=b\n"
    assert flink.parse_results(printed) == ["-Xmx1g", "-D a=b"]


def test_flink_conf_has_one_setting_a_line_and_none_that_a_stack_sets(tmp_path: Path) -> None:
    lines = [line for line in CONF.splitlines() if line and not line.startswith("#")]
    keys = [line.partition(":")[0] for line in lines]
    assert all(re.fullmatch(r"[a-zA-Z0-9.-]+: \S.*", line) for line in lines)
    assert len(set(keys)) == len(keys)
    layout = Layout(tmp_path)
    own = [
        flink.stack_settings(layout, slots=1),
        flink.addresses(rest_port=1, rpc_port=2),
        flink.ha_settings(layout, zookeeper_port=3),
    ]
    assert not {key for settings in own for key in settings} & set(keys)


def test_writes_to_zookeeper_survive_an_outage_that_is_shorter_than_a_session() -> None:
    """A JobManager retries its writes to ZooKeeper for at least the timeout of its session."""

    def of_client(key: str) -> str:
        return flink.conf_value(CONF, f"high-availability.zookeeper.client.{key}")

    assert of_client("session-timeout") == "10 s" == flink.conf_value(CONF, "heartbeat.timeout")
    assert of_client("tolerate-suspended-connections") == "true"
    assert of_client("retry-wait") == "400 ms"  # the shortest that an attempt waits
    assert int(of_client("max-retry-attempts")) * 0.4 >= 10


def test_the_cluster_never_gives_a_job_up() -> None:
    """By default, this strategy has no limit."""
    assert flink.conf_value(CONF, "restart-strategy.type") == "exponential-delay"
    assert "attempts-before-reset-backoff" not in CONF


def test_host_and_port_of_a_taskmanager_are_read_from_its_rpc_address() -> None:
    path = "pekko.tcp://flink@taskmanager-1:43357/user/rpc/taskmanager_0"
    assert flink.rpc_address(path) == ("taskmanager-1", 43357)


@pytest.mark.parametrize(("others", "expected"), [("", ""), (".corp.example", ".corp.example,")])
def test_workers_reach_their_jvm_without_a_proxy(tmp_path, monkeypatch, others, expected):
    monkeypatch.delenv("no_grpc_proxy", raising=False)
    monkeypatch.setenv("no_proxy", others)
    layout = Layout(tmp_path)
    flink.write_conf(layout, {})
    process = flink.taskmanager(Path("java"), layout, "taskmanager-1", flink.Resources((), ()))
    assert process.env["no_grpc_proxy"] == f"{expected}localhost,127.0.0.1,::1"
