"""surecount inside your own PyFlink job. The three functions are the aggregate job, cut in three.

read                     aggregate                                        write
Kafka ─ batches ─────┬── decode ─┬─ partials by bucket ─ windows ─┬────── results
your own DataStream ─┘           │                                └────── corrections
                                 └─────────────────────────────────────── rejects

With ``deduplicate = "inline"``, :mod:`surecount.datastream.inline` comes between decode and windows.
"""

from __future__ import annotations

from argparse import Namespace
from dataclasses import dataclass, field, replace
from functools import cached_property
from os import PathLike
from typing import Any

from pyflink.common import Types
from pyflink.datastream import DataStream, StreamExecutionEnvironment
from pyflink.java_gateway import get_gateway

from surecount import pipelines
from surecount._util.private_parts import java_of
from surecount.datastream import inline, output_streams, own_streams
from surecount.datastream.connectors import read_batches, split_blocks
from surecount.datastream.keyed import Shuffle
from surecount.datastream.parts import SOURCE, Part, bundles, watermarks_of
from surecount.datastream.python_operators import bundled
from surecount.datastream.sinks import largest_record, sink
from surecount.datastream.submission import job_rules
from surecount.engine.decoding.event_times import EventTimes, OfRecords, of_ingest
from surecount.engine.windowing.aggregate_changes import AggregateChanges
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.spec import SourceTopic
from surecount.model.widening import widened
from surecount.udfs import bucket_state
from surecount.udfs.decode import Decode, DecodeAndCombine
from surecount.udfs.rows import DECODED, MERGED
from surecount.udfs.windows import Windows

__all__ = ["Counted", "Records", "add_jars", "aggregate", "read", "write"]

AnyPipeline = pipelines.Pipeline | config.Pipeline | str | PathLike[str]


@dataclass(frozen=True)
class Records:
    """The records of a pipeline's topics, in batches that only :func:`aggregate` can read."""

    _part: Part
    _batches: DataStream
    _replayed: DataStream | None = None


@dataclass(frozen=True)
class Counted:
    """The outputs of :func:`aggregate`. Each property is a ``DataStream`` of strings, with one JSON object in each."""

    _part: Part
    _blocks: DataStream
    _results: Any
    _corrections: Any
    _rejects: Any
    _is_of_kafka: bool
    _dropped: Any = None
    _rows: dict[tuple[str, bool], DataStream] = field(default_factory=dict)

    @cached_property
    def results(self) -> DataStream:
        """One element for each key and window, when the window closes.

        ``{"aggregate":"n","key":{"customer":"ada"},"start":"2026-01-31T23:59:00Z","end":"2026-02-01T00:00:00Z","count":3,"sum":{"amount":42}}``
        """
        return self._texts(self._results, get_gateway().jvm.surecount.outputs.Texts.OfResults(), "results")

    @cached_property
    def corrections(self) -> DataStream:
        """What came after its window had closed, like a result with ``late_by_ms``. Add it to that window's result."""
        return self._texts(self._corrections, get_gateway().jvm.surecount.outputs.Texts.OfResults(), "corrections")

    @cached_property
    def rejects(self) -> DataStream:
        """Records that could not be used, with ``reason``, ``detail``, and the record as text in ``value``.

        A record that is not UTF-8 is in ``value_base64`` instead. After :func:`read`, a reject also has ``topic``,
        ``partition`` and ``offset``.
        """
        return self._texts(
            self._rejects, get_gateway().jvm.surecount.outputs.Texts.OfRejects(self._is_of_kafka), "rejects"
        )

    @cached_property
    def running(self) -> DataStream:
        """The totals of open windows, like results with ``open`` and ``as_of``. Each replaces the one before.

        Raises SurecountError unless an aggregate has the setting ``running``.
        """
        return output_streams.running_texts(self._part, self._blocks)

    def rows(self, aggregate: str, *, running: bool = False) -> DataStream:
        """An aggregate's results and corrections as typed rows. Add up those of a key and window.

        With ``running``, the rows are the totals of open windows instead, and each replaces the one before. Raises
        SurecountError if the pipeline lacks the aggregate, or its setting ``running``.

        | columns, in this order | type in the Table API |
        |---|---|
        | the fields of the key | `STRING`, `BIGINT` or `BOOLEAN` |
        | `window_start`, `window_end` | `TIMESTAMP(3)`, in UTC |
        | `count`, and `late`: the part from corrections | `BIGINT` |
        | `as_of`, with `running`, in place of `late` | `TIMESTAMP(3)` |
        | each sum, named after its field | `DECIMAL(38, scale)`, also of integers; `DOUBLE` of floats |
        | for a field `f`: `min_f`, `max_f`, `avg_sum_f`, `avg_count_f`, `latest_f`, `latest_time_f`, `distinct_f` | like a sum, a count, a time, or the field |
        | `partial` | `BOOLEAN` |

        In Python, these are ``Decimal`` and naive ``datetime``. Dots in names become ``_``, and a name that is taken
        gets a number, as in ``count_2``. A row is ``partial`` if it may lack records or distinct values, or if a number
        is null because it does not fit its type. Float sums lack their remainders.
        """  # noqa: E501
        if (aggregate, running) not in self._rows:
            stream = output_streams.typed_rows(self._part, self._blocks, aggregate, running=running)
            self._rows[aggregate, running] = stream
        return self._rows[aggregate, running]

    def _texts(self, records: Any, function: Any, name: str) -> DataStream:
        return self._part.named(DataStream(records.map(function, Types.STRING().get_java_type_info())), f"{name}_json")


