"""The command ``surecount doctor``."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Annotated

import typer
from rich.console import Group, RenderableType
from rich.text import Text

from surecount.answers.view import places
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, indented, out, print_json
from surecount.cluster.flink.run_ledger import Ledger
from surecount.cluster.flink.snapshots import Folders
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.model.refusals import LOST_COMMITS, UNCHECKED, check_codes
from surecount.operate.doctor import CHECKS, Row, diagnose
from surecount.operate.doctor.findings import ALARMS
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.file_changes import file_facts

_STYLES = {"ok": "green", "unknown": "magenta", "warn": "yellow", "broken": "red", "fail": "red"}


def doctor(
    pipeline: PipelineFile,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    accept: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CODE",
            help=f"Accept {UNCHECKED}:CHECK, {UNCHECKED}, or the {LOST_COMMITS} of a release before 0.6.0.",
        ),
    ] = None,
    show_all: Annotated[bool, typer.Option("--all", help="Show passed checks, too.")] = False,
    as_json: AsJson = False,
) -> None:
    """Check for risks of loss, duplicates and delay; exit 1 on failure.

    Each finding comes with its reason and a remedy. A check that cannot look is a failure, too. If it lacks a right,
    or the brokers hide a setting, --accept unchecked:CHECK lets it pass as unknown. --accept unchecked does so for all.
    """
    check_codes("doctor", accept or (), [check.id for check in CHECKS])
    loaded = opening.load(pipeline, directory, flink)
    cluster, environment = find_cluster(directory, flink)
    if LOST_COMMITS in (accept or ()):
        for job in loaded.jobs:
            Ledger(Folders.of(cluster).savepoints, job.name).settle()
    with err.status("asking Kafka and Flink"):
        ask_file = partial(file_facts, pipeline, written=loaded)
        rows = diagnose(places.located(loaded, pipeline), cluster, environment, accept or (), ask_file=ask_file)
    if as_json:
        print_json([row.to_dict() for row in rows])
    else:
        out.print(view(rows, show_all=show_all))
    if any(row.state in ALARMS for row in rows):
        raise typer.Exit(1)


def view(rows: Sequence[Row], *, show_all: bool) -> RenderableType:
    """Show rows, the worst first, with findings, reason and remedy; then the number of rows by state."""
    worst_first = sorted(rows, key=lambda row: -[*_STYLES].index(row.state))
    shown = [row for row in worst_first if show_all or row.state != "ok"]
    lines: list[RenderableType] = []
    for row in shown:
        lines.append(Text.assemble((f"{row.state:<8}", _STYLES[row.state]), (row.check.id, "bold")))
        lines += [indented(Text(finding.seen), 8) for finding in row.notable]
        if row.mends:
            lines.append(indented(Text(row.check.why, style="dim"), 8))
            lines += [indented(Text(mend, style=_STYLES[row.state]), 10, "→ ") for mend in row.mends]
    counts = {state: sum(row.state == state for row in rows) for state in _STYLES}
    summary = ", ".join(f"{number} {state}" for state, number in counts.items() if number)
    return Group(*lines, summary if len(shown) == len(rows) else f"{summary}; --all shows all")
