"""Services start with a file that no job runs. No answer and no published row may change."""

from __future__ import annotations

import re
from collections.abc import Callable
from random import Random
from typing import Any

from surecount.model import config
from tests.simulation.histories.desk import Desk
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.questions import Questions
from tests.support.published import published

CHANGES: dict[str, Callable[[str], str]] = {
    "another key": lambda text: text.replace('key = ["who"]', 'key = ["who", "env"]'),
    "another window": lambda text: text.replace('window = "1 day"', 'window = "1 h"'),
    "another name": lambda text: text.replace('name = "daily"', 'name = "days"'),
    "another measure": lambda text: text.replace('sum = ["amount"', 'sum = ["absent", "amount"'),
    "another filter": lambda text: text.replace('"live"', '"nothing"'),
    "no running totals": lambda text: text.replace('running = "1 s"\n', "").replace('"live"', '"live", "more"'),
    "the next generation": lambda text: re.sub(r"generation = \d+", "generation = 99", text),
}
TYPOS: dict[str, Callable[[str], str]] = {
    "no setting": lambda text: text.replace("window = ", "windw = "),
    "no TOML": lambda text: text.replace("[source]", "[source"),
    "no content": lambda _: "",
}


def start_services(desk: Desk, questions: Questions, random: Random) -> None:
    questions.query(random)
    before = _answers(desk), _published(desk)
    name, change = random.choice([*(CHANGES | TYPOS).items()])
    desk.tell(f"    the file has {name}")
    file = desk.write_file(desk.model.rules)
    file.write_text(change(file.read_text()))

    desk.must("view", "--once")
    questions.follow(random)
    if not re.search(r'^surecount_check_state\{check="deployed".*\} 2', desk.must("monitor", "--once").out, re.M):
        raise Fault("the monitor passes a file that no job runs", name)
    if name in CHANGES and _answers(desk) != before[0]:
        raise Fault("a file changes an answer", name)

    desk.write_file(desk.model.rules)
    if _answers(desk) != before[0]:
        raise Fault("a service has followed a file that no job runs", name)
    if changed := _published(desk) ^ before[1]:
        raise Fault("a file changes published rows", f"{name}: {sorted(changed)[:4]}")


def _answers(desk: Desk) -> list[Any]:
    rules = desk.model.rules
    options = ("--all", *["--open"] * rules.has_running)
    return [desk.ask("query", aggregate, *options, codes=(0, 1))["rows"] for aggregate in rules.aggregates]


def _published(desk: Desk) -> set[str]:
    """Without the versions: a view that starts sends the open rows again."""
    pipeline = config.load(desk.write_file(desk.model.rules))
    return {str((name, row | {"version": 0})) for name in pipeline.published for row in published(pipeline, name)}
