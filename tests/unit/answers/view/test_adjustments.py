"""Adjustments change a view exactly once, in whatever order it reads them, and ``audit --view`` agrees."""

from __future__ import annotations

import json
import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import pytest
from sqlalchemy import func, select, update

from surecount.answers.view import adjusting
from surecount.answers.view.adjusted import Adjusted, total_of
from surecount.answers.view.answers import Answers
from surecount.answers.view.queries import parse
from surecount.answers.view.records import UnreadableError, read
from surecount.answers.view.sheets import cells_of, columns_of
from surecount.answers.view.totals import measures_of as shown
from surecount.history.outputs.merging import Correction
from surecount.model.config import Pipeline
from tests.support.adjusted_view import CORRECTIONS, PARTITIONS, RESULTS, Life, Topics
from tests.support.examples import few_cases, full_suite_only
from tests.support.filled_view import get, served, shop
from tests.support.measured_view import Event, ask, encoded, event, events, measured, measures_of, output, stamp


def played(chance: random.Random, count: int = 110) -> tuple[Topics, dict[Any, Life]]:
    topics, windows = Topics(), dict[Any, list[Event]]()
    for one in events(chance, count, hours=3):
        windows.setdefault((stamp(one.start), one.customer, one.shard), []).append(one)
    lives = {at: Life() for at in sorted(windows)}
    for at, life in lives.items():
        life.play(chance, topics, windows[at], chance.randrange(PARTITIONS))
    return topics, {at: life for at, life in lives.items() if life.counted and life.is_shown}


def numbers(row: dict[str, Any]) -> dict[str, Any]:
    """The numbers of an answer's row, with averages as in results."""
    left_out = ("key", "start", "end", "avg_of", "not_merged")
    return {name: value for name, value in row.items() if name not in left_out} | {"avg": row["avg_of"]}


def check(pipeline: Pipeline, topics: Topics, lives: dict[Any, Life]) -> None:
    rows = {(row["start"], *row["key"].values()): numbers(row) for row in ask(pipeline)}
    assert rows == {at: life.expected() for at, life in lives.items()}
    over_all_keys = {row["start"]: numbers(row) for row in ask(pipeline, group_by=["window"])}
    assert over_all_keys.keys() == {start for start, *_ in lives}
    for start, row in over_all_keys.items():
        some = [life for at, life in lives.items() if at[0] == start]
        whole = Life([e for one in some for e in one.counted], [e for one in some for e in one.seen])
        whole.late = sum(one.late for one in some)
        whole.unsettled = {"max": ["n"]} if any("max" in one.unsettled for one in some) else {}
        assert row == whole.expected() | {"distinct": {"word": None}}
    report = topics.audit(pipeline)
    assert report.balanced, report.differences


@few_cases(1)
@pytest.mark.parametrize("seed", range(3))
def test_any_order_of_reading_gives_the_model(view: dict[str, str], seed: int, monkeypatch: Any) -> None:
    monkeypatch.setattr(adjusting, "_AT_ONCE", 5)
    chance, pipeline = random.Random(seed), measured(view)
    topics, lives = played(chance)
    with closing(topics.store(pipeline)) as store:
        first = [None, RESULTS, CORRECTIONS][seed % 3]  # a rebuild may read one topic before the other
        topics.read(store, {at: 1_000 if first else 5 for at in topics.records if first in (None, at[0])})
        for _ in range(8):
            topics.read(store, {at: chance.randrange(1, 9) for at in chance.sample([*topics.records], 2)})
        assert topics.audit(pipeline).balanced  # also halfway
        topics.read(store)
    check(pipeline, topics, lives)


def test_views_that_share_the_partitions_give_the_model(view: dict[str, str]) -> None:
    pipeline = measured(view)
    topics, lives = played(random.Random(11))

    def fill(at: tuple[str, int]) -> None:
        with closing(topics.store(pipeline)) as store:
            for _ in range(0, len(topics.records[at]), 8):
                topics.read(store, {at: 8})

    topics.store(pipeline).close()
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(fill, topics.records))
    check(pipeline, topics, lives)


def merged_outputs(outputs, horizon_ms):
    """Merge all outputs of one key and window. None if it is in no answer."""
    adjusted, corrections = Adjusted(), []
    for partition, offset, record in outputs:
        adjusted.add((partition, offset, record))
        if record.late_by_ms is not None:
            adjustment = record.adjustment.id if record.adjustment else None
            corrections.append(Correction(partition, offset, record.late_by_ms, adjustment, total_of(record)))
    return adjusted.merged(corrections, horizon_ms)


