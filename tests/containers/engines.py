"""What runs the containers: Docker if it answers, or else Podman in namespaces of its own."""

from __future__ import annotations

import hashlib
import os
import resource
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import psutil
import pytest

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until

IMAGE = "localhost/surecount:test"
"""Not the tag of the Compose file, which may be the user's own image."""

_STORAGE = PROJECT / ".cache" / "containers"
_STAND_INS = Path(__file__).with_name("stand-ins.Containerfile")
_BASES = {"PYTHON": "python", "PYTHON_BUILD": "python-build", "MAVEN": "maven", "JAVA": "java"}
_SERVERS = {"POSTGRES": "postgres", "PROMETHEUS": "prometheus", "ALERTMANAGER": "alertmanager"}
_PACKAGES = "podman runc netavark aardvark-dns catatonit iptables mmdebstrap curl"
_COMPOSE = shutil.which("docker-compose") or shutil.which(PROJECT / ".cache/compose/bin/docker-compose")
_UNSHARE = ("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
# Without systemd, Podman runs no health check by itself.
# Netavark 1.4 gives its bridge no fixed address, so the bridge takes the lowest of its ports. When a container changes
# that, the others still send their DNS queries to the former one, for half a minute.
_SERVICE = """
ip link set lo up
podman system service --time 0 "$DOCKER_HOST" &
while sleep 5; do
    ip -brief link show type bridge | while read -r name _ address _; do ip link set "$name" address "$address"; done
    podman ps --quiet --filter health=starting | xargs -rn1 podman healthcheck run
done
"""
_CONTAINERS_CONF = """
[containers]
default_ulimits = ["nofile={files}:{files}", "nproc=16384:16384"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
tmp_dir = "{folder}/tmp"
[network]
network_backend = "netavark"
network_config_dir = "{folder}/networks"
"""


@dataclass(frozen=True)
class Engine:
    """``inside`` precedes a command that has to see the containers or their ports."""

    program: str
    compose: tuple[str, ...]
    variables: Mapping[str, str] = field(default_factory=dict)
    inside: tuple[str, ...] = ()

    @property
    def is_podman(self) -> bool:
        return self.program == "podman"

    def run(self, *command: object, codes=(0,), variables: Mapping[str, str] = {}) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            [*self.inside, *map(str, command)], cwd=PROJECT, env={**os.environ, **self.variables, **variables},
            stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
        )  # fmt: skip
        assert codes is None or done.returncode in codes, f"{command}: {done.stdout[-5_000:]}{done.stderr[-5_000:]}"
        return done

    def build(self, tag: str, *arguments: object) -> None:
        """Builds need the machine's network, for Debian's, pip's and Maven's packages."""
        options = ["--layers", "--network=host", "--pull-never", "--format=docker"] if self.is_podman else []
        outside = Engine(self.program, self.compose, self.variables)
        outside.run(self.program, "build", "--tag", tag, *options, *arguments)


@contextmanager
def running_engine() -> Iterator[Engine]:
    """Yield an engine, or fail. Podman has built :data:`IMAGE` then; with Docker, Compose does that."""
    if shutil.which("docker") and subprocess.run(["docker", "info"], capture_output=True, check=False).returncode == 0:
        yield Engine("docker", ("docker", "compose"))
        return
    if not (_COMPOSE and shutil.which("podman") and shutil.which("mmdebstrap") and os.geteuid() == 0):
        pytest.fail(
            f"needs Docker; or root, Debian's {_PACKAGES}, and Compose "
            "(micromamba create -p .cache/compose -c conda-forge docker-compose)"
        )
    # Podman's storage remembers this path, which has to be short.
    folder = Path(tempfile.gettempdir(), f"surecount-podman-{hashlib.sha256(bytes(PROJECT)).hexdigest()[:8]}")
    folder.mkdir(mode=0o700)
    try:
        builder = Engine("podman", (), _configured(folder))
        _build_on_stand_ins(builder)
        with _service(builder.variables, folder) as inside:
            yield Engine("podman", (_COMPOSE,), builder.variables, inside)
    finally:
        subprocess.run(["umount", "--quiet", _STORAGE / "overlay"], check=False)
        shutil.rmtree(folder)


def _configured(folder: Path) -> dict[str, str]:
    files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    (folder / "containers.conf").write_text(_CONTAINERS_CONF.format(folder=folder, files=files))
    storage = f'[storage]\ndriver = "overlay"\ngraphroot = "{_STORAGE}"\nrunroot = "{folder}/run"\n'
    (folder / "storage.conf").write_text(storage)
    return {
        "CONTAINERS_CONF": str(folder / "containers.conf"),
        "CONTAINERS_STORAGE_CONF": str(folder / "storage.conf"),
        "DOCKER_HOST": f"unix://{folder}/socket",
        **{f"{name}_IMAGE": f"localhost/{target}" for name, target in _SERVERS.items()},
    }


def _build_on_stand_ins(podman: Engine) -> None:
    if podman.run("podman", "image", "exists", "localhost/debian", codes=(0, 1)).returncode:
        with tempfile.TemporaryDirectory() as folder:
            podman.run("mmdebstrap", "--quiet", "--variant=minbase", "trixie", f"{folder}/debian.tar")
            podman.run("podman", "import", f"{folder}/debian.tar", "localhost/debian")
    for target in (*_BASES.values(), *_SERVERS.values()):
        podman.build(f"localhost/{target}", "--target", target, "--file", _STAND_INS, _STAND_INS.parent)
    bases = [f"--build-arg={name}_IMAGE=localhost/{target}" for name, target in _BASES.items()]
    # pip and Maven trust the authorities that this machine trusts.
    podman.build(IMAGE, "--volume=/etc/ssl/certs:/etc/ssl/certs:ro", *bases, PROJECT)


@contextmanager
def _service(variables: Mapping[str, str], folder: Path) -> Iterator[tuple[str, ...]]:
    """Serve Docker's API. All processes, mounts and ports end with the namespaces."""
    command = [*_UNSHARE, "sh", "-c", _SERVICE]
    with (
        (folder / "service.log").open("wb") as log,
        subprocess.Popen(command, env=os.environ | variables, stdout=log, stderr=log) as outer,
    ):
        try:
            wait_until((folder / "socket").exists, 120, "Podman", seen=(folder / "service.log").read_text)
            (first,) = psutil.Process(outer.pid).children()
            yield ("nsenter", f"--target={first.pid}", "--net", "--mount", "--pid", "env", f"--chdir={PROJECT}")
        finally:
            outer.kill()
