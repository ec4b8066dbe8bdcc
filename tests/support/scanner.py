"""Have records scanned and encoded by the jobs' own Java code, without Kafka and Flink.

``BatchServer.java`` in ``java/src/test`` answers. A request is one byte, the consumer's properties, the number
of rounds, and the records. The answer is the CPU time of the fastest round in ns, and the batch. Numbers are
big-endian; lists and bytes come after their length, -1 for null.
"""

from __future__ import annotations

import struct
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from surecount._util.places import PROJECT
from surecount.cluster.local.flink import jars
from surecount.engine.fields import tokens
from surecount.model.spec import Spec

CLASSES = PROJECT / "java" / "target" / "test-classes"


@dataclass(frozen=True, slots=True)
class KafkaRecord:
    """A record of partition 0. Its offset is its position among the records."""

    value: bytes | None
    kafka_ms: int
    key: bytes | None = None
    headers: tuple[tuple[str, bytes | None], ...] = ()


class Scanner:
    """A JVM that encodes batches, as a context manager."""

    def __init__(self) -> None:
        class_path = ":".join(map(str, [CLASSES, *jars()]))
        command = ["java", "-XX:+UseSerialGC", "-cp", class_path, "surecount.source.BatchServer"]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.communicate()

    def batch(self, spec: Spec, records: Sequence[KafkaRecord]) -> bytes:
        """Return records as the batch that Python gets."""
        assert self._process.stdin is not None and self._process.stdout is not None
        properties = tokens.scanner_properties(spec, sends_values=False)
        properties["surecount.record.batch.most"] = str(spec.max_value_bytes)
        parts = [struct.pack(">bi", 0, len(properties))]
        parts += [_sized(text.encode()) for pair in properties.items() for text in pair]
        parts.append(struct.pack(">ii", 1, len(records)))  # one round
        for record in records:
            parts += (struct.pack(">q", record.kafka_ms), _sized(record.key), _sized(record.value))
            parts.append(struct.pack(">i", len(record.headers)))
            parts += (_sized(name.encode()) + _sized(content) for name, content in record.headers)
        self._process.stdin.write(b"".join(parts))
        self._process.stdin.flush()
        head = self._process.stdout.read(12)
        if len(head) < 12:
            raise RuntimeError("the JVM has ended; its error is above")
        _, length = struct.unpack(">qi", head)
        return self._process.stdout.read(length)


def _sized(content: bytes | None) -> bytes:
    return struct.pack(">i", -1) if content is None else struct.pack(">i", len(content)) + content
