"""Choose the settings of a pipeline that accepts sample records, and note each assumption."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Literal

from pydantic import TypeAdapter, ValidationError

from surecount._util import clock
from surecount._util.wording import plural
from surecount.errors import SurecountError
from surecount.feed.draft import (
    changes,
    id_checks,
    measures,
    meters,
    row_checks,
    sum_checks,
    table_options,
    units,
    windows,
)
from surecount.feed.draft.columns import Column, Value, names_of, text_of
from surecount.feed.draft.event_time import Times
from surecount.feed.draft.sample import Sample
from surecount.feed.draft.table import Table
from surecount.feed.draft.time_choice import TimeChoice
from surecount.feed.draft.wishes import Wishes, question
from surecount.model.config import format_duration
from surecount.model.config.names import FieldPath
from surecount.model.config.windows import memory_of
from surecount.model.refusals import DIFFERING_COPIES, REPEATED_IDS, REWRITTEN_VALUES

_MINUTE, _HOUR, _DAY = 60_000, 3_600_000, 86_400_000
_ROUND_MS = (5_000, _MINUTE, 10 * _MINUTE, _HOUR, *(days * _DAY for days in (1, 2, 7, 30, 90, 365, 400)))
_ROUND_YEARS_MS = tuple(years * 366 * _DAY for years in (2, 5, 10))
_LONGEST_AHEAD = 365 * _DAY
_DEFAULT_MAX_VALUE = 1 << 20
_TEXTLESS: dict[Value, str] = {True: "true", False: "false", list: "[…]", dict: "{…}"}
_FIELD_PATH: TypeAdapter[str] = TypeAdapter(FieldPath)


@dataclass
class Draft:
    """The tables of a pipeline file, the role of each used field, and the type of each field that holds times.

    ``aggregate`` has the longest windows, and ``shorter`` are its copies for the other ones.
    """

    source: Table = field(default_factory=Table)
    aggregate: Table = field(default_factory=Table)
    shorter: list[Table] = field(default_factory=list)
    roles: dict[Column, str] = field(default_factory=dict)
    times: set[Column] = field(default_factory=set)

    def kind(self, column: Column) -> str:
        """The type of a field, for people."""
        return "time" if column in self.times else column.kind


def guess(sample: Sample, wishes: Wishes, topic: str) -> Draft:
    """Draft a pipeline. Raises SurecountError if a wish does not fit the sample, or if a guess could move a number."""
    return _Guess(sample, wishes, topic).draft


class _Guess:
    def __init__(self, sample: Sample, wishes: Wishes, topic: str) -> None:
        self._sample, self._wishes, self.draft = sample, wishes, Draft()
        self._zone = wishes.zone_of_windows
        self._restore_integers()  # first, as it replaces columns
        self._by_name = {column.name: column for column in sample.columns}
        self._source, self._aggregate = self.draft.source, self.draft.aggregate
        self._source.settings["topics"] = [topic]
        self._aggregate.settings["name"] = "total"
        if sample.format:
            self._source.settings["format"] = sample.format
        if sample.is_table or sample.has_marks:
            self._be_lenient("the cells of a table are texts" if sample.is_table else "records have a byte order mark")
        self._changes = changes.recognized(sample.columns)
        self._columns = self._of_new_rows()
        choice = TimeChoice(sample, wishes, self._changes)
        times = choice.times
        self._use_time(choice)
        behind_ms = self._order(times) if times else 0
        lengths = self._lengths(times)
        choice.check_rivals([windows.parsed(length, self._zone) for length in lengths])
        ids = self._event_id(times)
        keys = self._keys()
        sums = self._sums()
        self._check_shapes(keys, "--key", is_named=wishes.keys is not None)
        self._check_shapes(sums, "--sum", is_named=wishes.sums is not None)
        self._check_values([*ids, *keys], times)
        self._check_sums(sums, keys, ids, times)
        self.draft.shorter = windows.shorter_copies(self._aggregate, lengths, self._zone)
        window_ms = windows.parsed(lengths[0], self._zone).length_ms
        if ids:
            self._horizon(window_ms, behind_ms, has_times=times is not None)
        if (largest := max(map(len, sample.records))) > _DEFAULT_MAX_VALUE:
            self._source.settings["max_value"] = f"{min(31, 2 * (largest >> 20) + 2)} MiB"
            self._source.remark("max_value", f"The largest record has {largest:,} bytes.")

    def _of_new_rows(self) -> list[Column]:
        """Return the fields to choose from. Of the changes of a table, only those that add a row count."""
        if self._changes is None:
            return self._sample.columns
        tool, operation, adding, row, _ = self._changes
        self._source.settings["where"] = [self._use(operation, "filter", {"one_of": [*adding]}, False)]
        self._source.remark(
            "where",
            f"These are changes of {tool}. Assumed: a row counts as it was inserted, or read by a snapshot. Updates "
            f"and deletes are filtered: {self._changes.others:,} of {operation.total:,}.",
        )
        return row

    def _restore_integers(self) -> None:
        """Read 1001.0 as 1001 in the fields that may become keys or ids. In a version, the point belongs there."""
        named = {*(self._wishes.keys or ()), *self._wishes.event_id}
        for number, column in enumerate(self._sample.columns):
            is_version = "version" in column.name.lower()
            is_summed = column.name in (self._wishes.sums or ())
            if not (is_version or is_summed) and (column.name in named or measures.has_label_name(column)):
                self._sample.columns[number] = column.without_points()

    def _doubt(self, setting: Literal["key", "sum"], fields: Sequence[Column], text: str) -> None:
        """Ask about a doubt on these guessed keys or sums. Once the user has named them, it is a warning."""
        named = self._wishes.keys if setting == "key" else self._wishes.sums
        if named is None:
            options = " ".join(f"--{setting} {shlex.quote(field.name)}" for field in fields) or "--no-key"
            raise question(text, f"to add up all records as they are, give {options}")
        self._aggregate.warn(setting, text)

    def _unused(self) -> list[Column]:
        wished = {*(self._wishes.keys or ()), *(self._wishes.sums or ())}
        taken = {*self.draft.roles, *self.draft.times}
        return [column for column in self._columns if column not in taken and column.name not in wished]

    def _be_lenient(self, why: str) -> None:
        if not self._source.settings.get("lenient"):
            self._source.settings["lenient"] = True
            self._source.remark("lenient", f'Takes "40" for 40, and 40 for "40": {why}.')

    def _use(
        self, column: Column, role: str, settings: dict[str, Any], is_lenient: bool, *, is_in_results: bool = False
    ) -> str | dict[str, Any]:
        """Give a field a role, and return how the file names it."""
        self.draft.roles.setdefault(column, role)
        if is_lenient:
            self._be_lenient(f"{column.name} has such values")
        place = _place(column)
        if is_in_results and (name := self._name_in_value(column)):
            settings = {"name": name, **settings}
        return column.name if "field" in place and not settings else {**place, **settings}

    def _name_in_value(self, column: Column) -> str | None:
        """The name of a field of ``data`` as the producer of a binary CloudEvent knows it, if no other has that."""
        name = ".".join(column.parts[1:])
        is_in_data = self._sample.has_binary_events and column.parts[0] == "data" and "field" in _place(column)
        return name if is_in_data and name and name not in self._by_name else None

    def _use_time(self, choice: TimeChoice) -> None:
        self.draft.times = choice.columns
        for text in choice.remarks:
            self._source.remark("event_time", text)
        if (times := choice.times) is None:
            self._source.settings["event_time"] = "kafka"
            return
        column, style, source = times.column, times.style, self._source
        # The job converts a timestamp that has a schema to any unit.
        is_typed = column.is_instant and self._sample.registry is not None
        settings = {} if is_typed else _style(style.format, style.unit)
        # Without a zone of their own, dates follow a later change of the windows' zone.
        if style.zone and not (times.are_dates and style.zone == self._zone):
            settings["zone"] = style.zone
        if style.zone_name:
            settings["zone_name"] = True
        used = self._use(column, "event time", settings, times.needs_lenient)
        source.settings["event_time"] = used if isinstance(used, dict) else {"field": used}
        if (pair := table_options.date_and_clock(self._columns)) and pair[0] is column:
            source.remark("event_time", f"{pair[1].name} has the time of day, and is not read: records count at 00:00.")
        if "%y" in (style.format or "") and self._wishes.time_format is None:
            source.remark("event_time", f"Assumed: times are written as {style.format}. If not, give --time-format.")
        if not style.is_text:
            clock_text = f", on the clock of {style.zone}" if "zone" in settings else ""
            source.remark("event_time", f"Assumed: {column.name} counts {style.unit} since 1970{clock_text}.")
        if lacking := column.total - times.valid:
            source.remark("event_time", f"Records without such a time are rejected: {lacking:,} of {column.total:,}.")

    def _order(self, times: Times) -> int:
        """Set how far times may be behind and ahead. Return how far one is behind its partition's newest, in ms."""
        sample, source, now_ms = self._sample, self._source, clock.now_ms()
        newest: dict[int, int] = {}
        behind_ms = ahead_ms = 0
        for row, ms in times.by_row.items():
            partition = sample.partitions[row] if sample.partitions else 0
            newest[partition] = max(ms, newest.get(partition, ms))
            behind_ms = max(behind_ms, newest[partition] - ms)
            sent_ms = sample.timestamps_ms[row] if sample.timestamps_ms else now_ms
            ahead_ms = max(ahead_ms, ms - sent_ms if sent_ms > 0 else 0)
        if behind_ms > _ROUND_MS[0]:
            # Waiting longer would delay every result of a running job.
            source.settings["out_of_orderness"] = format_duration(_rounded(behind_ms if behind_ms <= _HOUR else 0))
            fate = "Windows wait for them" if behind_ms <= _HOUR else "Late ones still count, as corrections"
            source.remark("out_of_orderness", f"Records are out of order by up to {_about(behind_ms)}. {fate}.")
        if ahead_ms > _HOUR:
            source.settings["max_ahead"] = format_duration(min(_rounded(ahead_ms), _LONGEST_AHEAD))
            source.remark("max_ahead", f"Times are up to {_about(ahead_ms)} in the future. Later ones are rejected.")
        return behind_ms

    def _event_id(self, times: Times | None) -> list[Column]:
        named = [self._sample.column("--event-id", name) for name in self._wishes.event_id]
        ids = named or self._standard_id()
        if ids and not self._identifies(ids, times):
            ids = []
        if not ids and REPEATED_IDS not in self._wishes.accepted:
            field = sum_checks.id_of_copies(self._unused(), self._sample.columns)
            ids = [field] if field else []
        if ids and not named:
            self._source.remark("event_id", f"Assumed: records with the same {names_of(ids)} are one event.")
        for column in ids:
            settings, is_lenient = measures.key_settings(column)
            if settings.pop("optional", False):
                self._source.remark("event_id", f"Records without {column.name} are rejected: {column.nulls:,}.")
            self._source.settings.setdefault("event_id", []).append(self._use(column, "event id", settings, is_lenient))
        return ids

    def _standard_id(self) -> list[Column]:
        """The id of CloudEvents, or a field that is called event_id."""
        complete = {one.name: one for one in self._columns if not one.nulls}
        if self._sample.format == "cloudevents" or {"specversion", "source", "id"} <= complete.keys():
            return [self._by_name[name] for name in ("source", "id") if name in self._by_name]
        return [one for one in complete.values() if one.words == ["event", "id"]][:1]

    def _identifies(self, ids: list[Column], times: Times | None) -> bool:
        """Whether fields are to be the event id. Asks if records that repeat them may be other events."""
        wishes = self._wishes
        unused = [column for column in self._unused() if column not in ids]
        sums = (
            measures.sums(unused)
            if wishes.sums is None
            else [self._sample.column("--sum", name) for name in wishes.sums]
        )
        keys = (
            measures.keys(unused)[:1] if wishes.keys is None else [self._sample.column("--key", n) for n in wishes.keys]
        )
        rows = range(len(self._sample.records)) if self._changes is None else self._changes.adding_rows
        repeats = id_checks.repeats(ids, [*sums, *keys], times.column if times else None, rows)
        if repeats.unlike and REPEATED_IDS in wishes.accepted and not wishes.event_id:
            return False
        if repeats.unlike and DIFFERING_COPIES not in wishes.accepted:
            otherwise = (
                "give --event-id for each field that identifies an event"
                if wishes.event_id
                else f"give `--accept {REPEATED_IDS}`"
            )
            raise question(
                f"{self._sample.name}: {repeats.fact}",
                f"if only the first is to count, give `--accept {DIFFERING_COPIES}`; if each is an event, {otherwise}",
            )
        if repeats.total:
            self._source.remark("event_id", f"{repeats.fact}. Only the first counts.")
        return True

    def _check_shapes(self, used: Sequence[Column], option: str, *, is_named: bool) -> None:
        """Check fields that are a value in some records, and an object in others. A pipeline reads one shape."""
        for column in used:
            other = next((other for other in self._columns if _has_other_shape(column, other)), None)
            if other is None:
                continue
            outer, inner = sorted((column, other), key=lambda field: len(field.parts))
            fact = f"{outer.name} is a value in {plural(len(outer.values), 'records')}, and an object in others"
            if not is_named or other in self.draft.roles:
                choices = " or ".join(f"{option} {shlex.quote(field.name)}" for field in (outer, inner))
                raise question(fact, f"name one shape, such as {choices}; a transform can convert the other")
            self._aggregate.warn(option.lstrip("-"), f"{fact}. One shape is rejected, unless a transform converts it.")

    def _check_values(self, fields: Sequence[Column], times: Times | None) -> None:
        """Ask about ids, keys and times that a tool may have rewritten."""
        if REWRITTEN_VALUES in self._wishes.accepted:
            return
        doubts = [*map(id_checks.rounded, fields), *map(id_checks.cut_off, fields), *map(id_checks.lookalikes, fields)]
        if times is not None and self._sample.is_table and not times.style.is_text:
            doubts.append(id_checks.rounded(times.column))
        for doubt in filter(None, doubts):
            raise question(
                doubt, f"correct the data; to count the values as they are, give `--accept {REWRITTEN_VALUES}`"
            )

    def _check_sums(self, sums: list[Column], keys: list[Column], ids: list[Column], times: Times | None) -> None:
        """Say what in the sample speaks against adding up all records. Only the user knows what it means."""
        order = [*range(len(self._sample.records))]
        if times is not None:
            order = sorted(times.by_row, key=times.by_row.__getitem__)
        for counter in sum_checks.counters(sums, keys, self._unused(), order):
            if counter.is_likely:
                self._doubt("sum", sums, counter.text)
            else:
                self._aggregate.warn("sum", counter.text)
        table = self._changes.table if self._changes else None
        if table is not None and len(table.counts) > 1 and table not in keys:
            names = ", ".join(text_of(name)[:40] for name in [*table.counts][:5])
            option = f"--key {shlex.quote(table.name)}"
            self._doubt("key", keys, f"Rows of the tables {names} are added up. To keep them apart, add {option}.")
        fields = [column for column in self._columns if column not in (*ids, *sums)]
        repeated = sum_checks.repeated_ids(fields, ids, keys, sums, times.column if times else None)
        for repeat in repeated:
            if repeat.may_be_event_id and not ids and REPEATED_IDS not in self._wishes.accepted:
                raise question(
                    f"{self._sample.name}: {repeat.fact}, and would count again",
                    f"if they are copies, give `--event-id {shlex.quote(repeat.field.name)}`; if each is an event, "
                    f"give `--accept {REPEATED_IDS}`",
                )
            self._source.remark("topics", repeat.text)
        if not (ids or repeated):
            self._note_equal_records()
        if mixed := meters.mixed(sums, keys, self._unused()):
            names = ", ".join(name[:40] for name in mixed.meters[:5])
            options = " ".join(f"--key {shlex.quote(key.name)}" for key in (*keys, mixed.field))
            fact = f"{mixed.field.name} seems to name meters, and {mixed.amount.name} adds them up: {names}"
            self._doubt("key", keys, f"{fact}. To keep them apart, give {options}.")
        for text in row_checks.taking_back(sums, keys, self._unused()):
            self._doubt("key", keys, text)
        # The updates of a table are filtered, and records with an event id are told apart by it.
        may_be_versions = not ids and self._changes is None
        # A stream's total has the time of its window, and may have that of its update, too.
        bounds = [column for column in self._columns if column in self.draft.times and row_checks.is_of_window(column)]
        time = bounds[0] if bounds else times and times.column
        if time and may_be_versions and (versions := row_checks.versions(time, sums, keys, self._unused())):
            if versions.are_likely:
                self._doubt("sum", sums, versions.text)
            else:
                self._aggregate.remark("sum", versions.text)

    def _note_equal_records(self) -> None:
        if any(len(column.counts) == len(self._sample.records) for column in self._columns):
            return  # a field tells all records apart
        records = [record if self._sample.format else record.strip() for record in self._sample.records if record]
        if copies := len(records) - len({*records}):
            self._source.remark(
                "topics",
                f"{plural(copies, 'records equal', of=len(records))} an earlier one. Assumed: all count. "
                "If they are copies, give --event-id for each field that identifies an event.",
            )

    def _horizon(self, window_ms: int, behind_ms: int, *, has_times: bool) -> None:
        """Set how long ids are kept, where the defaults would be too short."""
        source, needed_ms = self._source, window_ms + behind_ms
        if not has_times and needed_ms > _DAY:
            source.settings["horizon"] = format_duration(_rounded(needed_ms))
            source.remark("horizon", "A copy has a new event time. It is found if it comes within this time.")
        elif needed_ms > memory_of(window_ms):
            source.settings["remember"] = format_duration(_rounded(needed_ms, (*_ROUND_MS, *_ROUND_YEARS_MS)))
            source.remark("remember", "How long ids stay on disk. It covers the disorder: older records are rejected.")

    def _keys(self) -> list[Column]:
        if self._wishes.keys is None:
            found = measures.keys([one for one in self._unused() if not one.is_type_name])
            keys = found[:1]
            text = f"Assumed: one result for each {keys[0].name}." if keys else "No field makes groups: one total."
            self._aggregate.remark("key", text + (f" Other keys: {names_of(found[1:])}." if found[1:] else ""))
        else:
            keys = [self._sample.column("--key", name) for name in self._wishes.keys]
        keys += self._kept_apart([column for column in self._columns if column not in keys])
        for column in keys:
            if column.kind in ("array", "object", "float") or (column.scale and bytes in map(type, column.counts)):
                hint = "a key is a string, an integer or a boolean"
                raise SurecountError(f"--key {column.name}: its type is {column.kind}", hint)
        self._aggregate.settings["key"] = [
            self._use(one, "key", *measures.key_settings(one), is_in_results=True) for one in keys
        ]
        if words := [word for column in keys for word in column.words]:
            self._aggregate.settings["name"] = "_".join(["per", *words])[:63]
        return keys

    def _kept_apart(self, columns: list[Column]) -> list[Column]:
        """Return the further keys without which sums would mix types of records, currencies or units."""
        keys = []
        for column in columns:
            kinds = [*map(text_of, column.counts)] if column.is_type_name else units.varying(column)
            if len(kinds) < 2 or column.name in (self._wishes.sums or ()):
                continue
            records = f"Records of {', '.join(kind[:60] for kind in kinds[:5])}"
            if self._wishes.keys is None:
                keys.append(column)
                self._aggregate.remark("key", f"{records} are kept apart by {column.name}.")
            else:
                option = f"--key {shlex.quote(column.name)}"
                self._aggregate.warn("key", f"{records} are added up. To keep them apart, add {option}.")
        return keys

    def _sums(self) -> list[Column]:
        aggregate, is_whole = self._aggregate, self._sample.is_whole
        if self._wishes.sums is None:
            sums = measures.sums(self._unused())
            aggregate.remark(
                "sum", "Assumed: these can be added up." if sums else "No field is an amount: only counts."
            )
            for column in self._unused():
                if measures.is_amount(column) and column.kind == "string" and re.search(r"\d", _odd(column)):
                    aggregate.remark("sum", f"{column.name} is left out: {_odd(column)!r} is not a plain number.")
        else:
            sums = [self._sample.column("--sum", name) for name in self._wishes.sums]
        aggregate.settings["sum"] = []
        has_guessed_scale = False
        for column in sums:
            if column.values and not column.is_numeric:
                hint = "a number has digits, a sign and a point; --number, --decimal-comma and --null read other cells"
                raise SurecountError(f"--sum {column.name}: it has values such as {_odd(column)!r}", hint)
            settings, is_lenient = measures.sum_settings(column, is_whole=is_whole)
            aggregate.settings["sum"].append(self._use(column, "sum", settings, is_lenient, is_in_results=True))
            has_guessed_scale |= "scale" in settings and column.declared_scale is None
            if count := column.other_than_numbers.total():
                text = (
                    f"Records whose {column.name} is not a number, such as {_odd(column)!r}, are rejected: {count:,}."
                )
                aggregate.remark("sum", text)
            if settings.get("type") == "float" and column.declared_kind != "float":
                aggregate.remark("sum", f"Assumed: {column.name} holds doubles. For money, use decimal with round.")
        if has_guessed_scale:
            aggregate.remark("sum", "Each scale leaves room for more decimals than the sample has.")
        return sums

    def _lengths(self, times: Times | None) -> list[str]:
        """The lengths of the windows, the longest first."""
        if self._wishes.windows:
            return windows.longest_first(self._wishes.windows, self._zone)
        span_ms = max(times.ms.values()) - min(times.ms.values()) if times else 0
        are_dates = times is not None and len({ms % _DAY for ms in times.ms.values()}) == 1 and span_ms > 0
        why = f", since the sample spans {_about(span_ms)}" if times else ""
        self._aggregate.remark("window", f"Assumed{why}. Windows are aligned to {self._zone}.")
        if span_ms > 3 * _DAY or are_dates or not times:
            return ["1 d"]
        return ["1 h" if span_ms > 3 * _HOUR else "1 min"]


