"""`start` refuses snapshots that would lose or double results. If it is forced to use them, results are wrong."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable
from decimal import Decimal
from typing import Any

import pytest

from surecount._util import clock
from surecount._util.waiting import wait_until
from surecount.cluster.kafka import topics
from surecount.errors import SurecountError
from surecount.operate.lifecycle import restore
from tests.support.pipelines import changed, life_of, results, send, wait_for_checkpoint

PIPELINE = """
[source]
topics = ["NAME.in", "NAME.more"]
event_time = { field = "ts", unit = "ms" }
idle_after = "10 min"

[[aggregate]]
name = "same"
key = ["customer"]
window = "1 min"

[[aggregate]]
name = "other_sum"
key = ["customer"]
sum = ["amount"]
window = "1 min"

[[aggregate]]
name = "other_key"
key = ["customer"]
window = "1 min"

[[aggregate]]
name = "gone"
key = ["customer"]
window = "1 min"

[checkpoint]
interval = "1 s"
"""
INCOMPATIBLE_CHANGES = (
    (', "NAME.more"', ""),
    ("[checkpoint]", '[topics]\nresults = "NAME.elsewhere"\n\n[state]\nbuckets = 8\n\n[checkpoint]'),
    ('sum = ["amount"]', 'sum = [{ field = "amount", type = "decimal", scale = 2 }]'),
    ('"other_key"\nkey = ["customer"]', '"other_key"\nkey = ["country"]'),
)
"""Replacements in the pipeline file that do not fit existing state."""


def apply_changes(text: str, changes: Iterable[tuple[str, str]], name: str) -> str:
    """Replace parts of the file of the pipeline ``name``."""
    for old, new in changes:
        text = text.replace(old.replace("NAME", name), new.replace("NAME", name))
    return text


def test_state_that_does_not_fit_the_pipeline_file_is_refused(simulate, monkeypatch):
    run = simulate(PIPELINE)
    text, name = run.file.read_text(), run.pipeline.name
    now = clock.now_ms() // 60_000 * 60_000
    life_of(run).start([run.job])
    send(run, 10, now, keys=5)
    send(run, 10, now, keys=5, topic="more")
    wait_for_checkpoint(run, 10)
    wait_for_checkpoint(run, 10, topic="more")
    life_of(run).stop([run.job])
    without = changed(run, text.replace('[[aggregate]]\nname = "gone"\nkey = ["customer"]\nwindow = "1 min"\n', ""))
    life_of(without).start([without.job])
    send(run, 10, now, keys=5)
    wait_for_checkpoint(run, 20)
    life_of(without).stop([without.job])
    send(run, 10, now, keys=5)
    send(run, 10, now, keys=5, topic="more")
    run = changed(run, apply_changes(text, INCOMPATIBLE_CHANGES, name))
    with pytest.raises(SurecountError) as refused:
        life_of(run).start([run.job])
    for message in (
        f"{name}.more-0 has records from offset 10 on that the job has not read",
        f"its results are in {name}.results, but topics.results is {name}.elsewhere",
        "its state has 16 buckets",
        "aggregate 'other_sum' had sum",
        "aggregate 'other_key' had key",
        "aggregate 'gone' existed in run 1 and was removed later",
    ):
        assert message in refused.value.message

    # Without surecount's check, Flink continues from this state without an error. Only a removed topic is an exception.
    monkeypatch.setattr(restore, "refusals_of_restore", lambda *_, **__: [])
    run = changed(run, apply_changes(text, INCOMPATIBLE_CHANGES[1:], name))
    topics.ensure_outputs(run.pipeline)
    life_of(run).start([run.job])
    wait_for_checkpoint(run, 30)
    wait_for_checkpoint(run, 20, topic="more")
    run.world.advance(600_000)
    for topic in ("in", "more"):
        send(run, 1, clock.now_ms(), topic=topic)
    wait_until(lambda: results(run), 60, "the results")
    assert run.cluster.settle()
    found: dict[str, list[dict[str, Any]]] = defaultdict(list)
    for result in results(run):
        found[result["aggregate"]].append(result)
    # The old results topic gets no more results.
    assert run.read(f"{name}.results") == []
    assert sum(result["count"] for result in found["same"]) == 30 + 20
    # Keys move to other buckets, but their state does not. So a window gets two results.
    assert max(Counter(result["key"]["customer"] for result in found["same"]).values()) == 2
    # Integer sums are read as hundredths.
    assert sum(Decimal(result["sum"]["amount"]) for result in found["other_sum"]) == Decimal("20.30")
    # Customers are read as countries.
    counts = {result["key"]["country"]: result["count"] for result in found["other_key"]}
    assert counts == {"x": 20} | dict.fromkeys(("c0", "c1", "c2", "c3", "c4"), 6)
    # Records that arrived while the aggregate was removed are missing, and nothing in the result shows it.
    assert sum(result["count"] for result in found["gone"]) == 20 + 20
