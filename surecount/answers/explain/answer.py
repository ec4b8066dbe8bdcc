"""Ask for the records behind a number, and describe them as one JSON object (docs/guides/corrections.md)."""

from __future__ import annotations

import json
import math
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from contextlib import nullcontext
from typing import Any, get_args

from surecount._util.wording import plural
from surecount.answers.explain.deadline import Deadline
from surecount.answers.explain.listed import IsListed, Listed, time_text
from surecount.answers.explain.proof import Proof
from surecount.answers.explain.search import size
from surecount.answers.explain.trail import Trail
from surecount.audit.records.plans import AggregatePlan, plan
from surecount.cluster.kafka.reader import DeletedError
from surecount.errors import SurecountError
from surecount.fates.records.events import Account, Question
from surecount.history.versions import Past
from surecount.model.config import Pipeline
from surecount.model.spec import Field

_BOOLEANS = {"true": True, "false": False}


class TooSlowError(SurecountError):
    """The search has taken longer than it may."""


def explain(
    pipeline: Pipeline,
    aggregate: str | None,
    *,
    key: Mapping[str, Any] | None = None,
    begin: int,
    end: int,
    history: Mapping[str, Past] | None = None,
    limit: int | None = 100,
    skipped: int = 0,
    is_listed: IsListed | None = None,
    streams: bool = False,
    everything: bool = False,
    timeout_s: float | None = None,
    on_progress: Callable[[int, int], object] | None = None,
) -> dict[str, Any]:
    """List the records of the windows that start from ``begin`` to before ``end``, in ms since 1970.

    - ``key``: some or all key fields, with values or with their texts
    - ``history``: what the run ledger knows, by job. Without it, all records are judged by ``pipeline``.
    - ``limit``: list so many records. The totals are of all.
    - ``skipped``: leave out so many records first. ``is_listed``: list only the records that it chooses.
    - ``streams``: ``records`` is a :class:`Listed`, and no list
    - ``everything``: read all offsets, and not only the likely ones
    - ``on_progress``: gets the offsets read so far, and those planned so far. It may raise to end the search.

    Raises SurecountError, and TooSlowError once it is clear that ``timeout_s`` seconds are too few.
    """
    deadline = Deadline(math.inf if timeout_s is None else timeout_s)

    def report(done: int, planned: int) -> None:
        if deadline.is_missed(done, planned):
            raise TooSlowError(f"no answer within {timeout_s:g} s", "ask for less, or run `surecount explain`")
        if on_progress is not None:
            on_progress(done, planned)

    if begin >= end:
        raise SurecountError("the range is empty", "choose a `from` before `to`")
    with Trail(pipeline, history=history, on_progress=report) as trail:
        asked = plan_of(pipeline, aggregate, history)
        values = key_of(asked, key or {})
        question = Question(asked.name, begin, end, {name: frozenset([value]) for name, value in values.items()})
        try:
            proof = trail.of_question(question, everything=everything)
        except DeletedError:  # retention has moved meanwhile
            proof = trail.of_question(question, everything=everything)
    has_ledger = any(one.is_recorded for past in (history or {}).values() for one in past.versions)
    with nullcontext() if streams else proof.table:  # a stream reads the table later, which is deleted with it
        return describe(
            pipeline,
            question,
            proof,
            limit=limit,
            skipped=skipped,
            is_listed=is_listed,
            streams=streams,
            has_ledger=has_ledger,
        )


def plan_of(pipeline: Pipeline, name: str | None, history: Mapping[str, Past] | None = None) -> AggregatePlan:
    """An aggregate of the file, or of an earlier run. Without a name, the only one. Raises SurecountError."""
    present = plan(pipeline.spec())
    hint = f"choose one of {', '.join(one.name for one in present)}"
    if name is None and len(present) > 1:
        raise SurecountError(f"{pipeline.name} has {plural(len(present), 'aggregates')}", hint)
    versions = (version for past in (history or {}).values() for version in reversed(past.versions))
    for one in (*present, *(earlier for version in versions for earlier in plan(version.pipeline.spec()))):
        if name in (None, one.name):
            return one
    raise SurecountError(f"{name!r} is no aggregate of {pipeline.name}", hint)