def _style(time_format: str | None, unit: str) -> dict[str, Any]:
    return {"format": time_format} if time_format else {"unit": unit}


def _place(column: Column) -> dict[str, Any]:
    """Name a field by its dotted path if that is possible, else by its parts."""
    if column.is_type_name:
        return {"kafka": "schema"}
    try:
        if _FIELD_PATH.validate_python(column.name).count(".") < len(column.parts):
            return {"field": column.name}
    except ValidationError:
        pass
    return {"path": list(column.parts)}


def _has_other_shape(column: Column, other: Column) -> bool:
    """Whether one of two fields is inside the other, and records have both."""
    shared = min(len(column.parts), len(other.parts))
    return other is not column and bool(other.values) and column.parts[:shared] == other.parts[:shared]


def _odd(column: Column) -> str:
    """The commonest value that is not a number."""
    return "".join(text_of(value)[:40] or _TEXTLESS[value] for value, _ in column.other_than_numbers.most_common(1))


def _rounded(ms: int, steps: tuple[int, ...] = _ROUND_MS) -> int:
    return next((step for step in steps if step >= ms), steps[-1])


def _about(ms: int) -> str:
    unit, name = next(
        (pair for pair in ((_DAY, "d"), (_HOUR, "h"), (_MINUTE, "min")) if ms >= 2 * pair[0]), (1_000, "s")
    )
    return f"{-(-ms // unit):,} {name}"
