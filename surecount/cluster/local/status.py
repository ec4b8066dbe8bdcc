"""The status of a stack: its processes, and whether Kafka and Flink answer."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal

import psutil

from surecount._util import clock
from surecount.cluster.kafka.security import for_librdkafka
from surecount.cluster.local import flink, kafka, monitoring, processes, secure, zookeeper
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.ports import HOST
from surecount.cluster.local.processes import StackProcess
from surecount.cluster.local.spec import (
    SUPERVISOR,
    ZOOKEEPER,
    Observed,
    Role,
    StackSpec,
    load_observed,
    load_stack,
    role_of,
)


@dataclass(frozen=True)
class ProcessStatus:
    """One process. ``pid`` and ``uptime_s`` are None if it does not run.

    ``rss_bytes`` includes its children, such as Python workers. ``exit_code`` is that of the last exit.
    """

    name: str
    role: Role
    state: Literal["running", "restarting", "dead"]
    pid: int | None
    uptime_s: float | None
    restarts: int
    rss_bytes: int
    exit_code: int | None


@dataclass(frozen=True)
class StackStatus:
    """The status of a stack.

    It is ``running`` if any of its processes lives, and ``ok`` if all of them are in service. Otherwise ``problems``
    says what is wrong, a line each. ``leader`` is the JobManager that leads, if there are several. ``monitoring`` has
    the addresses of Prometheus and Alertmanager by name, with --monitoring.
    """

    directory: str
    running: bool
    ok: bool
    bootstrap_servers: str | None
    flink_url: str | None
    leader: str | None
    processes: tuple[ProcessStatus, ...]
    problems: tuple[str, ...]
    monitoring: dict[str, str] = field(default_factory=dict)


def bootstrap_servers(stack: StackSpec) -> str:
    return ",".join(f"{HOST}:{port}" for port in stack.kafka_ports)


def flink_url(stack: StackSpec) -> str | None:
    """The root of Flink's REST API for each JobManager, separated by commas. None if the stack has no Flink."""
    return ",".join(f"http://{HOST}:{port}" for port in stack.flink_ports) or None


def monitoring_urls(stack: StackSpec) -> dict[str, str]:
    """The addresses of Prometheus and Alertmanager by name. Empty without --monitoring."""
    return {name: monitoring.url(port) for name, port in stack.monitoring.items()}


def ready_names(layout: Layout, stack: StackSpec, timeout_s: float = 2.0) -> set[str]:
    """The processes in service: registered TaskManagers, and all others that answer."""
    client = for_librdkafka(secure.as_user(layout, stack, secure.ADMIN)) if stack.secure else {}
    names = {
        f"kafka-{number}"
        for number, port in enumerate(stack.kafka_ports, start=1)
        if kafka.in_service(number, port, timeout_s, client=client)
    }
    if stack.zookeeper_port is not None and zookeeper.in_service(stack.zookeeper_port, timeout_s):
        names.add(ZOOKEEPER)
    names |= {name for name, port in stack.monitoring.items() if monitoring.in_service(port, timeout_s)}
    for name, port in stack.jobmanagers.items():
        registered = flink.registered_taskmanagers(f"http://{HOST}:{port}", timeout_s)
        if registered is not None:
            names |= {name, *registered}
    return names


def find_leader(stack: StackSpec, found: Sequence[StackProcess]) -> str | None:
    """The name of the JobManager that leads. None if there is only one, or if none leads."""
    port = zookeeper.leaders_port(stack.zookeeper_port) if stack.zookeeper_port is not None else None
    jobmanagers = [p for p in found if p.main and p.name in stack.jobmanagers]
    return next((p.name for p in jobmanagers if port in _ports(p.process)), None)


def _ports(process: psutil.Process) -> set[int]:
    try:
        return {connection.laddr.port for connection in process.net_connections(kind="tcp")}
    except psutil.NoSuchProcess:
        return set()


def read_status(layout: Layout) -> StackStatus:
    """Read the status of the stack in ``layout``, even if it is stopped or broken."""
    stack = load_stack(layout.stack_file)
    found = processes.find(layout.root)
    if stack is None:
        problem = f"there is no stack in {layout.root}"
        return StackStatus(str(layout.root), bool(found), False, None, None, None, (), (problem,))
    observed = load_observed(layout.state_file)
    names = [SUPERVISOR, *(process.name for process in stack.processes)]
    supervised = any(p.name == SUPERVISOR for p in found)
    statuses = tuple(_process_status(name, found, observed, supervised) for name in names)
    leader = find_leader(stack, found)
    problems = _problems(layout, stack, statuses, leader) if found else ("the stack is stopped",)
    return StackStatus(
        directory=str(layout.root),
        running=bool(found),
        ok=not problems,
        bootstrap_servers=bootstrap_servers(stack) or None,
        flink_url=flink_url(stack),
        leader=leader,
        processes=statuses,
        problems=problems,
        monitoring=monitoring_urls(stack),
    )


def _process_status(
    name: str, found: Sequence[StackProcess], observed: Observed | None, supervised: bool
) -> ProcessStatus:
    own = [p.process for p in found if p.name == name]
    main = next((p.process for p in found if p.name == name and p.main), None)
    notes = observed.processes.get(name) if observed else None
    uptime_s = _uptime_s(main) if main else None
    return ProcessStatus(
        name=name,
        role=role_of(name),
        state="running" if uptime_s is not None else "restarting" if supervised else "dead",
        pid=main.pid if main and uptime_s is not None else None,
        uptime_s=uptime_s,
        restarts=notes.restarts if notes else 0,
        rss_bytes=sum(_rss_bytes(process) for process in own),
        exit_code=notes.exit_code if notes else None,
    )


def _uptime_s(process: psutil.Process) -> float | None:
    try:
        return max(0.0, clock.now_s() - process.create_time())
    except psutil.NoSuchProcess:
        return None


def _rss_bytes(process: psutil.Process) -> int:
    try:
        return int(process.memory_info().rss)
    except psutil.NoSuchProcess:
        return 0


def _problems(
    layout: Layout, stack: StackSpec, statuses: Sequence[ProcessStatus], leader: str | None
) -> tuple[str, ...]:
    problems = [f"{status.name} is {status.state}" for status in statuses if status.state != "running"]
    if any(status.name == SUPERVISOR and status.state != "running" for status in statuses):
        problems.append("without its supervisor, no process is restarted: `surecount up` starts the stack again")
    running = {status.name for status in statuses if status.state == "running"}
    silent = running - {SUPERVISOR} - ready_names(layout, stack)
    problems += [f"{name} runs but is not in service" for name in sorted(silent)]
    if stack.zookeeper_port is not None and leader is None:
        problems.append("no JobManager leads, so no job makes progress")
    return tuple(problems)
