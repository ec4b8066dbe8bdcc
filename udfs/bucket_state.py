"""Flink's keyed state as the store of window logs and id logs."""

from __future__ import annotations

from pyflink.common import Types
from pyflink.datastream import KeyedProcessFunction, RuntimeContext
from pyflink.datastream.state import MapStateDescriptor, ValueStateDescriptor

from surecount.udfs.pyflink_patches import prepare_worker
from surecount.udfs.rows import BYTES
from surecount.udfs.worker import freeze_loaded_objects, limit_memory, register_versions


class BucketState(KeyedProcessFunction):
    """Implements :mod:`surecount.engine.store` for the current key, which is a bucket."""

    def open(self, context: RuntimeContext) -> None:
        prepare_worker(context)
        register_versions(context.get_metrics_group())
        # The name in existing savepoints.
        self._manifest = context.get_state(ValueStateDescriptor("ledger", BYTES))
        self._segments = context.get_map_state(MapStateDescriptor("segments", Types.STRING(), BYTES))
        freeze_loaded_objects(context)
        limit_memory(context)

    def read_manifest(self) -> bytes | None:
        data = self._manifest.value()
        return None if data is None else bytes(data)

    def write_manifest(self, data: bytes) -> None:
        self._manifest.update(data)

    def read_segment(self, name: str) -> bytes:
        return bytes(self._segments.get(name))

    def write_segment(self, name: str, data: bytes) -> None:
        self._segments.put(name, data)

    def remove_segment(self, name: str) -> None:
        self._segments.remove(name)

    def send_segments(self) -> None:
        """Send the written segments to the JVM now. PyFlink holds up to 1,000 of them until the bundle ends."""
        # It has no method for this. But after a removal, it has to send them to find out if the map is empty.
        self._segments.remove("")
        self._segments.is_empty()
