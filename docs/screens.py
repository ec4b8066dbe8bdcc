"""Pictures of what commands print: ``docs/screens/*.svg``, written by ``python -m docs.generate``.

The commands' own code prints them, on a terminal of 80 columns. The facts are made up; what rules and checks say about
them is not.
"""

from __future__ import annotations

import io
import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from rich.console import Group, RenderableType

from surecount import testing
from surecount.audit.books.differences import Amount, Difference
from surecount.audit.books.report import Books, Report
from surecount.cli import doctor, plan, rejects, snapshots, status, watch
from surecount.cli.closed_windows import ClosedWindows
from surecount.cli.console import SafeConsole
from surecount.cluster.flink.snapshots import Snapshot
from surecount.cluster.kafka import security
from surecount.cluster.local.spec import role_of
from surecount.cluster.local.status import ProcessStatus, StackStatus
from surecount.engine.fields import times
from surecount.fates.rejects.reading import Reject
from surecount.model import config
from surecount.operate.doctor.checks import CHECKS
from surecount.operate.doctor.findings import examine
from surecount.operate.doctor.health import JobHealth, ViewHealth
from surecount.operate.lifecycle.life import Listed
from tests.support import healthy_pipeline as healthy
from tests.support.rejects import reject

FOLDER = Path(__file__).parent / "screens"
_EXAMPLES = Path(__file__).parents[1] / "examples"
_COLUMNS = 80
_NOW = healthy.NOW

_MINUTE = 60_000
_DAY = 24 * 60 * _MINUTE

# As rich's own format, without its web font.
_SVG = """\
<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}" width="{width}" height="{height}" role="img">
<style>
.{unique_id}-matrix {{ font: {char_height}px ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace }}
.{unique_id}-title {{ font: 18px system-ui, sans-serif }}
{styles}
</style>
<defs>
<clipPath id="{unique_id}-clip-terminal"><rect width="{terminal_width}" height="{terminal_height}"/></clipPath>
{lines}
</defs>
{chrome}
<g transform="translate({terminal_x}, {terminal_y})" clip-path="url(#{unique_id}-clip-terminal)">
{backgrounds}
<g class="{unique_id}-matrix" xml:space="preserve">
{matrix}
</g>
</g>
</svg>
"""


@dataclass(frozen=True)
class Screen:
    """A command, and a function that prints on a console what it prints."""

    command: str
    print: Callable[[SafeConsole], None]

    def on(self, columns: int) -> SafeConsole:
        """Print on a terminal of this width, and return its console."""
        console = SafeConsole(
            record=True, width=columns, height=50, file=io.StringIO(), force_terminal=True, legacy_windows=False
        )
        self.print(console)
        return console

    def svg(self, name: str) -> str:
        """Return the picture. ``name`` begins the ids in it."""
        drawn = self.on(_COLUMNS).export_svg(title=self.command, code_format=_SVG, unique_id=name)
        return "\n".join(line.strip() for line in drawn.splitlines() if line.strip()) + "\n"


def pictures() -> dict[Path, str]:
    """Return the text of each picture."""
    return {FOLDER / f"{name}.svg": screen.svg(name) for name, screen in SCREENS.items()}


def _showing(view: Callable[[], RenderableType]) -> Callable[[SafeConsole], None]:
    return lambda console: console.print(view())


def _check() -> RenderableType:
    pipeline = config.load(_EXAMPLES / "pathways.toml")
    return plan.view({**plan.plan(pipeline), "warnings": security.check(pipeline)})


def _watch() -> RenderableType:
    closed = ClosedWindows()
    for minute in range(4, 0, -1):
        records = 60_000 + 317 * minute
        for aggregate, keys in (("per_customer", 1_000), ("per_country", 12)):
            for key in range(keys):
                count = records // keys + (key < records % keys)
                result = {"aggregate": aggregate, "start": times.to_rfc3339(_NOW - minute * _MINUTE), "count": count}
                closed.add(json.dumps(result).encode())
    jobs = [
        watch.JobProgress("ingest", "RUNNING", 48_203_118, 1_012, 3, 214_000_000, 1),
        watch.JobProgress("aggregate", "RUNNING", 47_961_377, 1_007, 3, 8_400_000, 1),
    ]
    return watch.view(jobs, {"corrections": 131, "rejects": 27}, closed)


_NEW_CLIENT = {
    "recent": {"records": 6_000, "rejected_mistyped_field": 412},
    "before": {"records": 400_000, "rejected_mistyped_field": 38},
}
"""Events of the job since a producer sends amounts as text."""


def _doctor() -> RenderableType:
    job = replace(healthy.JOB, workers=healthy.WORKERS, flow=replace(healthy.FLOW, **_NEW_CLIENT))
    job = replace(job, failed_in_a_row=2, failed_why="Checkpoint expired before completing.")
    facts = replace(healthy.FACTS, jobs={"aggregate": job})
    return doctor.view(examine(CHECKS, facts), show_all=False)


