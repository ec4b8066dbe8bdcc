"""The owner of a simulated meter, who has closed a month, made voids, and may rebuild."""

import json
import re

import pytest

from tests.simulation import commands
from tests.simulation.histories.rules import ms_of
from tests.simulation.losses import lose_state, mirror
from tests.simulation.meter import Meter

KEPT = '[topics]\nretention = "400 d"\n'
INLINE, INGEST, NO_IDS = 'event_id = "id"\ndeduplicate = "inline"', 'event_id = "id"\ndeduplicate = "ingest"', ""
MODES = pytest.mark.parametrize("ids", [INLINE, INGEST, NO_IDS], ids=["inline", "ingest", "no ids"])
FEBRUARY = ("--from", "2025-02-01", "--to", "2025-03-01")
REBUILD = ("rebuild", "--reason", "a test", "--yes")
TRUTH = ("shop.in", "shop.replay", "shop.journal", "shop.periods")


class Owner(Meter):
    """January has 3 and is closed. February has 30 so far, and 400 of another env. Each has a void of 9,000."""

    def __init__(self, simulate, ids=INLINE, *, has_past=True, more=""):
        super().__init__(lambda toml: simulate(toml.replace('event_id = "id"', ids)), KEPT + more)
        self.ids, self.world, self.cluster = ids, self.run.world, self.run.cluster
        if not has_past:
            return
        self.send(1)
        self.void(self.send(9_000))
        self.send(2)
        self.skip_to("2025-02-03")
        self.close()
        self.send(10, id="twice")
        self.void(self.send(9_000))
        self.send(400, env="eu")
        self.send(20)
        if ids:
            self.send(10, id="twice")

    def skip_to(self, date):
        self.world.advance(ms_of(f"{date}T12:00:00Z") - self.world.now_ms)
        self.send(0, customer="clock")

    def void(self, event_id):
        [record] = [one for one in self.world.kafka.records("shop.in") if json.loads(one.value())["id"] == event_id]
        named = ("--id", event_id) if self.ids else ("--origin", f"shop.in:0:{record.offset()}")
        self.command("void", *named, "--reason", "a test event", "--yes", "--wait", 0)

    def edit(self, old, new):
        text = self.run.file.read_text()
        assert old in text
        self.run.file.write_text(text.replace(old, new))

    def set_generation(self, number):
        text = re.sub(r"generation = \d+\n", "", self.run.file.read_text())
        self.run.file.write_text(text.replace('name = "shop"\n', f'name = "shop"\ngeneration = {number}\n', 1))

    def rebuild(self, number=2, *arguments):
        self.set_generation(number)
        return self.ask(*REBUILD, *arguments)

    def lose_state(self):
        lose_state(self.cluster)

    def mirror(self, **options):
        mirror(self.world, self.cluster, self.kafka, TRUTH, **options)

    def statement(self):
        self.command("periods export", "jan", "--output", "jan.jsonl")
        return (self.world.folder / "jan.jsonl").read_bytes()

    def rows(self, aggregate="monthly"):
        self.command("view", "--once")
        return self.ask("query", aggregate, "--key", "customer=ada")["rows"]

    def close_february(self):
        """Returns the sum and the maximum, which must be proven."""
        self.skip_to("2025-03-03")
        closed = self.ask("close", *FEBRUARY, "--name", "feb")
        assert (closed["accepted"], closed["audit"]["unproven"]) == ([], [])
        [row] = self.ask("query", "monthly", "--period", "feb", "--key", "customer=ada")["rows"]
        return row["sum"]["amount"], row["max"]["amount"]

    def kinds(self):
        return [entry["kind"] for entry in self.ask("journal")]

    def status(self):
        return commands.run(self.world, self.cluster, "status")

    def failed_checks(self):
        done = self.run.attempt("doctor", "--json")
        return {row["id"] for row in done.json() if row["state"] == "fail"}
