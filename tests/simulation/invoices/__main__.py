"""Bill a meter through changes and losses. Exit code 1 if an invoice is wrong, or the messages lead nowhere."""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from tests.simulation.histories.planted import plant
from tests.simulation.invoices.drift.files import is_drifting
from tests.simulation.invoices.planted import FAULTS
from tests.simulation.invoices.rules import DEPLOYED, MODES
from tests.simulation.invoices.team.files import TEAMS
from tests.support.environment import LESS_CPU

if TYPE_CHECKING:
    from tests.simulation.invoices.running import History, Outcome

COMMAND = "python -m tests.simulation.invoices"


def _seeds(text: str) -> range:
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def _mode(text: str) -> str:
    modes = (*MODES, *DEPLOYED, *TEAMS)
    if text.partition(":")[0] not in modes and not is_drifting(text):
        raise argparse.ArgumentTypeError(f"choose from {', '.join(modes)}, or give one such as drift.priced.week")
    return text


def _parser() -> argparse.ArgumentParser:
    shared = argparse.ArgumentParser(add_help=False)
    shared.add_argument("--tell", action="store_true", help="print all commands and their messages")
    shared.add_argument("--shorten", action="store_true", help="leave out the actions that a failure does not need")
    shared.add_argument("--only", default="", metavar="TEXT", help="run the histories whose line has this text")
    shared.add_argument("--log", type=Path, help="note each outcome in this file, and skip the histories that it has")
    shared.add_argument("--shard", default="1/1", metavar="K/N", help="run the K-th of N parts")
    shared.add_argument("--counts", type=Path, help=argparse.SUPPRESS)  # a shard adds its counts to this file
    shared.add_argument("--processes", type=int, default=1, help="0 for one on each core; default: 1")
    shared.add_argument("--plant", choices=FAULTS, help="take one kind of evidence out of the product")
    parser = argparse.ArgumentParser(prog=COMMAND, description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("release", parents=[shared], help="each action inline, and some in the other modes")
    for name, text in (("singles", "each action"), ("pairs", "each ordered pair of kinds of actions")):
        command = commands.add_parser(name, parents=[shared], help=text)
        command.add_argument("--mode", choices=(*MODES, *DEPLOYED), default="inline")
        command.add_argument("--seed", type=int, default=1, help="draws the order and the actions of pairs")
    command = commands.add_parser("seeds", parents=[shared], help="three months with several actions")
    command.add_argument("seeds", type=_seeds, metavar="SEEDS", help="such as 7 or 1-300")
    command = commands.add_parser("outbox", parents=[shared], help="two months with a reader that is killed")
    command.add_argument("seeds", type=_seeds, metavar="SEEDS", help="such as 7 or 1-300")
    command = commands.add_parser("team", parents=[shared], help="the small team, which reads only exit codes")
    text = "seeds such as 1-300, or one behaviour such as late.hours; default: each behaviour alone"
    command.add_argument("which", nargs="?", default="", metavar="SEEDS|NAME", help=text)
    command = commands.add_parser("drift", parents=[shared], help="producers that drift, and an owner who follows them")
    text = "seeds such as 1-300, or one plan such as renamed_field; default: each named plan"
    command.add_argument("which", nargs="?", default="", metavar="SEEDS|NAME", help=text)
    command = commands.add_parser("run", parents=[shared], help="the history that a failure names")
    command.add_argument("mode", type=_mode)
    text = "two for each month, or three of the team; 'none', or joined by +. With drift, actions and dates"
    command.add_argument("moments", nargs="+", metavar="ACTIONS", help=text)
    command = commands.add_parser("again", parents=[shared], help="the histories that have failed")
    command.add_argument("file", type=Path, help="an earlier --log")
    return parser


def _groups(options: argparse.Namespace) -> list[list[History]]:
    """The histories of a command. Those of a group are in one shard."""
    from tests.simulation.invoices import plans
    from tests.simulation.invoices.running import History

    if options.command == "pairs":
        return plans.pairs(options.mode, options.seed)
    if options.command == "release":
        histories = plans.of_a_release()
    elif options.command == "singles":
        histories = plans.singles(options.mode)
    elif options.command == "seeds":
        histories = sorted(map(plans.seeded, options.seeds))
    elif options.command == "outbox":
        histories = sorted(map(plans.with_reader, options.seeds))
    elif options.command == "team":
        histories = _of_team(options.which)
    elif options.command == "drift":
        histories = _of_drift(options.which)
    elif options.command == "again":
        failed = [line.split() for line, verdict in _logged(options.file).items() if not verdict.startswith("right")]
        histories = sorted(History(mode, tuple(moments)) for mode, *moments in failed)
    else:
        histories = [History(options.mode, tuple(options.moments))]
    return [[history] for history in histories]


def _of_team(which: str) -> list[History]:
    from tests.simulation.invoices.team import plans

    if not which:
        return sorted(map(plans.alone, plans.ALONE))
    if which[0].isdigit():
        return sorted(map(plans.seeded, _seeds(which)))
    if which not in plans.ALONE:
        sys.exit(f"{which} is none of {', '.join(plans.ALONE)}")
    return [plans.alone(which)]


def _of_drift(which: str) -> list[History]:
    from tests.simulation.invoices.drift import plans

    if which[:1].isdigit():
        return sorted(map(plans.seeded, _seeds(which)))
    if which and which not in plans.NAMED:
        sys.exit(f"{which} is none of {', '.join(plans.NAMED)}")
    return [*map(plans.named, [which] if which else plans.NAMED)]


def _logged(file: Path | None) -> dict[str, str]:
    lines = file.read_text(encoding="utf-8").splitlines() if file and file.exists() else []
    return dict(line.split("\t", 1) for line in lines)


def _verdict(outcome: Outcome) -> str:
    if outcome.fault:
        detail = " ".join(outcome.detail.split())
        return f"{outcome.fault}: {detail if len(detail) < 500 else f'{detail[:250]} … {detail[-250:]}'}"
    return "right: proven" if outcome.is_proven else "right: refused or unproven"


def _shortened(failed: Outcome) -> Outcome:
    from tests.simulation.invoices import plans, running

    for outcome in [*running.run(sorted(plans.shorter(failed.history)))]:
        if outcome.fault == failed.fault:
            return _shortened(outcome)
    return failed


def _print_by_cause(failed: Sequence[Outcome]) -> None:
    """Print the most frequent cause first, and under it the commands that repeat it."""
    for cause, count in Counter(failure.fault for failure in failed).most_common():
        print(f"{cause}: {count:,}")
        for failure in failed:
            if failure.fault == cause:
                print(f"  {COMMAND} run {failure.history}  # {_verdict(failure).removeprefix(f'{cause}: ')}")


def _print_counts(counts: Counter[str]) -> None:
    for what, count in sorted(counts.items()):
        print(f"{count:>7,} {what}")


def _in_processes(count: int, arguments: Sequence[str]) -> int:
    with tempfile.NamedTemporaryFile("r", encoding="utf-8") as counts:
        command = [sys.executable, "-m", __package__, *arguments, "--processes", "1", "--counts", counts.name]
        shards = [subprocess.Popen([*command, "--shard", f"{number}/{count}"]) for number in range(1, count + 1)]
        codes = [shard.wait() for shard in shards]
        _print_counts(sum((Counter(json.loads(line)) for line in counts), Counter[str]()))
    return int(any(codes))


def main(arguments: Sequence[str]) -> int:
    options = _parser().parse_args(arguments)
    if options.processes != 1:
        return _in_processes(options.processes or os.cpu_count() or 1, arguments)
    os.environ.update(LESS_CPU)
    if options.plant:
        plant(FAULTS[options.plant])
    from tests.simulation.invoices import running  # after planting

    shard, shards = map(int, options.shard.split("/"))
    logged = _logged(options.log)
    histories = [history for group in _groups(options)[shard - 1 :: shards] for history in group]
    histories = [history for history in histories if options.only in str(history) and str(history) not in logged]
    counts, happened = Counter[str](), Counter[str]()
    failures = []
    for outcome in running.run(histories):
        counts[outcome.fault or _verdict(outcome)] += 1
        happened += outcome.counts
        if options.log:
            with options.log.open("a", encoding="utf-8") as log:
                log.write(f"{outcome.history}\t{_verdict(outcome)}\n")
        shown = _shortened(outcome) if outcome.fault and options.shorten else outcome
        if options.tell:
            print(*shown.story, shown.detail, sep="\n")
        if shown.fault and options.command in ("team", "drift"):
            failures.append(shown)
        elif shown.fault:
            print(f"{COMMAND} run {shown.history}  # {_verdict(shown)}", flush=True)
    _print_by_cause(failures)
    summary = "".join(f"; {count:,} {what}" for what, count in counts.most_common())
    print(f"{len(histories):,} histories in {running.cpu_seconds():,.0f} CPU seconds{summary}")
    if options.counts:
        with options.counts.open("a", encoding="utf-8") as shared:
            shared.write(f"{json.dumps(happened)}\n")
    else:
        _print_counts(happened)
    return int(any(not what.startswith("right") for what in counts))


if __name__ == "__main__":
    if os.environ.get("PYTHONHASHSEED") != "0":  # the product iterates over sets of texts
        os.execve(sys.executable, sys.orig_argv, os.environ | {"PYTHONHASHSEED": "0"})
    sys.exit(main(sys.argv[1:]))