def _status() -> RenderableType:
    names = ("supervisor", "kafka-1", "jobmanager-1", "taskmanager-1")
    memory = (41, 1_204, 688, 2_310)
    processes = tuple(
        ProcessStatus(name, role_of(name), "running", 4_120 + at, 3 * _DAY / 1000, 0, memory[at] << 20, None)
        for at, name in enumerate(names)
    )
    stack = StackStatus(".surecount", True, True, "localhost:9092", "http://localhost:8081", None, processes, ())
    shares = healthy.examined("shares", healthy.job(flow=replace(healthy.FLOW, **_NEW_CLIENT)))
    problems = tuple(finding.seen for finding in shares.notable)
    job = JobHealth("5c0c4dd7b2f64b7c9a3f8d6f1be0a714", "shop.aggregate", "RUNNING", _NOW - 2 * _DAY, problems)
    store = healthy.STORE
    view = ViewHealth("shop", store.store, store.database, store.state, store.since_ms, store.complete_ms)
    return Group(status.complaint(problems), "", status.view(stack, [job], [view], _NOW))


_BOOKS = Books(
    aggregate="per_customer", records_in=201_042, results=198_705, corrections=1_295, rejected=1_042, duplicates=0,
    open=0, open_windows=0, sums={},
)  # fmt: skip
_BALANCED = Report("shop", (_BOOKS, replace(_BOOKS, aggregate="per_country")), (), 0, {}, (), 1.2)
_LOST = tuple(
    Difference(
        "uneven", f"expected {expected}, found {found}", aggregate=aggregate, key=key, start="2027-01-15T07:58:00Z",
        expected=expected, found=found,
    )
    for aggregate, key, expected, found in (
        ("per_customer", {"customer": "ada"}, Amount(12, {"amount": 71}), Amount(11, {"amount": 64})),
        ("per_country", {"country": "DE"}, Amount(816, {"amount": 4_077}), Amount(815, {"amount": 4_070})),
    )
)  # fmt: skip
"""A record that neither aggregate has counted."""
_DIFFERENT = replace(
    _BALANCED,
    books=tuple(replace(books, results=198_704) for books in _BALANCED.books),
    differences=_LOST,
    difference_count=len(_LOST),
)


def _rejects() -> RenderableType:
    good = {"ts": _NOW, "customer": "ada", "country": "DE", "amount": 5, "tax": 0.95}
    sent: list[Any] = [{**good, "amount": "5"}, json.dumps(good)[:-9], None]
    records = [testing.Record(one, _NOW) for one in sent]
    found = testing.run(_EXAMPLES / "shop.toml", records).rejects
    return Group(*(rejects.view(_stored(records[one.record], one)) for one in found))


def _stored(record: testing.Record, rejected: testing.Reject) -> Reject:
    """The reject as the rejects topic has it."""
    headers = {
        "pathway": "", "topic": "shop.orders", "partition": str(rejected.record % 2),
        "offset": str(1_204_411 + 97 * rejected.record), "timestamp": str(_NOW + 1_217 * rejected.record),
        "reason": rejected.reason, "detail": rejected.detail,
    }  # fmt: skip
    return replace(reject("shop.aggregate", **headers), key=b"ada", value=record.content)


def _snapshots() -> Iterable[RenderableType]:
    folder = "file:///srv/flink"
    first = replace(healthy.RUN, started_ms=_NOW - 9 * _DAY)
    stopped = Snapshot(f"{folder}/savepoints/savepoint-5c0c4d-7d1e3a", first, 77_812, _NOW - _DAY, True, False, 128, {})
    second = replace(first, number=2, started_ms=_NOW - _DAY + _MINUTE, snapshot=stopped.path)
    newest = Snapshot(f"{folder}/checkpoints/{32 * '7'}/chk-86401", second, 86_401, _NOW - 4_000, False, False, 128, {})
    return snapshots.view(Listed(healthy.FACTS.pipeline.aggregate_job, [first, second], [stopped, newest], newest))


SCREENS = {
    "check": Screen("surecount check shop.toml", _showing(_check)),
    "watch": Screen("surecount watch shop.toml", _showing(_watch)),
    "doctor": Screen("surecount doctor shop.toml", _showing(_doctor)),
    "status": Screen("surecount status", _showing(_status)),
    "audit": Screen("surecount audit shop.toml", _BALANCED.print),
    "audit-difference": Screen("surecount audit shop.toml", _DIFFERENT.print),
    "rejects": Screen("surecount rejects list shop.toml", _showing(_rejects)),
    "snapshots": Screen("surecount snapshots shop.toml", _showing(lambda: Group(*_snapshots()))),
}
"""The pictures by name."""
