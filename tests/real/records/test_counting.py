"""The job of a recount reads exactly its ranges, is run again after a failure, and leaves no trace in Kafka."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients
from surecount.cluster.kafka.admin import Admin
from surecount.errors import SurecountError
from surecount.history.journal.entries import Cut, Origin, Span
from surecount.operate.amend import bounded_job
from surecount.operate.amend.counting import Counted, Request, Tally, count
from tests.support.pipelines import PIPELINE, Running, changed

pytestmark = pytest.mark.release

T0 = 1_700_000_000_000
DIES_ONCE = """
import os

def transform(records):
    if os.path.exists({armed!r}):
        os.remove({armed!r})
        os.kill(os.getpid(), 9)
    return records
"""


def send(run: Running, topic: str, partition: int, events: Iterable[tuple[Any, ...]]) -> None:
    """Send id, amount and optionally headers in one transaction, whose marker takes an offset."""
    producer = Producer(clients.properties(run.pipeline.kafka) | {"transactional.id": f"test.{run.pipeline.name}"})
    producer.init_transactions()
    producer.begin_transaction()
    for event_id, amount, *headers in events:
        value = json.dumps({"id": event_id, "ts": T0, "customer": "ada", "amount": amount})
        producer.produce(f"{run.pipeline.name}.{topic}", value, partition=partition, headers=headers)
    producer.commit_transaction()


def clean(run: Running, event_id: str, amount: int, partition: int, offset: int) -> tuple[Any, ...]:
    origin = {"pathway": "main", "topic": f"{run.pipeline.name}.in", "partition": partition, "offset": offset}
    return event_id, amount, *((f"surecount.{name}", str(part)) for name, part in origin.items())


def counted(run: Running, request: Request, **options: Any) -> Counted:
    return count(run.pipeline, run.file, run.flink, run.stack.flink_env(), request, **options)


def totals(found: Counted) -> list[tuple[int, int]]:
    return [(result["count"], result["sum"]["amount"]) for result in (json.loads(v) for _, v in found.results())]


def test_the_copy_that_has_counted_keeps_counting_also_after_a_kill(
    make: Callable[..., Running], tmp_path: Path
) -> None:
    more = 'event_id = ["id"]\ndeduplicate = "ingest"\ntransform = "NAME_dies:transform"\nfields = ["customer"]'
    run = make(PIPELINE.replace("[source]", f"[source]\n{more}"))
    raw, of_clean, armed = f"{run.pipeline.name}.in", run.pipeline.topics.clean, tmp_path / "armed"
    (tmp_path / f"{run.pipeline.name}_dies.py").write_text(DIES_ONCE.format(armed=str(armed)))
    armed.touch()
    send(run, "in", 0, [("before", 1), ("a", 20), ("b", 300), ("void", 1), ("bad", "x"), ("after", 1)])
    send(run, "in", 1, [("a", 40), *((f"many{n % 500}", 0) for n in range(1_000))])
    send(
        run, "clean", 0, [clean(run, "a", 40, 1, 0), clean(run, "tail", 5_000, 1, 2_000), clean(run, "c", 1, 1, 2_001)]
    )
    cut = Cut({of_clean: [2]}, {}, 0, raw={raw: [5, 1_002]}, clean={of_clean: [1]})
    notes: list[str] = []

    request = Request((Span("a", T0, T0 + 1),), {raw: [1]}, cut, void_ids=[("void",)])
    found = counted(run, request, parallelism=2, on_note=notes.append)

    assert totals(found) == [(503, 5_340)]
    assert found.tally == Tally(1_006, 1, 0, 1, 0, 501, 503, differing=1, reasons={"mistyped_field": 1})
    assert "is run again" in notes[0]
    assert "1 event differ" in notes[-1]
    assert not [group for group in Admin(run.pipeline.kafka).groups() if f".{run.pipeline.name}." in group]


def test_two_jobs_at_once_keep_their_totals_apart(make: Callable[..., Running]) -> None:
    run = make(PIPELINE.replace('window = "5 s"', 'window = "1 day"\nzone = "Asia/Tokyo"'))
    run = changed(run, re.sub("topics = .*", f'topic_pattern = "{run.pipeline.name}[.]in"', run.file.read_text()))
    raw, day = f"{run.pipeline.name}.in", int(datetime.fromisoformat("2023-11-15T00:00+09:00").timestamp()) * 1000
    send(run, "in", 0, [("a", 1), ("a", 20), ("a", 300)])
    spans, void = (Span("a", day, day + 1),), [Origin("main", raw, 0, 1)]
    requests = [Request(spans, {}, Cut({raw: [end, 0]}, {}, 0), void_origins=void) for end in (2, 4)]

    with ThreadPoolExecutor() as pool:
        short, whole = pool.map(lambda request: counted(run, request), requests)

    assert (totals(short), totals(whole)) == ([(1, 1)], [(2, 301)])
    assert [key for key, _ in whole.results()] == [
        b'{"aggregate":"a","key":{"customer":"ada"},"start":"2023-11-14T15:00:00Z"}'
    ]
    jobs = [job.id for job in run.flink.jobs() if job.name == f"{run.pipeline.name}.recount"]
    assert [run.flink.checkpoints(job)["counts"]["total"] for job in jobs] == [0, 0]
    with pytest.raises(SurecountError, match="from offset 0 to 9, but Kafka now has 0 to 4"):
        counted(run, Request(spans, {}, Cut({raw: [9]}, {}, 0)))


def test_needless_stretches_are_not_read_and_copies_around_them_count_once(make):
    run = make(PIPELINE.replace("[source]", '[source]\nevent_id = "id"\ndeduplicate = "inline"'))
    raw = f"{run.pipeline.name}.in"
    send(run, "in", 0, [("a", 1), ("x", 7), ("b", 20), ("y", 7), ("a", 1)])
    send(run, "in", 1, [("z", 7), ("b", 20), ("c", 300)])
    needless = [{(raw, 0): (1, 2), (raw, 1): (0, 1)}, {(raw, 0): (3, 4)}]
    request = Request((Span("a", T0, T0 + 1),), {}, Cut({raw: [6, 4]}, {}, 0), needless=needless)

    found = counted(run, request, parallelism=2)

    assert totals(found) == [(3, 321)]
    assert found.tally == Tally(records=5, duplicates=2, counted=3)


def test_a_job_without_slots_is_cancelled(make: Callable[..., Running], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bounded_job, "_SLOT_S", 0)
    run = make(PIPELINE)
    send(run, "in", 0, [("a", 1)])
    request = Request((Span("a", T0, T0 + 1),), {}, Cut({f"{run.pipeline.name}.in": [1]}, {}, 0))

    with pytest.raises(SurecountError, match=r"needs 5 slots beside the running jobs"):
        counted(run, request, parallelism=5)

    wait_until(lambda: not run.flink.running(f"{run.pipeline.name}.recount"), 120, "the job to be cancelled")
