"""``surecount void`` beside running jobs. Event times are hours of yesterday, and only records move the watermark."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from uuid import uuid4

import pytest

import surecount as sc
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients
from surecount.engine.fields.times import to_rfc3339
from surecount.history.journal.reading import read_journal
from surecount.history.ledger import history
from surecount.history.outputs.merging import Output, merge
from surecount.operate.amend.void import Voiding
from surecount.operate.amend.void_request import request
from tests.simulation.pipelines import Simulated
from tests.simulation.world import START_MS
from tests.support.pipelines import read_committed

WAIT_S = 240
HOUR = 3_600_000
T0 = START_MS - 30 * HOUR
USAGE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "ingest"
horizon = "1 h"
remember = "1 h"
out_of_orderness = "0 s"
idle_after = "1 d"

[[aggregate]]
name = "usage"
key = ["customer"]
window = "1 h"
sum = ["amount"]
max = ["amount"]
avg = ["amount"]
distinct = ["user"]

[checkpoint]
interval = "1 s"
"""


@dataclass
class Shop:
    """Sends events of the customer ada, and reads her totals."""

    run: Simulated

    def __post_init__(self) -> None:
        self.pipeline = self.run.pipeline
        self.client = sc.Client(self.run.file, directory=self.run.stack.directory)
        self._producer = clients.producer(clients.properties(self.pipeline.kafka))

    def send(self, event_id: str, at_ms: int, amount: int, user: str = "u1", customer: str = "ada") -> None:
        event = {"id": event_id, "ts": at_ms, "customer": customer, "amount": amount, "user": user}
        self._producer.produce(self.pipeline.first_topic, json.dumps(event))
        assert self._producer.flush(WAIT_S) == 0

    def close_until(self, hour: int) -> None:
        """Send events of another customer until a window that ends then has its result."""
        self.send(uuid4().hex, T0 + hour * HOUR - 1, 1, customer="clock")

        def is_closed() -> bool:
            self.send(uuid4().hex, T0 + hour * HOUR + 1, 1, customer="clock")
            results = read_committed(self.pipeline, self.pipeline.topics.results, settle_s=0)
            return any(json.loads(one.value() or b"")["end"] == to_rfc3339(T0 + hour * HOUR) for one in results)

        wait_until(is_closed, WAIT_S, f"hour {hour - 1} to close", 1.0)

    def wait_until_clean(self, event_id: str) -> None:
        def ids() -> list[str]:
            clean = read_committed(self.pipeline, self.pipeline.topics.clean, settle_s=0)
            return [json.loads(one.value() or b"")["id"] for one in clean]

        wait_until(lambda: event_id in ids(), WAIT_S, f"{event_id} in the clean topic", 0.5)

    def total(self, start_ms: int) -> dict[str, Any]:
        """The totals of a window. Whoever only adds up has the same count and sum."""
        topics = self.pipeline.topics
        outputs = [
            Output(topic == topics.corrections, one.partition() or 0, one.offset() or 0, one.value() or b"")
            for topic in (topics.results, topics.corrections)
            for one in read_committed(self.pipeline, topic, WAIT_S)
            if one.key()
            == b'{"aggregate":"usage","key":{"customer":"ada"},"start":"%b"}' % to_rfc3339(start_ms).encode()
        ]
        members = merge(outputs, HOUR).total.members()
        values = [json.loads(output.value) for output in outputs]
        added = sum(value["count"] for value in values), sum(value["sum"]["amount"] for value in values)
        assert added == (members["count"], members["sum"].get("amount", 0))
        return members

    def voiding(self, **callbacks: Any) -> Voiding:
        return Voiding(self.pipeline, self.run.flink, history(self.pipeline, self.run.flink), WAIT_S, **callbacks)


def total(count: int, amount: int, largest: int, users: int, **marks: Any) -> dict[str, Any]:
    measures = {"max": {"amount": largest}, "avg": {"amount": {"sum": amount, "count": count}}}
    return {"count": count, "sum": {"amount": amount}, **measures, "distinct": {"user": users}, **marks}


def test_a_void_does_not_wait_for_a_window_that_event_time_is_far_from_closing(simulate):
    run = simulate(USAGE.replace('idle_after = "1 d"', 'idle_after = "10 min"'))
    shop, said = Shop(run), []
    shop.send("a1", T0 + HOUR, 10)
    shop.send("a2", T0 + HOUR, 5)
    run.submit()
    shop.close_until(1)
    done = shop.voiding(on_status=said.append).void(request(run.pipeline, ["a1"], [], "wrong"))
    assert len(done.unsettled) == 1
    assert not [status for status in said if status.startswith("waiting for the windows")]


