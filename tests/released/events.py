"""The events that a release counts, those that follow its upgrade, and the outputs that they must give."""

from __future__ import annotations

import json
from collections import Counter
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from surecount.history import dropped
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from tests.released.checkout import FIRST, HERE, RELEASES, Release
from tests.savepoints import records
from tests.savepoints.records import T0
from tests.support import measures_model
from tests.support.pipelines import read_committed

Event = dict[str, Any]
FILE = "shop.toml"
MINUTE, DAY = 60_000, 86_400_000


def event(number: int, *, late: bool = False, user: int | None = None) -> Event:
    """An event with a user, who changes every 15 s. Odd users have long names, which sets keep as hashes."""
    user = number // 30 if user is None else user
    return {**records.record(number, late=late), "user": f"user {user}" + " of the shop's site" * (user % 2)}


def time_of(ms: int) -> str:
    """A time as commands take it."""
    return datetime.fromtimestamp(ms / 1000, UTC).isoformat()


# Events are half a second apart. So the first minute closes before the upgrade, and the second is open.
IN_FILE = [event(number) for number in range(100)]
BAD = [b"not JSON", b'{"id": "no time"}']
POSTED = [[event(number) for number in range(first, first + 50)] for first in (100, 150)]
LATE = event(340, late=True)
BEFORE = [*IN_FILE, *POSTED[0], *POSTED[1], LATE]
CLOSED = [counted for counted in BEFORE if counted["ts"] < T0 + MINUTE]
OPEN = [counted for counted in BEFORE if counted not in CLOSED]
COPIES = IN_FILE[:5]
WAITING = [event(number) for number in range(200, 220)]
"""Accepted by the spool of the release, while Kafka is down. The open window has the user of the first ten."""

APPENDED = [event(number) for number in range(220, 240)]
LATE_AFTER = [event(number, late=True, user=user) for number, user in ((341, 11), (342, 1), (343, 11), (344, 2))]
"""For its key and window, the first has a new user. The third has that of ``LATE``, the others one of the result."""
NEW = [*(event(number) for number in range(240, 340)), *LATE_AFTER]
CHANGED = {**IN_FILE[10], "tax": "1.00"}
CLOSING = [event(1_200), event(1_201)]
"""Each in a batch of its own: clean records carry the watermark that ingest had before their batch."""


