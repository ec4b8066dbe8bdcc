"""The Flink settings that a job brings to any cluster: state, checkpoints, restarts and Python.

flink-conf/config.yaml has their values and reasons. For each setting, the first of these counts:

1. the job itself (``surecount/datastream/submission.py``): the pipeline file, and restarts without an end;
2. the ``config.yaml`` of Flink's command line, which a local stack writes from flink-conf/ and ``--set``;
3. the cluster's ``config.yaml``, unless its value would make results inexact, or let a job end or be unrestorable;
4. flink-conf/config.yaml.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache

from surecount.cluster.flink.client import client_settings, read_settings
from surecount.cluster.local.layout import FLINK_CONF

RESTART = "restart-strategy.type"
NO_RESTARTS = ("none", "off", "disable")
RETAINED = "execution.checkpointing.num-retained"
"""Flink reads this one from the JobManager's configuration only."""

_OF_JOBS = ("state.backend.", "execution.checkpointing.", "restart-strategy.", "python.")
_NEVER_THE_CLUSTERS = (
    "execution.checkpointing.mode",
    "execution.checkpointing.externalized-checkpoint-retention",
    "python.execution-mode",
    RESTART,
    "restart-strategy.exponential-delay.attempts-before-reset-backoff",
)
# Flink reads these from the job alone. A restart strategy takes all its settings from where its type is set.
_PASSED_ON = ("restart-strategy.", "python.executable", "python.pythonpath", "state.backend.rocksdb.options-factory")


@cache
def conf() -> Mapping[str, str]:
    """All settings of flink-conf/config.yaml."""
    return read_settings(FLINK_CONF / "config.yaml")


def to_add(cluster: Mapping[str, str], environment: Mapping[str, str]) -> dict[str, str]:
    """The settings to pass to Flink's command line, besides those that its ``environment`` gives it."""
    client = client_settings(environment)
    return {key: value for key, value in _brought(cluster).items() if key not in client}


def in_effect(cluster: Mapping[str, str], environment: Mapping[str, str]) -> dict[str, str]:
    """The cluster's settings, overridden by those that a job would bring if it were submitted now."""
    client = client_settings(environment)
    brought = _brought(cluster) | {key: value for key, value in client.items() if key.startswith(_PASSED_ON)}
    return {**cluster, **{key: str(client.get(key, value)) for key, value in brought.items()}}


def _brought(cluster: Mapping[str, str]) -> dict[str, str]:
    ours = {key: value for key, value in conf().items() if key.startswith(_OF_JOBS) and key != RETAINED}
    theirs = {key: value for key, value in cluster.items() if key in ours or key.startswith(_PASSED_ON)}
    return ours | {key: value for key, value in theirs.items() if key not in _NEVER_THE_CLUSTERS}
