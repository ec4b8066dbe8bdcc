"""The proof of a journal: right histories raise no alarm, and each planted fault is found."""

from __future__ import annotations

import random
from collections.abc import Callable
from copy import copy as shallow
from dataclasses import replace
from functools import cache
from typing import Any

import pytest

from surecount.audit.books.report import Report
from surecount.audit.proofs.adjustments import sheets, window_count
from surecount.history.journal.entries import Origin
from tests.support.examples import few_cases, full_suite_only
from tests.support.journaled_job import MEASURES, JournaledJob, Sent, use
from tests.support.topics_in_memory import MINUTE, T0, dump, rfc3339

CORRECTIONS = ("corrections", 0)
ADDITIVE = {"sum": ["n"]}


def right(job: JournaledJob, seed: int = 0) -> Report:
    report = job.audit(seed)
    assert report.balanced, report.summary()
    return report


def backfilled() -> JournaledJob:
    """An event of 10 was counted. Its minute is sent again, beyond the horizon, with a missed event of 5."""
    job = JournaledJob(ingest=True)
    job.send(use("a", 0, 10), use("b", 1, 7, "bob"), use("c", 1, 8, "bob"), use("d", 9, 1), use("e", 9, 2))
    job.advance(8)
    job.send(use("a", 0, 10), use("missed", 0, 5))
    return job


def test_a_backfill_is_added_to_the_books() -> None:
    job = backfilled()
    job.recount()
    job.recount()
    report = right(job)
    assert report.verdict().splitlines() == [
        "books balance: 6 records in = 3 in results + 1 in corrections + 0 rejected + 0 duplicates + 2 in open windows",
        "journal: 2 recounts, 1 adjustment",
    ]
    books = report.to_dict()["books"][0]
    assert (books["adjusted"], books["sums"]["corrections"]["n"], books["sums"]["adjusted"]["price"]) == (1, 5, "5.25")


def test_a_pipeline_without_a_journal_has_the_report_of_before() -> None:
    job = backfilled()
    report = right(job)
    assert "journal" not in report.to_dict() and "voided" not in report.to_dict()["books"][0]
    assert job.readings == 2  # input and outputs, once


@full_suite_only
def test_recounts_and_voids_move_records_between_accounts() -> None:
    job = JournaledJob(ingest=False, least=2, most=50)
    job.send(use("filtered", 0, 1), use("small", 0, 3), use("rejected", 0, 60), use("large", 1, 40), use("x", 1, 9))
    job.advance(3)

    def accounts() -> tuple[int, ...]:
        [books] = right(job).books
        return books.records_in, books.results, books.corrections, books.filtered, books.rejected, books.voided

    assert accounts() == (5, 3, 0, 1, 1, 0)
    job.change(least=0, most=100)
    job.recount()
    assert accounts() == (5, 3, 2, 0, 0, 0)
    job.void("rejected", "x")
    assert accounts() == (5, 3, 0, 0, 0, 2)
    assert " + 2 voided + " in right(job).verdict()
    job.change(least=4, most=30)
    job.recount()
    assert accounts() == (5, 3, -3, 2, 2, 1)