def test_void_events_are_subtracted_once_and_stay_void(simulate):
    run = simulate(USAGE)
    shop, pipeline = Shop(run), run.pipeline
    for event_id, hour, amount, user in (("a1", 0, 10, "u3"), ("a2", 0, 5, "u2"), ("a3", 0, 7, "u1")):
        shop.send(event_id, T0 + hour * HOUR, amount, user)
    for event_id, amount, user in (("b1", 20, "u3"), ("b2", 1, "u1"), ("b3", 2, "u1")):
        shop.send(event_id, T0 + HOUR, amount, user)
    run.submit()
    shop.close_until(1)

    with pytest.raises(sc.SurecountError, match="no record with the id a9") as refusal:
        shop.voiding().void(request(pipeline, ["a1", "a9"], [], "a typo"))
    assert refusal.value.exit_code == 1
    with run.world.process("void") as killed:
        shop.voiding(on_produced=killed.kill).void(request(pipeline, ["a2"], [], "killed"))
    assert killed.killed

    # Two operators at once: a1 by id in a closed window, and b1 by origin in an open one. The watermark stands still.
    origin, patience = f"{pipeline.first_topic}:0:3", f"{WAIT_S} s"
    said = []

    def overtake() -> None:
        if not said:
            arguments = ("--id", "a1", "--origin", origin, "--reason", "wrong", "--yes", "--timeout", patience)
            said.append(run.command("void", *arguments, "--wait", "1 s"))

    shop.voiding(on_produced=overtake).void(request(pipeline, ["a1"], [origin], "wrong"), 0)
    assert "run `surecount void PIPELINE --settle` when the windows up to" in said[0]
    [entry] = read_journal(pipeline).voids
    assert (entry.ids, entry.counts, entry.reason) == ((("a1",), ("b1",)), {"usage": -2}, "wrong")
    assert shop.total(T0) == total(2, 12, 7, 2)
    values = [json.loads(one.value() or b"") for one in run.read(pipeline.topics.corrections)]
    [of_open] = [value["adjustment"] for value in values if value["start"] == to_rfc3339(T0 + HOUR)]
    assert (of_open["open"], of_open["unsettled"]) == (True, {"max": ["amount"], "distinct": ["user"]})

    # Of two ids that have not come, one slips through between the cut and the commit. The window closes meanwhile.
    def slip(plan: Any) -> None:
        if plan.entry.ids:
            shop.send("slips", T0 + HOUR + 5, 100, "u4")
            shop.wait_until_clean("slips")

    def close(status: str) -> None:
        if status.startswith("waiting for the windows"):
            shop.close_until(2)

    asked = request(pipeline, ["slips", "future"], [], "test events", ["not_found"])
    done = shop.voiding(on_plan=slip, on_status=close).void(asked, WAIT_S)
    assert ([len(entry.taken) for entry in done.entries], done.unsettled) == ([0, 1, 0], ())
    assert shop.total(T0 + HOUR) == total(2, 3, 2, 1)

    shop.send("b1", T0 + HOUR + 10, 20)  # within the horizon
    shop.client.stop(job="ingest")
    shop.client.start(job="ingest", parallelism=2)
    shop.close_until(5)
    shop.send("a1", T0, 10)  # beyond the horizon
    for event_id in ("a1", "future", "slips", "counts"):  # ingest has forgotten all other ids of that time
        shop.send(event_id, T0 + 5 * HOUR + 9, 3)
    shop.close_until(6)
    assert shop.total(T0 + 5 * HOUR) == total(1, 3, 3, 1)
    assert run.read(pipeline.topics.rejects) == []

    again = run.command("void", "--id", "a1", "--origin", origin, "--reason", "again", "--yes", "--timeout", patience)
    assert "2 events were void already\nnothing to change" in again
    assert (shop.total(T0), len(read_journal(pipeline).entries)) == (total(2, 12, 7, 2), 4)
    report = shop.client.audit(timeout_s=WAIT_S)
    assert report.balanced, report.summary()
    assert report.ingest is not None and report.ingest.total.duplicates == 5
    assert report.to_dict()["books"][0]["voided"] == 3


def test_a_month_whose_early_input_is_deleted_is_subtracted_from(simulate):
    without_ids = re.sub(r"(event_id|deduplicate|horizon|remember) = .*\n", "", USAGE)
    run = simulate(without_ids.replace('"1 h"', '"1 month"'))
    shop, topic = Shop(run), run.pipeline.first_topic
    start = int(datetime(2024, 10, 1, tzinfo=UTC).timestamp()) * 1000
    for day, (amount, user) in enumerate(((8, "u1"), (1, "u2"), (3, "u3"), (9, "u4"), (2, "u3"))):
        shop.send("", start + 24 * day * HOUR, amount, user)
    run.submit(bounded=True)
    run.delete_before(topic, 2)

    def void(offset: int) -> Any:
        return shop.client.void(origins=[f"{topic}:0:{offset}"], reason="wrong", timeout_s=WAIT_S)

    for offset in (0, 5):  # deleted, and not there yet
        with pytest.raises(sc.SurecountError, match=f"no record at {topic}:0:{offset}"):
            void(offset)
    # Neither the largest amount, nor the only record of its user.
    assert (void(2).unsettled, shop.total(start)) == ((), total(4, 20, 9, 4))
    assert [span.begin for span in void(3).unsettled] == [start]
    assert shop.total(start) == total(3, 11, 9, 4, unsettled={"max": ["amount"], "distinct": ["user"]})
    settled = run.command("void", "--settle")
    assert "nothing to change" in settled and "this cannot be settled" in settled

    shop.send("", start, 1)  # no job reads it
    with pytest.raises(sc.SurecountError, match="was bounded") as refusal:
        void(5)
    assert (refusal.value.exit_code, len(read_journal(run.pipeline).entries)) == (1, 2)