def read(
    environment: StreamExecutionEnvironment,
    pipeline: AnyPipeline,
    *,
    uid: str | None = None,
    bounded: bool = False,
    submitted: Namespace | None = None,
    ledger: bool = False,
) -> Records:
    """Read the committed records of a pipeline's topics, for one call of :func:`aggregate`.

    A job without a snapshot begins at the earliest records. With ``source.event_id``, this reads the replay topic,
    too, and :func:`aggregate` removes the duplicates. If the pipeline has an ingest job, this reads the clean topic, so
    that job has to run: ``surecount submit --job ingest``.

    - ``pipeline``: a :class:`Pipeline`, or the path of a pipeline file.
    - ``uid``: the prefix of the operators' uids, also in ``aggregate`` and ``write``. Default: the pipeline's name.
    - ``bounded``: end at the present end of the topics, and close all windows.
    - ``submitted``: leave it out. ``jobs/aggregate.py`` passes the arguments that it gets from ``surecount submit``.
    - ``ledger``: check this start and record it in the run ledger, so that ``close`` can prove periods. It needs the
      path of a pipeline file, :func:`write`, and ``environment.execute()`` without a name. A refusal ends the program.
    """
    part = Part.of(java_of(environment), pipeline, uid, bounded=bounded, submitted=submitted, ledger=ledger)
    settings, job = part.pipeline, part.pipeline.aggregate_job

    # Gather records into batches: to call Python once per record would be too slow.
    # The JVM scans JSON values. Python gets only the fields that the pipeline uses, as columns of tokens.
    def batches(topics: list[str], source: str) -> DataStream:
        return read_batches(
            environment, settings, job, topics, part.arguments,
            uid=part.uid(source), projected=True, batch_time_ms=settings.performance.batch_time,
        )  # fmt: skip

    if not settings.is_inline:
        return Records(part, batches(job.inputs, SOURCE))
    # Replayed records have their own source, since they must not hold back the watermark.
    part.prepare_replays()
    return Records(part, batches([*settings.ingested_topics], SOURCE), batches([settings.topics.replay], "replayed"))


