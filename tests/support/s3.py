"""A real S3 server, SeaweedFS, on loopback ports, and Flink's plugins for it."""

from __future__ import annotations

import fcntl
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from pyarrow import fs

from surecount._util.waiting import wait_until
from surecount.cluster.flink.s3 import PAGE
from surecount.cluster.local.ports import HOST, answers, pick

_CHECKOUT = Path(__file__).parents[2]
_CACHE = _CHECKOUT / ".cache"
WEED = shutil.which("weed") or shutil.which("weed", path=_CACHE / "seaweedfs" / "bin")

needs_s3 = pytest.mark.release
"""Marks a test that runs SeaweedFS."""

BUCKET = "company-state"
REGION = "us-east-1"
# Keys of this server only. The operator has all rights to objects, but cannot create buckets.
OPERATOR = {"AWS_ACCESS_KEY_ID": "dummy-operator-id", "AWS_SECRET_ACCESS_KEY": "dummy-operator-secret"}
READER = {"AWS_ACCESS_KEY_ID": "dummy-reader-id", "AWS_SECRET_ACCESS_KEY": "dummy-reader-secret"}
_ADMIN = {"AWS_ACCESS_KEY_ID": "dummy-admin-id", "AWS_SECRET_ACCESS_KEY": "dummy-admin-secret"}
_RIGHTS = {
    "operator": (OPERATOR, ["Read", "List", "Write", "Tagging"]),
    "reader": (READER, ["Read", "List"]),
    "admin": (_ADMIN, ["Admin", "Read", "List", "Write"]),
}
_NO_METADATA = "-Dcom.amazonaws.sdk.disableEc2Metadata=true -Daws.disableEc2Metadata=true"
_PARTS = ("master", "volume", "filer", "s3")
_START_S = 180


def settings_of_the_guide(endpoint: str, scheme: str = "s3") -> dict[str, str]:
    """Flink's settings for S3 as the guide shows them, for the store at ``endpoint``."""
    guide = (_CHECKOUT / PAGE).read_text(encoding="utf-8")
    [block] = [block for block in re.findall(r"(?s)```yaml\n(.*?)```", guide) if "s3.endpoint:" in block]
    settings = dict(re.findall(r"(?m)^([\w.-]+): (\S+)", block.replace("s3://", f"{scheme}://")))
    return settings | {"s3.endpoint": endpoint}


