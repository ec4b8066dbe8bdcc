"""The aggregate job: count and sum Kafka records, per key and tumbling window.

    Kafka ─ batches ─ decode ─┬─ partials by bucket ─ windows ─┬─ results
                              │                                └─ corrections
                              └─ rejects

With ``deduplicate = "inline"``, records go by their event id first:

    … decode ─ columns by id ─ deduplicate ─┬─ partials by bucket ─ windows …
                                            └─ offsets of dropped records

``surecount submit`` submits the job. By hand:

    flink run -py jobs/aggregate.py --pipeline shop.toml

The workers then need surecount installed. docs/guides/applications.md has the details.

Its three steps are in surecount/datastream/__init__.py: read that next. Your own PyFlink job can use them, too.
If you look for keyBy, a window assigner or an AggregateFunction, see the table in
docs/internals/architecture.md#from-flinks-terms-to-ours. That page also explains each step.
docs/about/glossary.md has our terms.
"""

from __future__ import annotations

from argparse import Namespace

from pyflink.datastream import StreamExecutionEnvironment

from surecount import datastream
from surecount.datastream.parts import bundles
from surecount.datastream.submission import run
from surecount.model.config import Pipeline


def main() -> None:
    """Build the job of a pipeline file and submit it to Flink."""
    run("aggregate", __doc__, build, bundles)


def build(environment: StreamExecutionEnvironment, pipeline: Pipeline, arguments: Namespace) -> None:
    """Connect the operators of the job, from Kafka to Kafka."""
    # Read committed records, and gather them into batches: to call Python once per record would be too slow.
    records = datastream.read(environment, pipeline, submitted=arguments)

    # Decode, filter and check each batch, and combine it into partials: one count and its sums for each key and window.
    # Keep these in Flink's state. When the watermark passes the end of a window, emit one result for each key. Records
    # that arrive later become corrections, and those that cannot be used become rejects. Inline deduplication
    # drops the copies of an event before they are combined.
    counted = datastream.aggregate(records)

    # Write the outputs in Kafka transactions, which the sinks commit when a checkpoint is complete.
    datastream.write(counted)


if __name__ == "__main__":
    main()
