"""After a fix, the jobs count replayed rejects once."""

from __future__ import annotations

import json
from collections import Counter

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.flink.bounded import wait_until_running
from surecount.cluster.kafka import clients
from surecount.fates.rejects.replay import replay
from surecount.operate.lifecycle.submit import submit
from tests.simulation.pipelines import forget_modules
from tests.support.headers import origin_of, own_headers
from tests.support.pipelines import Running

AGGREGATE = """
decode = "NAME_own:decode"
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"

[[aggregate]]
name = "a"
key = ["customer"]
sum = ["amount"]
window = "1 s"

[checkpoint]
interval = "1 s"
"""
PLAIN = f"""
[source]
topics = ["NAME.in"]
{AGGREGATE}"""
PATHWAYS = f"""
[source]
pathway = [
    {{ name = "web", topics = ["NAME.in"] }},
    {{ name = "far", topics = ["NAME.far"], bootstrap_servers = "localhost:9093" }},
]
{AGGREGATE}"""
DECODE = """
def decode(value):
    ts, customer, amount = value.decode().split(",")
    return {"ts": int(ts), "customer": customer, "amount": int(AMOUNT)}
"""
OWN_HEADERS = {"trace": b"\x00\xff", "empty": b""}


def ship(run: Running, amount: str) -> None:
    """Write the decode function. ``amount`` is its expression for the amount."""
    (run.file.parent / f"{run.pipeline.name}_own.py").write_text(DECODE.replace("AMOUNT", amount))
    forget_modules(run.file.parent)


def send(run: Running, topic: str, *values: bytes, at_ms: int, relayed: str | None = None) -> None:
    """Send values to ``NAME.topic``. With ``relayed``, they look like copies of that topic's partition 7."""
    producer = clients.producer(clients.properties(run.pipeline.kafka))
    for offset, value in enumerate(values, 100):
        by_relay = {"surecount.relayed": f"7 {offset} {at_ms // 1000} {relayed}".encode()} if relayed else {}
        headers = OWN_HEADERS | by_relay
        producer.produce(f"{run.pipeline.name}.{topic}", value, b"", timestamp=at_ms, headers=headers)
    producer.flush()


def start(run: Running, job: str, snapshot: str | None = None) -> str:
    job_id = submit(
        run.pipeline, run.file, run.flink, run.stack.flink_env(), job=run.pipeline.job(job), snapshot=snapshot
    )
    wait_until_running(run.flink, job_id)
    return job_id


def stop(run: Running, job_id: str) -> str:
    """Cancel a job, and return the path of its last checkpoint."""
    run.flink.cancel(job_id)
    wait_until(lambda: run.flink.state(job_id) == "CANCELED", 60, "the job to end")
    return str(run.flink.checkpoints(job_id)["latest"]["completed"]["external_path"])


def wait_for_records(run: Running, topic: str, number: int) -> None:
    """Wait until a topic holds at least ``number`` committed records."""
    wait_until(lambda: len(run.read(topic)) >= number, 60, f"{number} records in {topic}", poll_s=0.3)


def counted(run: Running) -> dict[str, tuple[int, int]]:
    """Return count and sum by customer, from results and corrections."""
    found: dict[str, tuple[int, int]] = {}
    for message in run.read(run.pipeline.topics.results) + run.read(run.pipeline.topics.corrections):
        value = json.loads(message.value())
        count, total = found.get(value["key"]["customer"], (0, 0))
        found[value["key"]["customer"]] = count + value["count"], total + value["sum"]["amount"]
    return found


