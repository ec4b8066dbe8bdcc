"""Note the outcomes of drills in the table of docs/internals/alert-drills.md. The text around it is kept."""

from __future__ import annotations

import re
from collections.abc import Sequence

from surecount._util.places import PROJECT
from surecount.operate.monitor.rules import prometheus_duration
from tests.drills.catalog import LINES
from tests.drills.judging import Outcome

PAGE = PROJECT / "docs/internals/alert-drills.md"
_TABLE = re.compile(r"(?<=---\|\n)(?:\|.*\n)*")
_ROW = re.compile(r"^\| \[(\w+)\].*\n", re.MULTILINE)
_QUIET = re.compile(r"^\*\*Without a cause\*\*.*$", re.MULTILINE)


def updated(page: str, outcomes: Sequence[Outcome], quiet_s: float) -> str:
    """The page with new outcomes. An alert that did not come or end in time keeps its old row.

    ``quiet_s`` is 0 if the pipelines that must raise no alert did not run, or raised one.
    """
    causes = {one.name: drill.cause for line in LINES for drill in line for one in drill.raises}
    rows = {name: f"| {_link(name)} | {cause} | | | | | not run yet |\n" for name, cause in causes.items()}
    rows |= {match[1]: match[0] for match in _ROW.finditer(page) if match[1] in causes}
    rows |= {one.expected.name: _row(one) for one in outcomes if not one.problem}
    if quiet_s:
        quiet = (
            f"**Without a cause**, no alert fired: not in {quiet_s / 60:.0f} minutes under load, and not for "
            "`surecount stop`, `start`, `rescale` and `upgrade`."
        )
        page = _QUIET.sub(quiet, page)
    table = "".join(rows[name] for name in sorted(rows))
    return _TABLE.sub(lambda _: table, page, count=1)


def _row(outcome: Outcome) -> str:
    seconds = [f"{value:.0f}" for value in (outcome.arrived_s, outcome.limit_s, outcome.ended_s) if value is not None]
    hold = prometheus_duration(outcome.hold_ms)
    cells = (_link(outcome.expected.name), outcome.cause, hold, *seconds, outcome.settings)
    return f"| {' | '.join(cells)} |\n"


def _link(name: str) -> str:
    return f"[{name}](../guides/alerts.md#{name.lower()})"
