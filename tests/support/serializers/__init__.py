"""Write values with Confluent's own serializers, which register their schemas in a real registry.

They need other versions of some packages than Flink does. So they have their own folder, and their own process.
"""

from __future__ import annotations

import pickle
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from tests.support import fetched
from tests.support.apicurio import USERNAME, Apicurio

_VERSION = "2.16.1"
_PINS = ("authlib==1.10.0", "fastavro==1.14.0", "httpx2==2.18.2", "jsonschema==4.26.0", "protobuf==7.37.1")


class Order(NamedTuple):
    """What to serialize for a topic.

    For Avro and JSON Schema, ``schema`` is its text and its references as (name, subject, version). For Protobuf, it is
    the name of a message and the serialized descriptors of its files.
    """

    kind: str
    topic: str
    schema: tuple[str, Sequence[Any]]
    records: Sequence[dict[str, Any]]


def serialized(registry: Apicurio, orders: Sequence[Order], *, reads_back: bool = False) -> list[list[Any]]:
    """Return the values of each order. If it ``reads_back``, each comes with the fields that the deserializer gives."""
    settings = {"url": registry.url, "basic.auth.user.info": f"{USERNAME}:{registry.password}", "timeout": 120}
    done = subprocess.run(
        [sys.executable, "-S", "-P", Path(__file__).with_name("serialize.py")],
        input=pickle.dumps((settings, [(*one, reads_back) for one in orders])), env={"PYTHONPATH": str(_packages())},
        capture_output=True, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr.decode()
    return pickle.loads(done.stdout)


def _packages() -> Path:
    """Return the folder with the serializers. pip installs them once."""
    return fetched.packages(
        f"confluent-serializers-{_VERSION}", f"confluent-kafka[avro,json,protobuf]=={_VERSION}", *_PINS
    )
