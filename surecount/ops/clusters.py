"""The Flink cluster that a command uses: that of ``--flink``, or the local stack."""

from __future__ import annotations

from pathlib import Path

from surecount.flink.rest import Flink
from surecount.local.own_client import environment_for as environment_for
from surecount.local.stack import Stack


def flink_url(directory: Path, flink: str | None) -> str:
    """Return the REST address of ``--flink``, or else of the local stack."""
    return flink or Stack(directory).flink_url


def find_cluster(directory: Path, flink: str | None) -> tuple[Flink, dict[str, str]]:
    """Return a client of that cluster, and the environment variables for Flink's command line."""
    if flink is not None:
        client = Flink(flink)
        return client, environment_for(client)
    stack = Stack(directory)
    return Flink(stack.flink_url), stack.flink_env()
