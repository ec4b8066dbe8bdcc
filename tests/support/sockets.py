"""The addresses at which the processes of a local stack listen."""

from __future__ import annotations

from contextlib import suppress

import psutil

from surecount.cluster.local import processes
from surecount.cluster.local.stack import Stack

LOOPBACK = {"127.0.0.1", "::1", "::ffff:127.0.0.1"}


def listening_addresses(stack: Stack) -> set[str]:
    """The addresses of all TCP servers, also those of Python workers."""
    found = []
    for one in processes.find(stack.directory):
        with suppress(psutil.NoSuchProcess):
            found += [each.laddr.ip for each in one.process.net_connections("tcp") if each.status == psutil.CONN_LISTEN]
    assert len(found) >= 6, "Kafka and Flink have at least these"
    return set(found)
