"""The months of a meter. Each has two moments for actions: its 10th, and the day after its end."""

from __future__ import annotations

import shutil
from contextlib import ExitStack
from functools import partial
from importlib import resources

from tests.simulation.flink import Cluster
from tests.simulation.histories.rules import DAY, HOUR, ms_of
from tests.simulation.invoices.advice import BACKUP, FILE
from tests.simulation.invoices.billing import Billing, name_of
from tests.simulation.invoices.changes import Edits
from tests.simulation.invoices.deploying import DeployingOwner
from tests.simulation.invoices.losses import Loss, Stores
from tests.simulation.invoices.model import Record, readings
from tests.simulation.invoices.outbox import OutboxReader
from tests.simulation.invoices.owner import Owner
from tests.simulation.invoices.producer import RETENTION, Producer
from tests.simulation.invoices.rules import MORE, RAW, first_rules
from tests.simulation.world import World
from tests.support.other_tzdata import installed, write_tzdata


def _noon(month: int, day: int) -> int:
    return ms_of(f"{name_of(month)}-{day:02}T12:00:00Z")


class Life:
    """``month`` is the one that is billed next. What is entered in ``installs`` stays until the history ends."""

    def __init__(self, world: World, cluster: Cluster, installs: ExitStack, mode: str) -> None:
        self._world, self._cluster, self._installs = world, cluster, installs
        mode, _, reader_seed = mode.partition(":")
        mode, _, upgrade_mode = mode.partition("@")
        partitions = 2 if mode == "ingest" else 1
        for topic in (RAW, MORE):
            world.kafka.create_topic(topic, partitions, RETENTION)
        self._producer, self._stores = Producer(world, partitions), Stores(world, cluster)
        self._records = self._producer.records
        owner = partial(DeployingOwner, upgrade_mode) if upgrade_mode else Owner
        self.owner = owner(world, cluster, first_rules(mode), Billing(self._records))
        # Only some histories have one, since its many views would remember what the others are to have lost.
        self.reader = OutboxReader(world, cluster, self.owner, int(reader_seed)) if reader_seed else None
        self.month, self.has_ended = 1, False
        self._has_voids = mode != "no_voids"

    def begin(self) -> None:
        """Bill January, and live until February's first moment for actions."""
        owner, event = self.owner, self._producer.event
        owner.achieve("submit", FILE)
        if self.reader:
            self.reader.begin()
        self._travel(_noon(1, 9))
        self._send_usage(_noon(1, 2))
        if self._has_voids:
            self._void_shared_id()
        owner.serve()
        self._stores.keep_copies()
        self._end_month()
        self._bill()
        self._travel(_noon(2, 9))
        self._send_usage(_noon(2, 4))
        event(_noon(2, 5), MORE)
        event(_noon(1, 20))
        self._catch_up()
        if self._has_voids:
            self._void(self._records[1], by_origin=True)
            self.void()
            owner.achieve("backup", FILE, BACKUP)
        owner.settle(owner.billing.periods)
        self._catch_up()
        owner.serve()
        self._travel(_noon(2, 10))

    def go_on(self) -> None:
        """Live until the next moment for actions. Raises Fault."""
        if not self.has_ended:
            self._end_month()
            self.owner.serve()
        else:
            self._bill()
            self._travel(_noon(self.month, 10))

    def end(self) -> None:
        """Nothing is left to check: each fault was raised at once."""

    def _end_month(self) -> None:
        self._travel(_noon(self.month, 20))
        self._send_usage(_noon(self.month, 12))
        self._send_late()
        self._travel(_noon(self.month + 1, 1))
        midnight = ms_of(f"{name_of(self.month + 1)}-01T00:00:00Z")
        for minutes in (-150, -90, -30, 30, 600, 601):  # calendars disagree about the first four
            self._producer.event(midnight + minutes * 60_000)
        self._catch_up()
        self.has_ended = True

    def _bill(self) -> None:
        self._travel(_noon(self.month + 1, 2))
        for hours in range(3):  # stragglers with new users
            self._producer.event(_noon(self.month + 1, 1) - DAY + hours * HOUR)
        self._producer.event(self._world.now_ms - HOUR, price="777.00")  # prices grow, and a filter may take no other
        self._send_late()
        self._travel(_noon(self.month + 1, 3))
        self.owner.bill(self.month)
        if self.reader:
            self.reader.check()
        self.month, self.has_ended = self.month + 1, False

    def _travel(self, ms: int) -> None:
        self._world.advance(max(1, ms - self._world.now_ms))
        self.owner.story.append(f"{name_of(self.month)}, day {(ms - _noon(self.month, 1)) // DAY + 1}")

    def _send_usage(self, ms: int) -> None:
        """Ordinary events, and one that each kind of rule takes or leaves."""
        odd = ({}, {}, {"env": "test"}, {"amount": "90"}, {"amount": None}, {"note": "x" * 1_024})
        for number, fields in enumerate(odd):
            self._producer.event(ms + number * HOUR, **fields)
        self._producer.event(self._world.now_ms + 30_000)
        self._catch_up()

    def _send_late(self) -> None:
        """An event of the month before, and copies of an event and of a void one."""
        if self.month > 1:
            self._producer.event(_noon(self.month - 1, 21) + len(self._records) * 60_000)
            self.owner.has_old_stragglers |= self._world.now_ms > _noon(self.month, 1) + 31 * DAY
        if self.owner.rules.has_ids:
            void = [record for record in self._records if record.is_void]
            for record in (self._records[0], *void[:1]):
                self._producer.copy(record)
        self._catch_up()

    def _catch_up(self) -> None:
        self.owner.wait_for_jobs()
        jobs = [job for job in self._cluster.running if job.graph.pipeline.generation == self.owner.switched_to]
        if jobs and len(jobs) == len(jobs[0].graph.pipeline.jobs) and all(job.is_settled for job in jobs):
            for record in self._records:
                record.was_read |= not record.is_unseen and record.topic in jobs[0].graph.pipeline.source.topics
        if self.reader:
            self.reader.come()

    def _void_shared_id(self) -> None:
        """Two customers have used one id. As `close` advises, it is voided, and both are sent with new ids."""
        pair = [self._producer.event(_noon(1, 9) - HOUR, id="17", customer=name) for name in ("ada", "bob")]
        self._catch_up()
        for record in pair[:1] if self.owner.rules.has_ids else pair:
            self._void(record)
        for record in pair:
            record.is_void = True
            self._producer.event(
                record.document["ts"] + 60_000 * len(self._records), customer=record.document["customer"]
            )
        self._catch_up()

    def void(self) -> None:
        """Void the first event of the month that counts."""
        for record, (time_ms, usage) in readings(self._records, self.owner.rules).items():
            if usage and time_ms > _noon(self.month, 2) and record.was_read and self._origin(record):
                self._void(record)
                return

    def _void(self, record: Record, *, by_origin: bool = False) -> None:
        rules = self.owner.rules
        if self.reader:
            self.reader.has_voided = True
        has_plain_id = rules.source.get("event_id") == "id"
        named = (
            ("--id", record.document["id"]) if has_plain_id and not by_origin else ("--origin", self._origin(record))
        )
        if self.owner.achieve("void", FILE, *named, "--reason", "a test event", "--yes", "--wait", "0").code == 0:
            for other in self._records:
                is_copy = rules.has_ids and other.document["uid"] == record.document["uid"]
                other.is_void |= other is record or is_copy

    def _origin(self, record: Record) -> str | None:
        broker = self._world.kafka
        for message in broker.records(record.topic) if record.topic in broker.topics else ():
            if message.value() == record.value and message.timestamp()[1] == record.sent_ms:
                return f"{record.topic}:{message.partition()}:{message.offset()}"
        return None

    def send_retry(self) -> None:
        """A producer sends an event of January again, and stamps it with the present time."""
        if self.owner.rules.has_ids:
            self.owner.may_be_refused = True
            original = next(record for record in self._records if record.document["ts"] == _noon(1, 12))
            self._producer.copy(original, min(self._world.now_ms, _noon(self.month, 27)) - HOUR)
            self._catch_up()

    def send_old_straggler(self) -> None:
        """A new user comes weeks late. The job still has the users of a month, and no longer those of a day."""
        self.owner.may_be_refused = True
        if self.has_ended:
            self._travel(_noon(self.month + 1, 6))
            for _ in range(2):
                self._producer.event(self._world.now_ms - len(self._records) * 1_000)
            self._catch_up()
        self._producer.event(_noon(self.month, 8) + len(self._records) * 60_000)
        self._catch_up()

    def change(self, edits: Edits, *, rebuilds: bool) -> None:
        rules = self.owner.rules.edited(edits)
        if rules.has_other_tzdata and not self.owner.rules.has_other_tzdata:
            self._install_tzdata()
        self.owner.change(rules, rebuilds=rebuilds)
        self._catch_up()

    def _install_tzdata(self) -> None:
        """In the new release, Berlin is 5:45 ahead of UTC. Helsinki and Paris stay as they are."""
        folder = write_tzdata(self._world.folder / "packages", "2099a")
        for city in ("Helsinki", "Paris"):
            kept = resources.files("tzdata").joinpath(f"zoneinfo/Europe/{city}")
            shutil.copy(str(kept), folder / "tzdata/zoneinfo/Europe")
        with (folder / "tzdata/zones").open("a") as names:
            names.write("Europe/Helsinki\nEurope/Paris\n")
        self._installs.enter_context(installed(folder))

    def lose(self, loss: Loss) -> None:
        self.owner.may_be_refused = True
        loss(self._stores)
        for record in self._records:
            record.is_gone = self._origin(record) is None
            record.is_unseen |= record.is_gone and not record.was_read
        self.owner.wait_for_jobs()
