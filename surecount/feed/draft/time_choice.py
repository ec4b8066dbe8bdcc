"""Choose the event time of a draft among the fields that hold times, or ask for it."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence

from pydantic import ValidationError

from surecount.errors import SurecountError
from surecount.feed.draft import event_time, time_zones
from surecount.feed.draft.changes import Changes
from surecount.feed.draft.columns import Column, names_of, text_of
from surecount.feed.draft.event_time import Times
from surecount.feed.draft.sample import Sample
from surecount.feed.draft.wishes import Wishes, question
from surecount.model.config.fields import EventTimeField
from surecount.model.spec import Window

_NAME_THEM = "--time names the field, and --time-format its layout, such as '%d.%m.%Y %H:%M'"
_ABBREVIATION = re.compile(r":\d\d\S* ([AP]M )?(?!UTC|GMT)[A-Z]{3,5}\b")


class TimeChoice:
    """The event time of a sample. Raises SurecountError if a wish does not fit, or if the sample leaves a doubt.

    - ``times``: the event times, in their zone; None for Kafka's timestamps
    - ``columns``: all fields that hold times
    - ``remarks``: what has been assumed
    """

    def __init__(self, sample: Sample, wishes: Wishes, changes: Changes | None) -> None:
        self._sample = sample
        self._wishes = wishes
        self._changes = changes
        self._fields = sample.columns if changes is None else changes.row
        self._rivals: list[Times] = []
        self.remarks: list[str] = []
        _check_time_options(wishes)
        candidates = self._candidates()
        self.columns = {ways[0].column for ways in candidates}
        self.times = self._guessed(candidates) if wishes.time is None else self._named(wishes.time)
        if self.times is not None:
            self.columns.add(self.times.column)
            self.times = self._zoned(self.times)
        elif wishes.time_zone is not None:
            raise SurecountError("--time-zone has no effect on Kafka's timestamps", "leave out --time-zone")

    def check_rivals(self, windows: Sequence[Window]) -> None:
        """Ask for the event time if another field that may be it would move a record to another of these windows."""
        if self.times is None:
            return
        times, is_whole = self.times, self._sample.is_whole
        rivals = [rival for rival in self._rivals if event_time.moves_records(rival, times, windows, is_whole=is_whole)]
        if rivals:
            columns = [candidate.column for candidate in (times, *rivals)]
            raise question(
                f"each of {names_of(columns)} may be the event time, and records would count in different windows",
                "choose " + " or ".join(f"--time {shlex.quote(column.name)}" for column in columns[:5]),
            )

    def _candidates(self) -> list[list[Times]]:
        zone, time_format = self._wishes.zone_of_times, self._wishes.time_format
        candidates = event_time.candidates(self._fields, zone, time_format)
        if not candidates and self._changes is not None:
            candidates = event_time.candidates(self._sample.columns, zone, time_format)
        # The sort is stable: only a time that the format defines comes first.
        return sorted(candidates, key=lambda ways: not self._is_defined(ways[0]))

    def _is_defined(self, times: Times) -> bool:
        """Whether a field is the event time by the format: CloudEvents, or a W3C log."""
        if self._sample.format == "cloudevents":
            return times.column.name == "time" and 2 * times.valid > self._sample.objects
        return times.column.name == self._sample.utc_column

    def _named(self, name: str) -> Times | None:
        if name == "kafka" and all(column.name != name for column in self._sample.columns):
            return None
        column = self._sample.column("--time", name)
        ways = event_time.readings(column, self._wishes.zone_of_times, self._wishes.time_format)
        if not ways:
            raise self._no_times(column)
        return event_time.only(ways)

    def _guessed(self, candidates: list[list[Times]]) -> Times | None:
        if not candidates:
            self._without_time()
            return None
        times = event_time.only(candidates[0])
        name = times.column.name
        if others := [ways[0] for ways in candidates[1:]]:
            names = names_of([other.column for other in others])
            self.remarks.append(f"Assumed: {name} is the event time. Other times: {names}.")
        if self._is_defined(times):
            return times
        for column in self._unread():
            if event_time.is_other_time(times.column) or _may_be_event_time(column):
                raise _unread_times(column)
        if self._changes is not None and times.column not in self._changes.row:
            raise question(
                f"{name} is the time of a change, not of its row: a new snapshot would count all rows again",
                f"if the table has a time that never changes, give it with --time; if not, give --time {name}",
            )
        self._rivals = [other for other in others if not event_time.is_ruled_out(other, times)]
        return times

    def _unread(self) -> list[Column]:
        """The fields that look like times, but fit no format."""
        return [column for column in self._fields if column not in self.columns and event_time.has_unread_times(column)]

    def _without_time(self) -> None:
        """Assume Kafka's timestamps, unless a field seems to have times."""
        suspects = self._unread()
        suspects += [column for column in self._sample.columns if column.values and event_time.has_time_name(column)]
        suspect = suspects[0] if suspects else None
        if self._wishes.time_format or (suspect and (event_time.has_unread_times(suspect) or self._is_serial(suspect))):
            raise self._no_times(suspect)
        example = f" ({_example(suspect)})" if suspect else ""
        self.remarks.append(
            f"Assumed: no field is a time{example}. Records count at their Kafka timestamp, "
            "which for a file is the time of sending."
        )

    def _is_serial(self, column: Column) -> bool:
        return self._sample.is_table and event_time.has_serial_dates(column)

    def _no_times(self, suspect: Column | None) -> SurecountError:
        if suspect and self._is_serial(suspect):
            return question(
                f"{_example(suspect)}, which looks like a spreadsheet's number for a date",
                "format the column as a date, and export it again; --time kafka counts rows at the time of sending",
            )
        if suspect and event_time.has_unread_times(suspect):
            return _unread_times(suspect)
        example = f": {_example(suspect)}" if suspect else ""
        return SurecountError(f"no times were found in {self._sample.name}{example}", _NAME_THEM)

    def _zoned(self, times: Times) -> Times:
        changes = self._changes
        is_of_debezium = changes is not None and changes.tool == "Debezium" and times.column in changes.row
        zoned = time_zones.zoned(times, self._sample, self._wishes, is_of_debezium=is_of_debezium)
        if zoned.remark:
            self.remarks.append(zoned.remark)
        return zoned.times


def _example(column: Column) -> str:
    return f"{column.name} has {''.join(map(text_of, column.values[:1]))[:60]!r}"


def _check_time_options(wishes: Wishes) -> None:
    try:
        for zone in (wishes.zone_of_windows, wishes.zone_of_times):
            EventTimeField(field="time", zone=zone)
        if wishes.time_format is not None:
            EventTimeField(field="time", format=wishes.time_format, zone=None if "%z" in wishes.time_format else "UTC")
    except ValidationError as error:
        raise SurecountError(error.errors()[0]["msg"].removeprefix("Value error, ")) from error


def _may_be_event_time(column: Column) -> bool:
    """Whether a field is named like a time, is in nearly all records, and has a time of day."""
    has_clock = ":" in text_of(column.values[0])
    is_complete = 20 * column.nulls <= column.total
    return has_clock and is_complete and event_time.has_time_name(column) and not event_time.is_other_time(column)


def _unread_times(column: Column) -> SurecountError:
    hint = f"{_NAME_THEM}; --time kafka counts rows when they are sent"
    if _ABBREVIATION.search(text_of(column.values[0])):
        hint = "give the zone that uses its abbreviation, such as --time-zone America/New_York"
    return question(f"{_example(column)}, which cannot be read as a time", hint)
