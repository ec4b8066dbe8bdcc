"""Which event ids ingest must still hold, by the configurations that it has run with. Times are in ms. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from surecount.history.deletions.retention import MAX_CLOCK_SKEW_MS
from surecount.history.versions import ConfigVersion
from surecount.model.spec import FOREVER, NEVER


class NearRule(NamedTuple):
    """Where ingest must have found an old copy with another event time. Releases up to 0.3.0 did not.

    That is at a watermark after ``watermark``, and if both event times are from ``since`` on.
    """

    watermark: int
    since: int


NO_NEAR_RULE = NearRule(FOREVER, FOREVER)


def near_rule(versions: Sequence[ConfigVersion], now_ms: int) -> NearRule:
    """What earlier releases cannot have written, and which ids they cannot have deleted. Unknown runs are such."""
    first = versions[0]
    if not first.is_recorded:
        return NO_NEAR_RULE
    rule = NearRule(NEVER, NEVER)
    if any(first.begin.values()):
        unknown_until = (first.began_ms or now_ms) + MAX_CLOCK_SKEW_MS + first.pipeline.source.max_ahead
        rule = NearRule(unknown_until, unknown_until)
    for version, watermark in zip(versions, latest_watermarks(versions, now_ms), strict=True):
        if version.has_earlier_ids:
            source = version.pipeline.source
            rule = NearRule(watermark, max(rule.since, watermark - (source.remember or source.horizon)))
    return rule


def held_from(versions: Sequence[ConfigVersion], now_ms: int) -> int | None:
    """The event time from which ingest has never been allowed to forget an id.

    None if no version has ``source.remember``. FOREVER if the run ledger does not reach back to the first record.
    """
    sources = [version.pipeline.source for version in versions]
    if all(source.remember is None for source in sources):
        return None
    if not versions[0].is_recorded or any(versions[0].begin.values()):
        return FOREVER
    kept: list[int] = [source.remember or source.horizon for source in sources]
    return max(watermark - ms for watermark, ms in zip(latest_watermarks(versions, now_ms), kept, strict=True))


def earlier_horizons(versions: Sequence[ConfigVersion], now_ms: int) -> list[tuple[int, int]]:
    """The horizon of each version but the newest, and the event time before which it may have passed an id.

    A longer horizon does not bring these ids back.
    """
    horizons = [version.pipeline.source.horizon for version in versions[:-1]]
    return [(ms, watermark - ms) for ms, watermark in zip(horizons, latest_watermarks(versions, now_ms), strict=False)]


def latest_watermarks(versions: Sequence[ConfigVersion], now_ms: int) -> list[int]:
    """The latest watermark that each version can have had: no watermark is further ahead of the clock."""
    ends = [*(version.started_ms or now_ms for version in versions[1:]), now_ms]
    return [end + MAX_CLOCK_SKEW_MS + one.pipeline.source.max_ahead for one, end in zip(versions, ends, strict=True)]
