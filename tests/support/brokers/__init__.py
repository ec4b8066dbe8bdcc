"""Brokers as others run them: of an older Kafka, and with a policy that restricts topics."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from unittest.mock import patch

import pytest

from surecount._util.places import PROJECT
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
    jars = f"{older_jars(version) if version else BROKER_JARS}/*"
    javac = find_java().resolve().with_name("javac")
    subprocess.run([javac, "-proc:none", "-cp", jars, "-d", folder, _HERE / "Policy.java"], check=True)
    with patch("surecount.cluster.local.kafka._JARS", (jars, str(folder), str(_HERE))):
        yield {
            "message.max.bytes": str(max_bytes),
            "create.topic.policy.class.name": "Policy",
            "alter.config.policy.class.name": "Policy",
        }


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
