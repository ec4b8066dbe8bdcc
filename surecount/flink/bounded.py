"""Wait until a submitted job runs, or until a bounded job ends."""

from __future__ import annotations

import time
from collections.abc import Callable

from surecount.errors import SurecountError
from surecount.flink.rest import Flink
from surecount.flink.run_ledger import TakenError
from surecount.kafka.refusals import mend_of
from surecount.waiting import wait_until

_START_TIMEOUT_S = 120.0


def wait_until_running(flink: Flink, job_id: str) -> float:
    """Wait until every operator of the job runs, and return the seconds that it took.

    Raises SurecountError with the Java cause if the job fails, TakenError if it is cancelled.
    """
    began = time.monotonic()

    def running() -> bool:
        state = flink.state(job_id)
        if state in ("FAILED", "RESTARTING", "FAILING"):
            cause = flink.cause(job_id)
            raise SurecountError(f"the job fails: {cause}", mend_of(cause), exit_code=1)
        if state in ("CANCELED", "CANCELLING"):
            raise TakenError(f"job {job_id} is {state}: another command has cancelled it")
        vertices = flink.vertices(job_id)
        return bool(vertices) and all(vertex["status"] in ("RUNNING", "FINISHED") for vertex in vertices)

    wait_until(running, _START_TIMEOUT_S, "all operators of the job to run")
    return time.monotonic() - began


def wait_for_end(flink: Flink, job_id: str, on_progress: Callable[[int], None]) -> float:
    """Wait until a bounded job has finished, without a time limit, and return the seconds that it took.

    ``on_progress`` receives the number of records read so far. Raises SurecountError with the Java cause if the job
    fails or is cancelled.
    """
    began = time.monotonic()
    while True:
        state = flink.state(job_id)
        if state == "FINISHED":
            return time.monotonic() - began
        if state in ("FAILED", "CANCELED"):
            cause = flink.cause(job_id)
            raise SurecountError(f"the job is {state}: {cause}", mend_of(cause), exit_code=1)
        # The number drops to 0 while another JobManager takes the job over.
        on_progress(flink.records_read(job_id))
        time.sleep(0.5)
