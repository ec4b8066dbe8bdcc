"""Try a pipeline's rules on the newest records before a job takes them, with the code that the job will get.

The rules are held against the last ones that have worked. Before a first run, they are held against themselves as they
run in the user's project, which shows a file that does not travel.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from confluent_kafka import Message

from surecount._util.temporary import Folder
from surecount._util.wording import plural
from surecount.cluster.flink import code
from surecount.cluster.flink.run_ledger import Ledger, Run
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.kafka import patterns, topics
from surecount.engine.decoding.decode import Rejected
from surecount.engine.decoding.samples import sample_of
from surecount.errors import Retry, SurecountError
from surecount.history.defaults import continuing
from surecount.history.log import newest_records
from surecount.model.config import Job, Pipeline
from surecount.model.refusals import FAILS_TRIAL, Refusal
from surecount.operate.lifecycle.trial import CrashError, NotImportedError, TrialError, Verdicts, verdicts_of

TRIED = 1_000
"""How many records are tried."""
_MOST_BYTES = 8 << 20
_PATIENCE_S = 10.0
_EXAMPLES = 3
_SHIP = "list the data files of your packages in source.files, and open them relative to __file__"


class RejectingError(SurecountError):
    """The new rules run, but reject records that the old ones count."""


def try_new_rules(
    pipeline: Pipeline, file: Path, folders: Folders, jobs: Sequence[Job], on_note: Callable[[str], None]
) -> None:
    """Raise SurecountError if the shipped code does not run, or rejects records that the old rules count.

    Rules that have worked before are not tried again. If records cannot be tried, ``on_note`` gets the cause.
    """
    tried: set[tuple[str, str] | None] = set()
    for job in jobs:
        if job.is_relay:
            continue
        ledger = Ledger(folders.savepoints, job.name)
        runs = ledger.runs()
        old = next((run for run in reversed(runs) if folders.paths([run])), None)
        version = (old.config_hash, old.code_hash) if old else None
        if version in tried:  # an ingest job and its aggregate job
            continue
        tried.add(version)
        trial = _Trial(continuing(pipeline, runs), file, ledger, old)
        if trial.is_needed():
            try:
                trial.check()
            except (TrialError, Retry) as error:
                on_note(f"the new rules were not tried on the newest records: {error}")


def newly_rejected(old: Verdicts, new: Verdicts) -> list[Rejected]:
    """The rejects of the ``new`` rules that the ``old`` ones count, in the order of the samples."""
    return sorted((reject for reject in new.rejected if reject.row in old.counted), key=lambda reject: reject.row)


@dataclass
class _Trial:
    """``old`` is the last run that has completed a snapshot, if there is one."""

    pipeline: Pipeline
    file: Path
    ledger: Ledger
    old: Run | None

    def is_needed(self) -> bool:
        if self.old is None:
            return bool(self.pipeline.source.functions)
        has_same_code = self.old.code == code.users_code(self.file, self.pipeline)
        return not has_same_code or self.old.pipeline(self.pipeline).spec() != self.pipeline.spec()

    def check(self) -> None:
        """Raises a refusal, or TrialError if there is no verdict."""
        code.check_decode(self.file, self.pipeline)
        try:
            new = self._by_new_rules()
        except NotImportedError as error:
            if self._old_code_fails_here():
                raise  # the workers have something that this machine lacks
            problem = f"your code cannot be imported from the files that travel with the job: {error.message}"
            raise _refusal(problem, _SHIP) from error
        except CrashError as error:
            if self.old is None or self._old_code_fails_here():
                raise  # the job's first checkpoint decides
            raise _refusal(f"{error.message}, on the newest records", "fix the function") from error
        if new.rejected and (rejects := newly_rejected(self._by_old_rules(), new)):
            raise self._refusal_of(rejects)

    @cached_property
    def _records(self) -> list[Message]:
        try:
            kafka, names = patterns.reads(self.pipeline.reading_job)
            names = topics.existing(kafka, names)  # a first deploy has not created the topic of replays yet
            return newest_records(kafka, names, most=TRIED, most_bytes=_MOST_BYTES, patience_s=_PATIENCE_S)
        except SurecountError as error:
            raise TrialError(error.message) from error

    def _by_new_rules(self) -> Verdicts:
        with Folder("trial") as shipped:
            code.package_users_files(shipped, self.file, self.pipeline)
            return self._verdicts(self.pipeline, shipped)

    def _by_old_rules(self) -> Verdicts:
        if self.old is None:
            return self._verdicts(self.pipeline, None)
        old_pipeline = self.old.pipeline(self.pipeline)
        with Folder("trial") as shipped:
            if old_pipeline.source.functions:
                try:
                    code.unzip_code(self.ledger.code(self.old.code_hash), shipped)
                except SurecountError as error:
                    raise TrialError(error.message) from error
            return self._verdicts(old_pipeline, shipped)

    def _old_code_fails_here(self) -> bool:
        if self.old is None:
            return False
        with suppress(CrashError):
            self._by_old_rules()
            return False
        return True

    def _verdicts(self, pipeline: Pipeline, shipped: Path | None) -> Verdicts:
        return verdicts_of(pipeline, [sample_of(record) for record in self._records], shipped)

    def _refusal_of(self, rejects: Sequence[Rejected]) -> SurecountError:
        share = f"{len(rejects):,} of the newest {plural(len(self._records), 'records')}"
        if self.old is None:
            lines, fix = [f"with only the files that travel with the job, your code rejects {share}:"], _SHIP
        else:
            lines = [f"the new rules reject {share}, which the rules of run {self.old.number} count:"]
            fix = "fix the pipeline file or your code"
        # One example of each cause tells more than three of the first.
        examples = {(reject.reason, reject.detail): reject for reject in rejects}
        for reject in [*examples.values()][:_EXAMPLES]:
            record = self._records[reject.row]
            origin = f"{record.topic()}:{record.partition()}:{record.offset()}"
            lines.append(f"  {origin}  {reject.reason}: {reject.detail}")
        refusal = _refusal("\n".join(lines), fix)
        return refusal if self.old is None else RejectingError(refusal.message, refusal.hint, exit_code=1)


def _refusal(problem: str, fix: str) -> SurecountError:
    return SurecountError(problem, Refusal(FAILS_TRIAL, problem, fix).ways_out(), exit_code=1)
