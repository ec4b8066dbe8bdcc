"""Run the commands of a history, and keep what both its steps and its questions need to know."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Collection
from pathlib import Path
from typing import Any

from tests.simulation.histories.deletions import LONG_AGO, OUTPUTS, REJECTS, Deletions
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.model import Model
from tests.simulation.histories.plan import Plan
from tests.simulation.histories.rules import DAY, HOUR, Rules, kept_ms
from tests.simulation.histories.stage import Done, Stage, Trouble


class Desk:
    def __init__(self, stage: Stage, plan: Plan) -> None:
        self.stage, self.plan, self.model = stage, plan, Model(plan.rules)
        self.story: list[str] = []
        self.steps = 0
        self.said = ""
        """What the commands since the last void began have printed beside their answers."""
        self.counts: Counter[str] = Counter()
        """How often each command ended in each way."""
        self.answers: list[Any] = []
        """The rows of all queries."""
        self.has_replayed = False
        self.days_ms: list[int] = []
        """The times at which events have come."""
        self.deletions = Deletions(stage)
        self.is_view_new = False
        """Whether the view's database was made after Kafka had deleted outputs."""
        self.forgotten: set[str] = set()
        """The periods whose corrections were lost before a rebuild could keep them."""

    @property
    def database(self) -> Path:
        return self.stage.folder / f"{self.stage.name}.db"

    def tell(self, line: str) -> None:
        self.story.append(line)

    def write_file(self, rules: Rules) -> Path:
        file = self.stage.folder / f"{self.stage.name}.toml"
        file.write_text(rules.text(self.stage.name, self.stage.servers))
        return file

    def closed_until(self, aggregate: str) -> int:
        return self.model.rules.window(aggregate, self.stage.now_ms)[0]

    def read_by(self, ms: int) -> int:
        """A time by which results prove that the jobs had read the records until ``ms``. Time leaps between steps."""
        if ms == LONG_AGO:
            return ms
        return min((day for day in self.days_ms if day > ms + DAY), default=self.stage.now_ms) + DAY

    def run(self, command: str, *arguments: str, trouble: Trouble | None = None) -> Done:
        done = self.stage.run(command, arguments, trouble)
        end = "killed" if done.code is None else f"exit code {done.code}"
        cause = "".join(f": {line}" for line in done.err.splitlines() if line.startswith("error"))
        self.tell(f"    $ {command} {' '.join(arguments)}  # {end}{cause}")
        self.counts[f"{command}: {end}"] += 1
        self.said += done.err
        return done

    def must(self, command: str, *arguments: str) -> Done:
        if (done := self.run(command, *arguments)).code != 0:
            raise Fault(f"{command} fails", done)
        return done

    def ask(self, command: str, *arguments: str, codes: Collection[int] = (0,)) -> Any:
        """Return the JSON of a command."""
        done = self.run(command, *arguments, "--json")
        if done.code not in codes or not done.out:
            raise Fault(f"{command} fails", done)
        return json.loads(done.out)

    def bring_up(self, command: str, *arguments: str) -> None:
        """After a command has failed, the same one or `start` makes the jobs run."""
        self.stage.settle()
        if self.run(command, *arguments).code != 0:
            self.must("start")
            self.must(command, *arguments)

    def excuse_refusal(self, command: str, done: Done, *, has_cause: bool) -> None:
        """Raise unless the model shows a cause. Otherwise, a product that refuses everything would pass."""
        is_false_alarm = "finds a difference" in done.err and not self.model.warned
        if done.code != (2 if command == "view" else 1) or is_false_alarm or not has_cause:
            raise Fault(f"{command} is refused without a cause", f"{done}\n{self.stage.trimmed()}")

    def fill_view(self) -> None:
        self.stage.settle()
        self.must("view", "--once")

    def lose_view(self) -> None:
        for file in self.stage.folder.glob(f"{self.database.name}*"):
            file.unlink()
        self.is_view_new = self.deletions.has_lost(OUTPUTS)

    def apply_retention(self) -> None:
        days = self.model.rules.retention_days
        if self.plan.output_days is not None or days is not None:
            self.fill_view()
        self.stage.apply_retention()
        kept_topics = self.stage.trimmed().keys() - {"recounts"}
        if days is not None and self.deletions.has_lost(kept_topics, self.stage.now_ms - kept_ms(days) + HOUR):
            raise Fault("Kafka deletes records within topics.retention", self.stage.trimmed())
        self.model.forget_rejects(self.deletions.lost_until(REJECTS) + 1)
