"""Write the report of a chaos run in Markdown and JSON, and a table of all runs."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from itertools import groupby
from pathlib import Path
from typing import Any
from urllib.parse import quote

from surecount._util.foreign_text import visible
from surecount._util.wording import plural
from surecount.operate.chaos.seen import Account, Verdict
from surecount.operate.chaos.timeline import recoveries, timeline

_RUNS = (
    "began",
    "pipeline",
    "seed",
    "minutes",
    "records",
    "faults",
    "kills",
    "windows",
    "violations",
    "books",
    "verdict",
)
_MARKUP = re.compile(r"[\\`*\[\]<>&|~$]|(?<![^\W_])_|_(?![^\W_])")


def write(account: Account, folder: Path) -> Path:
    """Write report.md, timeline.svg and report.json to a folder, which is created; return the path of report.md."""
    folder.mkdir(parents=True, exist_ok=True)
    page, picture = folder / "report.md", folder / "timeline.svg"
    picture.write_text(timeline(account), encoding="utf-8")
    (folder / "report.json").write_text(json.dumps(to_dict(account)) + "\n", encoding="utf-8")
    page.write_text(markdown(account, picture.name), encoding="utf-8")
    return page


def write_table(folder: Path) -> Path:
    """Write runs.md, a table of all runs with a report in a subfolder; return its path."""
    found = [json.loads(file.read_text(encoding="utf-8")) for file in folder.glob("*/report.json")]
    page = folder / "runs.md"
    page.write_text(table(sorted(found, key=lambda run: (run["began"], run["seed"]))), encoding="utf-8")
    return page


def to_dict(account: Account) -> dict[str, Any]:
    """Convert a run to the content of report.json."""
    return {
        "pipeline": account.pipeline,
        "seed": account.seed,
        "command": account.command,
        "began": account.began,
        "seconds": account.seconds,
        "records": account.records,
        "faults": account.faults,
        "kills": account.kills,
        "passed": account.passed,
        "verdict": {
            **asdict(account.verdict),
            "violations": [asdict(violation) for violation in account.verdict.violations],
            "passed": account.verdict.passed,
        },
        "books": account.books.to_dict() if account.books else None,
        "happened": [asdict(one) for one in account.happened],
        "sent": [list(pair) for pair in account.sent],
        "results": [list(pair) for pair in account.results],
        "logs": account.logs,
        "notes": list(account.notes),
        "failure": account.failure,
    }


def table(accounts: Sequence[Mapping[str, Any]]) -> str:
    """Format runs, as :func:`to_dict` returns them, as a Markdown table with a row of totals."""
    return "\n".join([*_head(_RUNS), *(row(account) for account in accounts), _totals(accounts)]) + "\n"


def _totals(accounts: Sequence[Mapping[str, Any]]) -> str:
    verdicts = [account["verdict"] for account in accounts]
    return _row(
        plural(len(accounts), "runs"),
        "",
        plural(len({account["seed"] for account in accounts}), "seeds"),
        f"{sum(account['seconds'] for account in accounts) / 60:.1f}",
        f"{sum(account['records'] for account in accounts):,}",
        f"{sum(account['faults'] for account in accounts):,}",
        f"{sum(account['kills'] for account in accounts):,}",
        f"{sum(verdict['results'] for verdict in verdicts):,}",
        f"{sum(verdict['count'] for verdict in verdicts):,}",
        "",
        f"{sum(account['passed'] for account in accounts):,} passed",
    )


def row(account: Mapping[str, Any]) -> str:
    """Format one run, as :func:`to_dict` returns it, as a row of that table."""
    verdict, books = account["verdict"], account["books"]
    balanced = "balance" if books and books["balanced"] else "do not balance" if books else "–"
    loss = " (with reported loss)" if account["passed"] and not verdict["passed"] else ""
    return _row(
        account["began"],
        account["pipeline"],
        account["seed"],
        f"{account['seconds'] / 60:.1f}",
        f"{account['records']:,}",
        f"{account['faults']:,}",
        f"{account['kills']:,}",
        f"{verdict['results']:,}",
        f"{verdict['count']:,}",
        balanced,
        f"passed{loss}" if account["passed"] else "failed",
    )


def markdown(account: Account, picture: str) -> str:
    """Format a run as a Markdown page; ``picture`` is the timeline's path, relative to the page."""
    head = ("pipeline", "seed", "began", "seconds", "records", "faults", "results")
    numbers = (account.records, account.faults, account.verdict.results)
    lines = [
        f"# Chaos on {_plain(account.pipeline)}, seed {account.seed}: {'passed' if account.passed else 'failed'}",
        "",
        *_head(head),
        _row(account.pipeline, account.seed, account.began, f"{account.seconds:,.0f}", *(f"{n:,}" for n in numbers)),
        "",
        *([f"The run ended early: {_plain(account.failure)}", ""] if account.failure else []),
        "To repeat this run:",
        "",
        *_code(account.command),
        "",
        f"![Timeline of the run]({quote(picture)})",
        "",
        "## Books",
        "",
        *(f"- {_plain(line)}" for line in (account.books.summary() if account.books else "None.").splitlines()),
        "",
        "## Judge",
        "",
        *(["Not judged."] if account.books is None else _verdict(account.verdict)),
        "",
        "## Faults",
        "",
        *_faults(account),
    ]
    notes = [*account.notes, *(f"{one.at_s:,.1f} s: {one.what}" for one in account.happened if one.kind == "note")]
    if notes:
        lines += ["", "## Notes", "", *(f"- {_plain(note)}" for note in notes)]
    if account.logs is not None:
        lines += ["", "## Logs", "", f"The logs of all processes are in {_plain(account.logs)}."]
    return "\n".join(lines) + "\n"


def _verdict(verdict: Verdict) -> list[str]:
    records = (
        f"{plural(verdict.results, 'results')}, "
        f"{plural(verdict.corrections, 'corrections')} and {plural(verdict.rejects, 'rejects')}"
    )
    if verdict.passed:
        return [f"No violations in {records}."]
    lines = [f"{plural(verdict.count, 'violations')} in {records}; {len(verdict.violations):,} are listed:", ""]
    by_kind = sorted(verdict.violations, key=lambda violation: violation.kind)
    for kind, violations in groupby(by_kind, key=lambda violation: violation.kind):
        lines += [f"- {_plain(kind)}", *(f"  - {_plain(violation.detail)}" for violation in violations)]
    return lines


def _faults(account: Account) -> list[str]:
    faults = recoveries(account)
    if not faults:
        return ["None."]
    rows = [
        _row(number, f"{fault.at_s:,.1f}", fault.what, "none" if seconds is None else f"{seconds:,.1f}")
        for number, (fault, seconds) in enumerate(faults, 1)
    ]
    return [*_head(("", "second", "fault", "recovery, s")), *rows]


def _head(names: Sequence[str]) -> tuple[str, str]:
    return _row(*names), "|" + "---|" * len(names)


def _row(*cells: object) -> str:
    return f"| {' | '.join(_plain(str(cell)) for cell in cells)} |"


def _plain(text: str) -> str:
    """Put a text on one line, and escape Markdown and control characters."""
    return _MARKUP.sub(r"\\\g<0>", visible(" ".join(text.split())))


def _code(text: str) -> list[str]:
    fence = "`" * max(3, 1 + max(map(len, re.findall("`+", text)), default=0))
    return [f"{fence}sh", *text.splitlines(), fence]
