"""A reader of the outbox, which comes at drawn times and is killed at any write, and the receiver of its items.

- No id comes with two contents, and each item begins where the last one of its row has ended.
- No count falls unless something was taken out.
- After each close, what the receiver has equals each statement with its adjustments, and it has each crossed quota.
  After one of ``EXCUSES``, the commands may refuse or differ, but must then say so.
"""

from __future__ import annotations

from collections import Counter
from contextlib import chdir, closing, suppress
from decimal import Decimal
from random import Random
from typing import Any

from surecount import Client, SurecountError
from tests.simulation import commands
from tests.simulation.flink import Cluster
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.rules import ms_of
from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.billing import Line, Period
from tests.simulation.invoices.model import ITEMS
from tests.simulation.invoices.owner import Owner
from tests.simulation.pipelines import forget_modules
from tests.simulation.world import World

EXCUSES = (
    *("key.added", "key.type", "calendar.", "measures.renamed"),  # the rows cannot be compared
    *("layout.stores", "layout.outputs", "journal_", "periods_", "kafka_start.", "raw_gone.", "raw_end."),
    *(f"{topic}_{loss}." for topic in ("results", "corrections") for loss in ("gone", "end", "offsets")),
)
"""How the names of those actions begin after which an outbox may be unable to follow."""
_READER = ("monthly", "--reader", "billing")
_QUOTAS = (1_000, 20_000, 150_000)
_MOST_WRITES = 14

Item = dict[str, Any]


