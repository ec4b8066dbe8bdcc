"""Replay, topics, doctor and backups with a journal, on a broker that checks ACLs. The tests write the entries."""

from __future__ import annotations

import io
import json
import os
import random
from collections.abc import Iterator
from dataclasses import asdict
from hashlib import sha256
from pathlib import Path

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.cluster.flink.storage import Folder
from surecount.cluster.flink.transactions import ask
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.grants import grant
from surecount.cluster.kafka.rights import Right, needed, principal
from surecount.cluster.kafka.transactional_producer import Record
from surecount.cluster.local.flink import link_jars
from surecount.cluster.local.layout import flink_home
from surecount.cluster.local.stack import Stack
from surecount.errors import DeniedError, SurecountError
from surecount.fates.rejects.replay import replay
from surecount.history.journal import parts
from surecount.history.journal.entries import Cut, Span
from surecount.history.journal.reading import read_journal
from surecount.history.journal.writing import append
from surecount.model import config
from surecount.model.config.stored import config_of
from surecount.operate.doctor import ask_journal
from surecount.operate.doctor.ask_rights import lacking
from surecount.operate.lifecycle import backup_journal
from tests.support import backups
from tests.support.journal_entries import close, recount, void
from tests.support.pipelines import keep_forever, read_committed, running_stack
from tests.support.rejects import reject
from tests.support.terminal import invoke, refusal
from tests.support.transactions import write_transaction

pytestmark = pytest.mark.release

PIPELINE = """
name = "{name}"

[source]
topics = ["{name}.in"]
event_time = {{ field = "ts", unit = "ms" }}
event_id = "id"
deduplicate = "ingest"

[[aggregate]]
name = "a"
key = []
window = "1 min"

"""
T0 = 1_790_000_040_000


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    broker = Stack(tmp_path_factory.mktemp("secured"), is_owned=True)
    with running_stack(broker, request, secure=True, flink=False):
        yield broker


class Shop:
    """A pipeline with its topics, as its user and as the admin."""

    def __init__(self, stack: Stack, folder: Path, name: str) -> None:
        self.file = folder / f"{name}.toml"
        self.file.write_text(PIPELINE.format(name=name) + stack.client_file.read_text())
        self.user = config.load(self.file)
        self.admin = self.user.model_copy(update={"kafka": stack.kafka_as_admin})
        self.admin_file = folder / "admin.json"
        self.admin_file.write_text(self.admin.model_dump_json(exclude_defaults=True))
        topics.ensure_source(self.admin, 1)
        keep_forever(self.admin)
        topics.ensure_outputs(self.admin)
        self._grants = 0

    def allow(self, *roles, journal=True, without=lambda _right: False):
        """Grant the rights of roles, and wait until the broker has a right that was granted after them."""
        self._grants += 1
        last, who = f"{self.user.name}.granted-{self._grants}", principal(self.user.kafka)
        rights = [one.right for one in needed(self.user, roles, journal=journal)]
        grant(self.admin.kafka, [right for right in rights if not without(right)], who)
        grant(self.admin.kafka, [Right("topic", last, ("Describe",))], who)
        wait_until(lambda: Admin(self.user.kafka).topic_operations([last])[last] is None, 120, "the rights")

    def send(self, topic, *names, headers=None):
        with Producer(clients.properties(self.admin.kafka)) as producer:
            for name in names:
                producer.produce(topic, json.dumps({"id": name, "ts": T0}), partition=0, timestamp=T0, headers=headers)
            assert producer.flush(120) == 0

    def append(self, entry, records=()):
        append(self.user, read_journal(self.user), entry, records)
        wait_until(lambda: entry in read_journal(self.user).entries, 120, "the entry")

    def close(self, number, text):
        digest = sha256(text).hexdigest()
        entry = close(number, digest=digest, parts=parts.write_statement(self.user, io.BytesIO(text), digest))
        self.append(entry)
        return entry

    def delete_first_record(self, topic):
        with AdminClient(clients.properties(self.admin.kafka)) as client:
            for done in client.delete_records([TopicPartition(topic, 0, 1)]).values():
                done.result(120)

    def delete(self, topic):
        with AdminClient(clients.properties(self.admin.kafka)) as client:
            client.delete_topics([topic])[topic].result(120)
        wait_until(lambda: not topics.existing(self.admin.kafka, [topic]), 120, "the deletion")


