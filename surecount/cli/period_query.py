"""Print the answers of ``surecount query --period``."""

from __future__ import annotations

import sys
from contextlib import suppress
from pathlib import Path

import typer

from surecount.answers.view import period_adjustments
from surecount.answers.view.period_adjustments import ListedAdjustments
from surecount.answers.view.period_answers import Adjustments, PeriodAnswer
from surecount.answers.view.queries import Query
from surecount.answers.view.row_files import json_text
from surecount.cli.console import err, out
from surecount.cli.notes import print_note
from surecount.cli.rows import print_csv, print_table
from surecount.errors import SurecountError
from surecount.history.periods.bounds import shown
from surecount.history.periods.rows import numbers_of
from surecount.model.config import Pipeline
from surecount.operate.lifecycle.query_notes import warnings


def import_functions(file: Path, pipeline: Pipeline) -> None:
    """Import the functions that read the event times of rejects. An answer that needs a lacking one says so."""
    if pipeline.source.functions:
        from surecount.cluster.flink.code import check_decode

        with suppress(SurecountError):
            check_decode(file, pipeline)


def print_adjustments(asked: Query, listed: ListedAdjustments, *, as_json: bool, as_csv: bool, verbatim: bool) -> None:
    """Print what came since a period was closed."""
    answer = listed.answer
    if as_json:
        sys.stdout.writelines(json_text(answer.to_dict(), listed.rows()))
    elif as_csv:
        print_csv(*period_adjustments.sheet(asked, listed), verbatim=verbatim)
    else:
        print_table(*period_adjustments.table(asked, listed))
        out.print()
        for label, totals in answer.totals.items():
            out.print(f"{label:<12} {numbers_of(totals) if totals else 'unknown'}", soft_wrap=True)
        if answer.rejects:
            reasons = ", ".join(f"{number:,} {reason}" for reason, number in answer.rejects.items())
            out.print(f"open rejects {reasons}", soft_wrap=True)


def print_notes(asked: Query, answer: PeriodAnswer, *, as_json: bool) -> None:
    """Print the notes after rows or adjustments. Exits with 1 unless the adjustments are complete."""
    sys.stdout.flush()
    for note in answer.notes if isinstance(answer, Adjustments) else warnings(asked, answer, None):
        print_note(note)
    if not as_json:
        close = answer.close
        begin, end, at = (shown(ms, close.zone) for ms in (close.begin, close.end, close.at // 1000 * 1000))
        more = f"; more rows: --after {answer.next}" if answer.next else ""
        err.print(f"period {close.name}, from {begin} to {end}, was closed at {at}{more}", style="dim", soft_wrap=True)
    if isinstance(answer, Adjustments) and not answer.is_complete:
        raise typer.Exit(1)