def aggregate(
    records: Records | DataStream,
    pipeline: AnyPipeline | None = None,
    *,
    uid: str | None = None,
    stream_watermarks: bool = False,
) -> Counted:
    """Decode, filter and check records, and count and measure them per key and window.

    - ``records``: what :func:`read` has returned, without further arguments. Or your own ``DataStream``.
    - ``pipeline``: a :class:`Pipeline`, which needs no ``source.topics`` here, or the path of a pipeline file.
    - ``uid``: the prefix of the operators' uids. Default: the pipeline's name. Each call in a job needs its own.
    - ``stream_watermarks``: close windows by the watermarks of your stream. By default, each subtask makes its own: the
      newest event time that it has seen, less ``source.out_of_orderness``.

    Raises SurecountError for an invalid pipeline, a type of elements that is not in the table below, and settings that
    need Kafka: pathways, and fields from a record's key, headers, topic or partition. With ``event_id``, your own
    stream needs aligned checkpoints, and cannot have an ingest job.

    | elements of your stream | are read |
    |---|---|
    | `Types.STRING()`, `Types.PRIMITIVE_ARRAY(Types.BYTE())` | like Kafka values: JSON, or by `format` or `decode` |
    | `Types.ROW_NAMED(…)`, `Types.MAP(…)` | like JSON objects with these fields |
    | `Types.TUPLE(…)`, `Types.ROW(…)` | like JSON objects with the fields `f0`, `f1` and so on |
    | no type information: dicts, dataclasses, rows, tuples, strings, bytes | in the same ways, but more slowly |

    Dates and times become texts for ``unit = "iso8601"``; those without an offset need a ``zone``. Updates and
    deletions of a changelog are rejected. Without ``source.event_time``, the event time is the element's timestamp.
    """
    if not isinstance(records, Records):
        part, batches = own_streams.gather(records, pipeline, uid, with_watermarks=stream_watermarks)
    elif pipeline is None and uid is None and not stream_watermarks:
        part, batches = records._part, records._batches
    else:
        raise SurecountError("records from read() bring their pipeline, uid and watermarks", "call aggregate(records)")
    part.check_unused("decode")
    settings, job, topics = part.pipeline, part.pipeline.aggregate_job, part.pipeline.topics
    spec = settings.aggregate_spec()
    spec = replace(spec, max_result_bytes=largest_record(settings, topics.results, topics.corrections))
    changes = AggregateChanges.between([earlier.aggregate_spec() for earlier in part.arguments.earlier], spec)
    if part.arguments.earlier and not part.arguments.is_deployed:
        was = widened(part.arguments.earlier[-1].spec(), settings.spec())
        changes = changes.with_other_rules(was, settings.spec(), has_other_code=part.arguments.has_other_code)
    java, bundle = get_gateway().jvm.surecount, bundles(settings)

    # Decode, filter and check the records of a batch. Those that cannot be used go to rejects. The others are combined
    # into partials: one count and its sums for each key and window.
    source_topics = tuple(SourceTopic("", topic) for topic in job.inputs)  # no pathway
    # Behind ingest, the watermark follows that of the ingest job, which each clean record carries.
    event_times: EventTimes = of_ingest if settings.has_ingest else OfRecords()
    decode: Decode = DecodeAndCombine(job.name, spec, source_topics, event_times)
    if settings.is_inline:
        decode = inline.decoding(part, spec)
    note_name = decode.note_waiting()
    rows = part.chained(batches, bundled(batches, decode, DECODED, bundle["decode"].settings), "decode")

    # Watermarks begin here, where event times are known.
    # If an aggregate is new, a window that began before the newest event time of the savepoint is marked as partial.
    marks = watermarks_of(part).tellingNewestTo(spec.buckets)
    closing = part.uid("closing")
    if isinstance(records, Records):
        router = java.watermarks.Decoded([*job.inputs], marks).reporting(note_name).limitedBy(closing)
    else:
        router = java.watermarks.StreamDecoded(None if stream_watermarks else marks, closing, spec.buckets)
    if settings.is_inline:
        router = router.sendingIds(inline.pieces(settings))
    routed = java_of(rows).transform("watermarks", DECODED.get_java_type_info(), router)
    accepted = part.chained(rows, DataStream(routed), "decode_watermarks").name(part.uid("watermarks"))
    rejects, dropped = routed.getSideOutput(java.outputs.Outgoing.REJECTS), None

    # With inline deduplication, the accepted records are not combined yet. Drop the copies among them first.
    if settings.is_inline:
        replayed = records._replayed if isinstance(records, Records) else None
        accepted, rejects, dropped = inline.deduplicate(part, spec, accepted, rejects, replayed)

    # Gather the partials of all subtasks, and keep them in Flink's state, by bucket: a hash assigns each key to one.
    # When the watermark passes the end of a window, merge its partials and emit one result for each key. Partials that
    # arrive later become corrections.
    running = {one.name: one.running for one in settings.aggregate if one.running}
    windows = Windows(spec, settings.watermark_patience, changes, running)
    windows.checking(job_rules(settings, job, part.arguments))
    of_windows = {**bundle["windows"].settings, **bucket_state.SETTINGS}
    merged = Shuffle.of(settings).process([accepted], windows, MERGED, part.uid("windows"), of_windows, closing=closing)

    # Tell the watermarks how far they may jump, so that checkpoints complete while many windows close.
    reported = java_of(merged).transform(closing, MERGED.get_java_type_info(), java.watermarks.ClosingReporter(closing))

    # Python sends results and corrections in blocks. Split them into records in the JVM.
    blocks = part.chained(merged, DataStream(reported), "closing")
    results = split_blocks(blocks, java.outputs.Results(), part.uid("unpack"))
    corrections = results.getSideOutput(java.outputs.Outgoing.CORRECTIONS)
    return Counted(part, blocks, results, corrections, rejects, isinstance(records, Records), dropped)


