"""What ``read``, ``aggregate`` and ``write`` share: a pipeline's part in a job, its uids, bundles and watermarks."""

from __future__ import annotations

from argparse import Namespace
from collections.abc import Mapping
from dataclasses import dataclass, replace
from os import PathLike
from pathlib import Path
from typing import Any

from pyflink.datastream import DataStream

from surecount import pipelines
from surecount._util.private_parts import java_of
from surecount.datastream.connectors import IdleClock, watermarks
from surecount.datastream.submission import Bundle, keep_rocksdb_logs_in_place
from surecount.errors import SurecountError
from surecount.model import config

SOURCE = "1_kafka"
"""The uid of the source."""


@dataclass(frozen=True)
class Part:
    """The operators of one pipeline in a job: in a user's, or in the one that ``surecount submit`` has prepared.

    Only a user's job needs :mod:`surecount.datastream.hosting`, which the code of a submitted job does not include.
    """

    j_environment: Any
    pipeline: config.Pipeline
    prefix: str
    arguments: Namespace
    is_submitted: bool

    @classmethod
    def of(
        cls,
        j_environment: Any,
        pipeline: pipelines.Pipeline | config.Pipeline | str | PathLike[str],
        uid: str | None,
        *,
        bounded: bool = False,
        submitted: Namespace | None = None,
        ledger: bool = False,
    ) -> Part:
        """Validate a pipeline, and give a user's job the jars and the code for it. Raises SurecountError."""
        loaded, file = (pipeline, Path("job")) if isinstance(pipeline, config.Pipeline) else config.resolve(pipeline)
        if submitted is not None:
            return cls(j_environment, loaded, "", submitted, is_submitted=True)
        if ledger and not isinstance(pipeline, str | PathLike):
            raise SurecountError(
                "ledger=True needs the path of a pipeline file, which surecount's commands take, too",
                'put the pipeline into a file, and call read(environment, "shop.py", ledger=True)',
            )
        from surecount.datastream import hosting, own_ledger

        arguments = Namespace(
            bounded=bounded, recovery_number=0, moved=[], topic_ids={}, earlier=[], accepted=own_ledger.accepted()
        )
        part = cls(j_environment, loaded, f"{uid or loaded.name}.", arguments, is_submitted=False)
        part.check_unused("decode")
        hosting.check_settings(j_environment)
        if loaded.is_inline:
            hosting.check_aligned(j_environment)
        hosting.add_code(j_environment, file, loaded)
        hosting.add_jars(j_environment)
        keep_rocksdb_logs_in_place(j_environment)
        if not ledger:
            return part
        admitted, arguments = own_ledger.admit(j_environment, file, part.prefix, bounded=bounded)
        return replace(part, pipeline=admitted, arguments=arguments)

    def uid(self, name: str) -> str:
        """The uid of one of the operators."""
        return f"{self.prefix}{name}"

    def named(self, stream: DataStream, name: str) -> DataStream:
        """Give a stream's operator its uid, and the same as its name."""
        return stream.name(self.uid(name)).uid(self.uid(name))

    def chained(self, upstream: DataStream, stream: DataStream, name: str) -> DataStream:
        """Like :meth:`named`, with the parallelism of ``upstream``, so that both run in one task."""
        if (parallelism := java_of(upstream).getParallelism()) != java_of(stream).getParallelism():
            stream.set_parallelism(parallelism)
        return self.named(stream, name)

    def check_unused(self, name: str) -> None:
        """Raise SurecountError if the job has an operator with this uid. Flink would speak of a hash collision."""
        if any(operator.getUid() == self.uid(name) for operator in self.j_environment.getTransformations()):
            raise SurecountError(
                f"the job has an operator with the uid {self.uid(name)} already",
                "give each pipeline its own name or uid=, and pass the records of a read() to one aggregate() only",
            )

    def prepare_replays(self) -> None:
        """Create the replay topic for a user's job. Raises SurecountError."""
        if not self.is_submitted:
            from surecount.cluster.kafka import topics
            from surecount.history import modes

            if modes.is_inline_by_default(self.pipeline) and modes.has_ingest_topics(self.pipeline):
                raise modes.lacks_ingest(self.pipeline)
            topics.ensure_outputs(self.pipeline)

    def prepare_sinks(self) -> None:
        """Do for the sinks of a user's job what ``surecount submit`` does for its own. Raises SurecountError."""
        if not self.is_submitted:
            from surecount.datastream import hosting

            self.check_unused("15_sink")
            hosting.prepare_sinks(self.j_environment, self.pipeline)


def bundles(pipeline: config.Pipeline) -> Mapping[str, Bundle]:
    """Return how much each Python operator gets before the JVM waits for its answers: a number of elements, or ms.

    ``decode`` gets up to 8 batches. For each batch, it returns up to one element for each bucket. ``windows`` and
    ``deduplicate`` get up to 8 elements for each bucket.
    """
    performance = pipeline.performance
    one_batch = Bundle(1, performance.bundle_time)
    # Only time ends a bundle with the timers of running totals. Each look at the clock has a cost, also in silence.
    of_buckets = Bundle(8 * pipeline.state.buckets, 20 if pipeline.has_running else performance.bundle_time)
    sizes = {"decode": Bundle(8, performance.bundle_time), "windows": of_buckets}
    if pipeline.is_inline:
        # The newest ids are written to state at the end of each bundle, and once more when they fill a sheet.
        sizes |= {"decode_replayed": one_batch, "deduplicate": Bundle(of_buckets.elements, 2 * performance.bundle_time)}
    # PyFlink's own operators share one configuration, and do not end a bundle early.
    return sizes if performance.replace_internals else dict.fromkeys(sizes, one_batch)


def watermarks_of(part: Part) -> Any:
    """Return how far the watermark stays behind event times, and when the clock advances it if no records arrive."""
    pipeline = part.pipeline
    out_of_orderness, wait_ms = pipeline.source.out_of_orderness, 0
    behind_ms = out_of_orderness
    if pipeline.has_ingest:
        # Clean records carry the watermark of the ingest job, which has allowed for out_of_orderness already. They
        # become readable at its checkpoints, so up to two intervals may pass without a record.
        behind_ms, wait_ms = 0, 2 * pipeline.checkpoint.interval
    idle_clock = IdleClock(pipeline.source.idle_after + wait_ms, out_of_orderness + wait_ms)
    job, bounded = pipeline.aggregate_job, part.arguments.bounded
    return watermarks(pipeline, job, part.uid(SOURCE), behind_ms, bounded=bounded, idle_clock=idle_clock)
