"""A keyed step of a job: send pieces to the subtasks of their buckets, gather them there, and call a Python function.

decode ─ pieces ═ shuffle ═ gather ─ one element for each bucket ─ function with state
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pyflink.common import TypeInformation, Types
from pyflink.datastream import DataStream, KeyedProcessFunction
from pyflink.datastream.data_stream import KeyedStream
from pyflink.java_gateway import get_gateway

from surecount._util.private_parts import java_class, java_of
from surecount.datastream.python_operators import bundled
from surecount.datastream.schedule import closing_ms
from surecount.engine.state import placement
from surecount.model.config import Pipeline
from surecount.model.spec import EVEN, HASHED
from surecount.udfs.rows import BYTES, DECODED


@dataclass(frozen=True)
class Shuffle:
    """How pieces reach their buckets. ``keys`` has the Flink key of each bucket.

    A piece waits up to ``gather_ms``, or until the watermark passes a multiple of ``closing_ms``, unless that is 0.
    """

    keys: tuple[int, ...]
    is_even: bool
    key_groups: int
    gather_ms: int
    closing_ms: int = 0

    @classmethod
    def of(cls, pipeline: Pipeline) -> Shuffle:
        """Return the shuffle of a job with state. Unless surecount has submitted it, its placement may be unset."""
        state = pipeline.state
        chosen = state.placement or HASHED
        keys = placement.keys(chosen, state.buckets, state.max_parallelism)
        gather_ms = pipeline.performance.bundle_time
        return cls(keys, chosen == EVEN, state.max_parallelism, gather_ms, closing_ms(pipeline))

    def process(
        self,
        inputs: Sequence[DataStream],
        function: KeyedProcessFunction,
        output: TypeInformation,
        uid: str,
        settings: Mapping[str, str],
        *,
        of_ids: bool = False,
        closing: str | None = None,
    ) -> DataStream:
        """Call a function for the gathered pieces of each bucket. ``inputs`` have rows of a bucket and a piece.

        ``settings`` are Flink settings of the function's operator. ``PieceGatherer.java`` explains ``of_ids``, and
        ``closing``, which the windows step has.
        """
        jvm = get_gateway().jvm
        key_type = Types.ROW([Types.INT()]).get_java_type_info()
        pieces = inputs[0].union(*inputs[1:]) if len(inputs) > 1 else inputs[0]
        placed = jvm.surecount.buckets.Placement([*self.keys], self.is_even)
        gatherer = jvm.surecount.buckets.PieceGatherer(placed, self.gather_ms).closingAt(self.closing_ms)
        if closing is not None:
            gatherer = gatherer.ofWindows(closing)

        # 1. Shuffle. PyFlink's key_by would add a Python operator, and send all data to Python and back.
        shuffled = jvm.surecount.buckets.Shuffles.by(java_of(pieces), placed, key_type)

        # 2. Gather. This is the first operator of its task, so its maximum parallelism is the number of key groups.
        name = f"{uid}_gather"
        gathered: Any = shuffled.transform(name, DECODED.get_java_type_info(), gatherer.ofIds() if of_ids else gatherer)
        stream = DataStream(gathered).uid(name).set_max_parallelism(self.key_groups)

        # 3. Call the function in the same task.
        keyed = jvm.surecount.buckets.Shuffles.inPlace(gathered, java_class(jvm, "KeyByKeySelector")(), key_type)
        processed = bundled(KeyedStream(keyed, BYTES, stream), function, output, settings)
        return processed.name(uid).uid(uid).set_max_parallelism(self.key_groups)