class OutboxReader:
    """Those who act on the pipeline set the flags.

    - ``has_voided``: since the reader last caught up.
    - ``may_take_out``: after other rules or a loss, any later recount or rebuild may lower a count.
    - ``is_excused``: one of ``EXCUSES`` has happened.
    """

    def __init__(self, world: World, cluster: Cluster, owner: Owner, seed: int) -> None:
        self._world, self._cluster, self._owner, self._chance = world, cluster, owner, Random(seed)
        self.has_voided = self.may_take_out = self.is_excused = False
        self._accepted: dict[str, Item] = {}
        self._last: dict[tuple[object, ...], Item] = {}
        self._crossings, self._fallen = Counter[tuple[object, ...]](), set[tuple[object, ...]]()

    def begin(self) -> None:
        self._owner.run("view", FILE, "--once")
        if (done := self._run("take", "--from", "2025-01-01")).code:
            raise Fault("refused without a cause", f"outbox take: {done.err}")

    def come(self) -> None:
        """Maybe run, with a view that may lag, and maybe be killed."""
        chance = self._chance
        if chance.random() < 0.3:
            return
        if chance.random() < 0.7:
            self._owner.run("view", FILE, "--once")
        kill_at = chance.randint(1, _MOST_WRITES) if chance.random() < 0.6 else None
        if chance.random() < 0.5:
            self._loop(kill_at)
        elif (done := self._run("take", kill_at=kill_at)).code == 0 and (batch := done.json())["batch"]:
            passed_on = batch["items"][: chance.randint(0, 3 * len(batch["items"]))]
            for item in passed_on:
                self._accept(item)
            if passed_on == batch["items"]:
                self._run("ack", batch["batch"], kill_at=chance.randint(1, _MOST_WRITES // 2))

    def _run(self, command: str, *words: str, kill_at: int | None = None) -> commands.Done:
        forget_modules(self._world.folder)
        line = ("outbox", command, FILE, *_READER, *words, "--json")
        done = commands.run(self._world, self._cluster, *line, kill_at=kill_at)
        self._owner.story += [f"  $ {' '.join(line)}  # exit code {done.code}", *done.err.splitlines()]
        self._owner.counts["readers killed"] += done.killed
        return done

    def _loop(self, kill_at: int | None) -> None:
        forget_modules(self._world.folder)
        self._owner.story.append(f"  Client.outbox  # to be killed at write {kill_at}")
        faults = []
        with chdir(self._world.folder), self._world.process("reader", kill_at) as process, suppress(SurecountError):
            client = Client(FILE, on_note=self._owner.story.append)
            with closing(client.outbox("monthly", reader="billing")) as items:
                for item in items:
                    self._world.write("send an item", lambda item=item: faults.append(self._fault(item.to_dict())))
                    self._world.sleep(self._chance.random())
        self._owner.counts["readers killed"] += process.killed
        for fault in filter(None, faults):  # a dead process would have swallowed it
            raise fault

    def _fault(self, item: Item) -> Fault | None:
        try:
            self._accept(item)
        except Fault as fault:
            return fault
        return None

    def _accept(self, item: Item) -> None:
        if item["id"] in self._accepted:
            self._owner.counts["items repeated"] += 1
            if self._accepted[item["id"]] != item:
                raise Fault("wrong item", f"{item} has come as {self._accepted[item['id']]} before")
            return
        self._owner.counts["items accepted"] += 1
        self._owner.story.append(f"      accepted {item['key']} {item['start']} {item['count']} {item['sum']}")
        row = item["key"]["customer"], item["start"]
        before, after = _numbers(item["before"]), _numbers(item["after"])
        ended_with = _numbers(self._last[row]["after"]) if row in self._last else dict.fromkeys(ITEMS, 0)
        if before != ended_with or _numbers(item) != {name: after[name] - before[name] for name in ITEMS}:
            raise Fault("wrong item", f"{item} does not continue {ended_with}")
        if item["count"] < 0 and not (self.has_voided or self.may_take_out):
            raise Fault("wrong item", f"{item} takes usage back without a cause")
        self._accepted[item["id"]] = self._last[row] = item
        self._crossings.update((*row, limit) for limit in _QUOTAS if before["amount"] < limit <= after["amount"])
        self._fallen.update((*row, limit) for limit in _QUOTAS if after["amount"] < limit <= before["amount"])

    def check(self) -> None:
        """Catch up, and compare with the invoices, which the owner has just settled. Raises Fault."""
        owner = self._owner
        if owner.achieve("view", FILE, "--once").code:
            owner.run("view", FILE, "--rebuild", "--accept", "records_gone")  # as the guide says of a lost database
        while (done := self._run("take")).code == 0 and (batch := done.json())["batch"]:
            for item in batch["items"]:
                self._accept(item)
            self._run("ack", batch["batch"])
        if done.code and not self.is_excused:
            raise Fault("refused without a cause", f"outbox take: {done.err}")
        self.has_voided = False
        for period in owner.billing.periods:
            if period.is_settled and period.aggregate == "monthly":
                self._compare(period)

    def _compare(self, period: Period) -> None:
        begin, end = ms_of(period.head["from"]), ms_of(period.head["to"])
        accepted = Counter[Line]()
        for item in self._accepted.values():
            for name, number in _numbers(item).items() if begin <= ms_of(item["start"]) < end else ():
                accepted[item["key"]["customer"], name] += number
        listed = self._owner.run("outbox", "list", FILE, "--period", period.name)
        is_equal = accepted == period.invoiced
        self._owner.counts["periods equal" if is_equal else "periods that differ, and say so"] += 1
        if not is_equal and not (self.is_excused and listed.code):
            raise Fault(
                "wrong items", f"{period.name}: {dict(accepted)}, but the invoices have {dict(period.invoiced)}"
            )
        if listed.code and not self.is_excused:
            raise Fault("refused without a cause", f"outbox list: {listed.out}{listed.err}")
        for row in (row for row in self._last if is_equal and begin <= ms_of(str(row[1])) < end):
            for limit in _QUOTAS:
                is_reached, times = period.invoiced[row[0], "amount"] >= limit, self._crossings[*row, limit]
                if times < is_reached or (times != is_reached and (*row, limit) not in self._fallen):
                    raise Fault("wrong items", f"the quota of {limit} was told {times} times for {row}")


def _numbers(total: Item) -> dict[str, Decimal]:
    numbers = {"count": total["count"], **total["sum"]}
    return {name: Decimal(numbers.get(name, 0)) for name in ITEMS}
