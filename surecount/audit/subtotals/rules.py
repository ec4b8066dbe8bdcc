"""What a subtotal depends on besides its records: the version of the count, and that of the job's configuration."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import fields, is_dataclass
from typing import Any

from xxhash import xxh3_128_hexdigest

from surecount.audit.offsets.version_plans import Plans
from surecount.audit.records.plans import AggregatePlan
from surecount.audit.records.times import FOREVER
from surecount.history.versions import ConfigVersion
from surecount.kafka.reader import Ranges

COUNT_VERSION = 6
"""Raise it with each change to the format of the files, or to the verdict on a record. All is then counted again."""


class Rules:
    """The configurations of a job, each with a digest."""

    def __init__(self, versions: Sequence[ConfigVersion]) -> None:
        self.versions = versions
        self._plans = Plans(versions)
        self.digests = [self._digest(number) for number in range(len(versions))]

    def plans(self, version: int) -> list[AggregatePlan]:
        """The aggregates of a version."""
        return [plan for _, plan in self._plans.by_version[version]]

    def part(self, version: int, ranges: Ranges) -> Ranges:
        """What the job has read of some ranges with a version. Empty ranges are kept."""
        own = self.versions[version].begin if version else {}
        later = self.versions[version + 1 :]
        found = {}
        for at, (begin, end) in ranges.items():
            until = min((one.begin.get(at, 0) for one in later), default=FOREVER)
            first = min(max(begin, min(own.get(at, 0), until)), end)
            found[at] = first, max(first, min(end, until))
        return found

    def version_of(self, digest: str, ranges: Ranges) -> int | None:
        """The version with a digest, if the job has read all of some ranges with it."""
        for version, its in enumerate(self.digests):
            if its == digest and self.part(version, ranges) == ranges:
                return version
        return None

    def _digest(self, number: int) -> str:
        version = self.versions[number]
        pipeline = version.pipeline
        limits = sorted(version.limits.items()), pipeline.sink.max_record
        windows = [self._plans.all[own].window for own, _ in self._plans.by_version[number]]
        return digest_of(pipeline.aggregate_spec(), pipeline.is_inline, limits, windows)


def digest_of(*parts: object) -> str:
    """A digest of plain values and dataclasses that is the same in each process, for one version of the count."""
    return xxh3_128_hexdigest(repr(_plain((COUNT_VERSION, *parts))).encode())


def _plain(value: Any) -> Any:
    if is_dataclass(value):
        # Each machine reaches a schema registry in its own way.
        return [_plain(getattr(value, one.name)) for one in fields(value) if one.name != "registry"]
    if isinstance(value, frozenset | set):
        return sorted(repr(_plain(item)) for item in value)
    if isinstance(value, dict):
        return _plain({*map(repr, map(_plain, value.items()))})
    if isinstance(value, tuple | list):
        return [*map(_plain, value)]
    return value
