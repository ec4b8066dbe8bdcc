"""Estimate what a pipeline needs of Flink and Kafka: pure arithmetic, from its file and its load.

docs/guides/sizing.md lists all factors, and which of them are measured. Sizes are in bytes, before compression.
"""

from __future__ import annotations

import json
import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Literal

from surecount._util.wording import plural
from surecount.cluster.flink.subtasks import Subtasks, subtasks_of
from surecount.model.config import Job, Pipeline, format_duration
from surecount.model.config.describe import window_text
from surecount.model.spec import EVEN, Aggregate, Place
from surecount.operate.lifecycle import audit_sizes, cpu_model, measure_sizes

MIB = 1 << 20

Unit = Literal["", "B", "B/s"]
Group = Literal["Flink", "memory of a TaskManager", "disk", "Kafka", "audit"]

# Seconds of one slot for a record of a backlog, by docs/about/results.md: 2 shared cores, which also ran the broker.
START_S = 3.7
"""What is left of a run's time at 0 records, between 2,000,000 and 10,000,000 records over 1,000 keys."""
RECORD_S = 1.1e-6
BYTE_S = 0.7e-9
"""For each byte of a value over 60 B: 5,000,000 records of 1 kB."""
PARTIAL_S = 3.8e-6
"""For each key and window in a batch: 5,000,000 records over 1,000,000 keys."""
AGGREGATE_S = 0.5e-6
"""For each aggregate after the first that counts a record: 5,000,000 records by three keys."""
MEASURE_S = 0.03e-6
"""The mean of min, max, avg and latest: 1,000,000 records over 1,000 keys, outside of Flink."""
DISTINCT_S = 0.22e-6
"""For each distinct count, in the same way, with a new value in each record."""
INGEST_S = 8.2e-6
"""In the ingest job: 5,500,000 records, of which 10 % are duplicates."""
INLINE_S = 2.4e-6
"""What inline deduplication adds to the aggregate job: the benchmark `meter`, with ids and without."""
_MEASURED_BYTES = 60

HEADROOM = 2
"""A job gets twice the slots that its rate takes, so that it catches up after an outage as fast as it fell behind."""

WORKER_BYTES = 190 * MIB
"""A Python worker with its libraries, before its first record."""
BATCH_FACTOR = 6
"""Memory to decode a batch, for each of its bytes."""
WORKER_SPARE = 2
"""Memory of a worker, for each byte of its parts. `make bench ARGS=sizing` measured up to 1.9."""
ID_MEMORY_BYTES = 4
"""Memory for an event id within the horizon: 3.25 to 3.5 B, and those that the horizon has just passed."""
ID_STATE_BYTES = 40
"""State for an event id within the horizon: 31 B with its filter, and what RocksDB has not compacted away yet."""
REMEMBERED_ID_BYTES = 40
"""State for an event id beyond the horizon: 32 B, and what RocksDB has not compacted away yet."""
ID_WORKER_BYTES = 88 * MIB
"""Memory for any number of event ids: 48 MiB of recent segments, and 40 MiB to merge filters or to split pages."""
_ID_TAIL_BYTES = 1280 << 10
"""The most memory for the ids of a bucket that are not in pages yet, and for its newest sheet."""
_PAGE_IDS = 1_000
_INDEX_ENTRY_BYTES = 50
"""For each page, in RocksDB's index: its key, and where its block is. Measured: 46 B."""
_CACHED_INDEX_S = 35 * 86_400
"""For so much event time, the indexes of remembered ids get room in RocksDB's cache. Most copies are younger."""
_FILE_BYTES, _OPEN_FILE_BYTES = 64 * MIB, 8 << 10
"""A file of RocksDB, and memory for it without its index: 1.6 kB measured, and room for Flink's handles."""
DISTINCT_WORKER_BYTES = 88 * MIB
"""Memory for sets of distinct values, whatever their size: 48 MiB of recent segments, and 40 MiB to merge or count."""
_LIST_BYTES = 1_000
"""A record of the list of dropped records with ten partitions, without its offsets."""
# Limits in the jobs' code: docs/about/limits.md, decisions 0018 and 0031.
_MAX_BATCH = 16 * MIB
_BUNDLE = 48 * MIB
_READ_AHEAD = 32 * MIB
_WHOLE_VALUES = 192 * MIB
_SINK_BUFFER = 64 * MIB
_DIRECT = 100 * MIB
_G1_SPARE = 1.5
_ROCKSDB = 225 * MIB
"""What flink-conf/config.yaml gives the state of a slot. All measurements had it."""
_LEAST_WORKER = 512 * MIB
"""The least that performance.worker_memory accepts."""
# Flink's defaults for a TaskManager.
_FRAMEWORK = 128 * MIB
_METASPACE = 256 * MIB
_NETWORK_SHARE, _LEAST_NETWORK = 0.1, 64 * MIB
_OVERHEAD_SHARE, _LEAST_OVERHEAD, _MOST_OVERHEAD = 0.1, 192 * MIB, 1024 * MIB

