"""Both audits prove all measures of a job across an upgrade, and find faults in a copy of its outputs."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from contextlib import closing
from typing import Any

from surecount._util.waiting import wait_until
from surecount.audit.books.differences import Difference
from surecount.audit.count.state import Store
from surecount.audit.follow.follow import Follower, Progress
from surecount.audit.run import audit
from surecount.cluster.kafka import clients, topics
from surecount.history.cuts.consistent_cut import find_cut
from surecount.history.cuts.stages import aggregate_stage
from surecount.history.ledger import history
from surecount.model import config
from tests.support.pipelines import changed, life_of

BEFORE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "1 h"
horizon = "1 min"

[checkpoint]
interval = "1 s"

[[aggregate]]
name = "a"
key = ["who"]
window = "10 s"
sum = ["n"]
min = ["n"]
avg = ["n"]
latest = [{ field = "user", type = "string" }]
distinct = ["user"]
"""
KEYS = 60
"""Enough for results to be read by columns."""
Output = dict[str, Any]


def add(member: str, field: str, step: int) -> Callable[[Output], object]:
    return lambda output: output[member].update({field: output[member][field] + step})


def claim_lower_bound(output: Output) -> None:
    late_by_ms = output.pop("late_by_ms")
    output.update(distinct={"user": 0}, lower_bound={"distinct": ["user"]}, late_by_ms=late_by_ms)


IN_BOTH: list[tuple[str, Callable[[Output], object]]] = [
    ("min of n: expected", add("min", "n", -1_000)),
    ("max of n: expected", add("max", "n", 1_000)),
    ("avg of n: expected", lambda output: output["avg"]["n"].update(sum=1_000)),
    ("avg of n: expected", lambda output: output["avg"]["n"].update(count=1_000)),
    ("latest of user: expected", lambda output: output["latest"].update(user="wrong")),
    ("latest_time of user: expected", lambda output: output["latest_time"].update(user="2099-01-01T00:00:00Z")),
    ("distinct of user: expected", add("distinct", "user", 1)),
    ("distinct of user: expected", add("distinct", "user", -1)),
]
FAULTS = [
    *((topic, *fault) for topic in ("results", "corrections") for fault in IN_BOTH),
    ("corrections", "it lacks its min of n", lambda output: output.pop("min")),
    ("corrections", "max of n", lambda output: output.pop("max")),
    ("corrections", "its set was still kept", claim_lower_bound),
]
"""The topic, what the audit says, and the change. Each is planted in the window at second 20 of another key."""


def test_right_measures_are_proven_and_wrong_ones_are_found(simulate, tmp_path):
    run = simulate(BEFORE)
    start = (run.world.now_ms // 10_000 - 60) * 10_000
    producer = clients.producer(clients.properties(run.pipeline.kafka))

    def send(second: int, users: list[int], keys: range = range(KEYS)) -> None:
        for who in keys:
            for user in users:
                record = {"ts": start + 1_000 * second + user, "who": str(who), "n": user - who, "user": f"u{user}"}
                producer.produce(run.pipeline.source.topics[0], json.dumps(record).encode(), partition=0)
        producer.flush()

    def wait_for(topic: str, records: int) -> None:
        def counted() -> int:
            return sum(json.loads(message.value())["count"] for message in run.read(topic))

        wait_until(lambda: counted() == records, 180, f"{records} records in {topic}", 1, seen=counted)

    results, corrections = run.pipeline.topics.results, run.pipeline.topics.corrections
    send(0, [1, 2, 2])
    send(12, [1, 2])
    life_of(run).start([run.job])
    wait_for(results, 3 * KEYS)
    assert run.follow()[-1]["windows_judged"] == KEYS
    life_of(run).stop([run.job])
    run = changed(run, run.file.read_text() + 'max = ["n"]\n')
    send(13, [2, 3])
    send(20, [1, 2, 2])
    send(35, [1])
    life_of(run).start([run.job])
    wait_for(results, 10 * KEYS)
    send(1, [2, 3])
    send(21, [3], range(len(IN_BOTH), KEYS))  # the others get a wrong result, which a correction could cover
    wait_for(corrections, late := 3 * KEYS - len(IN_BOTH))
    send(75, [1])
    wait_for(results, 11 * KEYS)
    send(2, [3, 4])  # beyond the horizon
    wait_for(corrections, late + 2 * KEYS)
    assert any(b'"lower_bound"' in message.value() for message in run.read(corrections))
    last = run.follow()[-1]
    assert (last["windows_judged"], last["difference_count"], last["windows_not_judged"]) == (4 * KEYS, 0, 0)
    past = history(run.pipeline, run.flink)
    life_of(run).stop([run.job])
    report = audit(run.pipeline, history=past)
    assert report.balanced and not report.notes, (report.summary(), report.notes)

    copies = {"results": f"{results}.copy", "corrections": f"{corrections}.copy"}
    run.file.write_text(run.file.read_text() + "[topics]\n" + "".join(f'{one} = "{copies[one]}"\n' for one in copies))
    copy = config.load(run.file)
    topics.ensure_outputs(copy)
    window = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(start // 1_000 + 20))
    wanted = {}
    for kind, topic in (("results", results), ("corrections", corrections)):
        for message in run.read(topic):
            output = json.loads(message.value())
            who = int(output["key"]["who"])
            if output["start"] == window and who < len(FAULTS) and FAULTS[who][0] == kind and who not in wanted:
                wanted[who] = FAULTS[who][1]
                FAULTS[who][2](output)
            producer.produce(copies[kind], json.dumps(output, separators=(",", ":")).encode(), message.key(), 0)
    producer.flush()
    assert len(wanted) == len(FAULTS)

    progress: list[Progress] = []
    with closing(Store(tmp_path / "copy", copy.name)) as store:
        follower = Follower(copy, store, past=lambda: past["aggregate"], on_progress=progress.append)
        follower.step(find_cut(aggregate_stage(copy), bounded=False, timeout_s=120))
    followed = [difference for one in progress for difference in one.findings.differences]
    for differences in (audit(copy, history=past).differences, followed):
        assert [said for who, said in wanted.items() if not any(tells(one, who, said) for one in differences)] == []
        assert {int(one.key["who"]) for one in differences if one.key} <= {*wanted}


def tells(difference: Difference, who: int, said: str) -> bool:
    """Whether a difference says something of a key. One about a malformed output names its offset instead."""
    return said in difference.detail and difference.key in ({"who": str(who)}, None)
