"""An item: how the total of one key and window has changed since a reader was last told. Pure."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, NamedTuple

from surecount.answers.view.period_tables import key_of
from surecount.answers.view.stored_totals import At
from surecount.history.outputs.measures import KINDS
from surecount.history.outputs.totals import Total

_to_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


@dataclass(frozen=True)
class OutboxItem:
    """How the total of one key and window has changed. Its values are those of JSON, so a decimal is a string.

    - ``id``: at most 100 characters, unique among all pipelines and readers. It always has the same content.
    - ``key``, ``start``, ``end``: as in the rows of :meth:`Client.query`.
    - ``count``, ``sum``: the differences, which may be negative.
    - ``before``, ``after``: the totals, with ``count``, ``sum`` and the other measures, as in a statement.
    - ``period``: the closed period that had this window when the item was made.
    - ``taken_at``, ``batch``: when its batch was made, and the id for ``surecount outbox ack``.
    """

    id: str
    key: dict[str, Any]
    start: str
    end: str
    count: int
    sum: dict[str, Any]
    before: dict[str, Any]
    after: dict[str, Any]
    period: str | None
    taken_at: str
    batch: str

    def to_dict(self) -> dict[str, Any]:
        """The object that ``surecount outbox take --json`` prints."""
        return dict(vars(self))


class Step(NamedTuple):
    """The totals of a key and window, spelled as in an item. It ``is_first`` if the reader has no item for them."""

    at: At
    before: dict[str, Any]
    after: dict[str, Any]
    is_first: bool


def step_of(at: At, last: OutboxItem | None, total: Total, empty: dict[str, Any]) -> Step | None:
    """The step from a reader's ``last`` item to a total, unless no number differs. ``empty`` is a total of nothing."""
    before = empty if last is None else last.after | {"sum": empty["sum"] | last.after["sum"]}
    if total.count <= 0:
        after = empty | {"sum": dict.fromkeys(before["sum"], 0) | empty["sum"]}
        return Step(at, before, after, is_first=False) if before["count"] else None
    after = total.members()
    # A row lacks a sum that an upgrade has added or removed during its window. That takes no usage back.
    after["sum"] = before["sum"] | after["sum"]
    if all(before.get(name) == after.get(name) for name in ("count", "remainder", *KINDS)):
        return None
    return Step(at, before, after, is_first=last is None)


def differences_of(step: Step) -> tuple[int, dict[str, Any]]:
    """The count and the sums of ``after``, less those of ``before``."""
    difference = sums_of(step.after).minus(sums_of(step.before))
    return difference.count, difference.differences()["sum"]


def sums_of(members: dict[str, Any]) -> Total:
    """Read the count and the exact sums of a total, without its other measures."""
    total = Total.of({name: members[name] for name in ("count", "sum", "remainder") if name in members})
    return Total(total.count, 0, total.sums)


def at_of(key: dict[str, Any], start: str, end: str) -> At:
    """A key and window as the view's tables hold them."""
    return tuple(key_of(key).values()), start, end


def place_of(item: OutboxItem) -> tuple[int, int]:
    """When its batch was made, and its number there. This orders the items of a reader."""
    batch_ms, _, number = item.id.split("-")
    return int(batch_ms), int(number)


def written(item: OutboxItem) -> str:
    """An item as one line of JSON. Python's own module takes integers of any size."""
    return _to_json(vars(item))


def read(text: str | bytes) -> OutboxItem:
    """Undo :func:`written`."""
    return OutboxItem(**json.loads(text))
