"""Run groups of tests. Exit code 1 if one fails, 2 for a usage error."""

from __future__ import annotations

import argparse
import signal
import sys
import time
from collections import Counter
from collections.abc import Sequence

from tests.suite.groups import GROUPS, QUICK, REST, TURNS, files_of, in_order, turns
from tests.suite.runner import FAILED, LEFT_OUT, PASSED, Outcome, run
from tests.support import seeds


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog='make test-all ARGS="…"', description=__doc__)
    parser.add_argument("names", nargs="*", metavar="GROUP", help="run these groups; default: all")
    parser.add_argument("--quick", action="store_true", help="run the groups of `make test`")
    parser.add_argument("--rest", action="store_true", help="run the groups that `make test` leaves out")
    parser.add_argument("--minutes", type=float, help="leave out groups that would end later, unless it is their turn")
    parser.add_argument("--turn", type=int, choices=range(TURNS), help="default: by the number of the commit")
    parser.add_argument("--list", action="store_true", help="list the groups in their order, with their files")
    options = parser.parse_args(arguments)
    if unknown := [name for name in options.names if name not in GROUPS]:
        parser.error(f"there is no group {unknown[0]}; the groups are {', '.join(GROUPS)}")
    chosen = {*map(GROUPS.get, options.names), *(QUICK if options.quick else ()), *(REST if options.rest else ())}
    turn = seeds.number_of_commit() % TURNS if options.turn is None else options.turn
    turn_of = turns(REST)
    optional = [group for group in turn_of if turn_of[group] != turn and options.minutes is not None]
    groups = [group for group in (*QUICK, *in_order(REST, optional)) if group in chosen or not chosen]
    if options.list:
        for group in groups:
            files = ["tests/unit/"] if group.tests == "unit/*" else files_of(group)
            when = f"turn {turn_of[group]}" if group in turn_of else "always"
            print(f"{group.name:<16} {group.minutes:4.1f} min  {when}  {' '.join(group.command or files)}")
        return 0
    began = time.monotonic()
    outcomes = run(groups, float("inf") if options.minutes is None else options.minutes, optional)
    print(report(outcomes, (time.monotonic() - began) / 60))
    if optional:
        print(f"this was turn {turn}; the next {TURNS - 1} commits run each group that it has left out")
    return int(any(outcome.state == FAILED for outcome in outcomes))


def report(outcomes: Sequence[Outcome], minutes: float) -> str:
    """A table of the groups, and how to run those that did not pass."""
    lines = [outcome.causes for outcome in outcomes if outcome.causes]
    lines.append(f"{'group':<16} {'outcome':<8} minutes estimate")
    lines += (f"{o.group.name:<16} {o.state:<8} {o.minutes:7.1f} {o.group.minutes:8.1f} {o.why}" for o in outcomes)
    counts = Counter(outcome.state for outcome in outcomes)
    states = ", ".join(f"{counts[state]} {state}" for state in (PASSED, FAILED, LEFT_OUT) if counts[state])
    lines.append(f"groups: {states}, in {minutes:.1f} minutes")
    if others := [outcome.group.name for outcome in outcomes if outcome.state != PASSED]:
        lines.append(f'  → make test-all ARGS="{" ".join(others)}"')
    return "\n".join(line.rstrip() for line in lines)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # the groups must be stopped, too
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
