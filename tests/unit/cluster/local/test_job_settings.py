"""Which Flink settings a job brings, and whose value counts."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.cluster.local import flink
from surecount.cluster.local.job_settings import conf, in_effect, to_add
from surecount.cluster.local.layout import FLINK_CONF
from surecount.errors import SurecountError

BACKOFF = "restart-strategy.exponential-delay.max-backoff"
RETENTION = "execution.checkpointing.externalized-checkpoint-retention"


def client(folder: Path, text: str) -> dict[str, str]:
    (folder / "config.yaml").write_text(text)
    return {"FLINK_CONF_DIR": str(folder)}


def test_a_job_brings_state_checkpoints_and_restarts_but_nothing_of_the_cluster() -> None:
    added = to_add({}, {})
    assert (added["state.backend.type"], added[RETENTION], added[BACKOFF]) == (
        "rocksdb",
        "RETAIN_ON_CANCELLATION",
        "10 s",
    )
    assert added.items() <= conf().items()
    assert not {"heartbeat.timeout", "execution.checkpointing.num-retained"} & added.keys()


def test_the_clusters_tuning_is_passed_on_but_not_its_secrets_or_folders() -> None:
    tuning = {
        BACKOFF: "1 min",
        "execution.checkpointing.incremental": "false",
        "python.executable": "/opt/python",
    }
    others = {"s3.secret-key": "******", "execution.checkpointing.dir": "s3://b", "python.client.executable": "/p"}
    assert to_add(tuning | others, {}) == to_add({}, {}) | tuning


@pytest.mark.parametrize(
    "unsafe",
    [
        {RETENTION: "DELETE_ON_CANCELLATION"},
        {"execution.checkpointing.mode": "AT_LEAST_ONCE"},
        {"restart-strategy.type": "None"},
        {"restart-strategy.type": "fixed-delay"},
        {"python.execution-mode": "thread"},
    ],
)
def test_a_job_overrides_what_would_make_it_inexact_or_unrestorable(unsafe: dict[str, str]) -> None:
    assert to_add(unsafe, {}) == in_effect(unsafe, {}) == to_add({}, {})


def test_a_clusters_limit_of_restarts_is_not_passed_on() -> None:
    assert to_add({"restart-strategy.exponential-delay.attempts-before-reset-backoff": "100"}, {}) == to_add({}, {})


def test_the_clients_setting_comes_before_the_clusters(tmp_path: Path) -> None:
    environment = client(tmp_path, "restart-strategy:\n  type: off\n  exponential-delay.max-backoff: 3 s\nempty:\n")
    cluster = {BACKOFF: "1 min", "web.timeout": "1 s"}
    assert BACKOFF not in to_add(cluster, environment)
    found = in_effect(cluster, environment)
    assert (found[BACKOFF], found["restart-strategy.type"], found["web.timeout"]) == ("3 s", "off", "1 s")


def test_nothing_is_added_on_a_local_stack(tmp_path: Path) -> None:
    tuning = {BACKOFF: "2 s", "python.executable": "/stack/conf/python"}
    environment = client(tmp_path, flink.merge_conf((FLINK_CONF / "config.yaml").read_text(), tuning))
    assert to_add({**conf(), **tuning}, environment) == {}


@pytest.mark.parametrize(("text", "why"), [("a: b\npassword: hidden: x\n", "YAML in line 2"), ("- a", "no lines")])
def test_an_invalid_file_is_named_and_not_quoted(tmp_path: Path, text: str, why: str) -> None:
    with pytest.raises(SurecountError, match=why) as raised:
        to_add({}, client(tmp_path, text))
    assert "hidden" not in str(raised.value)
