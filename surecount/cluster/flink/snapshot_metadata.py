"""Read the ``_metadata`` files of snapshots with Flink's own classes, in a JVM.

The format of ``_metadata`` depends on Flink's version, so Flink's classes and the connector's serializers read it.
Files on S3 are downloaded for them, so the JVM needs neither a plugin nor credentials.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import lru_cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from surecount._util.private_parts import java_class, java_member
from surecount.cluster.flink import s3
from surecount.cluster.flink.client_jvm import client_jvm, is_lost
from surecount.cluster.flink.outages import OutageError
from surecount.cluster.flink.storage import Folder

Ask = Callable[[dict[str, str]], list[dict[str, Any]]]
"""Returns the content of the snapshots at some paths. Each path comes with its run's prefix of uids."""

_Content = Callable[[Any], bytes]
"""Returns the bytes of one of Flink's handles of operator state."""

_METADATA = "_metadata"
_SOURCE_STATE = "SourceReaderState"
_MAX_LONG = (1 << 63) - 1
_COMMITTER_STATE = "streaming_committer_raw_states"
_WRITER_STATE = "writer_raw_states"
_EVEN_MARK = "even placement"
_KNOWN_STATES = frozenset({_SOURCE_STATE, _COMMITTER_STATE, _WRITER_STATE, "newest", "limit", "listed", _EVEN_MARK})
"""The third is of Kafka sinks. The others are of the operators in ``java/``."""
_READ_UIDS = r"(1_kafka|replayed|(10|15|19|dropped|running)_sink)(_\d+)?|(windows|deduplicate)(_gather)?"
"""The sources, sinks and keyed operators of :mod:`surecount.datastream`, without a prefix."""


@contextmanager
def reader(environment: Mapping[str, str]) -> Iterator[Ask]:
    """Yield a function that reads snapshots. ``environment`` is that of Flink's command line.

    Its JVM has started by then. That takes seconds, in which a running job may remove the checkpoints that were listed.
    """
    with client_jvm(environment) as gateway:
        jvm = gateway.jvm
        _initialize_file_systems(jvm)
        yield lambda paths: [_read(jvm, path, uid_prefix) for path, uid_prefix in paths.items()]


@lru_cache(1)
def _initialize_file_systems(jvm: Any) -> None:
    configuration = java_class(jvm, "GlobalConfiguration").loadConfiguration()
    plugins = java_class(jvm, "PluginUtils").createPluginManagerFromRootFolder(configuration)
    jvm.org.apache.flink.core.fs.FileSystem.initialize(configuration, plugins)


def _read(jvm: Any, path: str, uid_prefix: str) -> dict[str, Any]:
    """The fields of a :class:`.Snapshot` that are stored in its files; or path and error. Raises OutageError."""
    try:
        is_s3 = s3.is_s3(path)
        metadata, at_ms = _download(jvm, path) if is_s3 else _load(jvm, path)
        content = partial(_downloaded, path) if is_s3 else _opened
        properties = metadata.getCheckpointProperties()
        savepoint = properties is not None and properties.isSavepoint()
        is_drained = savepoint and properties.getCheckpointType().shouldDrain()
        operators = metadata.getOperatorStates().toArray()
        if uid_prefix:  # the user's operators may have any state, also that of other Kafka sources and sinks
            operators = [one for one in operators if is_ours(one.getOperatorUid().orElse(""), uid_prefix)]
        return {
            "path": path,
            "id": metadata.getCheckpointId(),
            "at_ms": at_ms,
            "savepoint": savepoint,
            "drained": is_drained,
            "is_final": savepoint and properties.getCheckpointType().isSynchronous(),
            "is_even": any(_EVEN_MARK in _state_names(operator) for operator in operators),
            "keeps_drain": is_drained and any(_has_lease(operator, content) for operator in operators),
            "max_parallelism": max((o.getMaxParallelism() for o in operators if _is_keyed(o)), default=0),
            "offsets": sorted(split for operator in operators for split in _splits(jvm, operator, content)),
            "committables": sorted(found for operator in operators for found in _committables(jvm, operator, content)),
        }
    except Exception as error:  # Java may throw anything; the caller reports it
        if isinstance(error, OutageError) or is_lost(error):
            raise
        cause = getattr(error, "java_exception", error)
        return {"path": path, "error": str(cause).splitlines()[0]}


def is_ours(uid: str, prefix: str) -> bool:
    """Whether an operator of a user's own job is one of the pipeline's, with state that is read here."""
    return re.fullmatch(f"(Sink Committer: )?{re.escape(prefix)}({_READ_UIDS})", uid) is not None


def _load(jvm: Any, path: str) -> tuple[Any, int]:
    """A snapshot's metadata, and when it was written, by Flink's file systems."""
    flink = jvm.org.apache.flink
    file = flink.core.fs.Path(flink.core.fs.Path(path), _METADATA)
    at_ms = file.getFileSystem().getFileStatus(file).getModificationTime()
    stream = jvm.java.io.DataInputStream(file.getFileSystem().open(file))
    try:
        loader = jvm.java.lang.ClassLoader.getSystemClassLoader()
        return java_class(jvm, "Checkpoints").loadCheckpointMetadata(stream, loader, path), at_ms
    finally:
        stream.close()


