"""Check whether a server is in service, for a container's health check: exit 0 if it is, 1 if not."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence

import requests

from surecount.cluster.local import kafka
from surecount.cluster.local.flink import registered_taskmanagers
from surecount.cluster.local.zookeeper import ask

TIMEOUT_S = 5.0


def broker(number: int, address: str) -> bool:
    """Whether broker ``number`` answers at ``host:port`` and is registered in the cluster."""
    host, port = _parts(address)
    return kafka.in_service(number, port, TIMEOUT_S, host)


def zookeeper(address: str) -> bool:
    """Whether ZooKeeper serves clients at ``host:port``."""
    host, port = _parts(address)
    return "Mode: " in ask(port, "srvr", TIMEOUT_S, host)  # the only four-letter command that is allowed by default


def jobmanager(url: str) -> bool:
    """Whether the JobManager at a REST address is in service. A standby asks the leader."""
    return registered_taskmanagers(url, TIMEOUT_S) is not None


def taskmanager(name: str, urls: Sequence[str]) -> bool:
    """Whether a TaskManager is registered with the leading JobManager. One of the REST addresses has to answer."""
    return any(name in (registered_taskmanagers(url, TIMEOUT_S) or ()) for url in urls)


def http(urls: Sequence[str]) -> bool:
    """Whether all addresses answer without an error."""
    with requests.Session() as session:
        session.trust_env = False  # no proxy for the container's own address
        try:
            return all(session.get(url, timeout=TIMEOUT_S).ok for url in urls)
        except requests.RequestException:
            return False


def _parts(address: str) -> tuple[str, int]:
    host, _, port = address.rpartition(":")
    return host, int(port)


def parser() -> argparse.ArgumentParser:
    """The parser of command lines such as ``broker 1 kafka-1:9092``. Each role sets ``check`` to its function."""
    parser = argparse.ArgumentParser(prog="health", description=__doc__)
    roles = parser.add_subparsers(dest="role", required=True)
    role = roles.add_parser("broker")
    role.add_argument("number", type=int)
    role.add_argument("address", metavar="HOST:PORT")
    role.set_defaults(check=lambda a: broker(a.number, a.address))
    role = roles.add_parser("zookeeper")
    role.add_argument("address", metavar="HOST:PORT")
    role.set_defaults(check=lambda a: zookeeper(a.address))
    role = roles.add_parser("jobmanager")
    role.add_argument("url", metavar="URL")
    role.set_defaults(check=lambda a: jobmanager(a.url))
    role = roles.add_parser("taskmanager")
    role.add_argument("name")
    role.add_argument("urls", metavar="URL", nargs="+")
    role.set_defaults(check=lambda a: taskmanager(a.name, a.urls))
    role = roles.add_parser("http")
    role.add_argument("urls", metavar="URL", nargs="+")
    role.set_defaults(check=lambda a: http(a.urls))
    return parser


def main() -> None:
    arguments = parser().parse_args()
    if not arguments.check(arguments):
        sys.exit(f"{arguments.role} is not in service")


if __name__ == "__main__":
    main()