def test_a_replay_names_the_missing_right_on_its_group(stack: Stack, tmp_path: Path) -> None:
    shop = Shop(stack, tmp_path, "groupless")
    shop.send(
        shop.user.topics.rejects,
        "a",
        headers=[*reject("groupless.ingest", pathway="main", topic="groupless.in").headers],
    )
    shop.allow("operator", without=lambda right: right.kind == "group" and "groupless" in right.name)
    with pytest.raises(SurecountError, match=r"lacks Describe .*groupless\.replay\.missing_field"):
        replay(shop.user)


def test_a_replay_leaves_out_what_the_journal_has_and_refuses_if_it_is_hidden(stack: Stack, tmp_path: Path) -> None:
    shop = Shop(stack, tmp_path, "replayed")
    names = shop.user.topics
    shop.send("replayed.in", "counted", "void", "counted", "new")
    for offset, name in enumerate(("counted", "void", "counted", "new")):
        stated = {"job": "replayed.ingest", "reason": "beyond_horizon", "pathway": "main", "topic": "replayed.in"}
        stated |= {"partition": "0", "offset": str(offset), "timestamp": str(T0)}
        shop.send(names.rejects, name, headers={f"surecount.{header}": text for header, text in stated.items()})

    # The rights of the first release.
    shop.allow("jobs", "operator", journal=False)
    assert lacking(shop.user) == ()
    with pytest.raises(SurecountError, match=r"this user may not read replayed\.journal"):
        replay(shop.user, ["beyond_horizon"], dry_run=True)
    assert replay(shop.user, ["empty"]).warnings == []
    listed = json.loads(invoke("topics", shop.file, "--json"))
    assert {topic["state"] for topic in listed if topic["role"] in ("journal", "periods", "recounts")} == {"unknown"}
    assert "lacks Describe on topic replayed.journal" in refusal("journal", shop.file)

    shop.allow("operator")
    cut = Cut(
        {names.clean: [0]}, {}, T0, {"replayed.in": [2]}, topic_ids=topics.ids_of(shop.user.kafka, ["replayed.in"])
    )
    shop.append(recount(1, cut=cut, spans=(Span("a", T0, T0 + 60_000),), config=config_of(shop.user)))
    shop.append(void(2, ids=(("void",),)), [Record(names.replay, None, headers=[("surecount.void", b'["void"]')])])
    summary = replay(shop.user, ["beyond_horizon"])
    assert {why: number for (_, why), number in summary.left_out.items()} == {
        "recount-1 has counted its event": 2,
        "void-2 has taken out its event": 1,
    }
    assert (summary.duplicates, summary.warnings) == (2, [])

    def sent() -> list[str]:
        return [json.loads(one.value())["id"] for one in read_committed(shop.admin, names.replay) if one.value()]

    assert wait_until(sent, 120, "the replayed record") == ["new"]
    assert not replay(shop.user, ["beyond_horizon"]).replayed
    assert [entry["id"] for entry in json.loads(invoke("journal", shop.file, "--json"))] == ["recount-1", "void-2"]


