"""The commands ``surecount periods list``, ``show``, ``export`` and ``verify``."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any

import typer

from surecount._util.foreign_text import visible
from surecount._util.spreadsheet import Cell
from surecount._util.wording import plural
from surecount.cli.console import AsJson, PipelineFile, err, out, print_json
from surecount.cli.rows import print_table
from surecount.errors import SurecountError
from surecount.history.evidence.proven import doubts_of, is_proven
from surecount.history.evidence.verdict import Verdict
from surecount.history.journal.entries import Close
from surecount.history.journal.reading import read_journal
from surecount.history.periods import stored
from surecount.history.periods.bounds import shown
from surecount.history.periods.rows import numbers_of
from surecount.history.periods.statement import Checked, summary
from surecount.operate.lifecycle import opening

app = typer.Typer(no_args_is_help=True)

Name = Annotated[str, typer.Argument(metavar="NAME", help="Take the period with this name.")]


@app.command("list")
def list_(pipeline: PipelineFile, as_json: AsJson = False) -> None:
    """List the closed periods, in the order of closing."""
    loaded = opening.load(pipeline)
    periods = [replace(close, name=name) for name, close in read_journal(loaded).statements.items()]
    if as_json:
        print_json([*map(summary, periods)])
    elif not periods:
        out.print(f"{loaded.name} has no closed period; `surecount close` closes one", soft_wrap=True)
    else:
        print_table(["name", "from", "to", "closed", "audit", "digest"], ["rows"], [*map(_cells, periods)])


def _cells(close: Close) -> list[Cell]:
    times = (shown(at, close.zone) for at in (close.begin, close.end, close.at // 1000 * 1000))
    rows = sum(totals["rows"] for totals in close.totals.values())
    return [close.name, *times, _verdict(close), close.digest[:12], rows]


def _verdict(close: Close) -> str:
    return "proven" if is_proven(close) else "not proven"


@app.command()
def show(pipeline: PipelineFile, name: Name, as_json: AsJson = False) -> None:
    """Show a period's totals, digest and verdict."""
    close = stored.period(opening.load(pipeline), name)
    if as_json:
        print_json(summary(close))
    else:
        print_period(close)


def print_period(close: Close) -> None:
    """Print what the entry of a period says."""
    lines = [("period", f"{close.name}, from {shown(close.begin, close.zone)} to {shown(close.end, close.zone)}")]
    if close.digest:
        by = f" by {close.by}" if close.by else ""
        lines.append(("closed", f"{shown(close.at // 1000 * 1000, close.zone)}{by}, as {close.id}"))
    for name, totals in close.totals.items():
        rows = plural(totals["rows"], "rows")
        marked = "".join(f"; {count:,} marked {mark}" for mark, count in totals.get("marked", {}).items())
        lines.append(("totals", f"{name}: {rows}, {numbers_of(totals)}{marked}"))
    lines += [("audit", line) for line in close.audit["verdict"].splitlines()]
    lines += [("rejects", f"{number:,} {reason}") for reason, number in close.audit.get("rejects", {}).items()]
    lines += [("dismissed", _dismissal(entry)) for entry in close.audit.get("dismissed", ())]
    lines += [("note", line) for line in close.audit["notes"]]
    lines += [("unproven", f"{doubt.code}: {doubt.problem}") for doubt in doubts_of(close)]
    lines += [("accepted", ", ".join(close.accepted))] if close.accepted else []
    lines += [("evidence", _parts(Verdict.of_dict(close.verdict)))] if close.verdict else []
    lines.append(("verdict", _verdict(close)))
    lines += [("digest", close.digest)] if close.digest else []
    for label, text in lines:
        style = "yellow" if label in ("unproven", "rejects", "accepted") else ""
        out.print(f"{label:<9} {text}", style=style, soft_wrap=True)


def _dismissal(entry: Mapping[str, Any]) -> str:
    rejects = ", ".join(f"{number:,} {reason}" for reason, number in entry["rejects"].items())
    by = f" by {entry['by']}" if entry["by"] else ""
    return visible(f"{rejects}{by}, in {entry['entry']}: {entry['note']}")


