"""The aggregate job with `deduplicate = "inline"`, judged from its topics alone."""

import json
import random
from collections import Counter
from dataclasses import replace

import numpy as np
import pytest

from surecount.history import dropped
from surecount.history.log import KafkaLog
from tests.support.examples import cases_in_ci

HOUR = 3_600_000
PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "inline"
horizon = "2 h"
remember = "2 h"

[[aggregate]]
name = "hourly"
key = ["customer"]
sum = ["amount"]
window = "1 h"
"""


def messages(run, topic):
    log = KafkaLog(run.pipeline.kafka)
    return [*log.messages(log.bounds([(topic, 0)]))]


def fates(run):
    listed = dropped.DroppedList(KafkaLog(run.pipeline.kafka), "shop.dropped")
    return listed.fates(("shop.in", 0), np.arange(len(messages(run, "shop.in")))).codes.tolist()


def totals(run):
    run.world.advance(3 * HOUR)
    run.world.sleep(30)
    sums = Counter()
    for message in messages(run, "shop.results") + messages(run, "shop.corrections"):
        output = json.loads(message.value())
        sums[output["key"]["customer"]] += output["sum"]["amount"]
    return sums


def send(run, name, ms, amount=1, **options):
    value = json.dumps({"id": name, "ts": ms, "customer": "ada", "amount": amount})
    run.produce("shop.in", value, **options)
    assert run.cluster.settle()
    return value.encode()


@cases_in_ci(1)
@pytest.mark.parametrize("seed", range(3))
def test_each_event_counts_once_through_failures_and_restarts(simulate, seed):
    run, chance = simulate(PIPELINE), random.Random(seed)
    run.command("submit")
    firsts, expected = {}, []
    for step in range(120):
        name = f"e{chance.randrange(60)}"
        event = {"id": name, "ts": run.world.now_ms, "customer": chance.choice("abc"), "amount": step}
        event = firsts.get(name, event) if chance.random() < 0.7 else event
        is_same = firsts.get(name) == event
        expected.append(dropped.KEPT if name not in firsts else dropped.DUPLICATE if is_same else dropped.DIFFERING)
        firsts.setdefault(name, event)
        run.produce("shop.in", json.dumps(event))
        run.world.sleep(chance.choice([0, 0, 0.3, 7]))
        if chance.random() < 0.08:
            run.cluster.kill("shop.aggregate")
        if step == 60:
            assert run.cluster.settle()
            run.command("stop")
            run.command("start")
    assert run.cluster.settle()

    assert fates(run) == expected
    assert totals(run) == sum((Counter({one["customer"]: one["amount"]}) for one in firsts.values()), Counter())
    assert "shop.clean" not in run.world.kafka.topics


def test_the_idle_clock_closes_windows_and_expires_no_id(simulate):
    run = simulate(PIPELINE)
    run.command("submit")
    began = run.world.now_ms
    send(run, "a", began)
    run.world.advance(48 * HOUR)
    assert totals(run) == {"ada": 1}

    send(run, "a", began)
    send(run, "b", began, 10)

    assert fates(run) == [dropped.KEPT, dropped.DUPLICATE, dropped.KEPT]
    assert totals(run) == {"ada": 11}


@pytest.mark.parametrize("horizon", [None, "2 h", "30 d"])
def test_a_reject_for_age_is_whole_also_after_a_restore(simulate, horizon):
    run = simulate(PIPELINE + "[state]\nbuckets = 1\n")
    run.command("submit")
    began = run.world.now_ms
    send(run, "a", began)
    run.world.advance(5 * HOUR)
    for name in "bc":
        send(run, name, run.world.now_ms)
    if horizon:
        run.command("stop")
        run.file.write_text(run.file.read_text().replace("2 h", horizon))
        run.command("start")

    value = send(run, "a", began, key=b"k", headers=[("trace", b"7")])

    [reject] = messages(run, "shop.rejects")
    headers = {name.removeprefix("surecount."): text.decode() for name, text in reject.headers()}
    assert (reject.key(), reject.value()) == (b"k", value)
    described = {"trace": "7", "reason": "beyond_horizon", "pathway": "main", "offset": "3", "read_at": "shop.in:0:3"}
    assert described.items() <= headers.items()
    assert fates(run)[3] == dropped.TOO_OLD


@pytest.mark.parametrize(("was", "now"), [("inline", "ingest"), ("ingest", "inline")])
def test_a_change_of_mode_is_refused(simulate, was, now):
    run = simulate(PIPELINE.replace("inline", was))
    run.command("submit")
    send(run, "a", run.world.now_ms)
    jobs = run.cluster.running
    run.file.write_text(run.file.read_text().replace(was, now))

    assert "the other mode" in " ".join(run.command("upgrade", "--yes", expect=1).split())
    assert run.cluster.running == jobs

    run.file.write_text(run.file.read_text().replace(now, was))
    run.command("stop")
    run.file.write_text(run.file.read_text().replace(was, now))
    assert "the other mode" in " ".join(run.command("start", expect=1).split())
    assert run.cluster.running == []


SPLIT = """
import pyarrow as pa

def twice(table):
    customer = table.schema.get_field_index("customer")
    return pa.concat_tables([table, table.set_column(customer, "customer", table["id"])])
"""


def test_all_events_of_a_copy_are_dropped(simulate, tmp_path):
    (tmp_path / "split.py").write_text(SPLIT)
    fields = '["id", "customer", { field = "ts", type = "int" }, { field = "amount", type = "int" }]'
    run = simulate(PIPELINE.replace("[source]", f'[source]\ntransform = "split:twice"\nfields = {fields}'))
    for number in [*range(50), *range(0, 50, 3)]:
        run.produce(
            "shop.in", json.dumps({"id": f"e{number}", "ts": run.world.now_ms, "customer": "ada", "amount": number})
        )
    run.submit()
    assert run.cluster.settle()

    assert totals(run) == {"ada": sum(range(50)), **{f"e{number}": number for number in range(50)}}
    run.command("audit")


def test_a_second_pipeline_takes_over_at_the_end_of_a_period(simulate):
    old = simulate(PIPELINE.replace("inline", "ingest"))
    old.command("submit")
    began = old.world.now_ms
    send(old, "a", began, 1)
    old.world.advance(HOUR)
    send(old, "b", began + HOUR, 10)
    file = old.file.with_name("next.toml")
    file.write_text(old.file.read_text().replace("ingest", "inline").replace('name = "shop"', 'name = "next"'))
    new = replace(old, file=file)
    new.command("submit")
    for name, hour, amount in (("a", 0, 1), ("b", 1, 10), ("late", 0, 100), ("c", 1, 1_000)):
        send(old, name, began + hour * HOUR, amount)
    old.world.advance(3 * HOUR)
    old.world.sleep(30)

    billed = []
    for hour, run in enumerate((old, new)):
        run.command("audit")
        run.command("view", "--once")
        billed.append(json.loads(run.attempt("query", "hourly", "--json").out)["rows"][hour]["sum"]["amount"])
    assert billed == [101, 1_010]