def _opened(handle: Any) -> bytes:
    stream = handle.openInputStream()
    try:
        return bytes(stream.readAllBytes())
    finally:
        stream.close()


def _download(jvm: Any, path: str) -> tuple[Any, int]:
    """Like :func:`_load`, from a local copy."""
    folder = Folder(path)
    at_ms = folder.modified_ms(_METADATA)
    with TemporaryDirectory(prefix="surecount-snapshot-") as copy:
        Path(copy, _METADATA).write_bytes(folder.read(_METADATA))
        return _load(jvm, f"file://{copy}")[0], at_ms


def _downloaded(path: str, handle: Any) -> bytes:
    """Like :func:`_opened`, for the snapshot at ``path``. Small state is within ``_metadata``, larger in files."""
    stored = handle.getDelegateStateHandle()
    kind = stored.getClass().getSimpleName()
    if kind == "RelativeFileStateHandle":  # its absolute path is that of the local copy
        return Folder(path).read(stored.getRelativePath())
    if kind not in ("FileStateHandle", "SegmentFileStateHandle"):
        return _opened(handle)
    parent, _, name = stored.getFilePath().toString().rpartition("/")
    start = stored.getStartPos() if kind == "SegmentFileStateHandle" else 0
    return Folder(parent).read_part(name, start, stored.getStateSize())


def _is_keyed(operator: Any) -> bool:
    return any(not state.getManagedKeyedState().isEmpty() for state in operator.getStates().toArray())


def _has_lease(operator: Any, content: _Content) -> bool:
    """Whether it is a sink's writer with a ``Lease.java``, so of 0.6.0 or later.

    The state of ``ClosedWindows.java`` would not tell: after a rollback, earlier code keeps it without updating it.
    """
    return any(re.search(rb"-\d+-lease", element) for element in _elements(operator, _WRITER_STATE, content))


def _state_names(operator: Any) -> list[str]:
    """The names of the operator state of an operator's first subtask."""
    first = next(iter(operator.getStates().toArray()), None)
    handles = [] if first is None else first.getManagedOperatorState().toArray()
    return [name for handle in handles for name in handle.getStateNameToPartitionOffsets().keySet().toArray()]


def _splits(jvm: Any, operator: Any, content: _Content) -> Iterator[tuple[str, int, int]]:
    """Topic, partition and next offset of each split of a Kafka source."""
    for element in _elements(operator, _SOURCE_STATE, content):
        version, split = _versioned(element)
        found = _split_serializer(jvm).deserialize(version, split)
        yield found.getTopic(), found.getPartition(), found.getStartingOffset()


def _committables(jvm: Any, operator: Any, content: _Content) -> Iterator[tuple[str, int, int]]:
    """Transactional id, producer id and epoch of each transaction that a Kafka sink still has to commit."""
    for element in _elements(operator, _COMMITTER_STATE, content):
        collector = _collector_serializer(jvm).deserialize(*_versioned(element))
        for checkpoint in collector.getCheckpointCommittablesUpTo(_MAX_LONG).toArray():
            pending = java_member(jvm, "CheckpointCommittableManagerImpl.getPendingRequests()")
            for request in pending.invoke(checkpoint, None).toArray():
                found = request.getCommittable()
                yield found.getTransactionalId(), found.getProducerId(), found.getEpoch()


@lru_cache(1)  # each part of a Java name is a request to the JVM
def _split_serializer(jvm: Any) -> Any:
    return java_class(jvm, "KafkaPartitionSplitSerializer")()


@lru_cache(1)
def _collector_serializer(jvm: Any) -> Any:
    """Flink's serializer for the state of sink committers, with the connector's serializer for a transaction."""
    of_transaction = java_member(jvm, "KafkaCommittableSerializer.new()").newInstance(None)
    unregistered = java_class(jvm, "UnregisteredMetricGroups").createUnregisteredOperatorMetricGroup()
    metrics = java_class(jvm, "InternalSinkCommitterMetricGroup").wrap(unregistered)
    return java_class(jvm, "CommittableCollectorSerializer")(of_transaction, 0, 1, metrics)


def _elements(operator: Any, name: str, content: _Content) -> Iterator[bytes]:
    """The elements of an operator's list state from all subtasks, as bytes."""
    for subtask in operator.getStates().toArray():
        for handle in subtask.getManagedOperatorState().toArray():
            by_name = handle.getStateNameToPartitionOffsets()
            check_state_names(by_name.keySet().toArray())
            positions = by_name.get(name)
            if positions is None:
                continue
            state = content(handle)
            for position in positions.getOffsets():
                (length,) = struct.unpack_from(">i", state, position)
                yield state[position + 4 : position + 4 + length]


def check_state_names(names: Iterable[str]) -> None:
    """Raise ValueError for operator state of an unknown name. Otherwise its offsets or transactions would be missed."""
    if unknown := sorted({*names} - _KNOWN_STATES):
        raise ValueError(f"it has the operator state {unknown[0]!r}, which this version of surecount does not know")


def _versioned(element: bytes) -> tuple[int, bytes]:
    """Split an element into its serializer's version and the serialized bytes."""
    version, length = struct.unpack_from(">ii", element)
    return version, element[8 : 8 + length]
