"""A float sum stays exact across a result and its correction."""

import json

from surecount import testing
from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.history.ledger import history
from tests.support.measures_model import merged
from tests.support.pipelines import life_of

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "1 h"

[checkpoint]
interval = "1 s"

[[aggregate]]
name = "a"
key = ["who"]
window = "10 s"
sum = [{ field = "f", type = "float" }]
avg = ["f"]
"""


def test_a_job_writes_the_remainders_of_float_sums_as_the_test_runner_does(simulate):
    run = simulate(PIPELINE)
    topics, start = run.pipeline.topics, (run.world.now_ms // 10_000 - 60) * 10_000
    on_time = [{"ts": start, "who": "ada", "f": amount} for amount in (-1e16, 23.301)]
    on_time.append({"ts": start + 12_000, "who": "ada", "f": 1.0})
    late = [{"ts": start, "who": "ada", "f": 1e16}]
    life_of(run).start([run.job])
    for records, topic in ((on_time, topics.results), (late, topics.corrections)):
        for record in records:
            run.produce("shop.in", json.dumps(record))
        wait_until(lambda topic=topic: run.read(topic), 60, f"an output in {topic}", 1)

    written = [json.loads(one.value()) for one in (*run.read(topics.results), *run.read(topics.corrections))]
    outcome = testing.run(run.pipeline, map(testing.Record, on_time + late), end=False)
    assert written == outcome.results + outcome.corrections
    assert [output["sum"]["f"] for output in written] == [-9999999999999976.0, 1e16]
    [total] = merged(written, run.pipeline.spec().aggregates).values()
    assert float(total["sum", "f"]) == float(total["avg", "f"][0]) == 23.301
    report = audit(run.pipeline, history=history(run.pipeline, run.flink))
    assert report.balanced, report.summary()