@few_cases(2)
@pytest.mark.parametrize("seed", range(10))
def test_outputs_are_merged_without_a_database_too(seed: int) -> None:
    chance, [aggregate] = random.Random(seed), measured({}).spec().aggregates
    topics, lives = played(chance)
    windows: dict[Any, list[Any]] = {}
    for (_, partition), values in topics.records.items():
        for offset, one in enumerate(map(read, values)):
            windows.setdefault((one.start, *one.key), []).append((partition, offset, one))
    merged = {at: merged_outputs(chance.sample(some, len(some)), 3_600_000) for at, some in windows.items()}
    rows = {at: {"count": t.count, "late": t.late, **shown(aggregate, t)} for at, t in merged.items() if t}
    assert {at: numbers(row) for at, row in rows.items()} == {at: life.expected() for at, life in lives.items()}


def test_an_adjustment_is_listed_and_booked_and_closes_no_window(view: dict[str, str]) -> None:
    pipeline, topics = measured(view), Topics()
    ten, five, later = event(n=10), event(n=5), event(hour=3, n=1)
    topics.write(output([ten]))
    topics.write(topics.recount([ten], [ten, five], reason="sent\0 <b>again</b>"))
    topics.write(topics.adjustment("void", later, [later], [], open=True))
    topics.write(topics.adjustment("void", ten, [ten], [], unsettled={"max": ["n"]}))
    with closing(topics.store(pipeline)) as store:
        topics.read(store)
    answers, query = Answers(pipeline), parse(pipeline, None)
    answer = answers.ask(query)
    [row] = answer.rows
    assert (row["count"], row["late"], row["sum"]["n"], row["min"]["n"], row["max"]["n"]) == (1, 0, 5, 5, 10)
    assert answer.as_of.watermark == row["end"] and "--settle" in answer.notes[0]
    columns = columns_of(query, answer.rows)
    assert dict(zip(columns, next(cells_of(answer.rows, columns)), strict=True))["unsettled"] == "max.n"
    with served(pipeline) as url:
        path = f"{url}/v1/{query.aggregate.name}"
        for question in ("?at_least=max.n=7", "?order=-max.n", "/csv?at_least=max.n=99&group_by=customer"):
            assert get(path + question).status_code == 409
        assert len(get(f"{path}?at_least=n=5&order=min.n").json()["rows"]) == 1
    listed = [(one["count"], *one["adjustment"].values()) for one in answers.corrections(query).rows]
    assert listed == [
        (-1, "void-2", "sent twice"),
        (-1, "void-3", "sent twice"),
        (1, "recount-1", "sent\0 <b>again</b>"),
    ]
    books = [(one["records"], one.get("adjusted"), one.get("voided")) for one in answers.books().rows]
    assert books == [(-1, -1, 2), (1, None, None)]


@full_suite_only
def test_a_recount_fills_added_measures_and_clears_marks(view: dict[str, str]) -> None:
    """The view still has the old pipeline file, and one key is null."""
    key = [{"field": "customer", "optional": True}, {"field": "shard", "type": "int"}]
    old, new, topics = shop(view, key=key, sum=["n"]), measured(view, key=key), Topics()
    some = [[event(customer, n=7, word="9.50")] for customer in ("ada", None)]
    before = {name: output(some[0])[name] for name in ("aggregate", "key", "start", "end", "count")}
    topics.write(before | {"sum": {"n": 7}, "partial": True})
    topics.write(output(some[1], partial=True, partial_measures={"max": ["n"]}))
    with closing(topics.store(old)) as store:
        for of_key in some:
            topics.read(store)
            assert ("partial" in ask(old, group_by=["window"])[0]) == (of_key is some[0])
            topics.write(topics.recount(of_key, of_key))
        topics.read(store)
    assert topics.audit(old).balanced
    topics.store(new).close()
    assert [numbers(row) for row in ask(new)] == [measures_of(of_key) | {"late": 0} for of_key in some]
    [whole] = ask(new, group_by=["window"])
    assert numbers(whole) == measures_of(some[0] + some[1]) | {"late": 0, "distinct": {"word": None}}


def test_the_void_of_an_earlier_event_leaves_added_sums_and_averages_alone(view: dict[str, str]) -> None:
    """The event was counted and voided before an upgrade, in a window that was open."""
    pipeline, topics, some = measured(view), Topics(), [event(n=10), event(n=5)]
    void = topics.adjustment("void", some[0], some[:1], [], open=True)
    topics.write({name: value for name, value in void.items() if name != "avg"} | {"sum": {}})
    topics.write(output(some))
    with closing(topics.store(pipeline)) as store:
        topics.read(store)
    assert [numbers(row) for row in ask(pipeline)] == [measures_of(some) | {"count": 1, "late": -1}]
    assert topics.audit(pipeline).balanced


