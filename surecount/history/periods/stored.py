"""Find closed periods, export their statements, and verify an exported file."""

from __future__ import annotations

import re
import shutil
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import IO

from surecount._util.wording import plural
from surecount.errors import SurecountError
from surecount.history.journal.entries import Close
from surecount.history.journal.log import Journal
from surecount.history.journal.parts import read_parts, read_statement
from surecount.history.journal.reading import DamagedError, read_journal
from surecount.history.periods.shapes import aggregate_of
from surecount.history.periods.sheet import csv_of
from surecount.history.periods.statement import Checked, check
from surecount.model.config import Pipeline


class NoPeriodError(SurecountError):
    """The journal has no period of a name."""


def period_in(journal: Journal, pipeline: str, name: str) -> Close:
    """The entry of a period. Raises NoPeriodError."""
    return _named(journal.periods, pipeline, name)


def _named(periods: Mapping[str, Close], pipeline: str, name: str) -> Close:
    if name not in periods:
        known = ", ".join([*periods][-12:])
        hint = f"choose one of {known}" if known else "`surecount close` closes one"
        raise NoPeriodError(f"{name!r} is no closed period of {pipeline}", hint)
    return periods[name]


def period(pipeline: Pipeline, name: str) -> Close:
    """Read the entry of a period from the journal, also one of ended books. Raises NoPeriodError."""
    return _named(read_journal(pipeline).statements, pipeline.name, name)


def chosen_aggregate(close: Close, aggregate: str | None) -> str:
    """The named aggregate of a period, or its only one. Raises SurecountError."""
    chosen = [name for name in close.aggregates if aggregate in (None, name)]
    if len(chosen) != 1:
        problem = f"has {plural(len(chosen), 'aggregates')}" if chosen else f"lacks {aggregate!r}"
        raise SurecountError(
            f"period {close.name} {problem}", f"choose one with --aggregate: {', '.join(close.aggregates)}"
        )
    return chosen[0]


@contextmanager
def exported(
    pipeline: Pipeline, close: Close, *, as_csv: bool = False, aggregate: str | None = None
) -> Iterator[IO[bytes]]:
    """A statement, or the CSV of one of its aggregates, as a temporary file. Raises DamagedError."""
    name = chosen_aggregate(close, aggregate) if as_csv else ""
    with tempfile.TemporaryFile() as file, tempfile.TemporaryFile() as sheet:
        file.writelines(read_parts(pipeline, close))
        file.seek(0)
        if as_csv:
            sheet.writelines(csv_of(aggregate_of(name, close.aggregates[name]), file))
            sheet.seek(0)
        yield sheet if as_csv else file


def save(text: IO[bytes], path: Path) -> None:
    """Write a file that appears whole, or not at all. A device or a pipe is written directly."""
    try:
        if path.exists() and not path.is_file():
            with path.open("wb") as file:
                shutil.copyfileobj(text, file)
            return
        target = path.resolve()
        with tempfile.TemporaryDirectory(dir=target.parent, prefix=f".{target.name}.") as folder:
            with (unfinished := Path(folder) / "part").open("wb") as file:
                shutil.copyfileobj(text, file)
            unfinished.replace(target)
    except OSError as error:
        raise SurecountError(f"{path} cannot be written: {error.strerror}") from None


def verify_stored(pipeline: Pipeline, close: Close) -> Checked:
    """Check the statement that Kafka has."""
    try:
        return check(read_statement(pipeline, close), f"the statement of period {close.name}")
    except DamagedError as error:
        return Checked(close.digest, {"pipeline": pipeline.name, "name": close.name}, 0, (error.message,))


def verify_file(path: Path, *, pipeline: Pipeline | None = None, digest: str | None = None) -> Checked:
    """Check an exported statement against a digest, or against the journal of a pipeline, or both."""
    if digest is not None and not re.fullmatch(r"[0-9a-f]{64}", digest := digest.lower().removeprefix("sha256:")):
        raise SurecountError(f"--digest {digest}: not a SHA-256", "give the 64 hexadecimal digits that `close` printed")
    try:
        with path.open("rb") as file:
            checked = check(file, str(path))
    except OSError as error:
        raise SurecountError(f"{path} cannot be read: {error.strerror}") from None
    problems = []
    if digest is not None and checked.digest != digest:
        problems.append(f"its digest is {checked.digest}, not {digest}")
    if pipeline is not None and checked.head is not None:
        name, journal = checked.head["name"], read_journal(pipeline)
        same = (close for close in journal.statements.values() if close.digest == checked.digest)
        close = next(same, journal.periods.get(name))
        if checked.head["pipeline"] != pipeline.name:
            problems.append(f"it is a statement of pipeline {checked.head['pipeline']!r}, not of {pipeline.name}")
        elif close is None:
            problems.append(f"the journal of {pipeline.name} has no period {name!r}")
        elif close.digest != checked.digest:
            problems.append(f"its digest is {checked.digest}, but the journal has {close.digest} for period {name}")
    return replace(checked, problems=(*problems, *checked.problems))