def test_an_admin_creates_and_corrects_the_topics_and_a_reader_only_reads(stack: Stack, tmp_path: Path) -> None:
    shop = Shop(stack, tmp_path, "planned")

    def states(*options: str) -> list[str]:
        listed = json.loads(invoke("topics", shop.admin_file, "--json", *options))
        return [topic["state"] for topic in listed if topic["role"] in ("journal", "periods", "recounts")]

    assert states() == ["missing"] * 3
    assert "creates missing topics" not in invoke("topics", shop.admin_file)
    assert states("--apply") == ["ok"] * 3
    Admin(shop.admin.kafka).alter("planned.periods", "retention.ms", "86400000")
    assert states() == ["ok", "differs", "ok"]
    assert states("--apply") == ["ok"] * 3

    digest = sha256(b"rows\n").hexdigest()
    entry = close(1, digest=digest, parts=parts.write_statement(shop.admin, io.BytesIO(b"rows\n"), digest))
    append(shop.admin, read_journal(shop.admin), entry)
    shop.allow("reader")
    assert wait_until(lambda: read_journal(shop.user).entries, 120, "the entry") == (entry,)
    assert [*parts.read_statement(shop.user, entry)] == [b"rows\n"]
    assert Admin(shop.user.kafka).topic_operations(["planned.journal"])["planned.journal"] == {"Read", "Describe"}
    with pytest.raises(DeniedError):
        append(shop.user, read_journal(shop.user), void(2))


def test_the_doctor_finds_what_kafka_has_lost_and_a_backup_restores_it(
    stack: Stack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shop = Shop(stack, tmp_path, "kept")
    shop.allow("operator")
    text = random.Random(1).randbytes(parts.PART_BYTES).hex().encode() + b"\n"
    shop.append(void(1, ids=(("7",),)))
    period, journal = shop.close(2, text), read_journal(shop.user)
    kept = backup_journal.keep(shop.user, journal, Folder((tmp_path / "backup").as_uri()))
    backups.made(tmp_path, name="kept", version=2, journal=asdict(kept))

    def restore() -> None:
        invoke("journal", shop.file, "--restore", tmp_path / "backup")

    def refused() -> str:
        with pytest.raises(SurecountError) as error:
            restore()
        return error.value.message

    assert ask_journal.journal(shop.user).log == journal
    with monkeypatch.context() as patch:
        patch.setattr(ask_journal, "read_journal", None)  # nothing has moved, so it is not read again
        assert ask_journal.journal(shop.user).log == journal

    shop.delete_first_record("kept.periods")
    assert ask_journal.journal(shop.user).lost_periods == ("november",)
    restore()
    assert ask_journal.journal(shop.user).lost_periods == ()

    shop.delete_first_record("kept.journal")
    assert "is entry 2, but 1 is due" in ask_journal.journal(shop.user).damage
    assert "is entry 2, but 1 is due" in refused()
    shop.delete("kept.journal")
    shop.delete("kept.periods")
    restore()
    wait_until(lambda: read_journal(shop.user) == journal, 120, "the restored entries")
    assert b"".join(parts.read_statement(shop.user, period)) == text

    shop.append(void(3), [Record("kept.corrections", b'{"count":-1,"adjustment":{"id":"void-3"}}')])
    wait_until(lambda: read_committed(shop.admin, "kept.corrections"), 120, "the adjustment")
    shop.delete("kept.journal")
    assert "adjustments of void-3, which the backup lacks" in refused()
    next((tmp_path / "backup" / "journal").glob("*.gzip")).write_bytes(b"")
    assert "the statement of november has changed since the backup" in refused()


def test_the_rights_of_jobs_suffice_to_settle_a_transaction_from_its_topic(stack: Stack, tmp_path: Path) -> None:
    shop = Shop(stack, tmp_path, "settled")
    shop.allow("jobs")
    topic = shop.user.topics.results
    prefix = shop.user.aggregate_job.transactional_id_prefix("results")
    forgotten = (f"{prefix}-0-1", *write_transaction(shop.user.kafka, f"{prefix}-0-0", topic, "commit"))
    read_committed(shop.admin, topic, settle_s=60)  # waits for the marker
    link_jars(tmp_path / "lib")
    folders = {"FLINK_HOME": flink_home(), "FLINK_LIB_DIR": tmp_path / "lib", "FLINK_LOG_DIR": tmp_path}
    environment = os.environ | {name: str(folder) for name, folder in folders.items()}
    assert ask(shop.user.kafka, environment, written={forgotten: topic}).outcomes == {forgotten: "COMMITTED"}
