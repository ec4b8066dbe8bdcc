"""Prepare a stack: choose ports, write configuration, format new brokers."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

from surecount._util.wording import plural
from surecount.cluster.flink.storage import Folder
from surecount.cluster.local import flink, kafka, monitoring, ports, python_workers, secure, zookeeper
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.spec import ProcessSpec, StackSpec, save_stack
from surecount.cluster.local.storage import Storage
from surecount.errors import SurecountError


@dataclass(frozen=True)
class Request:
    """The arguments of an ``up``. ``jobmanagers`` is 0 without Flink. Several of them need ZooKeeper.

    If it ``is_one_jvm``, the JobManager is also the only TaskManager.

    ``monitoring_port`` is None without Prometheus. ``storage`` is None if the snapshots are in the stack's folder.
    """

    brokers: int
    jobmanagers: int
    taskmanagers: int
    slots: int
    kafka_port: int
    flink_port: int
    flink_settings: Mapping[str, str]
    kafka_settings: Mapping[str, str]
    secure: bool = False
    monitoring_port: int | None = None
    storage: Storage | None = None
    is_one_jvm: bool = False


def prepare(java: Path, layout: Layout, request: Request) -> StackSpec:
    """Choose ports, write all configuration, format new brokers, and write stack.json.

    Raises SurecountError for problems that the user can mend.
    """
    flink.link_shared_jars()
    taken: set[int] = set()
    rest_ports = [
        ports.claim(request.flink_port and request.flink_port + i, "Flink's web UI and REST API", "--flink-port", taken)
        for i in range(request.jobmanagers)
    ]
    broker_ports = [
        ports.claim(request.kafka_port and request.kafka_port + i, f"broker kafka-{i + 1}", "--kafka-port", taken)
        for i in range(request.brokers)
    ]
    nodes = [
        kafka.Node(i + 1, port, ports.pick(taken), broker_port=ports.pick(taken) if request.secure else None)
        for i, port in enumerate(broker_ports)
    ]
    prometheus_port, alertmanager_port = _monitoring_ports(request, taken)
    stack = StackSpec(
        _cluster_id(layout, request),
        request.slots,
        tuple(broker_ports),
        tuple(rest_ports),
        zookeeper_port=ports.pick(taken) if request.jobmanagers > 1 else None,
        secure=request.secure,
        prometheus_port=prometheus_port,
        alertmanager_port=alertmanager_port,
    )
    # This file marks the folder as a stack's.
    save_stack(layout.stack_file, stack)
    layout.state_file.unlink(missing_ok=True)
    layout.logs.mkdir(exist_ok=True)
    if request.secure:
        secure.prepare(layout, stack, [node.name for node in nodes])
    secret = secure.format_arguments(layout) if request.secure else []
    for node in nodes:
        secured = secure.broker_settings(layout, node, nodes) if request.secure else {}
        kafka.write_config(layout, node, nodes, {**secured, **request.kafka_settings})
        layout.scratch(node.name).mkdir(parents=True, exist_ok=True)
    reporters: dict[str, int] = {}
    if stack.monitoring:
        reporters = {name: ports.pick(taken) for name in (*stack.jobmanagers, *_taskmanagers(stack, request))}
        monitoring.write_config(layout, stack, reporters)
    with ThreadPoolExecutor() as pool:
        formats = [pool.submit(kafka.format_storage, java, layout, node, stack.cluster_id, secret) for node in nodes]
        running = [kafka.process(java, layout, node, brokers=request.brokers) for node in nodes]
        running += zookeeper_of(java, layout, stack)
        if stack.flink_ports:
            running += _flink(java, layout, stack, request, reporters, taken, pool)
        for formatting in formats:
            formatting.result()
    if stack.monitoring:
        running += monitoring.processes(layout, stack)
    stack = replace(stack, processes=tuple(running))
    save_stack(layout.stack_file, stack)
    return stack


def _monitoring_ports(request: Request, taken: set[int]) -> tuple[int | None, int | None]:
    """The ports of Prometheus and Alertmanager."""
    if (first := request.monitoring_port) is None:
        return None, None
    option = "--monitoring-port"
    return (
        ports.claim(first, "Prometheus", option, taken),
        ports.claim(first and first + 1, "Alertmanager", option, taken),
    )


def _taskmanagers(stack: StackSpec, request: Request) -> list[str]:
    count = request.taskmanagers if stack.flink_ports else 0
    return [f"taskmanager-{number}" for number in range(1, count + 1)]


def zookeeper_of(java: Path, layout: Layout, stack: StackSpec) -> list[ProcessSpec]:
    """ZooKeeper's process, if the stack needs one. If not, remove the data of an earlier one."""
    if stack.zookeeper_port is None:
        # It has the jobs of an earlier `up --ha`. If other jobs have continued from their checkpoints, resuming them
        # would write results twice.
        for folder in (layout.zookeeper, layout.ha_storage):
            if folder.exists():
                shutil.rmtree(folder)
        return []
    zookeeper.write_config(layout, stack.zookeeper_port)
    return [zookeeper.process(java, layout)]


