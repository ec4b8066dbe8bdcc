"""Brokers as others run them: of an older Kafka, with a policy that restricts topics, and with tiered storage."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from unittest.mock import patch

import pytest

from surecount._util.places import PROJECT
from surecount.cluster.local import kafka
from surecount.cluster.local.layout import BROKER_JARS
from surecount.cluster.local.prerequisites import find_java

KAFKA_DEFAULT_BYTES = 1_048_588
_HERE = Path(__file__).parent
_COPY_JARS = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies"


@contextmanager
def restricted(folder: Path, max_bytes: int, version: str | None = None) -> Iterator[dict[str, str]]:
    """Give the brokers of stacks that start in this block the policy of ``Policy.java``. Yields their settings.

    The policy is compiled into ``folder``. With a ``version``, they are brokers of that Kafka.
    """
    with _plugged_in("Policy.java", folder, version):
        yield {
            "message.max.bytes": str(max_bytes),
            "create.topic.policy.class.name": "Policy",
            "alter.config.policy.class.name": "Policy",
        }


@contextmanager
def tiered(folder: Path, version: str | None = None) -> Iterator[dict[str, str]]:
    """Like :func:`restricted`, with ``SlowStore.java`` as the remote store. It keeps its files in ``folder``."""
    with _plugged_in("SlowStore.java", folder, version):
        yield {
            "remote.log.storage.system.enable": "true",
            "remote.log.storage.manager.class.name": "SlowStore",
            "rsm.config.root": str(folder),
            "remote.log.metadata.manager.listener.name": "PLAINTEXT",
            "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
            "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
            "rlmm.config.remote.log.metadata.topic.min.isr": "1",
            "remote.fetch.max.wait.ms": "5000",  # brokers before 3.8 ignore it
            # By default, segments move and are deleted after minutes.
            "remote.log.manager.task.interval.ms": "500",
            "log.initial.task.delay.ms": "500",
            "log.retention.check.interval.ms": "500",
        }


@contextmanager
def _plugged_in(source: str, folder: Path, version: str | None) -> Iterator[None]:
    with with_class(_HERE / source, folder, older_jars(version) if version else BROKER_JARS):
        yield


@contextmanager
def with_class(source: Path, folder: Path, jars: Path = BROKER_JARS) -> Iterator[None]:
    """Compile a file into ``folder``. Brokers that start in this block have it, and the jars of the folder ``jars``."""
    javac = find_java().resolve().with_name("javac")
    subprocess.run([javac, "-proc:none", "-cp", jars / "*", "-d", folder, source], check=True)
    with patch.object(kafka, "java_command", partial(kafka.java_command, jars=[jars / "*", folder, _HERE])):
        yield


def older_jars(version: str) -> Path:
    """The folder with the jars of a Kafka 3 broker. Maven fetches them at first use."""
    jars = PROJECT / ".cache" / f"kafka-{version}"
    if jars.exists():
        return jars
    if shutil.which("mvn") is None:
        pytest.skip(f"install Maven, which fetches Kafka {version}")
    jars.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=jars.parent) as folder:
        draft = Path(folder) / "jars"
        options = [f"-Dkafka.version={version}", "-DincludeScope=runtime", f"-DoutputDirectory={draft}"]
        subprocess.run(["mvn", "-B", "-q", "-f", _HERE / "pom.xml", _COPY_JARS, *options], check=True, timeout=900)
        with suppress(OSError):  # another test run was faster
            draft.rename(jars)
    return jars