_RECORD_OVERHEAD = 20
"""Offset, timestamp and lengths of a record in a Kafka batch."""
_ORIGIN_HEADERS = 170
"""The headers that ingest adds to a record."""
_LABEL_BYTES = 8
"""For the aggregate, the window and the position of a row."""
_NODE_BYTES, _NODE_SEGMENTS = 4 * MIB, 64
"""A bucket merges the segments of its windows when they reach one of these (surecount/engine/state/page_tree.py)."""
_WINDOWS_WORKER_BYTES = 80 * MIB
"""The most memory for open windows: 48 MiB of recent segments, and 32 MiB to merge and to encode results."""
_KEPT_CHECKPOINTS = 4
"""Three that Flink keeps, and one that is being written."""


@dataclass(frozen=True)
class Load:
    """What a pipeline has to bear.

    - ``rate``: records a second, of all source topics together.
    - ``keys``: distinct keys in a window, for each aggregate.
    - ``value_bytes``, ``key_bytes``: the mean size of a record's value, and of a text in an aggregate's key.
    - ``retention_ms``, ``replicas``: of all topics. A retention of -1 is forever.
    - ``slots``: slots of a TaskManager.
    - ``values``: for each ``distinct``, the different values of all keys in a window; None for one in each record.
    - ``parallelism``: of each job; None for the least that is enough.
    """

    rate: float
    keys: int
    value_bytes: int
    key_bytes: int = 16
    retention_ms: int = 7 * 86_400_000
    replicas: int = 3
    slots: int = 2
    values: int | None = None
    parallelism: int | None = None


@dataclass(frozen=True)
class Need:
    """One line of an estimate. ``source`` says where it comes from."""

    group: Group
    what: str
    amount: float
    unit: Unit
    source: str


@dataclass(frozen=True)
class Estimate:
    """What a pipeline needs, the settings that provide it, and warnings about the pipeline file.

    ``subtasks`` has each job with buckets, by its short name.
    """

    needs: tuple[Need, ...]
    settings: dict[str, str]
    warnings: tuple[str, ...]
    subtasks: dict[str, Subtasks] = field(default_factory=dict)


