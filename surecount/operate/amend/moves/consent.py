"""Refuse the moves that take usage off a bill, or may bill it twice, unless somebody has accepted them. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator

from surecount._util.wording import plural
from surecount.engine.fields.reasons import MISSING_FIELD
from surecount.errors import SurecountError
from surecount.history.evidence.doubts import Doubt
from surecount.model.refusals import REVIVES, TAKES_OUT
from surecount.operate.amend.moves.summary import Move, Moves

CODES = TAKES_OUT, REVIVES
TAKING_OUT = Move.REJECTED, Move.FILTERED, Move.EMPTIED

LaterStart = Callable[[int], str | None]
"""Gives the ``--from`` that leaves out all event times up to its argument, or None if the command has none."""


class ConsentError(SurecountError):
    """Records would move, and nobody has accepted that. Nothing was changed."""


def doubts(moves: Moves, zone: str, later_start: LaterStart) -> Iterator[Doubt]:
    """A doubt for each code that the moves need."""
    if number := moves.count(*TAKING_OUT):
        problem = f"the rules would take {plural(number, 'records')} off the bill:"
        yield _doubt(TAKES_OUT, problem, moves, TAKING_OUT, zone, [*_ways_to_keep(moves)], later_start)
    if number := moves.count(Move.REVIVED):
        problem = f"the rules would count {plural(number, 'dismissed rejects')}, which may have been sent again:"
        yield _doubt(REVIVES, problem, moves, (Move.REVIVED,), zone, [_void(moves)], later_start)


def check(needed: Collection[Doubt], accept: Collection[str]) -> None:
    """Raise ConsentError unless each doubt's code is accepted."""
    if not (refused := [doubt for doubt in needed if doubt.code not in accept]):
        return
    ways = [doubt.fix for doubt in refused if doubt.fix]
    ways += [f"if you mean it, add --accept {doubt.code}" for doubt in refused]
    problems = "\n".join(doubt.problem for doubt in refused)
    raise ConsentError(f"{problems}\nnothing was changed", "\n  → ".join(ways), exit_code=1)


def _doubt(
    code: str, problem: str, moves: Moves, kinds: tuple[Move, ...], zone: str, ways: list[str], later_start: LaterStart
) -> Doubt:
    if since := later_start(max(moved.last_ms for moved in moves.of(*kinds).values())):
        ways = [*ways, f"to leave these records as they are, begin later, with --from {since}"]
    return Doubt(code, "\n  ".join([problem, *moves.lines(zone, *kinds)]), "\n  → ".join(ways))


def _ways_to_keep(moves: Moves) -> Iterator[str]:
    reasons = {cause.why for cause in moves.of(Move.REJECTED)}
    if MISSING_FIELD in reasons or moves.count(Move.EMPTIED):
        # The order matters: after a rename, `optional` would count the old records without their amounts.
        yield "if the field had another name, list that name in its `aliases`"
    if MISSING_FIELD in reasons:
        yield "if the field is new, give it `optional = true`"
    if moves.count(Move.FILTERED):
        yield (
            "if they are usage, let the rules accept them again: a record that lacks the field of a `where` fails "
            "each condition but `not_one_of` and `exists = false`"
        )
    if reasons:
        yield (
            "if they are usage, let the rules accept them again, also in your function and its tables; "
            "what is rejected all the same becomes an open reject"
        )


def _void(moves: Moves) -> str:
    origins = [origin for moved in moves.of(Move.REVIVED).values() for origin in moved.examples]
    command = f"surecount void PIPELINE {' '.join(f'--origin {origin}' for origin in origins)} --reason TEXT"
    if len(origins) < moves.count(Move.REVIVED):
        return f"to keep them out, run `{command}`, and repeat this command for the origins of the others"
    return f"to keep them out, run `{command}`, and then this command again"
