"""`surecount spool` with real brokers: what it acknowledged is in Kafka once, in order, whatever fails."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Message
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AdminClient,
)

from surecount._util.waiting import wait_until
from surecount.audit.proofs.spools import audit_spools
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.clients import properties
from surecount.cluster.kafka.spool_positions import SILENT_MS, group_of, positions
from surecount.cluster.local.ports import pick
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.feed.generator.generate import generate
from surecount.feed.generator.options import Options as GeneratorOptions
from surecount.feed.spool.abandon import abandon
from surecount.feed.spool.aside import read as read_aside
from surecount.feed.spool.events import Entry, Event
from surecount.feed.spool.folder import Folder
from surecount.feed.spool.position import Known
from surecount.feed.spool.run import Options, Spool
from surecount.model.config import Pathway
from surecount.operate.chaos.spool_process import SpoolProcess
from tests.support.clients import clients, wait_for
from tests.support.commands import run_command
from tests.support.faults import frozen_broker
from tests.support.healthy_pipeline import examined
from tests.support.pipelines import alter, read_committed
from tests.support.spool_processes import PIPELINE, TIMEOUT_S, Spools
from tests.support.spools import UnixConnection, append, entry, open_log
from tests.support.terminal import invoke, refusal

pytestmark = pytest.mark.release


@pytest.fixture
def spools(broker: Stack, tmp_path: Path, request: pytest.FixtureRequest) -> Spools:
    """A pipeline whose topics exist."""
    name = re.sub(r"[^a-z]", "", request.node.name)[4:44]
    made = Spools(broker, tmp_path, name)
    made.create_topics()
    return made


def test_events_become_records(spools: Spools) -> None:
    at_ms = 1_700_000_000_000
    cloudevent = {"specversion": "1.0", "id": "1", "source": "s", "type": "t", "partitionkey": "p", "data": 1.50}
    with spools.running():
        connection = UnixConnection(spools.socket)
        query = f"?key=k&time={at_ms}&header=trace:7&header=b:c:d"
        assert connection.post(b'{"k": "a"}', query) == (200, {"accepted": 1})
        body = json.dumps([cloudevent] * 2).encode()
        assert connection.post(body, content_type="application/cloudevents-batch+json") == (200, {"accepted": 2})
        assert connection.post(b"other", f"?topic={spools.pipeline.source.topics[1]}") == (200, {"accepted": 1})
        status, answer = connection.post(b"x", "?topic=nope")
        assert status == 404 and "is none of" in answer["error"]
        account = spools.wait_until_sent()
    assert (account.accepted, account.sent) == (4, 4)
    spool = Folder(spools.folder).identity()
    assert spool is not None

    def headers(number: int, *others: tuple[str, bytes]) -> list[tuple[str, bytes]]:
        return [*others, ("surecount.spool", f"{spool.id} {number}".encode())]

    first, *events = sorted(spools.read(), key=lambda m: m.headers()[-1][1])
    assert (first.value(), first.key(), first.timestamp()[1]) == (b'{"k": "a"}', b"k", at_ms)
    assert first.headers() == headers(0, ("trace", b"7"), ("b", b"c:d"))
    kind = ("content-type", b"application/cloudevents+json; charset=UTF-8")
    for number, event in enumerate(events, 1):
        assert (json.loads(event.value()), event.key()) == (cloudevent, b"p")
        assert event.headers() == headers(number, kind)
        assert event.timestamp()[1] > at_ms
    assert [m.value() for m in spools.read(1)] == [b"other"]


def test_one_request_without_keys_reaches_all_partitions(spools: Spools) -> None:
    with spools.running():
        body = json.dumps([{"n": number} for number in range(100)]).encode()
        assert UnixConnection(spools.socket).post(body, content_type="application/json") == (200, {"accepted": 100})
        spools.wait_until_sent()
    assert {message.partition() for message in spools.read()} == {0, 1, 2}


def test_events_are_accepted_while_the_broker_is_away(spools: Spools) -> None:
    with frozen_broker(spools.stack), spools.running("--drain", "0 s") as process, clients(spools.client) as senders:
        wait_for(senders, 200)
        process.terminate()
        assert process.wait(TIMEOUT_S) == 143
    assert spools.account().waiting >= 200
    with spools.running(), clients(spools.client) as more:
        wait_for(more, 200)
        with frozen_broker(spools.stack):
            wait_for(more, 500)
        os.kill(spools.stack.processes()["kafka-1"], signal.SIGKILL)
        for one in more:
            one.end()
        account = spools.wait_until_sent()
    records = list(spools.read())
    assert account.accepted == account.sent == len(records)
    numbers = sorted(int(m.headers()[-1][1].split()[1]) for m in records)
    assert numbers == list(range(account.accepted))


class Problems(list[str]):
    """The problems that a spool tells."""

    def wait(self, text: str) -> None:
        """Wait until a problem has this text."""
        wait_until(lambda: any(text in problem for problem in self), TIMEOUT_S, text, seen=lambda: self)


@contextmanager
def opened(spools: Spools, folder: Path | None = None, **options: Any) -> Iterator[tuple[Spool, Problems]]:
    """Run a spool in this process. It sends all events at the end, unless ``drain_s`` says otherwise."""
    problems = Problems()
    with Spool(
        spools.pipeline, Options(folder or spools.folder, **{"drain_s": 60.0, **options}), problems.append
    ) as one:
        yield one, problems


def values(records: Iterable[Message]) -> list[bytes]:
    """The values of records, in the order in which the spool numbered them."""
    return [m.value() or b"" for m in sorted(records, key=lambda m: int(m.headers()[-1][1].split()[1]))]


def test_events_that_kafka_refuses_are_put_aside(spools: Spools) -> None:
    good = [b"%d" % number for number in range(50)]
    future_ms = time.time_ns() // 1_000_000 + 7 * 86_400_000
    late = [Event(b"from the future", time_ms=future_ms), Event(b"too", time_ms=future_ms)]
    with opened(spools) as (spool, problems):
        events = [Event(value) for value in good]
        events[7:7] = events[30:30] = late
        events.insert(20, Event(b"x" * (9 << 20)))
        assert append(spool._log, Entry(events, 1_700_000_000_000)) == ["accepted"]
    account = spools.account()
    assert (account.accepted, account.sent, account.aside, account.waiting) == (55, 50, 5, 0)
    assert values(spools.read()) == good
    aside = list(read_aside(Folder(spools.folder).aside_file))
    assert [one["first"] for one in aside] == [7, 8, 20, 31, 32]
    assert "too many for" in aside[2]["reason"] and "message.timestamp.after.max.ms" in aside[0]["reason"]
    assert len(problems) == 5
    report = audit_spools(spools.pipeline, timeout_s=30)
    assert report is not None and report.balanced
    assert report.spools[0].equation() == "55 accepted = 50 in Kafka + 5 put aside + 0 waiting"
    assert "has put aside 5 events" in report.notes[0] and doctor(spools) == "warn"
    call = partial(run_command, spools.file.parent, "spool")
    assert "5 events are dismissed" in call("dismiss", "--dir", str(spools.folder))
    call("drain", str(spools.file), "--dir", str(spools.folder))
    assert doctor(spools) == "ok"


def doctor(spools: Spools, *, later_ms: int = 0) -> str:
    """The state of the doctor's check of spools, now or after a time without commits."""
    found = tuple(positions(spools.pipeline).values())
    assert found
    return examined("spools", {"spools": found, "now_ms": time.time_ns() // 1_000_000 + later_ms}).state


def test_a_killed_spool_is_a_finding_until_it_is_drained_or_abandoned(
    spools: Spools, monkeypatch: pytest.MonkeyPatch
) -> None:
    with spools.running() as process, closing(UnixConnection(spools.socket)) as connection:
        assert connection.post(b"first")[0] == 200
        spools.wait_until_sent()
        idle = audit_spools(spools.pipeline, timeout_s=30)  # only a heartbeat ends its wait
        assert idle is not None and idle.balanced and doctor(spools) == "ok"
        spool = idle.spools[0].spool
        with pytest.raises(SurecountError, match="has just sent"):
            abandon(spools.pipeline, spool)
        process.kill()
        process.wait()
    # As if it had acknowledged these just before.
    log = open_log(spools.folder)
    append(log, entry(*[b"x"] * 500))
    log.close()
    assert doctor(spools, later_ms=SILENT_MS) == "fail"
    monkeypatch.setattr("surecount.audit.proofs.spools.SILENT_MS", 1)
    monkeypatch.setattr("surecount.cluster.kafka.spool_positions.SILENT_MS", 1)
    killed = audit_spools(spools.pipeline, timeout_s=30)
    assert killed is not None and [difference.kind for difference in killed.differences] == ["spool_silent"]
    assert f"spool {spool} is abandoned" in invoke("spool", "abandon", spools.file, spool)
    assert doctor(spools) == "ok"
    # The folder is found after all.
    spools.drain()
    drained = audit_spools(spools.pipeline, timeout_s=30)
    assert drained is not None and drained.balanced and not drained.notes and doctor(spools, later_ms=10**9) == "ok"
    assert drained.spools[0].equation() == "501 accepted = 501 in Kafka + 0 put aside + 0 waiting"


def test_an_event_that_only_kafka_knows_to_be_wrong(spools: Spools) -> None:
    """The topic's limit is lowered while the spool sends."""
    with opened(spools) as (spool, problems):
        assert append(spool._log, entry(b"first")) == ["accepted"]
        assert spool.forwarder.wait_until_sent(TIMEOUT_S)
        kafka, topic = spools.pipeline.kafka, spools.pipeline.source.topics[0]
        alter(kafka, topic, "max.message.bytes", "100000")
        # A broker reports a setting just before it applies it, and applies it before it reports the next one.
        alter(kafka, topic, "segment.jitter.ms", "1")
        good = [b"%d" % number for number in range(5)]
        assert append(spool._log, entry(*good, os.urandom(200_000), *good)) == ["accepted"]
        problems.wait("event 6 is put aside")
    account = spools.account()
    assert (account.sent, account.aside, account.waiting) == (11, 1, 0)
    assert values(spools.read()) == [b"first", *good, *good]


def test_a_copy_of_a_folder_is_noticed(spools: Spools, tmp_path: Path) -> None:
    copy = tmp_path / "copy"
    with opened(spools) as (spool, problems):
        assert append(spool._log, entry(b"a")) == ["accepted"]
        assert spool.forwarder.wait_until_sent(TIMEOUT_S)
        shutil.copytree(spools.folder, copy)
        with opened(spools, copy) as (second, _):
            assert append(second._log, entry(b"b")) == ["accepted"]
            assert second.forwarder.wait_until_sent(TIMEOUT_S)
            assert append(spool._log, entry(b"c")) == ["accepted"]
            problems.wait("has events from a copy of this folder")
    assert spools.account().waiting == 1
    with opened(spools, drain_s=0.0) as (_, problems):
        problems.wait("--accept copies")
    with opened(spools, accept_copies=True):
        pass
    assert sorted(values(spools.read())) == [b"a", b"b", b"c"]


def test_a_position_that_kafka_has_forgotten(spools: Spools) -> None:
    admin = AdminClient(properties(spools.pipeline.kafka))

    def forget() -> None:
        identity = Folder(spools.folder).identity()
        assert identity is not None
        group = group_of(spools.pipeline, identity.id)
        admin.delete_consumer_groups([group])[group].result(30)

    for value in (b"a", b"b"):
        with opened(spools) as (spool, _):
            assert append(spool._log, entry(value)) == ["accepted"]
        forget()
    # The process was killed during a transaction.
    folder = Folder(spools.folder)
    known = Known.load(folder)
    assert known is not None and known.is_exact and known.position == 2
    replace(known, is_exact=False).save(folder)
    with opened(spools, drain_s=0.0) as (spool, problems):
        assert append(spool._log, entry(b"c")) == ["accepted"]
        problems.wait("has no position of this spool any more")
    assert values(spools.read()) == [b"a", b"b"]
    with opened(spools, accept_copies=True):
        pass
    assert values(spools.read()) == [b"a", b"b", b"c"]


def test_an_old_folder_does_not_skip_new_events(spools: Spools, tmp_path: Path) -> None:
    """Its numbers were given to other events before."""
    with opened(spools) as (spool, _):
        assert append(spool._log, entry(b"a")) == ["accepted"]
        assert spool.forwarder.wait_until_sent(TIMEOUT_S)
        shutil.copytree(spools.folder, tmp_path / "old")
        assert append(spool._log, entry(b"b", b"c")) == ["accepted"]
    # At the second start, the folder has more events than Kafka.
    for more in ((b"d", b"e", b"f"), (b"g",)):
        with opened(spools, tmp_path / "old", drain_s=0.0) as (spool, problems):
            assert append(spool._log, entry(*more)) == ["accepted"]
            problems.wait("has later events than this folder")
            assert re.search(r"surecount_spool_pathway_up\{.*\} 0", spool.metrics())
    with opened(spools, tmp_path / "old", accept_copies=True):
        pass
    sent = Counter(values(spools.read()))
    assert (sent[b"b"], sent[b"c"], sent[b"d"]) == (1, 1, 1)


def test_the_commands(spools: Spools) -> None:
    with frozen_broker(spools.stack), opened(spools, drain_s=0.0) as (spool, _):
        assert append(spool._log, entry(b"a", b"b")) == ["accepted"]
    where = ["--dir", str(spools.folder)]

    call = partial(invoke, "spool")
    assert "there is no spool" in refusal("spool", "drain", spools.file, "--dir", spools.file.with_name("mistyped"))
    assert [json.loads(line)["value"] for line in call("export", "--json", *where).splitlines()] == ["YQ==", "Yg=="]
    assert "2 accepted = 0 sent + 0 put aside + 0 lost + 2 waiting" in call("status", *where)
    assert call("export", *where) == "a\nb\n"
    assert run_command(spools.file.parent, "spool", "drain", str(spools.file), *where) == "all events are sent\n"
    assert json.loads(call("status", "--json", *where))["sent"] == 2
    assert call("export", *where) == ""


def test_generated_events_go_through_a_spool_that_is_killed(broker: Stack, tmp_path: Path) -> None:
    """So does the load of `surecount chaos --spool`."""
    with_field = PIPELINE.replace('"kafka"', '{ field = "ts", unit = "ms" }')
    spools = Spools(broker, tmp_path, "generated", template=with_field)

    def accepted() -> int:
        with suppress(SurecountError):  # there is no spool yet
            return spools.account().accepted
        return 0

    with SpoolProcess(spools.pipeline, spools.folder, tmp_path / "log") as spool, ThreadPoolExecutor(1) as pool:
        options = GeneratorOptions(events=6_000, rate=3_000, bad=0.01, skew_ms=1_000, spool=spool.address)
        sending = pool.submit(generate, spools.pipeline, options)
        for number in (500, 3_000):
            wait_until(lambda number=number: accepted() > number, TIMEOUT_S, "events", seen=accepted)
            os.kill(spool.pid or 0, signal.SIGKILL)
        sent = sending.result(TIMEOUT_S)
    account = spools.account()
    assert account.accepted == account.sent == sent.records == len(list(spools.read()))
    assert sum(sent.bad.values()) > 0


PATHWAYS = """
event_id = "id"
[[source.pathway]]
name = "main"
topics = ["NAME.raw"]
[[source.pathway]]
name = "west"
topics = ["NAME.west"]
bootstrap_servers = "127.0.0.1:PORT"
"""


def test_events_go_by_another_pathway(broker: Stack, tmp_path: Path) -> None:
    """Copies are allowed then, because ingest removes them. Nothing is lost."""
    port = pick(set())
    text = PIPELINE.replace('topics = ["NAME.raw", "NAME.other"]', "").replace(
        "[spool]", '[spool]\npathways = ["west", "main"]'
    )
    spools = Spools(broker, tmp_path, "pathways", PATHWAYS.replace("NAME", "pathways").replace("PORT", str(port)), text)
    main, west = spools.pipeline.pathways
    topics.ensure_raw(spools.pipeline, main, 2)
    second = Stack(tmp_path / "west", is_owned=True)
    number = count()

    def numbers(pathway: Pathway) -> set[int]:
        kafka = spools.pipeline.kafka_of(pathway)
        found = read_committed(spools.pipeline.model_copy(update={"kafka": kafka}), pathway.topics[0])
        return {int((m.headers() or [])[-1][1].split()[1]) for m in found}  # type: ignore[union-attr, arg-type]

    def send_until(sent: Callable[[int], bool]) -> None:
        """Send an event at a time, until one has arrived where it should."""

        def is_there() -> bool:
            assert append(spool._log, entry(b"%d" % next(number))) == ["accepted"]
            assert spool.forwarder.wait_until_sent(TIMEOUT_S)
            return sent(spool.forwarder.position - 1)

        wait_until(is_there, TIMEOUT_S, "an event by the other pathway", poll_s=0.5)

    try:
        with opened(spools) as (spool, _):
            send_until(lambda last: last in numbers(main))
            second.up(flink=False, kafka_port=port)
            topics.ensure_raw(spools.pipeline, west, 2)
            send_until(lambda last: last in numbers(west))
            with frozen_broker(second):
                send_until(lambda last: last in numbers(main))
            send_until(lambda last: last in numbers(west))
            report = audit_spools(spools.pipeline, timeout_s=30)
            assert report is not None and report.balanced, report
            assert numbers(main) | numbers(west) == set(range(next(number)))
    finally:
        second.down(purge=True)
