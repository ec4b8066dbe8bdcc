"""Count with ``surecount.datastream.aggregate``, between the source and the sink of PyFlink's own windows.

With a second argument, the job keeps the ``map`` that parses each record in Python.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any

from pyflink.common import Duration, WatermarkStrategy
from pyflink.datastream import StreamExecutionEnvironment

import surecount as sc
from surecount import datastream


def main(work: dict[str, Any], *, after_map: bool) -> None:
    """Submit the job. ``work`` has the fields of :class:`benchmarks.peers.work.Work`, with Kafka's event times."""
    from benchmarks.peers.pyflink_windows.program import events_of, settings, sink, source

    environment = StreamExecutionEnvironment.get_execution_environment(settings(work))
    environment.set_parallelism(work["slots"])
    if after_map:
        events, key, amount = events_of(environment, work), "f2", "f1"
    else:
        behind = WatermarkStrategy.for_bounded_out_of_orderness(Duration.of_millis(work["out_of_orderness_ms"]))
        events, key, amount = environment.from_source(source(work), behind, "events"), "key", "amount"
    totals = sc.Aggregate(name="totals_0", key=[key], sum=[amount], window=f"{work['window_ms']} ms")
    pipeline = sc.Pipeline(name="events", source=sc.Source(), aggregate=[totals])
    datastream.aggregate(events, pipeline, stream_watermarks=True).results.sink_to(sink(work))
    environment.execute(work["results"])


if __name__ == "__main__":
    sys.path.append(str(Path(__file__).resolve().parents[3]))
    main(json.loads(sys.argv[1]), after_map=len(sys.argv) > 2)