def estimate(pipeline: Pipeline, load: Load) -> Estimate:
    """Estimate the needs of all jobs of a pipeline together. Without ``state.placement``, it counts as new."""
    placement = pipeline.state.placement or EVEN
    work = {job: _work(pipeline, job, placement, load) for job in pipeline.jobs}
    parallelism = {job: load.parallelism or work[job].least_parallelism(HEADROOM) for job in work}
    slots = sum(parallelism.values())
    cores = sum(work[job].cores(parallelism[job]) for job in work)
    # With few slots, one TaskManager has no more than it needs.
    load = replace(load, slots=min(load.slots, slots))
    reading = pipeline.reading_job
    memory = _memory(pipeline, load, work[reading].busiest_part(parallelism[reading]))
    partitions = HEADROOM * max(parallelism.values())
    needs = [
        *(Need("Flink", f"parallelism of {job}", number, "", _speed(job, load)) for job, number in parallelism.items()),
        Need("Flink", "cores in use", round(cores, 2), "", "for each subtask, and for each event"),
        Need("Flink", "slots", slots, "", "about a core each; recount needs 1 more"),
        Need("Flink", "TaskManagers", math.ceil(slots / load.slots), "", f"slots for each: {load.slots}"),
        *memory.needs,
        *_disk(pipeline, load),
        Need("Kafka", "partitions", partitions, "", "of a source topic: twice the parallelism"),
        *_network(pipeline, load),
        *_audit(pipeline, load),
    ]
    overloads = (warning for job in work for warning in _overload(work[job], parallelism[job]))
    warnings = (*_warnings(pipeline, load, parallelism), *overloads)
    with_buckets = [job for job in pipeline.jobs if not job.is_relay]
    subtasks = {job.short_name: subtasks_of(pipeline, placement, parallelism[job]) for job in with_buckets}
    return Estimate(tuple(needs), memory.settings(load.slots), warnings, subtasks)


def seconds_per_record(pipeline: Pipeline, job: Job, load: Load) -> float:
    """Return how long one slot works on a record. A relay only copies, which was not measured: as for decoding."""
    size = BYTE_S * max(0, load.value_bytes - _MEASURED_BYTES)
    if job.kind == "ingest":
        return INGEST_S + size
    if job.is_relay:
        return RECORD_S + size
    batch = min(pipeline.performance.batch_records, _MAX_BATCH / max(1, load.value_bytes))
    aggregates = pipeline.spec().aggregates
    counting = _most_counting(aggregates)
    part = counting / len(aggregates)  # of the records, for each aggregate
    # How many different keys an aggregate is expected to have among the records of a batch.
    distinct = load.keys * -math.expm1(-part * batch / load.keys)
    others = [measure for aggregate in aggregates for measure in aggregate.others]
    measuring = part * sum(DISTINCT_S if measure.traits.keeps_set else MEASURE_S for measure in others)
    measuring += INLINE_S if pipeline.is_inline else 0
    return RECORD_S + size + measuring + AGGREGATE_S * (counting - 1) + PARTIAL_S * len(aggregates) * distinct / batch


def _most_counting(aggregates: Sequence[Aggregate]) -> int:
    """Return how many aggregates can count the same record. Those that want other values of a field cannot."""
    wanted: dict[Place, list[set[object]]] = defaultdict(list)
    for aggregate in aggregates:
        conditions = [condition for condition in aggregate.where if condition.allowed and condition.required]
        for place, allowed in {condition.field.place: condition.allowed for condition in conditions}.items():
            wanted[place].append(set(allowed or ()))
    most = len(aggregates)
    for choices in wanted.values():
        by_value = Counter(value for allowed in choices for value in allowed)
        indifferent = len(aggregates) - len(choices)
        most = min(most, indifferent + max(by_value.values()))
    return most


def state_bytes(pipeline: Pipeline, load: Load) -> int:
    """Return the most that the state of open windows takes, without distinct values."""
    total = 0.0
    for aggregate in pipeline.spec().aggregates:
        keys, row = _keys(load, aggregate), measure_sizes.row_bytes(aggregate, load.key_bytes) + _LABEL_BYTES
        records = load.rate * pipeline.performance.kafka_batch_time / 1000
        in_batch = keys * (1 - (1 - 1 / max(keys, 1)) ** records)  # the different keys among random records
        unmerged = min(_NODE_BYTES * pipeline.state.buckets, _NODE_SEGMENTS * in_batch * row)
        # A leaf holds about twice its merged rows.
        total += _windows(aggregate, pipeline.source.out_of_orderness) * 2 * keys * row + unmerged
    return round(total)


def distinct_bytes(pipeline: Pipeline, load: Load) -> int:
    """Return the most that the sets of distinct values take, in open and in closed windows."""
    total = 0.0
    for aggregate in _with_distinct(pipeline):
        records = _records_with_values(pipeline, aggregate, load)
        of_window = len(aggregate.with_sets) * measure_sizes.set_bytes(records, load.values, pipeline.state.buckets)
        total += _windows_with_sets(pipeline, aggregate) * of_window
    return round(total)


