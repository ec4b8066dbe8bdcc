"""Write the ledger entry with which releases before 0.6.0 noted failed commits."""

from __future__ import annotations

import json
from collections.abc import Mapping

from surecount._util.clock import now_ms
from surecount.cluster.flink.run_ledger import LEDGER, Run
from surecount.cluster.flink.storage import Folder


def write_lost_commits(savepoints: Folder, job: str, run: Run, commits: Mapping[str, int], restarts: int = 0) -> None:
    """Note ``commits``, a number for each sink, in the ledger of the job with this name."""
    name = f"{run.number:06}-lost-{run.job_id}-{restarts}-{sum(commits.values())}.json"
    entry = {
        "version": 1,
        "number": run.number,
        "job_id": run.job_id,
        "restarts": restarts,
        "commits": dict(commits),
        "at_ms": now_ms(),
    }
    savepoints.folder(LEDGER).folder(job).create(name, json.dumps(entry).encode())
