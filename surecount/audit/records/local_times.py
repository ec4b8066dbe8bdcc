"""Convert the local times of ``source.event_time.zone`` to instants."""

from __future__ import annotations

from datetime import datetime, timedelta
from io import BytesIO
from typing import TYPE_CHECKING, NamedTuple
from zoneinfo import ZoneInfo

import numpy as np

from surecount.audit.records.wide_ints import Ints
from surecount.model.spec import NEVER

if TYPE_CHECKING:
    from surecount.model.spec import EventTime

_EPOCH = datetime(1970, 1, 1)
_LAST_LOCAL_S = 253_402_300_799


class LocalZone(NamedTuple):
    """A zone as a list of rules, each with the time in ms from which it applies."""

    editions: list[tuple[int, ZoneInfo]]

    def ahead_s(self, local_s: int) -> int:
        """How far the zone is ahead of UTC at a local time. Around a change of clocks, this is the offset before it."""
        # Earlier times are rejected whatever the offset is, and the year 0 is none for Python.
        local, ahead_s = _EPOCH + timedelta(seconds=min(max(local_s, -(10**6)), _LAST_LOCAL_S)), 0
        for since_ms, rules in self.editions:
            by_these = int((rules.utcoffset(local) or timedelta()).total_seconds())
            if since_ms <= (local_s - by_these) * 1_000:
                ahead_s = by_these
        return ahead_s

    def names(self, local_s: int) -> dict[str, int]:
        """The abbreviations of a local time in lower case, each with its offset. Around a change, there are two."""
        local = _EPOCH + timedelta(seconds=min(max(local_s, -(10**6)), _LAST_LOCAL_S))
        names = {}
        # Later entries replace earlier ones: newer rules win, and the first of two hours with the same name.
        for since_ms, rules in self.editions:
            for fold in (1, 0):
                aware = local.replace(tzinfo=rules, fold=fold)
                ahead_s = int((aware.utcoffset() or timedelta()).total_seconds())
                if since_ms <= (local_s - ahead_s) * 1_000:
                    names[str(aware.tzname()).lower()] = ahead_s
        return names

    def instants(self, local_ms: Ints) -> Ints:
        """Convert a column of local times to ms since 1970."""
        seconds, which = np.unique(local_ms // 1_000, return_inverse=True)
        ahead_s = np.array([self.ahead_s(second) for second in seconds.tolist()], np.int64)
        return local_ms - ahead_s[which] * 1_000


def zone_of(setting: EventTime) -> LocalZone | None:
    """The zone of an ``event_time`` setting, if it has one."""
    if setting.zone is None:
        return None
    editions = [(rules.since_ms or NEVER, ZoneInfo.from_file(BytesIO(rules.tzif))) for rules in setting.rules]
    return LocalZone(editions or [(NEVER, ZoneInfo(setting.zone))])