def test_a_distinct_count_stays_settled_after_a_correction_beyond_the_horizon(view: dict[str, str]) -> None:
    pipeline, topics, one = measured(view), Topics(), event(word="a")
    topics.write(topics.recount([], [one]))
    beyond_ms = pipeline.source.horizon + 1
    topics.write(output([event()], [one], late_by_ms=beyond_ms))
    topics.write(output([one], [one], late_by_ms=beyond_ms, lower_bound={"distinct": ["word"]}))
    with closing(topics.store(pipeline)) as store:
        topics.read(store)
    [row] = ask(pipeline)
    assert (row["count"], row["distinct"], "lower_bound" in row, "unsettled" in row) == (3, {"word": 1}, True, False)
    assert topics.audit(pipeline).balanced


def test_deleted_windows_lose_their_adjustments_and_get_no_more(view: dict[str, str]) -> None:
    pipeline, topics, old, new = measured(view), Topics(), event(n=1), event(hour=2, n=2)
    topics.write(topics.recount([], [old]))
    topics.write(topics.recount([], [new]))
    with closing(topics.store(pipeline)) as store:
        topics.read(store)
        store.expire({"per_customer": stamp(new.start)})
        topics.write(topics.recount([old], [old, old]))
        topics.read(store)
        with store._database.begin(store._connection):
            tables = (*store.tables.of(*store.entries.values()), store.tables.adjusted)
            assert [store._connection.scalar(select(func.count()).select_from(one)) for one in tables] == [1] * 4


@full_suite_only
def test_the_audit_finds_faults_in_adjusted_sums(tmp_path: Any) -> None:
    """An aggregate with only sums is otherwise compared by digests."""
    pipeline, topics = shop({"store": f"sqlite:///{tmp_path}/shop.db"}, sum=["n"]), Topics()
    base = {name: output([event()])[name] for name in ("aggregate", "key", "start", "end")}
    topics.write(base | {"count": 1, "sum": {"n": 10}})
    about = {"id": "recount-1", "reason": "why", "total": {"count": 2, "sum": {"n": 15}}, "as_of": topics.ends()}
    topics.write(base | {"count": 1, "sum": {"n": 5}, "late_by_ms": 0, "adjustment": about})
    with closing(topics.store(pipeline)) as store:
        topics.read(store)
        windows, all_keys, corrections = store.tables.of(*store.entries.values())
        for column, wrong, right in [
            (windows.c.n, 20, 15), (all_keys.c.late, 0, 1), (corrections.c.reason, "other", "why"),
            (corrections.c.adjustment, None, "recount-1"),
        ]:  # fmt: skip
            for value in (wrong, right):
                with store._database.begin(store._connection):
                    store._connection.execute(update(column.table).values({column.name: value}))
                assert topics.audit(pipeline).difference_count == (value == wrong)


@pytest.mark.parametrize(
    "changed",
    [
        {"adjustment": None}, {"adjustment": "void-1"}, {"adjustment": {"id": "void", "reason": ""}},
        {"adjustment": {"id": "void-1", "reason": 1}}, {"adjustment": {"id": "void-1", "reason": "\ud800"}},
        {"adjustment": {"id": "void-1", "reason": "", "total": {"count": 1, "sum": {}}}},
        {"adjustment": {"id": "void-1", "reason": "", "unsettled": {"median": ["n"]}}},
        {"avg": {"n": {"sum": 1, "count": "1"}}}, {"count": -(1 << 60)}, {"late_by_ms": None},
    ],
)  # fmt: skip
def test_a_malformed_adjustment_is_unreadable(changed: dict[str, Any]) -> None:
    [value] = encoded(Topics().adjustment("void", event(), [event(n=1)], []))
    assert read(value).count == -1
    with pytest.raises(UnreadableError):
        read(json.dumps(json.loads(value) | changed).encode())


def test_a_late_record_does_not_make_a_recounted_window_partial_again(view: dict[str, str]) -> None:
    pipeline, topics = measured(view), Topics()
    first, marks = [event("ada", n=7, word="a")], {"partial": True, "partial_measures": {"max": ["n"]}}
    topics.write(output(first, **marks))
    topics.write(topics.recount(first, first))
    topics.write(output([event("ada", n=9, word="b")], late_by_ms=5) | marks)
    with closing(topics.store(pipeline)) as store:
        topics.read(store)

    [row] = ask(pipeline)
    assert (row["count"], row["max"]["n"], row.get("partial")) == (2, 9, None)
    assert topics.audit(pipeline).balanced