def _flink(
    java: Path,
    layout: Layout,
    stack: StackSpec,
    request: Request,
    reporters: Mapping[str, int],
    taken: set[int],
    pool: ThreadPoolExecutor,
) -> list[ProcessSpec]:
    """Flink's processes. ``reporters`` are the ports at which they serve metrics, empty without --monitoring."""
    storage = request.storage or Storage(Folder(layout.root.as_uri()))
    storage.make_folders()
    own_addresses = {
        name: flink.addresses(rest_port=port, rpc_port=ports.pick(taken)) for name, port in stack.jobmanagers.items()
    }
    first = next(iter(own_addresses.values()))
    own = {**flink.stack_settings(layout, slots=request.slots), **first}
    if request.storage is not None:
        own |= storage.folders()
    if stack.zookeeper_port is None:
        own_addresses = {}  # config.yaml has them
    else:
        own |= flink.ha_settings(layout, zookeeper_port=stack.zookeeper_port)
    own_ports = {name: flink.reporter_port(port) for name, port in reporters.items()}
    for fixed in (own, *own_ports.values()):
        _refuse_fixed(request.flink_settings, fixed)
    flink.write_conf(layout, {**storage.settings(), **request.flink_settings, **own}, reporter=bool(reporters))
    python_workers.write_command(layout)
    if request.is_one_jvm:
        process = flink.one_jvm(java, layout, flink.derive_resources(java, layout, "TM"))
        return [replace(process, env=process.env | storage.variables())]
    jm_resources = pool.submit(flink.derive_resources, java, layout, "JM")
    tm_resources = pool.submit(flink.derive_resources, java, layout, "TM")
    processes = [
        *(
            flink.jobmanager(
                java, layout, name, jm_resources.result(), {**own_addresses.get(name, {}), **own_ports.get(name, {})}
            )
            for name in stack.jobmanagers
        ),
        *(
            flink.taskmanager(java, layout, name, tm_resources.result(), own_ports.get(name, {}))
            for name in _taskmanagers(stack, request)
        ),
    ]
    return [replace(process, env=process.env | storage.variables()) for process in processes]


def _refuse_fixed(settings: Mapping[str, str], own: Mapping[str, str]) -> None:
    if taken := sorted(set(settings) & set(own)):
        raise SurecountError(f"--set {taken[0]}: `surecount up` sets that itself, to {own[taken[0]]}", "leave it out")


def _cluster_id(layout: Layout, request: Request) -> str:
    """The id of the cluster whose data is in the folder, or a new one.

    Raises SurecountError if the data does not fit the request. Users are stored with the data, so ``secure`` cannot
    change.
    """
    formatted = sorted(layout.root.glob("kafka-*/formatted"))
    if not formatted:
        return kafka.new_cluster_id()
    if request.secure != layout.secure.exists():
        was = "without" if request.secure else "with"
        raise SurecountError(
            f"{layout.root} holds the data of a Kafka cluster {was} users and rights",
            f"start it {was} --secure, or remove the data with `surecount down --purge`",
        )
    if len(formatted) != request.brokers:
        raise SurecountError(
            f"{layout.root} holds the data of a Kafka cluster with {plural(len(formatted), 'brokers')}",
            f"start it with --brokers {len(formatted)}, or remove the data with `surecount down --purge`",
        )
    return formatted[0].read_text(encoding="utf-8").strip()
