"""The job of ``--parallelism``: each subtask runs its share of the audit's tasks.

    one element ─ broadcast ─ run_share

The tasks read Kafka and write the store of subtotals by the audit's own code. Nothing of the other jobs takes part, and
no record passes through Flink. The command submits the job (surecount/operate/amend/audit_job.py). If the job fails,
the command submits another one with the tasks whose results are still missing.
"""

from __future__ import annotations

import os
from argparse import Namespace
from collections.abc import Iterator
from pathlib import Path

from pyflink.common import Types
from pyflink.datastream import ProcessFunction, RuntimeContext, StreamExecutionEnvironment

from surecount._util.private_parts import java_of
from surecount.audit.tasks.work import Work
from surecount.datastream.submission import run
from surecount.model.config import Pipeline
from surecount.udfs.rows import BYTES

VARIABLE = "SURECOUNT_AUDIT"
_SETTINGS = {"restart-strategy.type": "none", "state.backend.type": "hashmap"}


class RunShare(ProcessFunction):
    """Runs the share of its subtask, when it gets the one element."""

    def __init__(self, work: bytes) -> None:
        self._work = work
        self._subtask = 0

    def open(self, runtime_context: RuntimeContext) -> None:
        """Learn the number of the share."""
        self._subtask = runtime_context.get_index_of_this_subtask()

    def process_element(self, _value: int, _ctx: ProcessFunction.Context) -> Iterator[bytes]:
        """It has no output: the results are in the store."""
        Work.decode(self._work).run_shipped(self._subtask)
        return iter(())


def main() -> None:
    """Build the job of the work in $SURECOUNT_AUDIT, and submit it to Flink."""
    run("audit", __doc__, build, settings=_SETTINGS)


def build(environment: StreamExecutionEnvironment, _pipeline: Pipeline, _arguments: Namespace) -> None:
    """Connect the operators of the job."""
    work = Path(os.environ[VARIABLE]).read_bytes()
    java_of(environment).getCheckpointConfig().disableCheckpointing()
    start = environment.from_collection([0], Types.INT()).name("start").uid("start")
    start.broadcast().process(RunShare(work), BYTES).name("run_share").uid("run_share")


if __name__ == "__main__":
    main()