def _records_with_values(pipeline: Pipeline, aggregate: Aggregate, load: Load) -> float:
    """Return the records of a window with sets. Aggregates that cannot count the same record divide the rate."""
    with_distinct = _with_distinct(pipeline)
    part = _most_counting(with_distinct) / len(with_distinct)
    return part * load.rate * aggregate.window.longest_ms / 1000


def _windows_with_sets(pipeline: Pipeline, aggregate: Aggregate) -> int:
    """Return how many windows have their sets at most."""
    source = pipeline.source
    return _windows(aggregate, source.out_of_orderness + aggregate.window.sets_kept_ms(source.horizon))


def _with_distinct(pipeline: Pipeline) -> list[Aggregate]:
    return [one for one in pipeline.spec().aggregates if one.with_sets]


def _windows(aggregate: Aggregate, behind_ms: int) -> int:
    """Return how many windows are in state at most, if each is kept for so long after its end."""
    return 1 + math.ceil(behind_ms / aggregate.window_ms)


def ids(pipeline: Pipeline, load: Load) -> int:
    """Return how many event ids are within the horizon."""
    return round(load.rate * pipeline.source.horizon / 1000) if pipeline.deduplicates else 0


def remembered_ids(pipeline: Pipeline, load: Load) -> int:
    """Return how many event ids are only on disk. They stay for one horizon longer than their records are taken."""
    beyond_ms: int = (pipeline.source.remember or pipeline.source.horizon) if pipeline.deduplicates else 0
    return round(load.rate * beyond_ms / 1000)


def id_state_bytes(within: int, beyond: int) -> int:
    """Return the state for so many event ids within the horizon, and beyond it."""
    return ID_STATE_BYTES * within + REMEMBERED_ID_BYTES * beyond


def worker_bytes(pipeline: Pipeline, load: Load, held_ids: float) -> int:
    """Return the memory of a Python worker that holds so many event ids within the horizon."""
    batch = min(_MAX_BATCH, pipeline.performance.batch_records * load.value_bytes)
    of_rows = min(_WINDOWS_WORKER_BYTES, state_bytes(pipeline, load))
    of_sets = DISTINCT_WORKER_BYTES if _with_distinct(pipeline) else of_rows
    of_pages = ID_WORKER_BYTES + _ID_TAIL_BYTES * pipeline.state.buckets if pipeline.deduplicates else 0
    # With ingest, sets and ids are in different workers. Filters are allocated exactly, and need no spare.
    of_state = of_sets + of_pages if pipeline.is_inline else max(of_sets, of_pages)
    parts = WORKER_BYTES + _BUNDLE + BATCH_FACTOR * batch + of_state
    return max(_LEAST_WORKER, round(WORKER_SPARE * parts + ID_MEMORY_BYTES * held_ids))


def _work(pipeline: Pipeline, job: Job, placement: str, load: Load) -> cpu_model.Work:
    """An event costs what one of the reference meter does, or more if this pipeline is slower in a backlog."""
    event_s = max(cpu_model.event_seconds(pipeline, job), seconds_per_record(pipeline, job, load))
    return cpu_model.Work(pipeline, job, placement, load.rate * event_s)


def _overload(work: cpu_model.Work, parallelism: int) -> Iterator[str]:
    if parallelism > min(work.pipeline.state.buckets, work.pipeline.state.max_parallelism) and not work.job.is_relay:
        return  # another warning names the setting
    if work.busiest_cores(parallelism, HEADROOM) <= 1:
        return
    cores = work.busiest_cores(parallelism)
    outcome = "falls behind" if cores > 1 else "catches up slowly after an outage"
    yield (
        f"the busiest subtask of {work.job} needs {cores:.2f} cores at parallelism {parallelism}, and has about one: "
        f"the job {outcome}"
    )


