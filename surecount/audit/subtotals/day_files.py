"""What is stored of each day: the merged totals of its stretches, and a verdict on each part of its ids.

A name has the day's number, and a digest of its files and of the rules. So a result that no longer holds is not found.
"""

from __future__ import annotations

import io
import json
import re
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import NamedTuple

import numpy as np

from surecount.audit.outputs.offsets.matching import U64
from surecount.audit.subtotals.archive import DAMAGE, Archive, packed
from surecount.audit.subtotals.days import Day, Intervals
from surecount.audit.subtotals.file_format import Opened, encode
from surecount.audit.subtotals.id_screen import PlainRecords
from surecount.audit.subtotals.rules import Rules
from surecount.audit.subtotals.subtotal import Subtotal, with_totals_once
from surecount.errors import SurecountError
from surecount.history.log import Offsets
from surecount.history.stores import Folder

VERSION = 1
"""Raise it with each change to these files, :mod:`.sorted_ids` or :mod:`.id_screen`. All are then made again."""
_HEAD = "head.json"
_NAME = re.compile(r"(?P<result>(?P<day>\d+)-\w+)(\.totals|-(?P<part>\d+)-of-(?P<parts>\d+)\.ids)")


class IdPart(NamedTuple):
    """One of so many ``parts`` of a day's ids. ``result`` is the name that they have in common."""

    result: str
    number: int
    parts: int

    @property
    def name(self) -> str:
        """That of its file."""
        return f"{self.result}-{self.number}-of-{self.parts}.ids"


@dataclass(frozen=True)
class IdVerdict:
    """The screening of one part of a day's ids.

    - ``searched``: the offsets before the day in which its ids were sought
    - ``relies_from``: in each partition, the first earlier record that explains a copy of the day
    - ``copies_before``: for each file that begins before the day, the number of copies there
    - ``has_wrong_fates``: whether a record without an id is wrong
    """

    plain: PlainRecords
    suspects: U64
    settled: U64
    searched: Intervals
    relies_from: Offsets
    copies_before: Mapping[str, int]
    has_wrong_fates: bool


class DayFiles:
    """The folder of these results. One that is lost or damaged is made again. Writing raises SurecountError."""

    def __init__(self, folder: Folder, rules: Rules) -> None:
        self._folder = folder
        self._rules = rules
        self._names: set[str] = set()
        self._parts: dict[str, set[int]] = {}
        self.written: set[str] = set()
        """The results that this command has asked for."""
        self.is_used = False
        """Whether any other was read."""

    def refresh(self) -> None:
        """Look at which results there are."""
        self._names = set()
        self._parts = {}
        with suppress(SurecountError):
            for match in filter(None, map(_NAME.fullmatch, self._folder.files())):
                self._names.add(match[0])
                if match["parts"]:
                    self._parts.setdefault(match["result"], set()).add(int(match["parts"]))

    def has(self, name: str) -> bool:
        """Whether a result was there at the last look."""
        return name in self._names

    def divisions(self, result: str) -> list[int]:
        """The numbers of parts into which earlier commands have divided the ids of a day."""
        return sorted(self._parts.get(result, ()))

    def totals_name(self, stretch: Day) -> str:
        """The name of a stretch's merged totals."""
        return f"{stretch.name(VERSION)}.totals"

    def totals(self, stretch: Day, version: int) -> Subtotal | None:
        """The sum of a stretch's files, without ids and spools' numbers. None if it is not there."""
        if self._names and (name := self.totals_name(stretch)) in self._names:
            with suppress(SurecountError, *DAMAGE):
                opened = Opened(io.BytesIO(self._folder.read(name)), name)
                subtotal = opened.subtotal(version, self._rules.plans(version), with_ids=False)
                self.is_used |= name not in self.written
                return subtotal
        return None

    def add_totals(self, stretch: Day, subtotal: Subtotal) -> None:
        """Keep the sum of a stretch's files."""
        head = replace(
            stretch.files[-1],
            name=self.totals_name(stretch),
            ranges=stretch.ranges,
            records=stretch.records,
            uncounted=subtotal.uncounted,
            has_forgotten=subtotal.forgotten > 0,
            times=subtotal.times,
            newest_ms=subtotal.newest_ms,
            has_untimed=subtotal.has_untimed,
            accepted=subtotal.accepted,
        )
        windows = [*map(with_totals_once, subtotal.windows, self._rules.plans(subtotal.version))]
        self._folder.write(head.name, encode(head, replace(subtotal, windows=windows, spooled={}, ids=None)))

    def verdict(self, part: IdPart) -> IdVerdict | None:
        """That on a part. None if it is not there."""
        if part.name in self._names:
            with suppress(SurecountError, *DAMAGE):
                verdict = _decoded(self._folder.read(part.name), part.name)
                self.is_used |= part.name not in self.written
                return verdict
        return None

    def add_verdict(self, part: IdPart, verdict: IdVerdict) -> None:
        """Keep that on a part."""
        self._folder.write(part.name, _encoded(verdict, part.name))

    def discard_all(self) -> int:
        """Delete all results, and return their number. A verdict rests on the files of earlier days, too."""
        return self._delete(lambda _: True)

    def remove_before(self, day: int) -> None:
        """Delete the results of the days whose files are gone."""
        self._delete(lambda match: int(match["day"]) < day)

    def remove_others(self, days: Collection[int], needed: Collection[str]) -> None:
        """Delete the results of some days, except for those whose names begin with a ``needed`` one."""
        results = {name.partition(".")[0] for name in needed}
        self._delete(lambda match: int(match["day"]) in days and match["result"] not in results)

    def _delete(self, is_chosen: Callable[[re.Match[str]], bool]) -> int:
        names = [match[0] for match in map(_NAME.fullmatch, self._folder.files()) if match and is_chosen(match)]
        for name in names:
            self._folder.delete(name)
            self._names.discard(name)
        return len(names)


def _encoded(verdict: IdVerdict, name: str) -> bytes:
    head = {
        "name": name,
        "accounts": [[*key, number] for key, number in verdict.plain.accounts.items()],
        "kept": [*verdict.plain.kept.items()],
        "copies": [*verdict.plain.copies.items()],
        "searched": [[*at, intervals] for at, intervals in verdict.searched.items()],
        "relies_from": [[*at, offset] for at, offset in verdict.relies_from.items()],
        "copies_before": verdict.copies_before,
        "has_wrong_fates": verdict.has_wrong_fates,
    }
    ids = {"suspects": verdict.suspects.astype("<u8").tobytes(), "settled": verdict.settled.astype("<u8").tobytes()}
    return packed({_HEAD: json.dumps(head).encode(), **ids})


def _decoded(content: bytes, name: str) -> IdVerdict:
    archive = Archive(io.BytesIO(content))
    head = json.loads(archive.read(_HEAD))
    if head["name"] != name:
        raise ValueError(f"it has the content of {head['name']}")
    accounts = Counter({(account, pathway): number for account, pathway, number in head["accounts"]})
    return IdVerdict(
        plain=PlainRecords(accounts, Counter(dict(head["kept"])), Counter(dict(head["copies"]))),
        suspects=np.frombuffer(archive.read("suspects"), "<u8"),
        settled=np.frombuffer(archive.read("settled"), "<u8"),
        searched={(topic, number): [*map(tuple, intervals)] for topic, number, intervals in head["searched"]},
        relies_from={(topic, number): offset for topic, number, offset in head["relies_from"]},
        copies_before=head["copies_before"],
        has_wrong_fates=head["has_wrong_fates"],
    )