def _parts(verdict: Verdict) -> str:
    """Name the parts that have evidence, and then those that lack it."""
    shown_parts = [name for name, part in verdict.parts.items() if not part.doubts]
    doubted_parts = [name for name, part in verdict.parts.items() if part.doubts]
    missing = f"; missing: {', '.join(doubted_parts)}" if doubted_parts else ""
    return (", ".join(shown_parts) or "none") + missing


@app.command()
def export(
    pipeline: PipelineFile,
    name: Name,
    output: Annotated[
        Path | None, typer.Option("--output", "-o", metavar="FILE", help="Write this file; default: standard output.")
    ] = None,
    as_csv: Annotated[bool, typer.Option("--csv", help="Write the rows as CSV, which has no digest.")] = False,
    aggregate: Annotated[
        str | None, typer.Option(metavar="NAME", help="For CSV or Parquet: take this one; default: the only one.")
    ] = None,
    as_parquet: Annotated[bool, typer.Option("--parquet", help="Write the rows as Parquet, to --output.")] = False,
) -> None:
    """Write a period's statement, whose SHA-256 is its digest."""
    if aggregate is not None and not (as_csv or as_parquet):
        raise SurecountError("--aggregate needs --csv or --parquet", "a statement has all aggregates of its period")
    if as_csv and as_parquet:
        raise SurecountError("--csv and --parquet: two formats", "choose one")
    if as_parquet and output is None:
        raise SurecountError("--parquet needs --output", "name a file, such as --output march.parquet")
    loaded = opening.load(pipeline)
    close = stored.period(loaded, name)
    if as_parquet and output is not None:
        from surecount.cli.parquet_files import save_statement  # Arrow and SQLAlchemy take long to import

        save_statement(output, loaded, close, aggregate)
        return
    with stored.exported(loaded, close, as_csv=as_csv, aggregate=aggregate) as text:
        if output is not None:
            stored.save(text, output)
            err.print(f"wrote {output}" + ("" if as_csv else f"; its SHA-256 is {close.digest}"), soft_wrap=True)
        elif sys.stdout.isatty():
            sys.stdout.writelines(visible(line.decode().removesuffix("\n")) + "\n" for line in text)
        else:
            shutil.copyfileobj(text, sys.stdout.buffer)


@app.command()
def verify(
    paths: Annotated[
        list[Path],
        typer.Argument(metavar="[PIPELINE] [FILE]", help="Check FILE against the journal of PIPELINE; see below."),
    ],
    digest: Annotated[
        str | None, typer.Option(metavar="SHA256", help="Check FILE against this digest. It needs no PIPELINE.")
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Check a statement's digest and totals; exit 1 if it was changed.

    PIPELINE FILE checks an exported file against the journal. FILE --digest SHA256 needs no Kafka.

    PIPELINE alone checks all statements that Kafka has.
    """
    if len(paths) > 2 or (len(paths) == 1 and digest is None and paths[0].suffix in (".jsonl", ".json", ".csv")):
        raise SurecountError("verify takes PIPELINE FILE, or FILE --digest SHA256, or PIPELINE")
    loaded = opening.load(paths[0]) if len(paths) == 2 or digest is None else None
    if loaded is not None and len(paths) == 1:
        periods = read_journal(loaded).statements.items()
        checks = {f"period {name}": stored.verify_stored(loaded, close) for name, close in periods}
    else:
        checks = {str(paths[-1]): stored.verify_file(paths[-1], pipeline=loaded, digest=digest)}
    is_valid = all(checked.is_valid for checked in checks.values())
    if as_json:
        print_json({"valid": is_valid, "statements": [checked.to_dict() for checked in checks.values()]})
    else:
        for what, checked in checks.items():
            _print_checked(what, checked)
        if not checks:
            out.print("there is no closed period")
    if not is_valid:
        raise typer.Exit(1)


def _print_checked(what: str, checked: Checked) -> None:
    for problem in checked.problems:
        out.print(f"{what} is not valid: {problem}", style="red", soft_wrap=True)
    if checked.is_valid and (head := checked.head) is not None:
        text = f"{what} is the statement of period {head['name']} of {head['pipeline']}: its digest is right"
        out.print(f"{text}, and its {plural(checked.rows, 'rows add')} up to its totals", style="green", soft_wrap=True)
