"""Compare the events of each key and window with what was written, and complete their accounts. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import numpy as np

from surecount.answers.explain.accounts import Accounts
from surecount.answers.explain.lateness import UNTOLD, Lateness, lateness
from surecount.answers.explain.records import Event, Traced
from surecount.answers.explain.shelf import MAX_OFFSET, grouped
from surecount.answers.explain.totals import Totals
from surecount.answers.explain.written import Group, Written
from surecount.audit.records.plans import AggregatePlan
from surecount.cluster.kafka.partition import TopicPartition
from surecount.history.outputs.measures import Name


class Difference(NamedTuple):
    """A figure of a key and window that its records do not give."""

    group: Group
    figure: str
    written: Any
    listed: Any


@dataclass
class Balance:
    """``written`` and ``listed`` are the totals of closed keys and windows, ``open`` the events of the others.

    ``unchecked`` are measures that outputs mark as incomplete. ``lacks`` and ``exceeds`` say whether a key and window
    has fewer or more events than were written.
    """

    written: dict[Group, Totals] = field(default_factory=dict)
    listed: dict[Group, Totals] = field(default_factory=dict)
    open: list[Event] = field(default_factory=list)
    differences: list[Difference] = field(default_factory=list)
    unchecked: set[Name] = field(default_factory=set)
    lacks: bool = False
    exceeds: bool = False


def balance(
    accounts: Accounts,
    outputs: Mapping[Group, Written],
    plans: Sequence[AggregatePlan],
    closed_until: int,
    committed: Mapping[TopicPartition, int],
) -> Balance:
    """Compare. The outputs have the job's input before ``committed``, and may have the rest."""

    def is_committed(event: Event) -> bool:
        source = event.source
        return source is None or source.position[2] < committed.get(source.position[:2], 0)

    counting: dict[Group, list[Event]] = {group: [] for group in outputs}
    for record in accounts.records:
        for event in record.counted:
            counting.setdefault((event.key, event.start), []).append(event)
    found = Balance()
    for group, events in counting.items():
        written = outputs.get(group) or Written()
        if not written.is_closed and all(event.end > closed_until for event in events):
            found.open += [event.book("open", event.detail) for event in events]
            continue
        totals, listed = written.totals(plans), Totals(*plans).add_all(events)
        differences = [*totals.differences(listed)]
        if differences and len(certain := [*filter(is_committed, events)]) < len(events):
            fewer = Totals(*plans).add_all(certain)
            if fewer.count >= totals.count:
                for event in (event for event in events if not is_committed(event)):
                    event.book("pending", "the aggregate job has not committed it yet")
                listed, differences = fewer, [*totals.differences(fewer)]
        found.written[group], found.listed[group] = totals, listed
        found.differences += [Difference(group, *difference) for difference in differences]
        found.unchecked |= totals.inexact
        found.lacks |= listed.count < totals.count
        found.exceeds |= listed.count > totals.count
    return found


def tell_late(accounts: Accounts, outputs: Mapping[Group, Written], plans: Sequence[AggregatePlan]) -> None:
    """Move counted events to ``result`` or ``correction``, where the evidence tells."""
    by_job: dict[Group, list[Event]] = {}
    for event in accounts.by_job:
        if event.account != "pending":
            by_job.setdefault((event.key, event.start), []).append(event)
    told = {group: lateness(by_job[group], outputs[group], plans) for group in by_job.keys() & outputs.keys()}
    accounts.records = [part for record in accounts.records for part in _told(record, told)]


def _told(record: Traced, told: Mapping[Group, Lateness]) -> list[Traced]:
    """Book the counted events of a record. A bundle has at most one, and may fall into parts."""
    for at, event in enumerate(record.events):
        if event.account != "counted" or (bounds := told.get((event.key, event.start))) is None:
            continue
        of_job = event.twin or event
        assert of_job.source is not None
        topic, partition, offset = of_job.source.position
        punctual_end, late_begin = bounds.get((topic, partition), UNTOLD)
        if of_job.alike is None:
            _book(event, offset < punctual_end, offset >= late_begin)
            continue
        offsets = of_job.alike.of_records("position") & MAX_OFFSET
        parts = []
        for members in grouped(np.searchsorted([punctual_end, late_begin], offsets, "right")):
            parts.append(part := record.only(members))
            _book(part.events[at], offsets[members[0]] < punctual_end, offsets[members[0]] >= late_begin)
        return parts
    return [record]


def _book(event: Event, is_punctual: bool, is_late: bool) -> None:
    if is_late:
        event.book("correction", event.detail or "late")
    elif is_punctual:
        event.book("result", event.detail)