def plugin_jar(kind: str) -> Path:
    """Flink's plugin ``native``, ``hadoop`` or ``presto``, which Maven fetches at the first call."""
    pom = (_CHECKOUT / "java" / "pom.xml").read_text(encoding="utf-8")
    (version,) = re.findall(r"<flink\.extras\.version>(.+?)<", pom)
    jar = _CACHE / "flink-plugins" / f"flink-s3-fs-{kind}-{version}.jar"
    jar.parent.mkdir(parents=True, exist_ok=True)
    with (jar.parent / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several groups of tests run at once
        if not jar.exists():
            (copier,) = re.findall(r"<maven\.dependency\.plugin\.version>(.+?)<", pom)
            with TemporaryDirectory(dir=jar.parent) as draft:
                done = subprocess.run(
                    ["mvn", "-B", "-q", f"org.apache.maven.plugins:maven-dependency-plugin:{copier}:copy",
                     f"-Dartifact=org.apache.flink:flink-s3-fs-{kind}:{version}", f"-DoutputDirectory={draft}"],
                    cwd=draft, capture_output=True, text=True, check=False,
                )  # fmt: skip
                assert done.returncode == 0, done.stdout + done.stderr
                Path(draft, jar.name).replace(jar)
    return jar


class S3Server:
    """A server with the bucket :data:`BUCKET`, and the users :data:`OPERATOR` and :data:`READER`."""

    def __init__(self, folder: Path, sockets: Path, host: str = HOST, port: int | None = None) -> None:
        self.folder, self._sockets, self._host = folder, sockets, host
        taken: set[int] = set()
        self._ports = {f"{part}.{port}": pick(taken) for part in _PARTS for port in ("port", "port.grpc")}
        self._ports["s3.port"] = port or self._ports["s3.port"]
        self.endpoint = f"http://{host}:{self._ports['s3.port']}"
        self.process: subprocess.Popen[bytes] | None = None
        (folder / "data").mkdir(parents=True)
        identities = [
            {
                "name": name,
                "credentials": [{"accessKey": keys["AWS_ACCESS_KEY_ID"], "secretKey": keys["AWS_SECRET_ACCESS_KEY"]}],
                "actions": actions,
            }
            for name, (keys, actions) in _RIGHTS.items()
        ]
        (folder / "users.json").write_text(json.dumps({"identities": identities}))

    def uri(self, folder: str, scheme: str = "s3") -> str:
        """The URI of a folder in the bucket."""
        return f"{scheme}://{BUCKET}/{folder}"

    @property
    def environment(self) -> dict[str, str]:
        """The variables for commands and for Flink's processes. With them, no SDK asks anybody but this server."""
        options = os.environ.get("JAVA_TOOL_OPTIONS", "").replace(_NO_METADATA, "")
        return {
            **OPERATOR,
            "AWS_ENDPOINT_URL": self.endpoint,
            "AWS_ENDPOINT_URL_S3": self.endpoint,
            "AWS_REGION": REGION,
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
            "JAVA_TOOL_OPTIONS": f"{options} {_NO_METADATA}".strip(),
        }

    @contextmanager
    def exported(self, **changes: str) -> Iterator[None]:
        """Put :attr:`environment`, with ``changes``, into this process's environment until the block ends."""
        with pytest.MonkeyPatch.context() as patch:
            for name in [name for name in os.environ if name.startswith("AWS_")]:
                patch.delenv(name)  # a developer's own session
            for name, value in (self.environment | changes).items():
                patch.setenv(name, value)
            yield

    def flink_settings(self, scheme: str = "s3") -> dict[str, str]:
        """The settings of a Flink cluster that keeps its snapshots here. It takes the keys from :attr:`environment`."""
        return settings_of_the_guide(self.endpoint, scheme)

    def install_plugins(self, plugins: Path, *kinds: str) -> None:
        """Link plugins, by default Hadoop's, into Flink's folder of ``plugins``."""
        for kind in kinds or ("hadoop",):
            jar, folder = plugin_jar(kind), plugins / f"s3-fs-{kind}"
            folder.mkdir(parents=True)
            (folder / jar.name).symlink_to(jar)

    def objects(self, folder: str = "") -> list[str]:
        """The keys of all objects in a folder of the bucket."""
        with self.exported():
            selector = fs.FileSelector(f"{BUCKET}/{folder}".rstrip("/"), allow_not_found=True, recursive=True)
            entries = self._admin().get_file_info(selector)
        return sorted(entry.path.removeprefix(f"{BUCKET}/") for entry in entries if entry.is_file)

    @contextmanager
    def down(self) -> Iterator[None]:
        """Kill the server. After the block it is back, at the same address and with its data."""
        self.kill()
        try:
            yield
        finally:
            self.start()

    def start(self) -> None:
        """Start the server, and wait until it stores objects."""
        assert WEED is not None, "SeaweedFS is not installed"
        options = {
            "ip": self._host, "ip.bind": self._host, "dir": self.folder / "data", **self._ports,
            "master.telemetry": "false", "master.peers": "none", "master.volumeSizeLimitMB": 256,
            "volume.max": 32, "volume.minFreeSpace": "10MiB",
            "s3": "true", "s3.config": self.folder / "users.json", "s3.port.iceberg": 0,
            "s3.localSocket": self._sockets / "s3", "filer.localSocket": self._sockets / "filer",
        }  # fmt: skip
        variables = {
            "HOME": str(self.folder),
            "TMPDIR": str(self._sockets),
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        with (self.folder / "weed.log").open("ab") as log:
            self.process = subprocess.Popen(
                [WEED, "-logtostderr", "server", *(f"-{name}={value}" for name, value in options.items())],
                cwd=self.folder, env=variables, stdout=log, stderr=log,
            )  # fmt: skip
        with self.exported():
            wait_until(self._stores, _START_S, "the S3 server", seen=self._last_lines)

    def kill(self) -> None:
        """Kill the server with SIGKILL."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None
        for part in _PARTS:  # no option moves these
            Path(f"/tmp/seaweedfs-{part}-grpc-{self._ports[f'{part}.port.grpc']}.sock").unlink(missing_ok=True)

    def _stores(self) -> bool:
        assert self.process is not None
        assert self.process.poll() is None, self._last_lines()
        if not answers(self._ports["s3.port"], self._host):
            return False
        system = self._admin()
        try:
            system.create_dir(BUCKET)
            with system.open_output_stream(f"{BUCKET}/ready") as stream:
                stream.write(b"ready")
            with system.open_input_stream(f"{BUCKET}/ready") as stream:
                return bool(stream.read() == b"ready")
        except OSError:
            return False

    def _admin(self) -> Any:
        return fs.S3FileSystem(
            access_key=_ADMIN["AWS_ACCESS_KEY_ID"], secret_key=_ADMIN["AWS_SECRET_ACCESS_KEY"], region=REGION,
            endpoint_override=self.endpoint, allow_bucket_creation=True, connect_timeout=20, request_timeout=60,
        )  # fmt: skip

    def _last_lines(self) -> str:
        return (self.folder / "weed.log").read_text(errors="replace")[-3000:]


@contextmanager
def s3_server(folder: Path) -> Iterator[S3Server]:
    """Run a server with its data and log in ``folder``. Its data is removed at the end."""
    with TemporaryDirectory(prefix="weed-") as sockets:  # the path of a Unix socket has to be short
        server = S3Server(folder, Path(sockets))
        try:
            server.start()
            yield server
        finally:
            server.kill()
            shutil.rmtree(folder / "data")
