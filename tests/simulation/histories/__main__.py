"""Run the histories of some seeds. Exit code 1 if one finds a fault."""

from __future__ import annotations

import argparse
import os
import sys
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

from tests.simulation.histories import planted
from tests.simulation.histories.finders import FINDERS
from tests.support.environment import LESS_CPU

FIXED = range(1, 33)
FOUND_FAULTS = (73, 169, 308, 1130, 5393, 9255, 9271, 9420, 700183, 1838114419, 2094309997, 2525162096)
"""Each further seed that has ever found a fault."""
_SHORTENED = 2


def _seeds(text: str) -> range:
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def _cut(text: str) -> str:
    return text if len(text) < 1_500 else f"{text[:700]} … {text[-700:]}"


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.simulation.histories", description=__doc__)
    parser.add_argument(
        "seeds", nargs="*", type=_seeds, metavar="SEED", help="such as 7 or 1-1000; default: those of the release suite"
    )
    parser.add_argument("--processes", type=int, default=os.cpu_count(), help="default: one for each core")
    parser.add_argument("--tell", action="store_true", help="print the steps and commands of each history")
    parser.add_argument("--whole", action="store_true", help="do not shorten failing histories")
    parser.add_argument(
        "--plant",
        choices=planted.FAULTS,
        help="plant a fault, and end at the first seed that finds it; default: its finder",
    )
    options = parser.parse_args(arguments)
    os.environ.update(LESS_CPU)
    if options.plant:
        planted.plant(planted.FAULTS[options.plant])
    from tests.simulation.histories import plan, running  # after planting

    if options.seeds:
        plans = [plan.plan_of(seed) for some in options.seeds for seed in some]
    elif options.plant:
        plans = [FINDERS[options.plant]]
    else:  # a finder proves nothing unless it passes without its fault
        plans = [*map(plan.plan_of, [*FIXED, *FOUND_FAULTS]), *FINDERS.values()]
    counts, first_seeds, failed = Counter[str](), dict[str, int](), []
    with ProcessPoolExecutor(min(options.processes, len(plans)), get_context("fork")) as pool:
        outcomes = pool.map(running.simulate, plans)
        for number, outcome in enumerate(outcomes, 1):
            counts += outcome.counts
            first_seeds = dict.fromkeys(outcome.counts, outcome.plan.seed) | first_seeds
            if options.tell:
                print(*outcome.story, f"digest of all that Kafka has: {outcome.digest}", sep="\n")
            if outcome.fault:
                failed.append(outcome)
                print(f"seed {outcome.plan.seed}, {outcome.plan.steps[-1:]}: {_cut(outcome.detail)}", flush=True)
                if options.plant:
                    pool.shutdown(cancel_futures=True)
                    return 1
            elif number % 20 == 0:
                print(f"{number} of {len(plans)} histories", flush=True)
    for what, number in sorted(counts.items()):
        print(f"{number:>8,}  {what}, first in seed {first_seeds[what]}")
    for outcome in [] if options.whole else [*{one.fault: one for one in failed}.values()][:_SHORTENED]:
        print(f"\nseed {outcome.plan.seed}, shortened:\n{running.shortened(outcome)}", flush=True)
    print(f"{len(plans):,} histories; these failed: {' '.join(str(one.plan.seed) for one in failed) or 'none'}")
    return int(bool(failed))


if __name__ == "__main__":
    if os.environ.get("PYTHONHASHSEED") != "0":  # the product iterates over sets of texts
        os.execve(sys.executable, sys.orig_argv, os.environ | {"PYTHONHASHSEED": "0"})
    sys.exit(main())
