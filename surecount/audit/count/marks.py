"""Check the marks of outputs, and their lateness, against the versions that may have written them."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from confluent_kafka import Message

from surecount.audit.count.output_columns import OutputGroup
from surecount.audit.measures import Marks, measures_of
from surecount.audit.measures.sums import exactly
from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.records.wide_ints import Mask
from surecount.audit.subtotals.subtotal import Rows
from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS, appended_at
from surecount.history.versions import ConfigVersion
from surecount.model.spec import FOREVER, NEVER


class MarkRules:
    """The rules for the outputs of one job. Aggregates are known by their indexes in ``plans``."""

    def __init__(self, versions: Sequence[ConfigVersion], plans: Plans, *, has_ledger: bool) -> None:
        self._plans, self._has_ledger = plans, has_ledger
        self._measures = list(map(measures_of, plans.all))
        self._kept_ms = [np.array([version.sets_kept_ms(plan.window) for version in versions]) for plan in plans.all]
        """For each aggregate, a row for each version: the least and the most time for which it has kept sets."""
        starts = [version.started_ms for version in versions[1:]]
        self._from = np.array([[NEVER], *([NEVER if ms is None else ms - MAX_CLOCK_SKEW_MS] for ms in starts)])
        self._exact_from = versions[-1].exact_from_ms
        self._is_mixed = versions[-1].has_mixed_rules
        self._until = np.array([*([FOREVER if ms is None else ms + MAX_CLOCK_SKEW_MS] for ms in starts), [FOREVER]])

    def check(self, written: OutputGroup, messages: Sequence[Message], wrong: dict[int, str]) -> Rows:
        """Note in ``wrong`` what is wrong with single outputs. Returns their rows, with what the marks say."""
        index, rows, measures = written.aggregate, written.rows, self._measures[written.aggregate]
        if self._exact_from is not None and any(measure.has_remainder for measure in measures):
            is_exact = self._are_exact(written, messages, self._exact_from)
            rows = rows._replace(measures=[exactly(columns, is_exact) for columns in rows.measures])

        has_marks = written.lower_bounds or written.partial_measures or written.is_partial.any()
        if not (has_marks or self._plans.all[index].added or any(measure.needs_sets for measure in measures)):
            return rows

        def note(chosen: Mask, detail: str) -> None:
            wrong.update(dict.fromkeys(written.numbers[chosen].tolist(), detail))

        if self._has_ledger and not self._is_mixed and len(self._plans.versions_of(index)) == len(self._from):
            note(written.is_partial, "it is marked as partial, but no upgrade has changed its aggregate")
        writers = self._writers(written, messages)
        least_ms, most_ms = np.hsplit(self._kept_ms[index], 2)
        is_within = written.late_by <= np.where(writers, least_ms, FOREVER).min(axis=0)
        is_beyond = written.late_by > np.where(writers, most_ms, NEVER).max(axis=0)
        columns, unmarked = [*rows.measures], np.zeros(len(rows.starts), bool)
        first_added = len(measures) - len(self._plans.all[index].added)
        for at, measure in enumerate(measures):
            if at not in written.measures:
                may_lack = writers[self._plans.versions_without(index, at)].any(axis=0)
                note(~may_lack | unmarked, f"it lacks its {measure}, but was written after the upgrade that added it")
                continue
            is_named = written.partial_measures.get(at, unmarked)
            if self._has_ledger and at < first_added and not self._plans.has_namesake(index):
                note(is_named, f"its {measure} is marked as partial, but no upgrade has added it")
            is_bound = written.lower_bounds.get(at, unmarked)
            marks = Marks(rows.counts, is_bound, is_named | written.is_partial, is_within, is_beyond)
            for chosen, detail in measure.wrong_marks(columns[at], marks):
                note(chosen, detail)
            columns[at] = measure.marked(columns[at], marks)
        return rows._replace(measures=columns)

    def have_true_lateness(self, written: OutputGroup) -> Mask:
        """Whether each output says how late it was. One whose set is dropped may claim to be just too late for it."""
        return ~np.isin(written.late_by - 1, self._kept_ms[written.aggregate])

    def _are_exact(self, written: OutputGroup, messages: Sequence[Message], since_ms: int) -> Mask:
        """Whether each output is certainly of a release that writes remainders."""
        if since_ms == 0:
            return np.ones(len(written.numbers), bool)
        at = np.array([appended_at(messages[number]) for number in written.numbers.tolist()], np.int64)
        are_exact: Mask = (since_ms + MAX_CLOCK_SKEW_MS <= at) & (at != FOREVER)
        return are_exact

    def _writers(self, written: OutputGroup, messages: Sequence[Message]) -> Mask:
        """A row for each version: whether it may have written each output, by the time of its append.

        There is a single column if that does not matter.
        """
        has_all = len(written.measures) == len(self._measures[written.aggregate])
        kept_ms = self._kept_ms[written.aggregate]
        if has_all and (kept_ms == kept_ms[0]).all():
            return np.ones((len(kept_ms), 1), bool)
        at = np.array([appended_at(messages[number]) for number in written.numbers.tolist()], np.int64)
        writers: Mask = (at == FOREVER) | ((self._from <= at) & (at <= self._until))
        return writers
