"""Build a job with the real code of ``jobs/``, from twins of PyFlink's streams and of the Java classes."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from importlib import import_module
from types import SimpleNamespace
from typing import Any, Self

import cloudpickle
import pytest
from pyflink import java_gateway
from pyflink.common import WatermarkStrategy
from pyflink.common.typeinfo import PrimitiveArrayTypeInfo, RowTypeInfo

from surecount import datastream
from surecount.datastream import connectors, keyed, submission
from surecount.model.config import Pipeline
from tests.simulation.errors import Unsupported
from tests.simulation.flink import blocks, inline
from tests.simulation.flink.decoded import Decoded, Watermarks
from tests.simulation.flink.functions import KeyedProcess, Process
from tests.simulation.flink.gathering import PieceGatherer, Placement
from tests.simulation.flink.operators import MAIN, ClosingReporter, NeverIdle, Operator, SplitBlocks
from tests.simulation.flink.record_batches import Batcher
from tests.simulation.flink.sinks import PlainSink, TransactionalSink
from tests.simulation.flink.sources import Collection, RangeSource, TopicSource
from tests.simulation.flink.subtasks import joined

_JAVA = SimpleNamespace(
    Connectors=SimpleNamespace(source=TopicSource, sink=TransactionalSink),
    Recounts=SimpleNamespace(source=RangeSource, sink=PlainSink, NeverIdle=NeverIdle),
    batches=SimpleNamespace(Batcher=Batcher, BatchSchedule=lambda *_: None),
    buckets=SimpleNamespace(
        PieceGatherer=PieceGatherer,
        Placement=Placement,
        Shuffles=SimpleNamespace(
            by=lambda stream, *_: stream,
            inPlace=lambda stream, *_: replace(stream, is_keyed=True),
        ),
    ),
    ids=SimpleNamespace(
        Copies=lambda: blocks.copies,
        Deduplicated=inline.Deduplicated,
        DroppedList=inline.DroppedList,
        IdPieces=inline.IdPieces,
    ),
    outputs=SimpleNamespace(
        Outgoing=SimpleNamespace(
            TYPE=None,
            REJECTS=blocks.REJECTS,
            CORRECTIONS=blocks.CORRECTIONS,
            DUPLICATES=blocks.DUPLICATES,
            RUNNING=blocks.RUNNING,
        ),
        Results=lambda: blocks.results,
    ),
    watermarks=SimpleNamespace(ClosingReporter=ClosingReporter, Decoded=Decoded, Watermarks=Watermarks),
    workers=SimpleNamespace(WatchingProcess=SplitBlocks),
)
"""The twin of each class in the Java package ``surecount`` that the jobs name."""


@dataclass(frozen=True)
class Graph:
    """A built job. It has no ``checkpoint_ms`` if it takes no checkpoints."""

    name: str
    pipeline: Pipeline
    parallelism: int
    is_bounded: bool
    checkpoint_ms: int | None
    _pickled: bytes

    def operators(self) -> list[Operator]:
        """New operators, each after its inputs. As in Flink, the functions have been pickled."""
        return joined([cloudpickle.loads(self._pickled) for _ in range(self.parallelism)])


def build(kind: str, arguments: Sequence[str], variables: Mapping[str, str]) -> Graph:
    """Build the job that the program of this ``kind`` would, with these arguments and environment variables."""
    if kind == "relay":
        raise Unsupported("a relay")
    program, environment = import_module(f"surecount.jobs.{kind}"), StreamExecutionEnvironment()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys, "argv", [kind, *arguments])
        patch.setattr(os, "environ", dict(variables))
        _replace_pyflink(patch, [program, connectors, keyed, datastream, datastream.inline])
        parsed = submission._arguments(None)
        pipeline = submission.pipeline_to_run(parsed)
        program.build(environment, pipeline, parsed)
    checkpoint_ms = pipeline.checkpoint.interval if environment.takes_checkpoints else None
    pickled = cloudpickle.dumps(environment.operators)
    return Graph(parsed.name, pipeline, parsed.parallelism, parsed.bounded, checkpoint_ms, pickled)


def _replace_pyflink(patch: pytest.MonkeyPatch, modules: Sequence[object]) -> None:
    jvm = SimpleNamespace(surecount=_JAVA)
    patch.setattr(keyed, "java_class", lambda *_: object)
    patch.setattr(java_gateway, "_gateway", SimpleNamespace(jvm=jvm))
    patch.setattr(WatermarkStrategy, "no_watermarks", lambda: None)
    for kind in (PrimitiveArrayTypeInfo, RowTypeInfo):
        patch.setattr(kind, "get_java_type_info", lambda _: None)
    twins = {"DataStream": _same, "KeyedStream": _same, "bundled": DataStream.process}
    for module in modules:
        for name in twins.keys() & vars(module):
            patch.setattr(module, name, twins[name])


def _same(stream: DataStream, *_: object) -> DataStream:
    return stream


class StreamExecutionEnvironment:
    """PyFlink's environment and Flink's, in one."""

    def __init__(self) -> None:
        self.operators: list[Operator] = []
        self.takes_checkpoints = True
        self._j_stream_execution_environment = self

    def add(self, operator: Operator, name: str) -> DataStream:
        operator.name = name
        self.operators.append(operator)
        return DataStream(self, [(operator, MAIN)])

    def from_source(self, source: Any, _watermarks: object, name: str) -> DataStream:
        return self.add(source.get_java_function(), name)

    def from_collection(self, elements: Sequence[object], _type: object) -> DataStream:
        return self.add(Collection(elements), "collection")

    def getTransformations(self) -> list[object]:
        return []

    def getCheckpointConfig(self) -> Self:
        return self

    def get_checkpoint_config(self) -> Self:
        return self

    def get_checkpoint_interval(self) -> int:
        """Unknown. It only times batches, and the simulation has its own times for these."""
        return -1

    def disableCheckpointing(self) -> None:
        self.takes_checkpoints = False


@dataclass
class DataStream:
    """PyFlink's stream and Flink's, in one. ``origins`` are operators, each with the name of an output."""

    environment: StreamExecutionEnvironment
    origins: list[tuple[Operator, str]]
    is_keyed: bool = False

    @property
    def _j_data_stream(self) -> Self:
        return self

    def transform(self, name: str, _type: object, operator: Operator) -> DataStream:
        for origin, output in self.origins:
            origin.connect(output, operator)
        return self.environment.add(operator, name)

    def process(self, function: object, *_: object) -> DataStream:
        return self.transform("process", None, (KeyedProcess if self.is_keyed else Process)(function))

    def sinkTo(self, sink: Operator) -> DataStream:
        return self.transform("sink", None, sink)

    def broadcast(self) -> Self:
        """Only a collection is broadcast, and each subtask has it."""
        assert isinstance(self._operator, Collection)
        return self

    def union(self, *others: DataStream) -> DataStream:
        return DataStream(self.environment, [origin for stream in (self, *others) for origin in stream.origins])

    def getSideOutput(self, output: str) -> DataStream:
        return DataStream(self.environment, [(self._operator, output)])

    def name(self, name: str) -> Self:
        self._operator.name = name
        return self

    def uid(self, uid: str) -> Self:
        self._operator.uid = uid
        return self

    def set_max_parallelism(self, _most: int) -> Self:
        return self

    def getParallelism(self) -> int:
        return 1

    @property
    def _operator(self) -> Operator:
        [(operator, _)] = self.origins
        return operator


setattr(DataStream, "global", _same)
