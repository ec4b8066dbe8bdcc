"""A day is sent again beyond the horizon, to jobs with `source.remember`. Only records move the watermark."""

from __future__ import annotations

import json
from collections import Counter
from uuid import uuid4

import surecount as sc
from surecount._util.waiting import wait_until
from surecount.engine.fields.times import to_rfc3339
from tests.support.past_days import DAY, HOUR, WAIT_S, day, outputs, wait_for
from tests.support.pipelines import changed

USAGE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
horizon = "1 h"
remember = "30 d"
out_of_orderness = "0 s"
idle_after = "1 d"
check = [{ field = "amount", max = 100 }]

[[aggregate]]
name = "usage"
key = ["customer"]
window = "1 d"
sum = ["amount"]

[[aggregate]]
name = "users"
key = []
window = "1 d"
sum = ["amount"]
distinct = ["user"]

[checkpoint]
interval = "1 s"
"""


def event(event_id, at_ms, amount):
    return {"id": event_id, "ts": at_ms, "customer": "ada", "user": event_id, "amount": amount}


def test_a_day_that_is_sent_again_counts_its_missed_events_once(simulate):
    run, begin, end = simulate(USAGE), day(5), day(4)
    client, topics = sc.Client(run.file, directory=run.stack.directory), run.pipeline.topics
    whole_day = [event(f"e{hour}", begin + hour * HOUR, 500 if hour == 7 else 1) for hour in range(24)]

    def send(events):
        file = run.file.with_name(f"{uuid4().hex}.jsonl")
        file.write_text("".join(f"{json.dumps(one)}\n" for one in events))
        client.send(file, again=True)

    def close_days(number):
        def are_closed():
            send([event(uuid4().hex, begin + number * DAY + 12 * HOUR, 1)])
            return len(outputs(run, topics.results)) == 2 * number

        wait_until(are_closed, WAIT_S, f"{number} days to close", 1.0)

    client.submit()
    send([one for one in whole_day if one["id"] not in ("e5", "e17")])  # and the check rejects e7
    close_days(1)
    wait_for(run, begin, end, usage=21, users=21)
    changed(run, run.file.read_text().replace("max = 100", "max = 1000").replace('"30 d"', '"400 d"'))
    client = sc.Client(run.file, directory=run.stack.directory)
    assert any("event ids are kept for 400 d" in line for plan in client.upgrade() for line in plan.changes)
    close_days(2)

    run.follow()
    send(whole_day)
    wait_for(run, begin, end, usage=523, users=523)
    corrections = outputs(run, topics.corrections)
    assert sum(one["count"] for one in corrections if one["aggregate"] == "usage") == 3
    assert all(one["lower_bound"] == {"distinct": ["user"]} for one in corrections if one["aggregate"] == "users")
    assert len(run.read(topics.rejects)) == 1

    run.follow()
    answer = client.explain("usage", key={"customer": "ada"}, since=to_rfc3339(begin), until=to_rfc3339(end))
    assert answer["verdict"] == "adds_up"
    accounts = Counter(record["account"] for record in answer["records"])
    assert accounts == {"result": 21, "correction": 3, "duplicate": 21, "rejected": 1}

    replay = json.loads(run.attempt("rejects replay", "--json").out)
    assert (replay["replayed"], replay["duplicates"], replay["warnings"]) == ([], 1, [])
    bounds = {"since": to_rfc3339(begin), "until": to_rfc3339(end), "timeout_s": WAIT_S}
    recounted = client.recount(**bounds, reason="to be sure", aggregate="usage")
    # The check has only come to accept more, so the row has no mark, and nothing differs.
    [compared] = recounted.to_dict()["aggregates"]
    assert (compared["compared"], recounted.adjustments) == (1, 0)

    # Neither a void event nor one that the second delivery brought counts in a third one.
    client.void(["e5"], reason="a test event")
    send([*whole_day, event("e24", end - 1, 1000)])
    wait_for(run, begin, end, usage=1522, users=1522)
    report = client.audit(timeout_s=WAIT_S)
    assert report.balanced, report.summary()
    assert report.rejected_by_reason == {"above_maximum": 1}
    assert not [note for note in report.notes if "count again" in note]

    lines = run.follow()
    assert any(line.get("voided") and line["windows_judged"] for line in lines)
    assert lines[-1]["difference_count"] == 0