@dataclass(frozen=True)
class Scenario:
    """What differs between the runs of releases. One with ``is_inline`` has no ingest job."""

    release: Release
    is_inline: bool = False

    def __str__(self) -> str:
        return self.release.version + "-inline" * self.is_inline

    @property
    def folder(self) -> Path:
        """Where its samples are."""
        return HERE / str(self)

    def kept(self, name: str) -> Any:
        """The content of a kept JSON file."""
        return json.loads((self.folder / name).read_text())

    @property
    def has_running(self) -> bool:
        """Whether the release has running totals, inline deduplication, and the ids and digests of the audit."""
        return self.release not in RELEASES[:2]

    @property
    def has_subtotals(self) -> bool:
        """Whether the release stores subtotals, and places buckets evenly."""
        return self.release not in RELEASES[:3]

    @property
    def has_evidence(self) -> bool:
        """Whether the release stores landmarks, days and notes, and the rules in its journal."""
        return self.release not in RELEASES[:4]

    @property
    def has_verdict(self) -> bool:
        """Whether the release stores a verdict with each period, and remembers ids for over a week by default."""
        return self.release not in RELEASES[:5]

    @property
    def backfill_ms(self) -> int:
        """An event time whose ids the jobs of the release have forgotten."""
        return T0 - (10 if self.has_verdict else 1) * DAY

    @property
    def parallelism(self) -> int:
        """That of the jobs which the release runs."""
        return 2 if self.has_running else 1

    @property
    def rescaled(self) -> int:
        """The parallelism with which its savepoints continue. All jobs together have at most four slots."""
        if self.is_inline:
            return 3
        return 2 if self.parallelism == 1 else 1

    @property
    def amends(self) -> bool:
        """Whether the release has measures, voids, recounts and closed periods."""
        return self.release is not FIRST

    @property
    def rows(self) -> int:
        """The number of results of a minute."""
        return 9 if self.amends else 6

    @property
    def voided(self) -> list[Event]:
        """Counted and then voided: one of a closed window, and one of an open window."""
        return [IN_FILE[7], POSTED[1][10]] if self.amends else []

    @property
    def void_ahead(self) -> list[Event]:
        """Voided by the release, and first sent after the upgrade. Only the void ids know them."""
        return [event(345)] if self.amends else []

    @property
    def backfill(self) -> list[Event]:
        """Rejected as beyond the horizon, and taken in by a recount."""
        return [{**event(346), "ts": self.backfill_ms}] if self.amends else []

    @property
    def again(self) -> list[Event]:
        """The duplicates that are sent after the upgrade."""
        return [*IN_FILE[5:10], CHANGED, LATE, *POSTED[1], *self.void_ahead]

    def as_sent(self, given: Event) -> Event:
        """An event as the run of this release has it. Those of 0.1.0 had no user.

        Sums need more than 64 bits, but not those of bob, who gets the adjustments: 0.2.0's audit cannot read these.
        """
        if not self.amends:
            return {name: value for name, value in given.items() if name != "user"}
        return {**given, "amount": given["amount"] // 10**17} if given["who"] == "bob" else given

    def counted(self, events: list[Event]) -> list[Event]:
        """What counts after the voids and the recount, as it was sent, if the jobs have counted these events."""
        return [self.as_sent(kept) for kept in (*events, *self.backfill) if kept not in self.voided]

    def encode(self, given: Event) -> bytes:
        """An event as JSON."""
        return records.encode(self.as_sent(given))

    def lines(self, events: list[Event]) -> bytes:
        """Events as JSON Lines."""
        return b"".join(self.encode(sent) + b"\n" for sent in events)

    @property
    def first_file(self) -> bytes:
        """What the release sends from a file."""
        return self.lines(IN_FILE) + b"".join(line + b"\n" for line in BAD)

    def write_pipeline(self, folder: Path, servers: str) -> Path:
        """Write the pipeline file, with the address of its brokers."""
        text = (HERE / FILE).read_text() + ((HERE / "measures.toml").read_text() if self.amends else "")
        if self.has_running:
            text += 'running = "1 s"\n'
        if self.is_inline:
            text = text.replace("[source]\n", '[source]\ndeduplicate = "inline"\n')
            text = text.replace('[topics]\nduplicates = "shop.duplicates"\n\n', "")
        (folder / FILE).write_text(text.replace("localhost:9092", servers))
        return folder / FILE

    def check_outputs(self, pipeline: Pipeline, events: list[Event]) -> None:
        """Compare all that the jobs have written, before and after the upgrade, with a model of these events."""
        results, corrections = (
            [json.loads(message.value()) for message in read_committed(pipeline, f"shop.{kind}")]
            for kind in ("results", "corrections")
        )
        self.check_totals(pipeline, results, [on_time for on_time in events if on_time not in (LATE, *LATE_AFTER)])
        self.check_totals(pipeline, [*results, *(late for late in corrections if "adjustment" not in late)], events)

        copies = duplicates(pipeline)
        assert Counter(value for value, _ in copies) == Counter(map(self.encode, [*COPIES, *self.again]))
        differing = [value for value, differs in copies if differs]
        assert differing == ([self.encode(CHANGED)] if self.amends else [])  # 0.1.0 kept no digests of values

    def has_running_totals(
        self, pipeline: Pipeline, outputs: list[tuple[bytes, bytes | None]], of: list[Event]
    ) -> bool:
        """Whether the keys and values of the running totals leave, once compacted, the totals of these events."""
        aggregates = [pipeline.spec().by_name["measures"]]
        totals = [json.loads(value) for value in dict(outputs).values() if value]
        expected = measures_model.expected([*map(self.as_sent, of)], aggregates)
        return measures_model.merged(totals, aggregates) == expected

    def check_totals(self, pipeline: Pipeline, outputs: list[dict[str, Any]], events: list[Event]) -> None:
        """Check that outputs merge to every measure of these events, and that none is marked as incomplete."""
        aggregates = pipeline.spec().aggregates
        expected = measures_model.expected([*map(self.as_sent, events)], aggregates)
        for row in expected.values():
            if ("sum", "weight") in row:  # each output rounds its float
                row["sum", "weight"] = pytest.approx(float(row["sum", "weight"]), rel=1e-14)
        assert measures_model.merged(outputs, aggregates) == expected
        assert [output for output in outputs if output.keys() & {"partial", "lower_bound"}] == []


def passed(pipeline: Pipeline) -> int:
    """The number of events that deduplication has passed on."""
    if not pipeline.is_inline:
        return len(read_committed(pipeline, "shop.clean", 0))
    return sum(fate == dropped.KEPT and value not in BAD for value, fate in _fates(pipeline))


def duplicates(pipeline: Pipeline) -> list[tuple[bytes, bool]]:
    """The values of the copies that deduplication has dropped, each with whether it differs from the first record."""
    if not pipeline.is_inline:
        copies = read_committed(pipeline, "shop.duplicates")
        return [(copy.value(), "surecount.differs" in dict(copy.headers())) for copy in copies]
    of_copies = (dropped.DUPLICATE, dropped.DIFFERING)
    return [(value, fate == dropped.DIFFERING) for value, fate in _fates(pipeline) if fate in of_copies]


def _fates(pipeline: Pipeline) -> list[tuple[bytes, int]]:
    """The value of each raw record, and what the list of dropped records says of it."""
    raw = read_committed(pipeline, "shop.in", 0)
    offsets = np.array([message.offset() for message in raw], np.int64)
    with closing(KafkaLog(pipeline.kafka)) as log:
        codes = dropped.DroppedList(log, pipeline.dropped_topic).fates(("shop.in", 0), offsets).codes
    return [(message.value(), code) for message, code in zip(raw, codes.tolist(), strict=True)]


SCENARIOS = [
    *map(Scenario, RELEASES[:2]),
    *(Scenario(release, is_inline) for release in RELEASES[2:] for is_inline in (False, True)),
]
"""From the oldest to the newest."""


def on_real_stacks(chosen: list[Scenario]) -> list[Any]:
    """All scenarios as parameters of a test. Only the soak runs those that are not ``chosen``."""
    return [pytest.param(scenario, marks=() if scenario in chosen else pytest.mark.soak) for scenario in SCENARIOS]
