"""Whether a job's state fits a pipeline. The check before a start and the job itself apply these rules. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from surecount.model.measure_traits import TRAITS, MeasureKind
from surecount.model.spec import MEASURE_KINDS, Aggregate, Field
from surecount.model.state_rules import StateRules

Aggregates = Mapping[str, Aggregate]
NO_AGGREGATES: Aggregates = MappingProxyType({})


class Misfit(NamedTuple):
    """A change that the state cannot take, with its cure. With a run ledger, a rebuild is another."""

    code: str
    message: str
    hint: str


def of_changes(was: StateRules, now: StateRules, before_upgrade: Aggregates = NO_AGGREGATES) -> Iterator[Misfit]:
    """Refuse other buckets, keys, measures, event ids and outputs.

    A failed upgrade may go back to the measures of ``before_upgrade``.
    """
    if was.buckets != now.buckets:
        yield Misfit(
            "buckets",
            f"its state has {was.buckets} buckets, but state.buckets is {now.buckets}",
            f"set state.buckets = {was.buckets}",
        )
    yield from _of_aggregates(was.by_name, now.aggregates, before_upgrade)
    if was.is_inline != now.is_inline:
        yield of_mode(was_inline=was.is_inline)
        return
    if now.id_digest and was.id_digest != now.id_digest:
        yield Misfit(
            "event_id",
            f"its event ids come from {was.id_text}, but source.event_id is {now.id_text}: "
            "duplicates of earlier events would not be detected",
            "change it back",
        )
    for kind, topic in now.outputs.items():
        if was.outputs.get(kind, topic) != topic:
            yield Misfit(
                "outputs",
                f"its {kind} are in {was.outputs[kind]}, but topics.{kind} is {topic}",
                "change it back",
            )


def of_mode(*, was_inline: bool) -> Misfit:
    """Refuse to begin or to end inline deduplication."""
    return Misfit(
        "deduplicate",
        f'it has run {"with" if was_inline else "without"} deduplicate = "inline", and its state does not fit '
        "the other mode",
        f'change it back: `deduplicate = "{"inline" if was_inline else "ingest"}"`',
    )


def of_names(was: StateRules, now: StateRules, lineage: Sequence[tuple[str, StateRules]]) -> Iterator[Misfit]:
    """Refuse to reuse the name of a removed aggregate, or of a dropped measure for another type.

    The new one would find remaining state of the old one, and readers could not distinguish their results. ``lineage``
    has all rules that the state has had, each with words for its run.
    """
    had, present = set(was.by_name), _measured(was)
    added = {name: field for name, field in _measured(now).items() if name[0] in had and name not in present}
    for run, earlier in lineage:
        for name in sorted((set(earlier.by_name) - had) & set(now.by_name)):
            had.add(name)
            yield Misfit(
                "aggregate_again",
                f"aggregate {name!r} existed in {run} and was removed later",
                "give the new aggregate another name",
            )
        for measure, field in _measured(earlier).items():
            if measure in added and _stored(added.pop(measure)) != _stored(field):
                name, kind, _ = measure
                yield Misfit(
                    TRAITS[kind].refusal,
                    f"aggregate {name!r} had the {kind} of {_field_text(field)} in {run}: a measure cannot "
                    "come back with another type",
                    "give its field that type, or another name",
                )


def _measured(rules: StateRules) -> dict[tuple[str, MeasureKind, str], Field]:
    """The field of each measure, by aggregate, kind and name."""
    fields = {}
    for aggregate in rules.aggregates:
        for measure in aggregate.measures:
            fields[aggregate.name, measure.kind, measure.field.name] = measure.field
    return fields


def _of_aggregates(before: Aggregates, now: Sequence[Aggregate], before_upgrade: Aggregates) -> Iterator[Misfit]:
    for aggregate in now:
        if (name := aggregate.name) not in before:
            continue
        hint = f"change it back; or rename the aggregate, so that {name!r} ends and a new one begins"
        if not _key_fits(before[name].key, aggregate.key):
            keys = f"had key = {_fields(before[name].key)}, but now has {_fields(aggregate.key)}"
            yield Misfit("aggregate_key", f"aggregate {name!r} {keys}", hint)
        if name in before_upgrade and before_upgrade[name].measures == aggregate.measures:
            continue
        for kind in MEASURE_KINDS:
            had = [measure.field for measure in before[name].measures if measure.kind == kind]
            has = [measure.field for measure in aggregate.measures if measure.kind == kind]
            if not {*map(_stored, had)} <= {*map(_stored, has)}:
                yield Misfit(
                    TRAITS[kind].refusal,
                    f"aggregate {name!r} had {kind} = {_fields(had)}, but now has {_fields(has)}: a measure can be "
                    "added, but not removed or given another type",
                    hint,
                )


def _stored(field: Field) -> tuple[str, str, int]:
    """What state depends on. It holds names and typed values, not how they were read."""
    return field.name, field.type, field.scale


def _key_fits(had: Sequence[Field], has: Sequence[Field]) -> bool:
    """Whether state fits a key. A field that was optional must stay so: open windows may have null in it."""
    return len(had) == len(has) and all(
        _stored(old) == _stored(new) and (new.optional or not old.optional) for old, new in zip(had, has, strict=True)
    )


def _fields(fields: Sequence[Field]) -> str:
    return f"[{', '.join(map(_field_text, fields))}]"


def _field_text(field: Field) -> str:
    """Describe a field as far as state knows it."""
    scale = f", scale {field.scale}" if field.scale else ""
    optional = ", optional" if field.optional else ""
    return f"{field.name} ({field.type}{scale}{optional})"