@few_cases(1)
@pytest.mark.parametrize("ingest", [True, False])
@pytest.mark.parametrize("seed", range(4))
def test_right_histories_raise_no_alarm(seed: int, ingest: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    if seed % 2:
        monkeypatch.setattr(sheets, "KEPT", 7)
        monkeypatch.setattr(window_count, "LOOSE_ROWS", 0)
        monkeypatch.setattr(window_count, "MOST_ROWS", 3)
    chance, now = random.Random(seed), 1
    job = JournaledJob(ingest=ingest, measures=MEASURES if seed % 3 else ADDITIVE, least=2, most=8)

    def some() -> Any:
        name = chance.randrange(25)
        own = chance if chance.random() < 0.3 else random.Random(name)  # some copies disagree
        return use(f"e{name}", min(own.randrange(7), now + 1), own.randrange(10), own.choice(["ada", None]))

    for step in range(9):
        job.send(*(some() for _ in range(4)))
        job.advance(now := now + chance.randrange(2))
        match chance.choice(["recount", "recount", "void", "void", "upgrade", "close"]):
            case "recount":
                job.recount(first := chance.randrange(now), first + chance.randint(1, 4))
            case "void":
                job.void(*{chance.choice(job.sent).event["id"] for _ in range(2)})
            case "upgrade":
                job.change(least=chance.randrange(4), most=chance.randint(6, 9))
            case _:
                job.close(f"p{step}", 0, now)
    report = right(job, seed)
    [books] = report.books
    assert books.results + books.corrections + books.open == sum(one.measures is not None for one in job.sent)
    assert all("unsettled" in line for line in report.unproven())


def test_a_recount_completes_an_added_measure() -> None:
    job = JournaledJob(ingest=False, measures=ADDITIVE)
    job.send(use("a", 0, 1), use("b", 1, 2))
    job.advance(1)
    job.change(measures={**ADDITIVE, "max": ["n"]})
    job.advance(3)
    job.recount()
    assert right(job).journal.adjustments == 2  # type: ignore[union-attr]
    job.topics.messages[CORRECTIONS].clear()
    job.seal()
    summary = job.audit().summary()
    assert "outputs lack the max of n" in summary and "outputs are marked as partial" in summary


@pytest.mark.parametrize("ingest", [True, False])
def test_the_past_of_a_new_aggregate_is_added_to_its_records(ingest: bool) -> None:
    job = JournaledJob(ingest=ingest, measures=ADDITIVE, name="old")
    job.send(use("a", 0, 1), use("b", 1, 2))
    job.advance(3)
    job.change(name="usage")
    job.recount()
    old, new = right(job).books
    assert (old.records_in, old.corrections, new.records_in, new.corrections) == (2, 0, 2, 2)


def test_a_replayed_reject_of_the_aggregate_job_is_a_duplicate_for_a_recount() -> None:
    """The replay names the first position in the clean topic as its origin, and the recount counts the raw record."""
    job = JournaledJob(ingest=True, measures=ADDITIVE)
    job.advance(3)
    event, raw = use("a", 0, 5), {"surecount.pathway": b"main", "surecount.topic": b"in"}
    at = {"surecount.partition": b"0", "surecount.offset": b"0"}
    first = {**at, "surecount.topic": b"shop.clean"}
    why = {"surecount.reason": b"internal_error", "surecount.timestamp": b"%d" % event["ts"]}
    stamp: dict[str, Any] = {"timestamp": (1, event["ts"])}
    job.topics.put("in", dump(event), None, 0, **stamp)
    job.topics.put("shop.clean", dump(event), None, 0, headers=[*(raw | at).items()], **stamp)
    job.topics.put("rejects", dump(event), headers=[*(raw | first | why).items()])
    returned = raw | first | {"surecount.returned": b"0@0"}
    job.topics.put("shop.clean", dump(event), None, 0, headers=[*returned.items()], **stamp)
    job.operator.send([event])
    job.checkpoint()
    job.sent.append(Sent(Origin("main", "in", 0, 0), event, ADDITIVE, is_clean=True))
    right(job)
    job.recount()
    [books] = right(job).books
    assert (books.records_in, books.corrections, books.rejected, books.duplicates) == (2, 1, 0, 1)


def last(job: JournaledJob, change: Callable[[dict[str, Any]], object]) -> None:
    job.edit("corrections", len(job.topics.messages[CORRECTIONS]) - 1, change)


def sealed(change: Callable[[dict[str, Any]], object]) -> Callable[[JournaledJob], None]:
    """The command itself has written a wrong adjustment."""

    def plant(job: JournaledJob) -> None:
        last(job, change)
        job.seal()

    return plant


def total(kind: str, field: str, value: Any) -> Callable[[JournaledJob], None]:
    return sealed(lambda one: one["adjustment"]["total"][kind].update({field: value}))


def copy(job: JournaledJob, old: bytes = b"", new: bytes = b"") -> None:
    message = job.topics.messages[CORRECTIONS][-1]
    job.topics.put("corrections", (message.value() or b"").replace(old, new), message.key())


def omit(job: JournaledJob) -> None:
    job.topics.messages[CORRECTIONS].pop()
    job.seal()


def restate(**changed: Any) -> Callable[[JournaledJob], None]:
    def plant(job: JournaledJob) -> None:
        job.entries[-1] = replace(job.entries[-1], **changed)

    return plant


def both(one: dict[str, Any]) -> None:
    for members in (one, one["adjustment"]["total"]):
        members["sum"]["n"] += 1


Faults = dict[str, tuple[str, Callable[[JournaledJob], object]]]
OF_ANY_ENTRY: Faults = {
    "lost": ("adjustment_missing", lambda job: job.topics.messages[CORRECTIONS].pop()),
    "doubled": ("adjustment_unexpected", copy),
    "changed": ("adjustment_changed", lambda job: last(job, lambda one: one["sum"].update(n=99))),
    "forged": ("adjustment_unexpected", lambda job: copy(job, b'-1","reason', b'-7","reason')),
    "journal gone": ("adjustment_unexpected", lambda job: job.entries.clear()),
    "journal damaged": ("journal_damaged", lambda job: setattr(job, "is_damaged", True)),
    "journal hidden": ("journal_damaged", lambda job: setattr(job, "is_hidden", True)),
    "counts": ("adjustment_differs", restate(counts={"usage": 7})),
    "reason": ("adjustment_differs", restate(reason="other")),
    "as_of": ("adjustment_differs", sealed(lambda one: one["adjustment"]["as_of"].update(results=[0]))),
    "late_by_ms": ("malformed", sealed(lambda one: one.update(late_by_ms=5))),
    "max outside": ("malformed", sealed(lambda one: one.update(max={"n": 5}))),
    "type": ("malformed", sealed(lambda one: one["sum"].update(price=1.5))),
    "key": ("malformed", lambda job: job.topics.change(CORRECTIONS, 0, key=b"{}")),
    "total sum": ("adjustment_differs", total("sum", "n", 16)),
    "total float": ("adjustment_differs", total("sum", "weight", 1.5000001)),
    "total avg": ("adjustment_differs", total("avg", "n", {"sum": 15, "count": 3})),
}
OF_A_COUNT: dict[str, Callable[[JournaledJob], object]] = {
    "sum": sealed(both),
    "min": total("min", "price", "10.25"),
    "max": total("max", "n", 11),
    "latest": total("latest", "user", "x"),
    "latest_time": total("latest_time", "user", "2026-01-01T00:00:00Z"),
    "distinct": total("distinct", "user", 3),
    "no adjustment": omit,
}
COMMANDS: dict[str, Callable[[JournaledJob], None]] = {
    "recount": JournaledJob.recount,
    "void": lambda job: job.void("c"),
}


@cache
def after(command: str) -> JournaledJob:
    job = backfilled()
    COMMANDS[command](job)
    right(job)
    return job


@few_cases(2)
@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("name", [*OF_ANY_ENTRY, *OF_A_COUNT])
def test_each_planted_fault_is_found(name: str, command: str) -> None:
    kind, plant = OF_ANY_ENTRY.get(name) or (f"{command}_differs", OF_A_COUNT[name])
    job = shallow(after(command))
    job.entries, job.topics = [*job.entries], shallow(job.topics)
    job.topics.messages = {one: [*log] for one, log in job.topics.messages.items()}
    plant(job)
    report = job.audit()
    assert not report.balanced
    assert kind in {difference.kind for difference in report.differences}, report.summary()


def test_a_recount_that_misses_a_record_is_found_until_another_replaces_it() -> None:
    job = backfilled()
    job.recount(forgets=["missed"])
    report = job.audit()
    assert [(one.kind, one.entry, one.key) for one in report.differences] == [
        ("recount_differs", "recount-1", {"who": "ada"})
    ]
    assert not report.books[0].balanced
    assert (report.differences_in(T0, T0 + MINUTE), report.differences_in(T0 + MINUTE, T0 + 9 * MINUTE)) == (1, 0)
    job.recount()
    right(job)


def test_a_void_takes_only_void_records_and_all_of_them() -> None:
    job = backfilled()
    job.void("b", "c")
    restate(ids=(("b",),))(job)
    assert {one.kind for one in job.audit().differences} == {"void_differs"}
    job = backfilled()
    job.void("b")
    restate(ids=(("b",), ("c",)))(job)
    assert {one.kind for one in job.audit().differences} == {"void_counts"}


def test_a_copy_that_slips_past_a_void_is_a_difference_until_it_is_settled() -> None:
    job = backfilled()
    job.void("late")
    job.send(use("late", 7, 4), slips=True)
    [difference] = job.audit().differences
    assert difference.kind == "void_counts" and "void --settle" in difference.detail
    job.void()
    assert right(job).books[0].voided == 1


@full_suite_only
def test_an_unsettled_window_needs_its_mark_and_is_named_once_it_is_closed() -> None:
    job = backfilled()
    job.void("e", marks=False)
    assert "it changes the distinct of user, latest of user, max of n, but" in job.audit().summary()
    job = backfilled()
    job.void("e")
    assert not right(job).unproven()
    job.advance(10)
    report = right(job)
    assert "1 entry is unproven" in report.verdict() and "void --settle" in report.unproven()[0]
    assert report.unproven_in(T0 + 9 * MINUTE, T0 + 10 * MINUTE) and not report.unproven_in(T0, T0 + 9 * MINUTE)
    job.void()
    assert not right(job).unproven()


OF_THE_JOB: dict[str, Callable[[JournaledJob], object]] = {
    "wrong result": lambda job: job.edit("results", 0, lambda one: one.update(count=2)),
    "wrong max": lambda job: job.edit("results", 0, lambda one: one["max"].update(n=2)),
    "doubled result": lambda job: job.topics.put(
        "results", (m := job.topics.messages["results", 0][0]).value(), m.key()
    ),
    "lost last result": lambda job: job.topics.messages["results", 0].pop(),
}


@full_suite_only
@pytest.mark.parametrize("name", OF_THE_JOB)
def test_a_fault_that_a_recount_has_put_right_is_a_note_but_a_later_one_is_not(name: str) -> None:
    job = backfilled()
    OF_THE_JOB[name](job)
    assert name == "lost last result" or not job.audit().balanced
    job.recount()
    job.send(use("late", 0, 3), use("later", 1, 3, "bob"), slips=True)
    assert any(note.startswith("recount-1 has put right") for note in right(job).notes)
    job.topics.messages[CORRECTIONS].pop()
    assert [one.kind for one in job.audit().differences] == ["uneven"]


def test_a_replay_of_what_a_recount_has_taken_in_counts_twice() -> None:
    job = backfilled()
    job.recount()
    missed = job.sent[-1]
    headers = [(f"surecount.{name}", str(value).encode()) for name, value in missed.origin._asdict().items()]
    job.topics.put("shop.clean", dump(missed.event), headers=headers, timestamp=(1, missed.event["ts"]))
    job.operator.send([missed.event])
    job.checkpoint()
    assert "a replay of it counts as well" in job.audit().summary()


@pytest.mark.parametrize("cure", [JournaledJob.recount, lambda job: job.void("small")], ids=["recount", "void"])
def test_a_copy_of_an_event_that_a_recount_has_taken_in_counts_twice(cure: Callable[[JournaledJob], None]) -> None:
    """Ingest had filtered the event, so it does not know its id."""
    job = JournaledJob(ingest=True, measures=ADDITIVE, least=5)
    job.send(use("small", 0, 1), use("large", 0, 9))
    job.advance(1)
    job.change(least=0)
    job.recount()
    job.send(use("large", 0, 9), use("late", 0, 2))
    right(job)
    job.send(use("small", 0, 1))
    [difference] = job.audit().differences
    assert difference.kind == "recount_differs" and "a later copy counts too" in difference.detail
    assert (difference.aggregate, difference.key, difference.start) == ("usage", {"who": "ada"}, rfc3339(T0))
    cure(job)
    right(job)


def test_without_ingest_a_replayed_record_is_left_out_for_its_copy() -> None:
    job = JournaledJob(ingest=False, most=5)
    job.send(use("a", 0, 9))
    job.advance(2)
    job.change(most=10)
    original = job.sent.pop()
    job.recount()
    restate(replayed=(original.origin,))(job)
    assert "the raw topics have no copies" in job.audit().summary()
    job.sent.append(replace(original, event=use("filtered", 0, -1)))
    job.send(original.event)
    job.topics.change(("in", 1), 0, headers=[("surecount.replayed", b"0@0")])
    job.recount()
    restate(replayed=(original.origin,))(job)
    right(job)
    job.sent[0] = original
    job.recount()
    assert "a replay of it counts as well" in job.audit().summary()


OF_A_STATEMENT: dict[str, Callable[[JournaledJob], object]] = {
    "damaged": lambda job: job.statements.clear(),
    "lost row": lambda job: job.statements["may"].pop(),
    "doubled row": lambda job: job.statements["may"].append(job.statements["may"][0]),
    "other key": lambda job: job.statements["may"][0].update(key={"who": "eve"}),
    "sum": lambda job: job.statements["may"][0]["sum"].update(n=1),
    "max": lambda job: job.statements["may"][0]["max"].update(n=None),
    "late": lambda job: job.statements["may"][0].update(late=1),
}


@few_cases(1)
@pytest.mark.parametrize("name", OF_A_STATEMENT)
def test_a_statement_equals_the_outputs_at_its_positions(name: str) -> None:
    job = backfilled()
    job.close("may", 0, 5)
    job.recount()
    right(job)
    OF_A_STATEMENT[name](job)
    assert {one.kind for one in job.audit().differences} == {"period_differs"}


@few_cases(1)
@pytest.mark.parametrize("topics", [["in"], ["in", "shop.clean"], ["results"], ["corrections"], []])
def test_deleted_records_and_recovered_topics_make_an_entry_unproven(topics: list[str]) -> None:
    job = backfilled()
    job.recount()
    job.void("b")
    job.close("may", 0, 5)
    job.begins = {one: end for one, (_, end) in job.ranges().items() if one[0] in topics}
    job.topic_id = "first" if topics else "recovered"
    report = right(job)
    assert report.journal and "recount-1" in report.journal.unproven_entries
    assert any(line.startswith("unproven: recount-1") for line in report.unproven_in(T0, T0 + MINUTE))