def _speed(job: Job, load: Load) -> str:
    if load.parallelism is not None:
        return "as given"
    measured = "assumed speed" if job.is_relay else "measured speed"
    return f"{measured}, at twice the rate"


def _keys(load: Load, aggregate: Aggregate) -> float:
    """Return the keys of a window, which has at most as many as records, and one without key fields."""
    if not aggregate.key:
        return 1
    return min(load.keys, max(1.0, load.rate * aggregate.window_ms / 1000))


@dataclass(frozen=True)
class _Memory:
    """The memory of a TaskManager. ``worker`` is that of one Python worker, the others are totals."""

    heap: int
    direct: int
    rocksdb: int
    worker: int
    workers: int
    process: int

    @property
    def needs(self) -> Iterator[Need]:
        group: Group = "memory of a TaskManager"
        yield Need(group, "heap", self.heap, "B", "limits of batches, and half as much for G1")
        yield Need(group, "direct", self.direct, "B", "100 MiB a slot, and 128 MiB")
        yield Need(group, "managed, RocksDB", self.rocksdb, "B", "225 MiB a slot, and indexes of event ids")
        yield Need(group, "managed, Python", self.workers, "B", "libraries, batches and event ids")
        yield Need(group, "whole process", self.process, "B", "the sum, and Flink's own defaults")

    def settings(self, slots: int) -> dict[str, str]:
        """Return the settings of ``config.yaml``, and of the pipeline file."""
        managed = self.rocksdb + self.workers
        share = round(100 * self.workers / managed)
        return {
            "taskmanager.numberOfTaskSlots": str(slots),
            "taskmanager.memory.process.size": _mb(self.process),
            "taskmanager.memory.managed.size": _mb(managed),
            "taskmanager.memory.managed.consumer-weights": (
                f"OPERATOR:{100 - share},STATE_BACKEND:{100 - share},PYTHON:{share}"
            ),
            "taskmanager.memory.task.off-heap.size": _mb(self.direct - _FRAMEWORK),
            "performance.worker_memory": f"{math.ceil(self.worker / MIB)} MiB",
        }


def _mb(size: int) -> str:
    """Return a size as Flink reads it. Flink's mb are MiB."""
    return f"{math.ceil(size / MIB)} mb"


def _memory(pipeline: Pipeline, load: Load, part_of_ids: float) -> _Memory:
    """Estimate the memory of a TaskManager whose slots all run the subtask that needs most, with this part of ids."""
    keeps_values = pipeline.source.decode is None
    heap = _READ_AHEAD + 2 * _MAX_BATCH + _SINK_BUFFER + (_WHOLE_VALUES if keeps_values else 0)
    worker = worker_bytes(pipeline, load, ids(pipeline, load) * part_of_ids)
    indexes = round(_id_index_bytes(pipeline, load) * part_of_ids)
    total_heap = _FRAMEWORK + round(load.slots * heap * _G1_SPARE)
    direct = _FRAMEWORK + load.slots * _DIRECT
    rocksdb, workers = load.slots * (_ROCKSDB + indexes), load.slots * worker
    flink = total_heap + direct + rocksdb + workers
    flink += max(_LEAST_NETWORK, round(flink * _NETWORK_SHARE / (1 - _NETWORK_SHARE)))
    jvm = (flink + _METASPACE) * _OVERHEAD_SHARE / (1 - _OVERHEAD_SHARE)
    overhead = round(min(_MOST_OVERHEAD, max(_LEAST_OVERHEAD, jvm)))
    return _Memory(total_heap, direct, rocksdb, worker, workers, flink + _METASPACE + overhead)


def _id_index_bytes(pipeline: Pipeline, load: Load) -> float:
    """Return the memory for RocksDB's indexes of the pages of event ids.

    Indexes are in its block cache, which reads them again when it needs them. Those of remembered ids need not all fit.
    """
    within, beyond = ids(pipeline, load), remembered_ids(pipeline, load)
    cached = within + min(beyond, load.rate * _CACHED_INDEX_S)
    return _INDEX_ENTRY_BYTES * cached / _PAGE_IDS + _OPEN_FILE_BYTES * id_state_bytes(within, beyond) / _FILE_BYTES


