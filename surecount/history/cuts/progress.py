"""How far a job has read and written, by the offsets of its consumer group and its topics."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass

from surecount.cluster.flink import run_ledger
from surecount.cluster.flink.launchers import may_run
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka.consumer_groups import asking
from surecount.cluster.kafka.partition import named
from surecount.cluster.kafka.patterns import reads
from surecount.errors import SurecountError
from surecount.history.cuts.checkpointed_output import last_snapshots, newest_of
from surecount.history.ledger import finished_run
from surecount.history.log import Offsets
from surecount.history.partitions import Partitions
from surecount.model.config import Job
from surecount.model.config.generations import REBUILD


@dataclass(frozen=True)
class Sample:
    """A job's offsets, taken in this order. ``read`` is that of its last checkpoint, or of an earlier one."""

    read: Offsets
    written_stable: Offsets
    written_ends: Offsets
    input_stable: Offsets

    @property
    def is_decided(self) -> bool:
        """Whether no transaction of its outputs is open."""
        return self.written_stable == self.written_ends


class Progress:
    """Asks how far a job is with its inputs and with some of its ``outputs``. ``stack`` closes its connection."""

    def __init__(self, job: Job, outputs: Sequence[str], flink: Flink | None, stack: ExitStack) -> None:
        self.job, self._flink = job, flink
        self.inputs, self.outputs = Partitions(*reads(job)), Partitions(job.source, outputs)
        self._committed = stack.enter_context(asking(job.source, job.group_id, self.inputs.all))
        self._of_snapshot: Offsets = {}

    def is_running(self) -> bool:
        """Whether the job runs, or may."""
        return self._flink is None or may_run(self.job.name, self._flink)

    def sample(self) -> Sample:
        """Take the offsets."""
        begins = self.inputs.begins()
        group = {one: offset for one, (offset, _) in self._committed().items()}
        read_to = {one: max(begin, group.get(one, 0), self._of_snapshot.get(one, 0)) for one, begin in begins.items()}
        return Sample(read_to, self.outputs.stable(), self.outputs.ends(), self.inputs.stable())

    def unread(self, sample: Sample, ends: Offsets) -> list[str]:
        """The partitions with records before ``ends`` that the job has not read, for people."""
        return [
            f"{named(one)} is read up to offset {at:,} of {ends[one]:,}"
            for one, at in sample.read.items()
            if at < ends.get(one, 0)
            and one[0] not in self.job.retired
            and (sample.input_stable[one] < ends[one] or self.inputs.has_record(one, at, ends[one]))
        ]

    def has_read(self, sample: Sample, ends: Offsets) -> bool:
        """Whether the job has read all records before ``ends``. These offsets have to be stable by now."""
        read_to = {one: at for one, at in sample.read.items() if one[0] not in self.job.retired}
        return not any(at < ends[one] and self.inputs.has_record(one, at, ends[one]) for one, at in read_to.items())

    def ask_snapshot(self) -> None:
        """For a job that does not run, take the offsets of its newest snapshot: it may not have committed these."""
        assert self._flink is not None
        if (finished := finished_run(self.job, self._flink)) is not None and finished.ends:
            self._take_ends(finished)
            return
        if (newest := newest_of(*last_snapshots(self.job, self._flink), self._flink)) is None:
            raise SurecountError(
                f"{self.job.name} does not run, and no snapshot tells how far it has read",
                f"start it first; `--flink` or `--dir` names its cluster. If its state is lost, {REBUILD}",
                exit_code=1,
            )
        self._of_snapshot = newest.offsets

    def _take_ends(self, run: run_ledger.Run) -> None:
        """A bounded run leaves no snapshot. It has read to where its inputs ended at some moment of its start."""
        self._of_snapshot = {(topic, partition): offset for topic, partition, offset in run.ends}
        sample = self.sample()
        # Markers of voids come later, and are no records. Replayed records are left to ``check_no_replay``.
        replay = was.topics.replay if (was := run.pipeline()).deduplicates else None
        if unread := self.unread(sample, {one: end for one, end in sample.input_stable.items() if one[0] != replay}):
            raise SurecountError(
                f"{self.job.name} was bounded, and may or may not have read what came since: {'; '.join(unread)}",
                f"nothing was changed; to count all records, {REBUILD}",
                exit_code=1,
            )
