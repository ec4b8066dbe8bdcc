"""Missing evidence, and the refusal that follows from it. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

from surecount.errors import SurecountError
from surecount.model.refusals import OF_COMMANDS, Spelling


class Doubt(NamedTuple):
    """Evidence that is missing.

    - ``code``: what ``--accept`` takes to continue without it.
    - ``problem``: what is wrong, and where.
    - ``fix``: what brings the evidence back. A command is in backticks, with ``PIPELINE`` for the file.
    """

    code: str
    problem: str
    fix: str


def check_accepted(
    doubts: Iterable[Doubt],
    accept: Collection[str],
    *,
    anyway: str,
    error: type[SurecountError] = SurecountError,
    spelling: Spelling = OF_COMMANDS,
) -> None:
    """Raise ``error`` with exit code 1 unless each doubt's code is accepted.

    The hint has all fixes. It ends with the words ``anyway``, such as "rebuild", and the options that would allow that.
    """
    refused = [doubt for doubt in doubts if doubt.code not in accept]
    if not refused:
        return
    problems = dict.fromkeys(doubt.problem for doubt in refused)
    fixes = dict.fromkeys(doubt.fix for doubt in refused)
    options = dict.fromkeys(spelling.accept(doubt.code) for doubt in refused)
    raise error("; ".join(problems), f"{'; '.join(fixes)}; or {anyway} with {' '.join(options)}", exit_code=1)
