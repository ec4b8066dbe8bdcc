"""What a job that `submit` has not started is built with."""

from argparse import Namespace
from dataclasses import asdict
from pathlib import Path
from unittest.mock import Mock

import pytest

from surecount import __version__
from surecount.cluster.flink.launchers import APPLICATION, CLUSTER, FLINK_RUN, SESSION_JOB
from surecount.datastream import own_start
from surecount.operate.lifecycle.admission import Answer, Request

ARGUMENTS = Namespace(pipeline=Path("shop.toml"), parallelism=None, accept=[], bounded=False, recovery_number=0)
URL = "http://cluster.invalid:8081"


@pytest.fixture
def start(monkeypatch):
    """Prepare a job whose environment has an executor and some settings."""
    for name in ("get_gateway", "java_class", "java_member"):
        monkeypatch.setattr(own_start, name, Mock())
    own_start.java_class().fromConfiguration().getRestorePath.return_value = None
    monkeypatch.setattr(own_start, "_is_recovered", lambda *_: False)
    monkeypatch.setattr(own_start, "_session_cluster", lambda *_: URL)

    def prepare(executor, settings):
        monkeypatch.setattr(own_start, "_executor", lambda *_: executor)
        environment = Mock(**{"getConfiguration.return_value.toMap.return_value": settings})
        with own_start.prepared("aggregate", ARGUMENTS, environment) as prepared:
            return prepared

    return prepare


@pytest.mark.parametrize(
    ("executor", "target", "launcher", "cluster"),
    [
        ("RemoteExecutorFactory", "remote", FLINK_RUN, URL),
        ("YarnSessionClusterExecutorFactory", "yarn-session", FLINK_RUN, URL),
        ("FactoryOfAnotherPlatform", "another", FLINK_RUN, URL),
        ("LocalExecutorFactory", "local", FLINK_RUN, None),
        ("EmbeddedExecutorFactory", "embedded", APPLICATION, None),
        ("WebSubmissionExecutorFactory", "kubernetes-session", SESSION_JOB, None),
    ],
)
def test_each_start_is_checked_and_exactly_once(start, monkeypatch, executor, target, launcher, cluster):
    ask = Mock(return_value=asdict(Answer()))
    monkeypatch.setattr(own_start, "_ask", ask)
    prepared = start(executor, {"execution.target": target, "execution.checkpointing.mode": "AT_LEAST_ONCE"})
    request = Request(**ask.call_args.args[0])
    assert (request.launcher, request.cluster) == (launcher, cluster)
    assert prepared.settings["execution.checkpointing.mode"] == "EXACTLY_ONCE"


def test_a_start_is_refused_if_python_has_another_version(start, monkeypatch):
    monkeypatch.setattr(own_start, "_ADMISSION", own_start._ADMISSION.replace(repr(__version__), "'0.0.1'"))
    with pytest.raises(SystemExit, match=r"cannot keep its run ledger: .* does not have surecount"):
        start("RemoteExecutorFactory", {})


def test_a_run_in_a_pod_records_the_service_of_its_cluster(monkeypatch):
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    settings = {
        "execution.target": "embedded",
        "rest.address": "pod.invalid",
        "kubernetes.cluster-id": "shop-blue",
        "kubernetes.namespace": "billing",
    }
    assert Request("shop.toml", "aggregate", 1, settings, "").marks[CLUSTER] == "http://shop-blue-rest.billing:8081"