def key_of(asked: AggregatePlan, given: Mapping[str, Any]) -> dict[str, Any]:
    """The values of key fields, from values or texts. Raises SurecountError."""
    fields = {field.name: field for field in asked.keys}
    if unknown := next((name for name in given if name not in fields), None):
        hint = f"the key fields are {', '.join(fields)}" if fields else "it has no key, so ask without one"
        raise SurecountError(f"{unknown!r} is no key field of {asked.name}", hint)
    return {name: _key_value(fields[name], value) for name, value in given.items()}


def _key_value(field: Field, value: Any) -> Any:
    text = str(value).lower() if isinstance(value, bool) else str(value)
    if value is None or field.type == "string":
        return None if value is None else text
    try:
        return None if text == "null" else int(text) if field.type == "int" else _BOOLEANS[text]
    except (ValueError, KeyError):
        example = "7" if field.type == "int" else "true"
        raise SurecountError(
            f"key {field.name}={text}: {field.name} has the type {field.type}", f"write {field.name}={example}"
        ) from None


def describe(
    pipeline: Pipeline,
    question: Question,
    proof: Proof,
    *,
    limit: int | None = None,
    skipped: int = 0,
    is_listed: IsListed | None = None,
    streams: bool = False,
    has_ledger: bool = True,
) -> dict[str, Any]:
    """The JSON object of an answer."""
    found, plans = proof.balance, proof.plans or [plan_of(pipeline, question.aggregate)]
    names = [field.name for field in plans[-1].keys]
    records = Listed(pipeline, proof.table, skipped, limit, is_listed)
    accounts, read, total = records.accounts, size(proof.read), size(proof.bounds)
    return {
        "pipeline": pipeline.name,
        "aggregate": question.aggregate,
        "key": {name: next(iter(values)) for name, values in question.allowed.items()},
        "from": time_text(question.begin),
        "to": time_text(question.end),
        "verdict": proof.verdict,
        "summary": proof.why,
        # The distinct counts of several keys or windows cannot be added.
        "written": found.written.written(with_distinct=found.closed_groups <= 1),
        "listed": found.listed.written(with_distinct=found.closed_groups <= 1),
        "open": found.open.written(with_distinct=found.open_groups <= 1),
        "accounts": {account: accounts[account] for account in get_args(Account) if account in accounts},
        "records": records if streams else [*records],
        "more": records.more,
        "differences": [
            {"key": dict(zip(names, key, strict=False)), "start": time_text(start)}
            | {"figure": figure, "written": written, "listed": listed}
            for (key, start), figure, written, listed in found.differences
        ],
        "deleted": [
            {"topic": gap.topic, "partition": gap.partition, "before": gap.end}
            | ({"until": time_text(proof.deleted_until[gap.topic])} if gap.topic in proof.deleted_until else {})
            for gap in proof.deleted
        ],
        "periods": [*proof.periods],
        "unreadable": proof.unreadable,
        "read": {
            "offsets": read,
            "of": total,
            "everything": read == total,
            "ranges": [
                {"topic": topic, "partition": partition, "from": first, "to": after}
                for (topic, partition), ranges in sorted(proof.read.items())
                for first, after in ranges
            ],
        },
        "notes": [*proof.notes, *_notes(proof, accounts, has_ledger=has_ledger)],
    }


def _notes(proof: Proof, accounts: Counter[Any], *, has_ledger: bool) -> Iterable[str]:
    found = proof.balance
    if proof.verdict == "differs" and not has_ledger:
        yield "the run ledger is not known, so all records are judged by the present file: an upgrade may be the cause"
    if found.open_groups and found.closed_groups:
        yield "some windows are open; their records are in no total yet"
    if accounts["counted"] and not found.differences:
        yield (
            f"of {plural(accounts['counted'], 'counted records')}, "
            "it cannot be told if they are in a result or a correction"
        )
    if unchecked := sorted(found.unchecked):
        yield f"marked as incomplete, and not compared: {', '.join(f'{kind} of {name}' for kind, name in unchecked)}"
    if proof.unreadable:
        yield (
            f"rejects among the offsets read whose key or event time cannot be read: {proof.unreadable:,}; "
            "`surecount rejects list` shows them"
        )


def to_json(answer: Mapping[str, Any]) -> bytes:
    """An answer as JSON. Its integers may have more than 64 bits."""
    return json.dumps(answer, separators=(",", ":")).encode()
