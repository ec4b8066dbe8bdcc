"""Start a stack and submit jobs, in the Python of another checkout. That may be of 0.2.0 or later.

The arguments are the stack's folder and its slots. Each line of the input is a JSON array: pipeline file, job,
parallelism, and whether the job is bounded. The start and each line are answered by a line that begins with ``done``.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

from surecount.cli.stack import start

try:
    from surecount.cluster.flink.rest import Flink
    from surecount.cluster.local.stack import Stack
    from surecount.model import config
    from surecount.operate.lifecycle.submit import submit
except ModuleNotFoundError:  # the places up to 0.4.0
    from surecount.flink.rest import Flink
    from surecount.local.stack import Stack
    from surecount.ops.submit import submit

    from surecount import config


def serve(stack: Stack, slots: int) -> None:
    """Start the stack, and submit jobs until the input ends."""
    start(stack, slots=slots, kafka_port=0, flink_port=0)
    print("done starting", flush=True)
    for line in sys.stdin:
        file, job, parallelism, bounded = json.loads(line)
        pipeline = config.load(Path(file))
        job_id = submit(
            pipeline, Path(file), Flink(stack.flink_url), stack.flink_env(), job=pipeline.job(job),
            parallelism=parallelism, bounded=bounded,
        )  # fmt: skip
        print("done", job_id, flush=True)


if __name__ == "__main__":
    own = Stack(Path(sys.argv[1]), is_owned=True)
    try:
        serve(own, int(sys.argv[2]))
    finally:
        own.down(purge=True)
