"""The relay job: copy the raw topics of a pathway from its Kafka cluster to the pipeline's.

Each pathway on another cluster has its own relay job, so that an outage of that cluster affects no other job.
``surecount submit`` submits the job. By hand:

    flink run -py jobs/relay.py -pyfs FOLDER --pipeline shop.toml --pathway west
"""

from __future__ import annotations

from argparse import Namespace

from pyflink.datastream import StreamExecutionEnvironment

from surecount.datastream.connectors import read_pathway
from surecount.datastream.sinks import sink
from surecount.datastream.submission import run
from surecount.model.config import Pipeline

_SETTINGS = {
    # Copies become readable at checkpoints. These are cheap here, since the job has hardly any state.
    "execution.checkpointing.interval": "2 s",
}


def main() -> None:
    """Build the job of a pipeline file and submit it to Flink."""
    run("relay", __doc__, build, settings=_SETTINGS)


def build(environment: StreamExecutionEnvironment, pipeline: Pipeline, arguments: Namespace) -> None:
    """Connect source and sink. Each copy has a header with its origin."""
    pathway = next(pathway for pathway in pipeline.pathways if pathway.name == arguments.pathway)
    job = pipeline.relay_job(pathway)
    copies = read_pathway(environment, pipeline, job, arguments)
    sink(copies, pipeline, job, "copy", pipeline.relay_topic(pathway), "3_sink", arguments)


if __name__ == "__main__":
    main()