def _disk(pipeline: Pipeline, load: Load) -> Iterator[Need]:
    sets, remembered = distinct_bytes(pipeline, load), remembered_ids(pipeline, load)
    state = state_bytes(pipeline, load) + sets + id_state_bytes(ids(pipeline, load), remembered)
    why = "keys, windows and buckets" + (", and event ids" if pipeline.deduplicates else "")
    yield Need("disk", "state, on all TaskManagers", state, "B", why)
    if sets:
        yield Need("disk", "of which distinct values", sets, "B", "of open and recently closed windows")
    if remembered:
        yield Need("disk", "of which remembered ids", id_state_bytes(0, remembered), "B", "beyond the horizon")
    yield Need("disk", "checkpoints", _KEPT_CHECKPOINTS * state, "B", "three kept, one being written")
    kept_s, time = _kept(load)
    for topic, rate in _written(pipeline, load).items():
        yield Need("disk", topic, round(rate * kept_s * load.replicas), "B", f"rate × {time} × replicas")


def _kept(load: Load) -> tuple[float, str]:
    """Return the seconds for which topics are kept, and what to call them."""
    return (365 * 86_400, "each year") if load.retention_ms < 0 else (load.retention_ms / 1000, "retention")


def _open_in_audit(pipeline: Pipeline, load: Load) -> audit_sizes.Open:
    source = pipeline.source
    rows = values = new_values = 0.0
    for aggregate in pipeline.spec().aggregates:
        window_s = aggregate.window.longest_ms / 1000
        records = load.rate * window_s
        in_window = len(aggregate.with_sets) * min(records, load.values or records)
        rows += _windows(aggregate, source.out_of_orderness) * _keys(load, aggregate)
        values += _windows_with_sets(pipeline, aggregate) * in_window
        new_values += in_window / window_s
    return audit_sizes.Open(rows, values, new_values)


def _audit(pipeline: Pipeline, load: Load) -> Iterator[Need]:
    kept_s, time = _kept(load)
    aggregates = _most_counting(pipeline.spec().aggregates)
    sizes = audit_sizes.of(pipeline, load.rate, kept_s, aggregates, _open_in_audit(pipeline, load))
    files = audit_sizes.files(load.rate, kept_s)
    too_many = f"{plural(files, 'files')}: too many, see docs/about/limits.md" if files > audit_sizes.MOST_FILES else ""
    yield Need("audit", "subtotals", sizes.subtotals, "B", too_many or f"rate × {time}")
    if sizes.ids:
        yield Need("audit", "ids of ingest", sizes.ids, "B", "in the folder of --state")
    yield Need("audit", "state of audit --follow", sizes.state, "B", "open windows and distinct values")
    yield Need("audit", "writes of audit --follow", sizes.writes, "B/s", "with merging, and saving the state")
    yield Need("audit", "memory of audit --follow", sizes.memory, "B", "1 GiB, and distinct values")
    if not pipeline.has_ingest:
        yield from _proof(pipeline, load, has_too_many_files=bool(too_many))
    if sizes.temporary:
        yield Need("audit", "temporary file of close", sizes.temporary, "B", "at most, for a month's ids")


def _proof(pipeline: Pipeline, load: Load, *, has_too_many_files: bool) -> Iterator[Need]:
    """Yield the subtasks for the audit's tasks, and how long they take to close a month."""
    keeps_up = audit_sizes.keeps_up(load.rate) and not has_too_many_files
    how = "more only divide its memory" if keeps_up else "but the first falls behind at this rate"
    yield Need("audit", "shards of audit --follow", 1, "", how)
    subtasks = audit_sizes.subtasks(pipeline, load.rate)
    yield Need("audit", "subtasks of the audit", subtasks, "", "for --parallelism, or cores without it")
    rows = sum(_keys(load, one) * audit_sizes.MONTH_S * 1000 / one.window_ms for one in pipeline.spec().aggregates)
    for what, is_followed in (("a followed month", True), ("a month without subtotals", False)):
        seconds = audit_sizes.close_s(pipeline, load.rate, rows, subtasks, is_followed=is_followed)
        yield Need("audit", f"minutes to close {what}", math.ceil(seconds / 60), "", "on these subtasks")