def write(counted: Counted) -> None:
    """Write results, corrections and rejects to the pipeline's topics, exactly once. Missing topics are created.

    Records become readable at checkpoints, so enable checkpointing first. Only one job at a time may write for a
    pipeline. Raises SurecountError if checkpointing is off, or if Kafka does not answer.
    """
    part = counted._part
    part.prepare_sinks()
    pipeline, job, topics = part.pipeline, part.pipeline.aggregate_job, part.pipeline.topics

    # Write each output in Kafka transactions. The sinks commit them when a checkpoint is complete. After a failure,
    # Flink restarts the job from the last complete checkpoint, and the sinks abort later transactions. "10_sink" and
    # the like are uids, by which Flink finds the state of an operator: never change them.
    may_end = not counted._is_of_kafka
    sink(
        counted._rejects, pipeline, job, "rejects", topics.rejects, part.uid("10_sink"), part.arguments, may_end=may_end
    )
    sink(counted._results, pipeline, job, "results", topics.results, part.uid("15_sink"), part.arguments)
    sink(counted._corrections, pipeline, job, "corrections", topics.corrections, part.uid("19_sink"), part.arguments)
    if counted._dropped is not None:
        listed = inline.list_dropped(part, counted._dropped)
        sink(listed, pipeline, job, "dropped", pipeline.dropped_topic, part.uid("dropped_sink"), part.arguments)
    if pipeline.has_running:
        running = counted._results.getSideOutput(get_gateway().jvm.surecount.outputs.Outgoing.RUNNING)
        sink(running, pipeline, job, "running", pipeline.running_topic, part.uid("running_sink"), part.arguments)


def add_jars(environment: StreamExecutionEnvironment) -> None:
    """Add surecount's jar and Flink's Kafka connector to a job, unless it has them.

    :func:`read` and :func:`aggregate` do this themselves. Call it first if you build a ``KafkaSource``, and have no
    connector jar of your own.
    """
    from surecount.datastream import hosting

    hosting.add_jars(java_of(environment))
