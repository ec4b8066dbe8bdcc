"""What a pipeline counts and measures: the ``[[aggregate]]`` tables of its file."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from pydantic import Field, PrivateAttr

from surecount.model import spec as specs
from surecount.model.config.base import Model
from surecount.model.config.conditions import Condition
from surecount.model.config.fields import KeyField, SumField, ValueField, key_field, sum_field
from surecount.model.config.names import AggregateName, FieldPath, TopicName
from surecount.model.config.units import duration
from surecount.model.config.windows import Anchor, WindowLength, ZoneName, window_of
from surecount.model.measure_traits import TRAITS, MeasureKind

NO_RULES = ("close", "keep", "publish")
"""The settings of an aggregate that no job reads. They are never stored, so a change needs no deploy."""
_NUMBERS = ("int", "decimal", "float")


class Aggregate(Model):
    """Count records and measure fields, per key and tumbling window."""

    dumped_if_set = ("where", *specs.MEASURE_KINDS[1:], "zone", "anchor", "running", *NO_RULES)

    name: AggregateName
    """Name of the aggregate in results. State is kept under it, so a renamed aggregate starts from nothing."""
    where: list[Condition] = Field(default_factory=list)
    """Conditions that a record must meet to count here. Others are filtered, and need not have its fields."""
    key: list[FieldPath | KeyField]
    """Fields to group by. A string names a field that holds text. `[]` gives one total for each window."""
    sum: list[FieldPath | SumField] = Field(default_factory=list)
    """Fields to sum. A string names a field that holds integers. Records are always counted."""
    min: list[FieldPath | SumField] = Field(default_factory=list)
    """Fields whose least value is wanted. A string names a field as it is declared elsewhere, or else integers."""
    max: list[FieldPath | SumField] = Field(default_factory=list)
    """Fields whose greatest value is wanted, named as for `min`."""
    avg: list[FieldPath | SumField] = Field(default_factory=list)
    """Fields whose mean is wanted, named as for `min`. Results have their exact sum and the number of values."""
    latest: list[FieldPath | ValueField] = Field(default_factory=list)
    """Fields whose value with the greatest event time is wanted, named as for `min`."""
    distinct: list[FieldPath | ValueField] = Field(default_factory=list)
    """Fields whose different values are counted. A string names a field as it is declared elsewhere, or else text."""
    window: WindowLength
    """Length of the tumbling windows: `"1 min"`, or by the calendar `"1 day"`, `"1 week"`, `"1 month"`, `"1 quarter"`,
    `"1 year"` and multiples. Longer windows keep more keys in state."""
    zone: ZoneName | None = None
    """The time zone whose calendar and clock the windows follow, such as `Europe/Berlin`. Without it, UTC."""
    anchor: Anchor | None = None
    """A local time at which a window starts, such as `2026-01-15T00:00`. A month without that day takes its last."""
    running: duration("100 ms", "1 d") | None = None  # type: ignore[valid-type]
    """How often the changed totals of open windows are written to `topics.running`. Without it, they are not."""
    close: bool = True
    """If false, periods leave it out, unless `--aggregate` names it. It is no rule, so it needs no deploy."""
    keep: duration("1 min", "36500 d") | None = None  # type: ignore[valid-type]
    """How long the view keeps its windows, in event time. Without it, `view.keep` holds."""
    publish: TopicName | None = None
    """The compacted topic to which the view writes each total whenever it changes."""

    # Not a setting: the run ledger keeps them.
    _rules: tuple[specs.ZoneRules, ...] = PrivateAttr(())

    @property
    def windows(self) -> specs.Window:
        """Its windows, as the engine's plain value."""
        return window_of(self.window, self.zone, self.anchor, self._rules)

    def with_rules(self, rules: tuple[specs.ZoneRules, ...]) -> Aggregate:
        """A copy whose zone follows these rules, and not the installed tzdata."""
        copy = self.model_copy()
        copy._rules = rules
        return copy

    def spec(self, declared: Mapping[specs.Place, specs.Field] | None = None) -> specs.Aggregate:
        """The aggregate as the engine's plain values.

        A condition without a type takes that of this aggregate's field at its place, else that in ``declared``. Raises
        ValueError if a field's type does not suit its measure.
        """
        others = tuple(self._others(declared or {}))
        own = (*(measure.field for measure in others), *self.fields)
        known = {**(declared or {}), **{field.place: field for field in own}}
        where = tuple(condition.spec(known.get(condition.place)) for condition in self.where)
        key, sums = tuple(map(key_field, self.key)), tuple(map(sum_field, self.sum))
        window = self.windows
        calendar = None if window == specs.Window(window.length_ms) else window
        return specs.Aggregate(self.name, key, sums, window.length_ms, where, others, calendar)

    @property
    def fields(self) -> tuple[specs.Field, ...]:
        """Keys, then sums, as the engine's plain values."""
        return (*map(key_field, self.key), *map(sum_field, self.sum))

    @property
    def declared(self) -> tuple[specs.Field, ...]:
        """The fields whose types it states: those that its other measures name by a table, then keys and sums."""
        tables = (_of_table(kind, entry) for kind, entry in self._entries() if not isinstance(entry, str))
        return (*tables, *self.fields)

    def _entries(self) -> Iterator[tuple[MeasureKind, str | SumField]]:
        return ((kind, entry) for kind in specs.MEASURE_KINDS[1:] for entry in getattr(self, kind))

    def _others(self, declared: Mapping[specs.Place, specs.Field]) -> Iterator[specs.Measure]:
        for kind, entry in self._entries():
            field = self._named(kind, entry, declared) if isinstance(entry, str) else _of_table(kind, entry)
            if TRAITS[kind].needs_numbers and field.type not in _NUMBERS:
                raise ValueError(
                    f"aggregate {self.name!r}: {kind} needs numbers, but {field.name!r} is declared as {field.type}"
                )
            yield specs.Measure(kind, field)

    def _named(self, kind: MeasureKind, name: str, declared: Mapping[specs.Place, specs.Field]) -> specs.Field:
        """The field that a string names. Only this aggregate's own tables make it optional."""
        own, place = self.declared, specs.Place.dotted(name)
        if same := {field.name: field for field in own}.get(name):
            return same
        if same := {field.place: field for field in own}.get(place):
            return replace(same, path=name, at=None)
        if same := declared.get(place):
            return replace(same, path=name, at=None, optional=False)
        return specs.Field(name, TRAITS[kind].default_type)


def _of_table(kind: MeasureKind, table: SumField) -> specs.Field:
    return table.spec(TRAITS[kind].default_type) if isinstance(table, ValueField) else table.spec()
