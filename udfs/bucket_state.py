"""Flink's keyed state as the store of windows and ids."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Self

from pyflink.common import Row, Types
from pyflink.datastream import KeyedProcessFunction, RuntimeContext
from pyflink.datastream.state import MapStateDescriptor, ValueStateDescriptor

from surecount._workers.preparation import freeze_loaded_objects, limit_memory, register_versions
from surecount._workers.pyflink_patches import prepare_worker
from surecount.engine.state.store import RecentSegments
from surecount.engine.state.stored_rules import JobRules, MisfitError
from surecount.model import state_rules
from surecount.model.state_rules import StateRules
from surecount.udfs.rows import BYTES, REFUSAL

SETTINGS = {"python.map-state.read-cache-size": "1"}
"""Flink settings for these functions. PyFlink would keep the last 1,000 segments of each bucket, of any size."""

_RECENT_BYTES = 48 << 20
_UNSENT_BYTES = 1 << 20
"""Segments go to the JVM at once when one element has written so much."""
_RULES = "rules"
"""The name of the segment with a bucket's rules."""


class BucketState(KeyedProcessFunction):
    """Implements :mod:`surecount.engine.state.store` for the current key, which is a bucket.

    A function that calls :meth:`enter` for each element and timer also gets a cache of the segments written last.
    """

    _rules: JobRules | None = None
    is_refused = False
    """Whether the state does not fit the rules. The job is ending, and the function must not touch its state."""

    def checking(self, rules: JobRules) -> Self:
        """Let :meth:`check_rules` compare these rules with the snapshot's."""
        self._rules = rules
        return self

    def check_rules(self, bucket: int) -> Iterator[Row]:
        """At a bucket's first visit after a start, store the job's rules, or return the row that ends the job."""
        if self._rules is None or self.is_refused or bucket in self._checked_buckets:
            return
        found = self._segments.get(_RULES)
        stored = None if found is None else bytes(found)
        try:
            lineage = self._rules.continued(stored)
        except MisfitError as error:
            self.is_refused = True
            yield Row(REFUSAL, str(error).encode())
            return
        if (encoded := state_rules.encode(lineage)) != stored:
            self._segments.put(_RULES, encoded)
        if not self._checked_buckets and not self._rules.knows(lineage):
            self.follow_stored(lineage)
        self._checked_buckets.add(bucket)

    def follow_stored(self, lineage: list[StateRules]) -> None:
        """Take the changes of the rules from the snapshot, since no ledger has told them. It precedes all work."""

    def open(self, context: RuntimeContext) -> None:
        self._checked_buckets: set[int] = set()
        prepare_worker(context)
        register_versions(context.get_metrics_group())
        # The name in existing savepoints.
        self._manifest = context.get_state(ValueStateDescriptor("ledger", BYTES))
        self._segments = context.get_map_state(MapStateDescriptor("segments", Types.STRING(), BYTES))
        self._recent = RecentSegments(_RECENT_BYTES)
        self._bucket: int | None = None
        self._unsent = 0
        freeze_loaded_objects(context)
        limit_memory(context)

    def enter(self, bucket: int) -> None:
        """Note the current key."""
        self._bucket, self._unsent = bucket, 0

    def read_manifest(self) -> bytes | None:
        data = self._manifest.value()
        return None if data is None else bytes(data)

    def write_manifest(self, data: bytes) -> None:
        self._manifest.update(data)

    def read_segment(self, name: str) -> bytes:
        recent = None if self._bucket is None else self._recent.get(self._bucket, name)
        return recent or bytes(self._segments.get(name))

    def write_segment(self, name: str, data: bytes) -> None:
        self._segments.put(name, data)
        if self._bucket is not None:
            self._recent.put(self._bucket, name, data)
            self._unsent += len(data)
            if self._unsent > _UNSENT_BYTES:
                self._unsent = 0
                self.send_segments()

    def remove_segment(self, name: str) -> None:
        self._segments.remove(name)
        if self._bucket is not None:
            self._recent.remove(self._bucket, name)

    def send_segments(self) -> None:
        """Send the written segments to the JVM now. PyFlink holds up to 1,000 of them until the bundle ends."""
        # It has no method for this. But after a removal, it has to send them to find out if the map is empty.
        self._segments.remove("")
        self._segments.is_empty()
