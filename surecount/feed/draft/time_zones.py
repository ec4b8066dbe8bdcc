"""Decide in which zone the event times of a sample are. That need not be the zone of the windows."""

from __future__ import annotations

import re
from dataclasses import replace
from datetime import datetime
from itertools import pairwise
from typing import NamedTuple
from zoneinfo import ZoneInfo

from surecount._util import clock
from surecount.errors import SurecountError
from surecount.feed.draft.columns import Column, text_of
from surecount.feed.draft.event_time import Times
from surecount.feed.draft.sample import Sample
from surecount.feed.draft.table import WARNING
from surecount.feed.draft.wishes import Wishes, question
from surecount.model.config.zones import zone_names
from surecount.model.spec import DAY_MS, EventTime

_WITH_A_LETTER_Z = "%Y-%m-%dT%H:%M:%S%.fZ"
_NAMES_OF_UTC = {"UTC", "GMT", "Z", "ETC/UTC", "0", "+00:00"}
_OFFSET_OR_REGION = re.compile(r"(?i:utc|gmt) ?[+-](?=[0:]*[1-9])[\d:]+|[A-Z][a-z]+/[A-Z]\w+")
_UTC_WORD = re.compile(r"(date|time|datetime|timestamp)?(utc|gmt)(date|time|datetime|timestamp)?")
_OTHER_ZONE_WORD = re.compile(r"[ecmp][sd]?t|[cew]es?t|[bijkh]st|a[ecw][sd]t|nz[sd]t|msk|mes?z|sgt|hkt|pacific|eastern")


class Zoned(NamedTuple):
    """Times in their zone, and a remark that says why it is that zone."""

    times: Times
    remark: str = ""


def zoned(times: Times, sample: Sample, wishes: Wishes, *, is_of_debezium: bool) -> Zoned:
    """Give times their zone. They have been read in ``wishes.zone_of_times``.

    Raises SurecountError if the sample leaves a doubt, or if ``--time-zone`` would have no effect.
    """
    if times.style.abbreviations:
        return Zoned(times)
    name, zone = times.column.name, wishes.zone_of_times
    stated = _stated_zones(times.column, sample)
    others = [label for label in stated if not _is_name_of(label, zone)]
    if wishes.time_zone is not None:
        is_contradicted = others and (len(stated) > 1 or _is_name_of(others[0], "UTC"))
        warning = (
            f"{WARNING} {name} is read in {zone}, but the sample says {others[0][:40]!r}." if is_contradicted else ""
        )
        return Zoned(_as_told(times, zone, is_of_debezium=is_of_debezium), warning)
    # A day in UTC is mostly the same day elsewhere, but its midnight is not.
    if times.are_dates:
        return Zoned(times)
    if stated and all(_is_name_of(label, "UTC") for label in stated):
        in_utc = Times(times.column, replace(times.style, zone="UTC")) if times.style.zone else times
        return Zoned(in_utc, f"The sample says that {name} is in UTC.")
    # Debezium writes a time with a zone as a text. Kafka Connect's timestamp is its type for one without.
    is_local = times.style.zone or times.column.is_local_time or (is_of_debezium and times.column.is_instant)
    if is_local and others:
        raise question(
            f"{name} has no offset, and the sample says that its zone is {others[0][:40]!r}",
            "give the zone of these times, such as --time-zone America/Los_Angeles",
        )
    if is_local and (local := _on_the_clock(times, zone)):
        return Zoned(local, f"Assumed: times without an offset are in {zone}. If not, give --time-zone.")
    if zone != "UTC" and _may_be_local(times, is_of_debezium=is_of_debezium) and _on_the_clock(times, zone):
        raise question(
            f"{name} may be in UTC, or hold dates or local times that are written as if they were",
            f"give --time-zone UTC or --time-zone {zone}",
        )
    return Zoned(times)


def _as_told(times: Times, zone: str, *, is_of_debezium: bool) -> Times:
    """Apply ``--time-zone``. A text's own offset holds, unless the sample speaks against it."""
    column = times.column
    if times.style.zone or zone == "UTC":
        return times
    is_in_doubt = times.are_midnights or column.is_local_time or (is_of_debezium and column.is_instant)
    if (is_in_doubt or not times.style.is_text) and (local := _on_the_clock(times, zone)):
        return local
    raise SurecountError(
        f"--time-zone has no effect: the times of {column.name} have an offset",
        "leave out --time-zone",
    )


def _may_be_local(times: Times, *, is_of_debezium: bool) -> bool:
    """Whether instants may stand for something else. A schema that declares an instant is believed."""
    is_bare_number_of_a_row = is_of_debezium and not times.style.is_text
    return not times.column.is_instant and (is_bare_number_of_a_row or times.are_midnights)


def _on_the_clock(times: Times, zone: str) -> Times | None:
    """Read times on the clock of a zone, although they are numbers or end in Z. None for other offsets."""
    if times.style.zone or zone == "UTC":
        return times
    if not times.style.is_text:
        return Times(times.column, replace(times.style, zone=zone))
    local = Times(times.column, EventTime("", zone=zone, format=_WITH_A_LETTER_Z))
    return local if local.valid == times.valid else None


def _stated_zones(time: Column, sample: Sample) -> list[str]:
    """The zones of a field by the format of its file, by its own name, or by the column after it."""
    if time.name == sample.utc_column:
        return ["UTC"]
    for label in _OFFSET_OR_REGION.findall(time.name):
        if "/" not in label or label in zone_names():
            return [label]
    for word in time.words:
        if _UTC_WORD.fullmatch(word):
            return ["UTC"]
    if words := [word.upper() for word in time.words if _OTHER_ZONE_WORD.fullmatch(word)]:
        return words
    join = sample.reading.join
    parts = join if time.name == " ".join(join) else (time.name,)
    for before, column in pairwise(sample.columns):
        if before.name in parts and "".join(column.words) in ("timezone", "tz", "zeitzone"):
            return [*map(text_of, column.counts)]
    return []


def _is_name_of(label: str, zone: str) -> bool:
    """Whether a label is a zone's name, or its abbreviation in winter or in summer."""
    if zone == "UTC":
        return label.upper() in _NAMES_OF_UTC
    seasons_ms = (clock.now_ms() - days * DAY_MS for days in (0, 91, 182, 273))
    abbreviations = {datetime.fromtimestamp(ms // 1_000, ZoneInfo(zone)).tzname() for ms in seasons_ms}
    return label == zone or label.upper() in abbreviations
