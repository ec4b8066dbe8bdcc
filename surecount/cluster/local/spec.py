"""The files of a stack: stack.json says what should run, state.json what the supervisor observed.

The supervisor and the commands share only these two files and the process table.
"""

from __future__ import annotations

import json
import os
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Literal

from surecount._util.versions import version_of
from surecount.errors import SurecountError

VERSION = 2
_OBSERVED_VERSION = 1

Role = Literal["broker", "zookeeper", "jobmanager", "taskmanager", "monitoring", "supervisor"]

SUPERVISOR = "supervisor"
ZOOKEEPER = "zookeeper"
JOBMANAGER = "jobmanager"
PROMETHEUS = "prometheus"
ALERTMANAGER = "alertmanager"

# Process names begin with these. If there can be several, a number follows, from 1.
_ROLES: dict[str, Role] = {
    "kafka": "broker",
    "zookeeper": "zookeeper",
    "jobmanager": "jobmanager",
    "taskmanager": "taskmanager",
    "prometheus": "monitoring",
    "alertmanager": "monitoring",
    "supervisor": "supervisor",
}


def role_of(name: str) -> Role:
    """The role of a process: ``kafka-2`` is a broker. Raises KeyError for an unknown name."""
    return _ROLES[name.partition("-")[0]]


@dataclass(frozen=True)
class ProcessSpec:
    """A process to keep running. Paths are absolute. ``env`` is added to the supervisor's environment.

    ``helper`` is a command that starts and ends with the process.
    """

    name: str
    argv: tuple[str, ...]
    env: dict[str, str]
    output: str
    scratch: str
    helper: tuple[str, ...] = ()


@dataclass(frozen=True)
class StackSpec:
    """The arguments of the last ``up``, with all ports chosen.

    ``flink_ports`` are the JobManagers' REST ports, empty without Flink. ``zookeeper_port`` is None without --ha. With
    ``secure``, clients have to log in. The ports of Prometheus and Alertmanager are None without --monitoring.
    """

    cluster_id: str
    slots: int
    kafka_ports: tuple[int, ...]
    flink_ports: tuple[int, ...]
    zookeeper_port: int | None = None
    processes: tuple[ProcessSpec, ...] = ()
    version: int = VERSION
    secure: bool = False
    prometheus_port: int | None = None
    alertmanager_port: int | None = None

    @property
    def jobmanagers(self) -> dict[str, int]:
        """The JobManagers' REST ports by name. Names have a number if there are several."""
        if len(self.flink_ports) == 1:
            return {JOBMANAGER: self.flink_ports[0]}
        return {f"{JOBMANAGER}-{number}": port for number, port in enumerate(self.flink_ports, start=1)}

    @property
    def monitoring(self) -> dict[str, int]:
        """The ports of Prometheus and Alertmanager by name."""
        ports = {PROMETHEUS: self.prometheus_port, ALERTMANAGER: self.alertmanager_port}
        return {name: port for name, port in ports.items() if port is not None}


@dataclass(frozen=True)
class ObservedProcess:
    """A process as the supervisor observed it. ``since`` is a Unix time in seconds.

    ``exit_code`` is that of the last exit, negative for a signal, None if the process never exited.
    """

    pid: int | None
    restarts: int
    since: float
    exit_code: int | None = None


@dataclass(frozen=True)
class Observed:
    """The supervisor's observation: its own pid, and every process by name."""

    pid: int
    processes: dict[str, ObservedProcess] = field(default_factory=dict)


def write_json(path: Path, value: object) -> None:
    """Replace a file atomically: a reader sees the old content or the new one."""
    draft = path.with_name(f".{path.name}.{os.getpid()}")
    draft.write_text(json.dumps(value, indent=2) + "\n", encoding="utf-8")
    draft.replace(path)


def write_private(path: Path, text: str) -> None:
    """Write a new file that only its owner can read, from its first byte on."""
    path.unlink(missing_ok=True)
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as file:
        file.write(text)


def save_stack(path: Path, stack: StackSpec) -> None:
    write_json(path, asdict(stack))


def load_stack(path: Path) -> StackSpec | None:
    """Read the stack at ``path``. None if there is no file. Raises SurecountError if it is unreadable."""
    found = _read(path, VERSION)
    if found is None:
        return None
    try:
        if found["version"] != VERSION:
            raise SurecountError(
                f"{path} was written by another version of surecount",
                "stop that stack with the surecount that started it, or choose another --dir",
            )
        processes = tuple(
            ProcessSpec(**{**p, "argv": tuple(p["argv"]), "helper": tuple(p.get("helper", ()))})
            for p in found["processes"]
        )
        ports = {name: tuple(found[name]) for name in ("kafka_ports", "flink_ports")}
        return StackSpec(**{**found, **ports, "processes": processes})
    except (KeyError, TypeError) as error:
        raise _unreadable(path, error) from error


def save_observed(path: Path, observed: Observed) -> None:
    write_json(path, {"version": _OBSERVED_VERSION, **asdict(observed)})


def load_observed(path: Path) -> Observed | None:
    """Read the supervisor's last observation. None if there is none."""
    found = _read(path, _OBSERVED_VERSION)
    if found is None:
        return None
    try:
        processes = {name: ObservedProcess(**process) for name, process in found["processes"].items()}
        return Observed(pid=found["pid"], processes=processes)
    except (KeyError, TypeError, AttributeError) as error:
        raise _unreadable(path, error) from error


def _read(path: Path, known: int) -> dict[str, Any] | None:
    try:
        value: dict[str, Any] = json.loads(path.read_text(encoding="utf-8"))
        version_of(value, known, str(path))
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError as error:
        raise SurecountError(
            f"{path} cannot be read: {error.strerror}", "run the command as the user who started the stack"
        ) from error
    except ValueError as error:
        raise _unreadable(path, error) from error
    return value


def _unreadable(path: Path, reason: Exception) -> SurecountError:
    return SurecountError(
        f"{path} cannot be read: {f'{reason} is missing' if isinstance(reason, KeyError) else reason}",
        f"run `surecount down --dir {path.parent}`, then `surecount up` with the same options as before: it writes the "
        "file again, and keeps all data",
    )