def _written(pipeline: Pipeline, load: Load) -> dict[str, float]:
    """Return the bytes a second that each topic gets, without rejects, corrections and duplicates."""
    raw = load.rate * (load.value_bytes + _RECORD_OVERHEAD)
    found = {"source topics": raw}
    copied = raw + load.rate * _ORIGIN_HEADERS
    relayed = [pipeline.relay_topic(one) for one in pipeline.pathways if pipeline.is_relayed(one)]
    # How the rate is spread over pathways is not known. Each may have all events.
    found |= dict.fromkeys(relayed, copied)
    if pipeline.has_ingest:
        found[pipeline.topics.clean] = copied
    if pipeline.is_inline:  # about two bytes for a dropped offset; at most every second record is taken to be one
        found[pipeline.dropped_topic] = load.rate + _LIST_BYTES * 1000 / pipeline.checkpoint.interval
    results = sum(
        _keys(load, spec) * result_bytes(spec, load.key_bytes) * 1000 / spec.window_ms
        for spec in pipeline.spec().aggregates
    )
    return found | {pipeline.topics.results: results}


def result_bytes(aggregate: Aggregate, key_bytes: int) -> int:
    """Return the size of a result in Kafka, with its key (docs/contracts/records.md)."""
    time = "2026-01-31T23:59:00Z"
    key = {
        "aggregate": aggregate.name,
        "key": {field.name: measure_sizes.example(field, key_bytes) for field in aggregate.key},
        "start": time,
    }
    value = key | {"end": time, "count": 10**4, "sum": {field.name: 10**9 for field in aggregate.sums}}
    value |= measure_sizes.examples(aggregate, key_bytes)
    return sum(len(json.dumps(part, separators=(",", ":"))) for part in (key, value)) + _RECORD_OVERHEAD


def _network(pipeline: Pipeline, load: Load) -> Iterator[Need]:
    """Yield the traffic between Flink and Kafka, and between brokers."""
    written = _written(pipeline, load)
    source, *of_jobs = written.values()
    # Each topic between two jobs is read once, and results by others.
    read = source + sum(written[topic] for topic in pipeline.copies)
    yield Need("Kafka", "read by the jobs", round(read), "B/s", "rate × size")
    yield Need("Kafka", "written by the jobs", round(sum(of_jobs)), "B/s", "rate × size")
    copies = (load.replicas - 1) * sum(written.values())
    yield Need("Kafka", "between brokers", round(copies), "B/s", "to each further replica")


def _warnings(pipeline: Pipeline, load: Load, parallelism: dict[Job, int]) -> Iterator[str]:
    most = max(parallelism.values())
    if pipeline.state.buckets < most:
        yield (
            f"state.buckets is {pipeline.state.buckets}, and a job needs parallelism {most}: subtasks without a bucket "
            "are idle; it cannot change while state is kept"
        )
    if pipeline.state.max_parallelism < most:
        yield f"state.max_parallelism is {pipeline.state.max_parallelism}, and a job needs parallelism {most}"
    if load.value_bytes > pipeline.source.max_value:
        yield f"source.max_value is {pipeline.source.max_value:,} bytes: most records would be rejected"
    if load.values is None and (counting := _with_distinct(pipeline)):
        yield f"{counting[0].name} counts distinct values: without --values, each record is taken to have a new one"
    for aggregate in pipeline.spec().aggregates:
        if aggregate.window.longest_ms > load.retention_ms >= 0:
            yield (
                f"windows of {aggregate.name} ({window_text(aggregate.window)}) outlast the retention of "
                f"{format_duration(load.retention_ms)}: only `surecount audit --follow` can prove them"
            )
    for setting in pipeline.source.functions:
        yield f"{setting} is your own function: its time and memory are not included"
