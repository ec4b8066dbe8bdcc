"""Plan a generator run: the time, key and amount of each event.

Event ``i`` has key ``i % keys`` and belongs to round ``i // keys``. A window of the first aggregate holds
``per_window`` whole rounds, so every key has that many events in it. The amount is the number of the round in its
window, from 1. If events have several shapes, the rounds take them in turn.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

import numpy as np

from surecount._util.wording import plural
from surecount.errors import SurecountError
from surecount.feed.generator import extent, roles, windows
from surecount.feed.generator.domain import Domain, Routes, domains
from surecount.feed.generator.field_types import FLOAT_STEP, Value, reading, spot
from surecount.feed.generator.options import Options
from surecount.feed.generator.shapes import ROUTE, Shape, shapes
from surecount.feed.generator.time_texts import Ints, check_windows, in_unit, precision_ms, time_texts
from surecount.model import spec
from surecount.model.config import Pipeline, format_duration

__all__ = ["FLOAT_STEP", "Ints", "Plan", "in_unit", "plan"]

_CARDINALITY = 10
_TURNS = 60
_DISTINCT_TURNS = 3_000


@dataclass(frozen=True)
class Plan:
    """The events of a run, as functions of their number.

    Times are in ms since 1970. ``digits`` has a pair (stride, values) for each key field except the first one of the
    first aggregate: the field has value number ``key // stride % values``. ``domains`` are the values that pass the
    checks. Fields are named by their place (:func:`surecount.feed.generator.field_types.spot`). ``notes`` tells the
    user about changed or surprising options. ``bounds`` are those of the first aggregate's windows, from ``start_ms``
    on, unless they are the multiples of ``window_ms``.
    """

    spec: spec.Spec
    events: int
    keys: int
    per_window: int
    start_ms: int
    out_of_orderness_ms: int
    disorder_ms: int
    digits: dict[str, tuple[int, int]]
    domains: dict[str, Domain]
    notes: tuple[str, ...]
    shapes: tuple[Shape, ...] = ()
    bounds: Ints | None = dataclasses.field(default=None, compare=False)

    @cached_property
    def is_even(self) -> bool:
        """Whether every aggregate takes every event with its amounts as they are, so that a formula gives the sums."""
        fields = self.spec.named
        plain = (
            not (field.optional or field.rounding or field.type == "any" or field.place.kind in ROUTE)
            for field in fields
        )
        readings = {(spot(field), reading(field)) for field in fields}
        only_sums = not any(aggregate.others for aggregate in self.spec.aggregates)
        return only_sums and not self.spec.filters and all(plain) and len(readings) == len(self.domains)

    @cached_property
    def period(self) -> int:
        """The number of rounds after which their values repeat. It is short if each round has to be read."""
        turns = _DISTINCT_TURNS if any(aggregate.with_sets for aggregate in self.spec.aggregates) else _TURNS
        return self.per_window if self.is_even else min(self.per_window, turns * len(self.shapes))

    def rounds(self, index: Ints) -> Ints:
        """Return the round of each event, below :attr:`period`."""
        return index // self.keys % self.per_window % self.period

    @cached_property
    def first(self) -> str | None:
        """The field that has another value for each key number, if there is one."""
        return roles.first_key(self.spec)

    def follows_key(self, name: str) -> bool:
        """Whether a field's value depends on the key number."""
        return name == self.first or name in self.digits

    @cached_property
    def steady(self) -> frozenset[str]:
        """The event time and the unique ids. They differ from event to event, and meet all conditions."""
        return frozenset(roles.steady(self.spec, self.domains))

    @cached_property
    def window_ms(self) -> int:
        """The window length of the first aggregate; if its windows differ, that of the longest one with events."""
        return self.spec.aggregates[0].window_ms if self.bounds is None else int(np.diff(self.bounds).max())

    def start_of(self, window: int) -> int:
        """Return the start of a window of the first aggregate. They are numbered from 0."""
        return self.start_ms + window * self.window_ms if self.bounds is None else int(self.bounds[window])

    def window_at(self, ms: int) -> int:
        """Return the number of the window that contains a time."""
        if self.bounds is None:
            return (ms - self.start_ms) // self.window_ms
        return int(np.searchsorted(self.bounds, ms, side="right")) - 1

    @property
    def events_per_window(self) -> int:
        """The number of events in a window of the first aggregate."""
        return self.per_window * self.keys

    def times(self, index: Ints) -> Ints:
        """Return event times: evenly spaced, with the first event of each window at the window's start."""
        window, number = np.divmod(index, self.events_per_window)
        if self.bounds is None:
            within = number * self.window_ms // self.events_per_window
            return np.asarray(self.start_ms + window * self.window_ms + within)
        starts: Ints = self.bounds[window]
        lengths: Ints = self.bounds[window + 1] - starts
        offsets: Ints = number * lengths // self.events_per_window
        return starts + offsets

    @property
    def end_ms(self) -> int:
        """The time of the event after the last one."""
        return int(self.times(np.array([self.events]))[0])

    @property
    def hold_ms(self) -> int:
        """The delay of a late event, in event time: its window has surely closed then.

        The watermark may lag by some records, since a source may read the event time of every 16th record only.
        """
        some_records = 64 * self.window_ms // self.events_per_window
        later = max(1_000, self.window_ms // 10, precision_ms(self.spec.event_time)) + some_records
        return self.window_ms + self.out_of_orderness_ms + self.disorder_ms + later

    @property
    def copy_within_ms(self) -> int:
        """The longest delay of a duplicate behind its original that does not make it late."""
        return max(0, self.out_of_orderness_ms - self.disorder_ms)

    @cached_property
    def factors(self) -> dict[str, int]:
        """A factor for the amounts of each summed field, so that no two fields have the same sums."""
        paths = dict.fromkeys(spot(field) for aggregate in self.spec.aggregates for field in aggregate.sums)
        return {path: number for number, path in enumerate(paths, start=1)}

    @cached_property
    def varied(self) -> dict[str, int]:
        """A factor for each field of other measures than sums, unless its values are those of a key, time or id."""
        names = dict.fromkeys(spot(one.field) for aggregate in self.spec.aggregates for one in aggregate.others)
        free = (name for name in names if not self.follows_key(name) and name not in self.steady)
        return {name: self.factors.get(name, n) for n, name in enumerate(free, start=len(self.factors) + 1)}

    @cached_property
    def ids(self) -> tuple[str, ...]:
        """The fields of the event id that are unique for each event."""
        return roles.free_ids(self.spec, self.domains)


def plan(pipeline: Pipeline, options: Options, now_ms: int) -> Plan:
    """Plan a run for a pipeline; raise SurecountError if its counts and sums would not be known."""
    data = pipeline.spec()
    window = data.aggregates[0].window_ms
    if pipeline.source.decode is not None:
        raise SurecountError(
            f"source.decode = {pipeline.source.decode!r}: the format of its records is not known",
            "generate events for a pipeline that reads JSON",
        )
    if pipeline.source.transform is not None:
        raise SurecountError(
            f"source.transform = {pipeline.source.transform!r}: the events that it makes of a record are not known",
            "send records of your own with `surecount send`",
        )
    roles.check(data)
    routes = _routes(pipeline, options)
    passing = domains(data, routes)
    for name in roles.steady(data, passing):
        conditions = [one for one in data.filters if spot(one.field) == name and not one.absent]
        passing[name] = passing[name].meeting(*conditions)
    roles.check_ids(data, passing, options.events)
    notes: list[str] = []
    kinds = shapes(data, {name: passing[name] for name in roles.steady(data, passing)}, routes, notes)
    first = roles.first_key(data)
    keys = extent.number_of_keys(options, window, passing[first] if first else None, len(kinds))
    per_window = (
        options.per_window if options.rate is None else extent.events_per_window(options.rate, keys, window, notes)
    )
    if per_window < len(kinds):
        notes.append(
            f"a key has {per_window} events in a window, too few for all {plural(len(kinds), 'kinds')} of event: give "
            + ("a higher --per-window" if options.rate is None else "fewer --keys or a higher --rate")
        )
    if per_window * keys * window >= 2**62:
        raise SurecountError(
            f"{plural(per_window * keys, 'events')} in a window of {format_duration(window)} are too many",
            "give fewer --keys or a lower --rate",
        )
    leading, in_window = data.aggregates[0], per_window * keys
    start = extent.first_time(options, leading, -(-options.events // in_window), now_ms, notes)
    # One window more, since the event after the last one has a time, too.
    bounds = None if windows.is_regular(leading) else windows.listed(leading, start, options.events // in_window + 1)
    span = extent.duration(options.events, in_window, window, bounds)
    extent.check_past(options, start, span, now_ms)
    check_windows(data.event_time, start, start + span, leading, bounds)
    if options.disorder_ms and options.disorder_ms >= pipeline.source.out_of_orderness:
        notes.append(
            f"--disorder {format_duration(options.disorder_ms)} is not below source.out_of_orderness = "
            f"{format_duration(pipeline.source.out_of_orderness)}: some events will be late"
        )
    notes += _copy_notes(pipeline, options)
    _check_skew(pipeline, options)
    run = Plan(
        spec=data,
        events=options.events,
        keys=keys,
        per_window=per_window,
        start_ms=start,
        out_of_orderness_ms=pipeline.source.out_of_orderness,
        disorder_ms=options.disorder_ms,
        digits=_digits(data, keys, passing, routes),
        domains=passing,
        notes=tuple(notes),
        shapes=kinds,
        bounds=bounds,
    )
    _check_values(run)
    if pipeline.deduplicates:
        _check_age(run, options, pipeline)
    return run


def _check_skew(pipeline: Pipeline, options: Options) -> None:
    if not options.skew_ms:
        return
    if pipeline.source.event_time == "kafka":
        raise SurecountError(
            "--skew changes Kafka timestamps, which are the event times of this pipeline",
            "leave --skew out, or set a field as source.event_time",
        )
    if options.skew_ms + options.disorder_ms >= pipeline.source.max_ahead:
        raise SurecountError(
            f"--skew {format_duration(options.skew_ms)} is not below source.max_ahead = "
            f"{format_duration(pipeline.source.max_ahead)}: events would be rejected as too far ahead",
            "give a smaller --skew",
        )


def _copy_notes(pipeline: Pipeline, options: Options) -> Iterator[str]:
    several = len(pipeline.pathways) > 1
    if pipeline.source.event_id is None and options.duplicates:
        yield "without source.event_id, duplicates are not recognised and count twice"
    if pipeline.source.event_id is None and several:
        yield "without source.event_id, an event counts once for each pathway"
    if several and options.pathway and options.start_ms is None:
        yield "without --start, a run on another pathway generates different events"


def _routes(pipeline: Pipeline, options: Options) -> Routes:
    """Return the topics and partitions to send to; raise SurecountError if fields outside the value would be unsure."""
    outside = {field.place.kind for field in pipeline.spec().named} - {"value"}
    if outside and options.spool is not None:
        raise SurecountError(
            f"the pipeline reads Kafka's {min(outside)}, which events that are sent to a spool do not have",
            "leave --spool out",
        )
    pathways = [pathway for pathway in pipeline.pathways if options.pathway in (None, pathway.name)]
    if "topic" in outside and len({tuple(pathway.topics) for pathway in pathways}) > 1:
        raise SurecountError(
            "the pipeline reads Kafka's topic, so its results depend on the pathway on which an event arrives first",
            "generate events for one pathway, with --pathway",
        )
    return {"topic": tuple(pathways[0].topics if pathways else ()), "partition": tuple(range(options.partitions))}


def _check_values(run: Plan) -> None:
    """Raise SurecountError if checks reject event times or amounts, which cannot be adapted without new answers."""
    time = run.spec.event_time
    if time.field:
        domain = run.domains[spot(time.field)]
        ends = np.array([0, run.events - 1])
        first, last = (domain.type.read(text, lenient=False) for text in time_texts(time, run.times(ends), ends * 0))
        inside = isinstance(first, int) and any(first <= int(value) <= int(last) for value in domain.excluded)
        _check_range(domain, first, last, inside or (domain.allowed is not None and first != last))
    filtered = {spot(condition.field) for condition in run.spec.filters}
    for name, factor in run.factors.items():
        domain = run.domains[name]
        if name not in filtered and name not in run.varied and not domain.absent:
            made = range(factor, factor * run.period + 1, factor)
            unlisted = domain.allowed is not None and any(value not in domain for value in made)
            step = domain.type.step
            _check_range(domain, made[0] * step, made[-1] * step, unlisted or any(v in made for v in domain.excluded))


def _check_range(domain: Domain, low: Value, high: Value, fails_between: bool) -> None:
    if fails_between or low not in domain or high not in domain:
        raise SurecountError(
            f"the check of {domain.field.path!r} rejects generated values, which are from {domain.text(low)} to "
            f"{domain.text(high)}",
            "widen the check, or change the values with --per-window (sums) or --start (event times)",
        )


def _check_age(run: Plan, options: Options, pipeline: Pipeline) -> None:
    setting = "horizon" if pipeline.source.remember is None else "remember"
    accepted_ms = pipeline.source.remember or pipeline.source.horizon
    behind = (run.hold_ms if options.late else run.disorder_ms) - run.out_of_orderness_ms
    if behind > accepted_ms:
        raise SurecountError(
            f"--{'late' if options.late else 'disorder'}: events up to {format_duration(behind)} behind the "
            f"watermark would be rejected as older than source.{setting} = {format_duration(accepted_ms)}",
            f"give a longer {setting}, or shorter windows",
        )


def _digits(data: spec.Spec, keys: int, passing: Mapping[str, Domain], routes: Routes) -> dict[str, tuple[int, int]]:
    """Choose the values of further key fields: each is a digit of the key's number.

    The product of the bases divides ``keys``, so every combination of values has the same number of keys. Topic and
    partition are the exception: they take all their values.
    """
    topics = len(routes["topic"])
    spread = {"topic": (1, topics), "partition": (topics, len(routes["partition"]))}
    digits = {spot(field): spread[field.place.kind] for field in data.named if field.place.kind in ROUTE}
    stride = 1
    for name in dict.fromkeys(spot(field) for aggregate in data.aggregates for field in aggregate.key):
        if name == roles.first_key(data) or name in digits:
            continue
        left = keys // stride
        most = int(min(_CARDINALITY, passing[name].size)) or 1
        values = max(base for base in range(1, most + 1) if left % base == 0)
        digits[name] = (stride, values)
        stride *= values
    return digits