def test_replayed_rejects_count_once_after_a_fix(simulate):
    run = simulate(PLAIN)
    raw, rejects = f"{run.pipeline.name}.in", run.pipeline.topics.rejects
    ship(run, "amount")
    job = start(run, "aggregate")
    now = clock.now_ms()
    bad = [b"%d,ada,5 EUR" % now, b"%d,bob,7 EUR" % now, b"", b"junk"]
    send(run, "in", b"%d,ada,1" % now, *bad, at_ms=now)
    wait_for_records(run, rejects, 4)
    snapshot = stop(run, job)
    ship(run, 'amount.removesuffix(" EUR")')

    dry_run = replay(run.pipeline, ["decode_failed"], dry_run=True)
    assert dry_run.replayed == {("decode_failed", raw): 4}
    assert replay(run.pipeline, ["missing_field"]).left_out == {("decode_failed", "not selected by --reason"): 4}
    assert len(run.read(raw)) == 5
    assert replay(run.pipeline).replayed == dry_run.replayed
    second = replay(run.pipeline)
    assert (second.replayed, second.left_out) == ({}, {("decode_failed", "was replayed or left out before"): 4})
    replayed = run.read(raw)[5:]
    assert [message.value() for message in replayed] == bad
    for message, rejected in zip(replayed, run.read(rejects), strict=True):
        assert (message.key(), message.timestamp()[1], own_headers(message)) == (b"", now, OWN_HEADERS)
        assert dict(message.headers())["surecount.replayed"] == b"0@%d" % rejected.offset()

    start(run, "aggregate", snapshot)
    wait_for_records(run, rejects, 6)  # records that are rejected again are new rejects
    assert replay(run.pipeline).replayed == {("decode_failed", raw): 2}
    now = clock.now_ms()
    send(run, "in", b"%d,last,1" % now, at_ms=now)

    def last_is_counted() -> bool:
        # Only newer records advance the watermark.
        beat = clock.now_ms()
        send(run, "in", b"%d,beat,1" % beat, at_ms=beat)
        return "last" in counted(run)

    wait_until(last_is_counted, 60, "the last window's result", poll_s=0.5)
    found = counted(run)
    del found["beat"]
    assert found == {"ada": (2, 6), "bob": (1, 7), "last": (1, 1)}


def test_ingest_writes_each_replayed_event_once(simulate):
    run = simulate(PATHWAYS, 2)  # the test writes the relay's copies itself
    name, outputs = run.pipeline.name, run.pipeline.topics
    ship(run, "amount")
    job = start(run, "ingest")
    now = clock.now_ms()
    good = [b"%d,web,1" % now, b"%d,far,2" % now]
    bad = [b"%d,web,3 EUR" % now, b"%d,web,4 EUR" % now, b"%d,far,5 EUR" % now, b"%d,far,6 EUR" % now]
    send(run, "in", good[0], *bad[:2], at_ms=now)
    send(run, "pathway.far", good[1], *bad[2:], at_ms=now, relayed=f"{name}.far")
    wait_for_records(run, outputs.rejects, 4)
    snapshot = stop(run, job)
    ship(run, 'amount.removesuffix(" EUR")')

    assert replay(run.pipeline).replayed == {("decode_failed", outputs.replay): 4}
    assert replay(run.pipeline).replayed == {}
    start(run, "ingest", snapshot)
    wait_for_records(run, outputs.clean, 6)
    send(run, "in", b"%d,last,1" % now, at_ms=now)
    wait_for_records(run, outputs.clean, 7)

    found = run.read(outputs.clean)
    assert Counter(message.value() for message in found) == dict.fromkeys([*good, *bad, b"%d,last,1" % now], 1)
    rejects = {message.value(): message for message in run.read(outputs.rejects)}
    assert sorted(rejects) == sorted(bad)
    for message in found:
        assert (message.key(), message.timestamp()[1], own_headers(message)) == (b"", now, OWN_HEADERS)
        replayed = dict(message.headers()).get("surecount.replayed")
        if rejected := rejects.get(message.value()):
            assert replayed == b"%d@%d" % (rejected.partition(), rejected.offset())
            assert origin_of(message) == origin_of(rejected)
        else:
            assert replayed is None
        if message.value() in bad[2:]:
            assert origin_of(message)[2] == 7
