"""`surecount rebuild` on a real stack: after lost state, a move to a mirror, and a corrected rule."""

import json
import shutil
import subprocess
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from itertools import count

import pytest
import requests
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import RUNNING_STATES
from surecount.cluster.flink.run_ledger import LEDGER
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.admin import Admin
from surecount.model import config
from tests.support.commands import COMMAND, run_command, run_for
from tests.support.pipelines import life_of

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "time", unit = "rfc3339" }
horizon = "2 d"
idle_after = "5 s"
where = [{ field = "model", one_of = ["a"] }]
IDS

[checkpoint]
interval = "1 s"

[[aggregate]]
name = "daily"
key = ["customer"]
sum = ["tokens"]
distinct = ["user"]
window = "1 d"
running = "1 s"

[topics]
retention = "400 d"
"""
IDS = {
    "inline": 'event_id = "id"\ndeduplicate = "inline"',
    "ingest": 'event_id = "id"\ndeduplicate = "ingest"',
    "no ids": "",
}
TODAY = datetime.now(UTC).replace(hour=0, minute=0, second=0, microsecond=0)
CLOSED, OPEN, LATER = (TODAY - timedelta(days=days) for days in (9, 8, 6))


class Meter:
    """A pipeline with daily windows, and what may happen to it."""

    def __init__(self, make, mode):
        self.run, self._has_ids = make(PIPELINE.replace("IDS", IDS[mode]), partitions=1), bool(IDS[mode])
        self.name, self.kafka, self._generations = self.run.pipeline.name, self.run.pipeline.kafka, count(2)
        self._text = self.run.file.read_text()

    def make_past(self):
        """One day is closed, and the next is open. Each has a void event, and with ids a copy."""
        events = [event(day, tokens, model) for day in (CLOSED, OPEN) for tokens, model in PER_DAY]
        self.send(events + events[-1:] * self._has_ids)
        self.command("submit")
        voids = [(offset, one["id"]) for offset, one in enumerate(events) if one["tokens"] == 9_000]
        named = [f"--id={name}" if self._has_ids else f"--origin={self.name}.in:0:{at}" for at, name in voids]
        self.command("void", *named, "--reason", "a test", "--yes", "--wait", "0")
        wait_for_result(self.run, CLOSED)
        self.close(CLOSED)
        self.statement = self.exported()

    def command(self, *words, **options):
        return run_for(self.run, *words, **options)

    def ask(self, *words):
        return json.JSONDecoder().raw_decode(self.command(*words, "--json"))[0]

    def send(self, events):
        file = self.run.file.with_name(f"{events[0]['id']}.jsonl")
        file.write_text("".join(json.dumps(one) + "\n" for one in events))
        run_command(file.parent, "send", self.run.file.name, file.name)

    def close(self, day):
        return self.ask("close", "--from", f"{day:%F}", "--to", f"{day + timedelta(days=1):%F}", "--name", f"d{day:%d}")

    def rebuild(self):
        text = self._text.replace("\n", f"\ngeneration = {next(self._generations)}\n", 1)
        self.run.file.write_text(text)
        done = self.ask("rebuild", "--reason", "a test", "--yes")
        assert done["changed"]
        return done

    def correct_the_rule(self):
        self._text = self._text.replace('["a"]', '["a", "b"]')

    def lose_state(self):
        flink, stack = self.run.flink, self.run.stack
        for job in (job for job in flink.jobs() if job.state in RUNNING_STATES):
            flink.cancel(job.id)
            wait_until(lambda job=job: flink.state(job.id) == "CANCELED", 60, "the job to end")
            shutil.rmtree(stack.checkpoints_dir / job.id)
        for ledger in (stack.savepoints_dir / LEDGER).glob(f"{self.name}.*"):
            shutil.rmtree(ledger)
        assert "run_ledger" in self.command("doctor", expect=1)

    def mirror(self):
        """Only the topics that nothing can make again are copied, each to other offsets."""
        self.lose_state()
        admin = Admin(self.kafka)
        own = [name for name in admin.metadata().topics if name.startswith(f"{self.name}.")]
        wanted = [name for name in own if name.partition(".")[2] in ("in", "replay", "journal", "periods")]
        records, described = (
            {name: self.run.read(name) for name in wanted},
            topics.describe(admin, wanted, only_own=True),
        )
        delete(self.kafka, own)
        admin.create([*described.topics.values()])
        producer = clients.producer(clients.properties(self.kafka) | {"transactional.id": f"mirror.{self.name}"})
        producer.init_transactions(60)
        for name, messages in records.items():
            for part in filter(None, (messages[:1], messages[1:])):
                producer.begin_transaction()
                for one in part:
                    options = {"timestamp": one.timestamp()[1], "headers": one.headers()}
                    producer.produce(name, one.value(), one.key(), one.partition(), **options)
                producer.commit_transaction(60)

    def expect(self, tokens):
        """The open day has these tokens, and closes as proven."""

        def so_far():
            self.command("view", "--once")
            return [row["sum"]["tokens"] for row in self.ask("query", "--open")["rows"]]

        wait_until(lambda: so_far() == [tokens, tokens], 60, "the running totals", seen=so_far)
        self.send([event(LATER, 1, "a")])
        wait_for_result(self.run, OPEN)
        closed = self.close(OPEN)
        assert closed["totals"]["daily"]["sum"]["tokens"] == tokens
        assert (closed["accepted"], closed["audit"]["unproven"]) == ([], [])
        later = self.ask("query", "--period", f"d{CLOSED:%d}", "--adjustments")
        assert (later["complete"], later["totals"]["now"]["sum"]["tokens"]) == (True, tokens)

    def exported(self):
        return run_command(self.run.file.parent, "periods", "export", self.run.file.name, f"d{CLOSED:%d}")


PER_DAY = ((1, "a"), (9_000, "a"), (400, "b"), (20, "a"))


def event(day, tokens, model):
    at = f"{day + timedelta(hours=12):%FT%TZ}"
    return {
        "id": f"{day:%d}-{tokens}",
        "time": at,
        "customer": "ada",
        "user": f"u{tokens}",
        "model": model,
        "tokens": tokens,
    }


def wait_for_result(run, day):
    """The watermark may pass a window a checkpoint after the job has read the record that moves it."""
    topic, start = config.load(run.file).topics.results, f"{day:%FT%T}"

    def starts():
        return [json.loads(message.value())["start"] for message in run.read(topic)]

    wait_until(lambda: any(one.startswith(start) for one in starts()), 120, f"the result of {start}", 0.5, seen=starts)


def delete(kafka, names):
    client = AdminClient(clients.properties(kafka))
    for deleted in client.delete_topics(names).values():
        deleted.result(30)
    wait_until(lambda: not topics.existing(kafka, names), 60, "the topics to be deleted")


@contextmanager
def view_with_page(meter):
    line = [*COMMAND, "view", meter.run.file.name, "--listen", "127.0.0.1:0", "--dir", str(meter.run.stack.directory)]
    with subprocess.Popen(line, cwd=meter.run.file.parent, stdout=subprocess.PIPE, text=True) as view:
        try:
            yield view.stdout.readline().split()[2].rstrip(",")
        finally:
            view.terminate()


def test_a_running_view_follows_the_switch_to_a_corrected_rule(make):
    meter = Meter(make, "inline")
    meter.send([event(CLOSED, 21, "a"), event(CLOSED, 400, "b"), event(OPEN, 1, "a")])
    life_of(meter.run).start([meter.run.job])
    wait_for_result(meter.run, CLOSED)
    with view_with_page(meter) as url:
        token = meter.run.file.with_name(f"{meter.name}.token").read_text().strip()

        def served():
            try:
                answer = requests.get(f"{url}/v1/daily", headers={"Authorization": f"Bearer {token}"}, timeout=10)
            except requests.ConnectionError:  # the server starts again
                return None
            return answer.ok and [row["sum"]["tokens"] for row in answer.json()["rows"]]

        wait_until(lambda: served() == [21], 60, "the old generation", seen=served)
        meter.correct_the_rule()
        assert meter.rebuild()["stopped"] == [f"{meter.name}.aggregate"]
        assert served() in ([21], [421], None)
        wait_until(lambda: served() == [421], 60, "the new generation", seen=served)


@pytest.mark.soak
@pytest.mark.parametrize("mode", IDS)
def test_each_mode_comes_back_from_each_loss(make, mode):
    meter = Meter(make, mode)
    meter.make_past()
    for loss in (meter.correct_the_rule, meter.lose_state, meter.mirror):
        loss()
        meter.rebuild()
        assert meter.exported() == meter.statement
    meter.expect(421)
