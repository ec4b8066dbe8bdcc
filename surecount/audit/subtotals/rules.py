"""What a subtotal depends on besides its records: the version of the count, the job's configuration, and the code.

A digest names the code that has counted in this process: that of the run, unless the loaded code has to stand in. It is
finer than the rules of a period, as it also covers limits.
"""

from __future__ import annotations

import zoneinfo
from collections.abc import Sequence
from dataclasses import fields, is_dataclass
from functools import cached_property
from itertools import product
from pathlib import Path
from typing import Any

from xxhash import xxh3_128_hexdigest

from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.records.plans import AggregatePlan
from surecount.cluster.kafka.ranges import Ranges
from surecount.history import run_code
from surecount.history.versions import ConfigVersion
from surecount.model import loaded_code
from surecount.model.config.zones import installed_rules
from surecount.model.spec import FOREVER

COUNT_VERSION = 6
"""Raise it with each change to the format of the files, or to the verdict on a record. All is then counted again."""
_SAME_IDS_SINCE = 6
"""The files of this and later versions have the same ids. Raise it if their format or their hash changes."""
_LATER_FIELDS = ("data_members",)
"""Fields of the spec that 0.4.0 lacked. They change the digests of the pipelines that have them, but no id."""
_IF_SET = ("date_zone", "aliases", "abbreviations")
"""Fields of the spec that 0.5.0 lacked. They are in a digest only if they are set."""


class Rules:
    """The configurations of a job, each with a digest."""

    def __init__(self, versions: Sequence[ConfigVersion]) -> None:
        self.versions = versions
        self._plans = Plans(versions)
        self.codes = [*map(run_code.digest_of, versions)]
        self.digests = [
            _with_code(self._digest(number, COUNT_VERSION), code) + _machines_zone(versions[number])
            for number, code in enumerate(self.codes)
        ]

    @property
    def has_lost_its_code(self) -> bool:
        """Whether the user's files have changed since the digests were made. No count may be stored under them then."""
        sources = [version.pipeline.source for version in self.versions]
        return any(map(loaded_code.has_changed, sources)) or [*map(run_code.digest_of, self.versions)] != self.codes

    @cached_property
    def earlier_digests(self) -> dict[str, int]:
        """The digests of files whose amounts do not hold, but whose ids do, each with the number of its version.

        These files are of an earlier version of the count, or of other code that the job has run.
        """
        codes = {"", *(version.code for version in self.versions)}  # 0.4.0 named no code, and no zone
        digests: dict[str, int] = {}
        count_versions = range(_SAME_IDS_SINCE, COUNT_VERSION + 1)
        for number, count_version, left_out in product(range(len(self.versions)), count_versions, ((), _LATER_FIELDS)):
            of_settings = self._digest(number, count_version, left_out)
            zones = {"", _machines_zone(self.versions[number])}
            digests |= {_with_code(of_settings, code) + zone: number for code, zone in product(codes, zones)}
        return {digest: number for digest, number in digests.items() if digest not in self.digests}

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

    def _digest(self, number: int, count_version: int, left_out: Sequence[str] = ()) -> str:
        version = self.versions[number]
        pipeline = version.pipeline
        limits = sorted(version.limits.items()), pipeline.sink.max_record
        windows = [self._plans.all[own].window for own, _ in self._plans.by_version[number]]
        spec = pipeline.aggregate_spec()
        # Up to 0.6.0, such filters left bad values to be rejected. The subtotals of those runs keep their digest, and
        # so outlive the upgrade: Kafka may no longer have the records to count them again.
        since_0_7 = ["envelope first"] if spec.envelope_filters else []
        return _hashed((count_version, spec, pipeline.is_inline, limits, windows, *since_0_7), left_out)


def _with_code(digest: str, code: str) -> str:
    return f"{digest}-{code}" if code else digest


def _machines_zone(version: ConfigVersion) -> str:
    """No run keeps the rules of a zone that only the event time has. The audit reads it by this machine's."""
    time = version.pipeline.aggregate_spec().event_time
    if time.zone is None or time.zone == "UTC" or time.rules:
        return ""
    files = (Path(folder, time.zone) for folder in zoneinfo.TZPATH)
    tzif = next((file.read_bytes() for file in files if file.is_file()), None) or installed_rules(time.zone).tzif
    return f"-{xxh3_128_hexdigest(tzif)}"


def digest_of(*parts: object) -> str:
    """A digest of plain values and dataclasses that is the same in each process, for one version of the count."""
    return _hashed((COUNT_VERSION, *parts))


def _hashed(parts: tuple[object, ...], left_out: Sequence[str] = ()) -> str:
    # Each machine reaches a schema registry in its own way. `Rules._digest` says how `parses_first` counts.
    return xxh3_128_hexdigest(repr(_plain(parts, ("registry", "parses_first", *left_out))).encode())


def _plain(value: Any, left_out: Sequence[str]) -> Any:
    if is_dataclass(value):
        names = [one.name for one in fields(value) if one.name not in left_out]
        names = [name for name in names if name not in _IF_SET or getattr(value, name) not in (None, (), False)]
        return [_plain(getattr(value, name), left_out) for name in names]
    if isinstance(value, frozenset | set):
        return sorted(repr(_plain(item, left_out)) for item in value)
    if isinstance(value, dict):
        return _plain({repr(_plain(item, left_out)) for item in value.items()}, left_out)
    if isinstance(value, tuple | list):
        return [_plain(item, left_out) for item in value]
    return value
