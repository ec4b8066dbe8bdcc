"""``source.transform`` in real jobs: orders with items behind ingest, and the example with a lookup."""

from __future__ import annotations

import json
import shutil
from collections import Counter
from pathlib import Path

from tests.support import orders_transform as orders
from tests.support.commands import run_command
from tests.support.pipelines import results

ROOT = Path(__file__).resolve().parents[2]
ORDERS = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts" }
event_id = "id"
where = [{ field = "shelf", not_one_of = ["low"] }]
transform = "NAME_orders:items"
fields = [{ field = "items", each = ["sku", { field = "price", type = "decimal", scale = 2 }] }]

[[aggregate]]
name = "top"
key = ["customer", "shelf"]
sum = [{ field = "price", type = "decimal", scale = 2 }]
window = "1 min"
"""


def test_orders_count_once_with_all_their_items_and_bad_ones_are_rejected_alone(make, tmp_path):
    run = make(ORDERS)
    shutil.copy(orders.__file__, run.file.with_name(f"{run.pipeline.name}_orders.py"))
    values = [*orders.orders(1, 3_000)]
    (tmp_path / "orders.jsonl").write_bytes(b"".join(value + b"\n" for value in [*values, *values[:500]]))
    options = (str(run.file), "--dir", str(run.stack.directory), "--bounded")
    run_command(tmp_path, "send", str(run.file), "orders.jsonl", "--format", "lines")
    run_command(tmp_path, "submit", *options)

    report = json.loads(run_command(tmp_path, "audit", *options, "--json"))

    verdicts = [orders.model("items", value) for value in values]
    counts, cents = Counter(), Counter()
    for name, _, key, price in (event for events in verdicts if not isinstance(events, str) for event in events):
        if name == "top":
            counts[key[0]] += 1
            cents[key[0]] += price
    for result in results(run):
        counts[result["key"]["customer"]] -= result["count"]
        cents[result["key"]["customer"]] -= int(result["sum"]["price"].replace(".", ""))
    assert counts == cents == Counter(ada=0, bob=0)
    assert (report["balanced"], report["notes"]) == (True, [])
    assert report["books"][0]["more_events"] > 1_000
    assert report["ingest"]["duplicates"] > 100
    failed = [
        headers["surecount.detail"]
        for message in run.read(run.pipeline.topics.rejects)
        if (headers := dict(message.headers()))["surecount.reason"] == b"transform_failed"
    ]
    assert failed == [b"ValueError: no such article"] * [*verdicts, *verdicts[:500]].count("transform_failed")


def test_the_ad_example_counts_views_by_campaign(tmp_path):
    folder = shutil.copytree(ROOT / "examples/ads", tmp_path / "ads")
    assert len((folder / "ads.py").read_text().splitlines()) < 40

    text = run_command(folder, "run", "ads.py", "events.jsonl", "--json")

    output, _ = json.JSONDecoder().raw_decode(text)
    counts = [(row["start"][17:19], row["key"]["campaign_id"], row["count"]) for row in output["results"]["views"]]
    assert sorted(counts) == [("00", "boots", 2), ("00", "coats", 1), ("10", "boots", 1), ("10", "coats", 1)]
    assert (output["audit"]["balanced"], output["audit"]["rejected_by_reason"]) == (True, {"null_field": 1})
