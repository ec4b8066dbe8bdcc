"""Changes of the rules that only accept more records. Pure.

Each record that the earlier rules have counted or filtered stays what it was. So only rejects can change, and a replay
brings them in. No window needs a recount, also if Kafka has deleted its records.
"""

from __future__ import annotations

from dataclasses import replace

from surecount.model.spec import Aggregate, Condition, Field, Spec


def widened(earlier: Spec, later: Spec) -> Spec:
    """The ``earlier`` rules, with each setting of the ``later`` ones that only accepts more."""
    aggregates = tuple(_aggregate(aggregate, later.by_name.get(aggregate.name)) for aggregate in earlier.aggregates)
    has_fewer_checks = all(any(_implies(old, new) for old in earlier.checks) for new in later.checks)
    return replace(
        earlier,
        aggregates=aggregates,
        lenient=earlier.lenient or later.lenient,
        max_ahead_ms=max(earlier.max_ahead_ms, later.max_ahead_ms),
        max_value_bytes=max(earlier.max_value_bytes, later.max_value_bytes),
        checks=later.checks if has_fewer_checks else earlier.checks,
    )


def _aggregate(earlier: Aggregate, later: Aggregate | None) -> Aggregate:
    if later is None:
        return earlier
    by_name = {field.name: field for field in (*later.key, *later.measured)}

    def field_of(field: Field) -> Field:
        new = by_name.get(field.name)
        return new if new is not None and _reads_alike(field, new) else field

    return replace(
        earlier,
        key=tuple(map(field_of, earlier.key)),
        sums=tuple(map(field_of, earlier.sums)),
        others=tuple(replace(measure, field=field_of(measure.field)) for measure in earlier.others),
    )


def _reads_alike(earlier: Field, later: Field) -> bool:
    """Each accepted record had a value for a required field. Further places and a default are tried after it."""
    if not earlier.is_required or later.aliases[: len(earlier.aliases)] != earlier.aliases:
        return False
    return replace(later, optional=False, default=None, aliases=earlier.aliases) == earlier


def _implies(earlier: Condition, later: Condition) -> bool:
    """Whether each record that has passed one check passes another."""
    keeps_low = later.low is None or (earlier.low is not None and later.low <= earlier.low)
    keeps_high = later.high is None or (earlier.high is not None and later.high >= earlier.high)
    keeps_allowed = later.allowed is None or (earlier.allowed is not None and {*earlier.allowed} <= {*later.allowed})
    rest = replace(later, low=earlier.low, high=earlier.high, allowed=earlier.allowed)
    return keeps_low and keeps_high and keeps_allowed and rest == earlier
