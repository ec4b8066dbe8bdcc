"""The command ``surecount close``."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from surecount._util.wording import plural
from surecount.answers.view import places
from surecount.cli.audit_runner import Parallelism, runner_for
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, parsed_option, print_json
from surecount.cli.notes import print_note
from surecount.cli.periods import print_period
from surecount.cluster.flink.code import check_decode
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.history.evidence.proven import is_proven
from surecount.history.periods import bounds
from surecount.model.config import parse_duration
from surecount.model.refusals import codes_of
from surecount.operate.amend.close import Closed, Closer
from surecount.operate.amend.close_recounts import Recounter
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.clusters import cluster_and_history, with_past


def close(
    pipeline: PipelineFile,
    since: Annotated[str, typer.Option("--from", metavar="TIME", help="Begin the period at this time.")],
    until: Annotated[str, typer.Option("--to", metavar="TIME", help="End the period before this time.")],
    name: Annotated[str, typer.Option("--name", metavar="NAME", help="Give the period this name, such as 2026-01.")],
    aggregate: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="Freeze only this aggregate; default: all. Repeatable.")
    ] = None,
    zone: Annotated[
        str | None, typer.Option("--zone", metavar="ZONE", help="Read times in this zone; default: the aggregates'.")
    ] = None,
    accept: Annotated[
        list[str] | None, typer.Option(metavar="CODE", help=f"Close despite a refusal: {', '.join(codes_of('close'))}.")
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Check and audit, but write nothing.")] = False,
    timeout: Annotated[str, typer.Option(help="Wait this long for a checkpoint or for records.")] = "2 min",
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
    as_json: AsJson = False,
    audit: Annotated[
        Path | None, typer.Option(metavar="FOLDER", help="Use the --state of `audit --follow`; default: DIR/audit.")
    ] = None,
    fresh: Annotated[bool, typer.Option("--fresh", help="Count all records again; ignore stored subtotals.")] = False,
    parallelism: Parallelism = None,
) -> None:
    """Freeze a period, with its totals, a digest and the audit's verdict.

    It exits with 0 only if the period is proven, or if --accept names the code of each doubt. It always refuses before
    the period's end, while one of its windows is open, or if the audit finds a difference.

    `query --period NAME` then gives the same answer forever, and with --adjustments what came since.
    """
    loaded = opening.load(pipeline, directory, flink)
    recounter = Recounter(loaded, pipeline, directory, flink)
    loaded = places.located(loaded, pipeline)
    bounds.parse(loaded, name, since, until, zone=zone, aggregates=aggregate or ())  # wrong usage needs no cluster
    timeout_s = parsed_option("--timeout", parse_duration, timeout) / 1000
    if audit is not None and not audit.is_dir():
        raise SurecountError(
            f"--audit {audit}: no such folder", "name the --state folder of `surecount audit --follow`"
        )
    check_decode(pipeline, loaded)
    loaded = with_past(loaded, directory, flink, print_note)
    period = bounds.parse(loaded, name, since, until, zone=zone, aggregates=aggregate or ())
    cluster, history = cluster_and_history(loaded, directory, flink, print_note)
    steps = ["reading the journal"]
    with err.status(steps[0]) as line:

        def on_step(step: str) -> None:
            steps.append(step)
            line.update(step)

        closed = Closer(
            pipeline=loaded, flink=cluster, history=history, accept=accept or (), dry_run=dry_run, timeout_s=timeout_s,
            on_note=print_note, on_step=on_step, audit_folder=audit or directory / "audit", fresh=fresh,
            runner=runner_for(pipeline, directory, flink, parallelism), recount_with=recounter,
            on_progress=lambda read, total: line.update(f"{steps[-1]}: {plural(read, 'offsets', of=total)}"),
        ).close(period, are_chosen=bool(aggregate))  # fmt: skip
    if as_json:
        print_json(closed.to_dict())
    else:
        print_period(closed.entry)
        out.print(_outcome(closed, pipeline), style="green" if is_proven(closed.entry) else "yellow", soft_wrap=True)


def _outcome(closed: Closed, file: Path) -> str:
    name = closed.entry.name
    if not closed.is_new:
        return f"period {name} was closed already; nothing has changed"
    if not closed.entry.digest:
        return f"period {name} can be closed; nothing was written"
    aggregate = f" {min(closed.entry.totals)}" if len(closed.entry.totals) > 1 else ""
    return f"period {name} is closed: `surecount query {file}{aggregate} --period {name}` always gives these numbers"
