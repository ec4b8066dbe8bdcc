"""Tell from a record's envelope alone that it is filtered, by "Filter by header, key or topic" in fields.md."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from surecount.audit.records.conditions import failure
from surecount.audit.records.reasons import RejectedError
from surecount.audit.records.rules import MISSING, Envelope, Reader, first_present

if TYPE_CHECKING:
    from surecount.model.spec import Condition


class Exclusions:
    """The conditions of a pipeline's ``where`` lists that need no value."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._of_source = self._on_envelope(reader.spec.where)
        self._of_aggregates = [self._on_envelope(aggregate.where) for aggregate in reader.spec.aggregates]
        # An aggregate without such a condition may want any record.
        if not all(self._of_aggregates):
            self._of_aggregates = []
        self.are_possible = bool(self._of_source or self._of_aggregates) and not reader.spec.parses_first
        """Whether any record can be excluded."""

    def excludes(self, envelope: Envelope) -> bool:
        """Whether the source, or else each aggregate, has a condition that the envelope is known to fail."""
        if not self.are_possible or self._reader.is_unreadable(envelope):
            return False
        if self._fails_any(self._of_source, envelope):
            return True
        return bool(self._of_aggregates) and all(self._fails_any(where, envelope) for where in self._of_aggregates)

    def _on_envelope(self, conditions: Sequence[Condition]) -> list[Condition]:
        return [condition for condition in conditions if self._reader.slots[condition.field].parts is None]

    def _fails_any(self, conditions: Sequence[Condition], envelope: Envelope) -> bool:
        for condition in conditions:
            try:
                value = self._value(condition, envelope)
            except RejectedError:
                continue  # it decides nothing, but a later condition may
            if failure(condition, value):
                return True
        return False

    def _value(self, condition: Condition, envelope: Envelope) -> object:
        """The exact value of a condition's field; None if it is missing or null. Raises RejectedError."""
        slot = self._reader.slots[condition.field]
        of_aliases = (envelope.at(alias.place) for alias in slot.aliases)
        written = first_present(envelope.at(slot.place), of_aliases, slot.type)
        value = None if written is None or written is MISSING else slot.type.read(written)
        return slot.type.default if value is None else value
