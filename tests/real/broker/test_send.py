"""`surecount send` with a real broker: it sends each line once, even if it or the broker is killed."""

from __future__ import annotations

import gzip
import json
import random
import re
import signal
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, topics
from surecount.cluster.kafka.positioned_producer import OffsetAndMetadata, PositionedProducer
from surecount.cluster.kafka.transactional_producer import Record, TransactionalProducer
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.feed.send.send import Options, send
from tests.support import seeds
from tests.support.pipelines import Running
from tests.support.sends import (
    TIMEOUT_S,
    check_each_once,
    feed,
    lines_of,
    pipeline_on,
    position,
    raw,
    sending,
    values,
    wait_for_end,
    wait_until_sent,
)

pytestmark = pytest.mark.release


@pytest.fixture
def run(broker: Stack, tmp_path: Path) -> Running:
    return pipeline_on(broker, tmp_path)


def test_a_send_that_is_killed_three_times_sends_each_line_once(run: Running, tmp_path: Path) -> None:
    seed = seeds.SEED
    print(f"seed {seed}")
    chances = random.Random(seed)
    lines = lines_of(range(500_000))
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"\n \t\r\n" + b"".join(lines) + b"\r\n")
    size = file.stat().st_size

    @contextmanager
    def resuming(source: Path | str) -> Iterator[subprocess.Popen[bytes]]:
        resume = ["--resume"] if position(run.pipeline, "x") else []
        arguments = [str(run.file), str(source), "--id", "x", *resume, "--json"]
        with file.open("rb") as stdin, sending(tmp_path, *arguments, stdin=stdin.fileno()) as process:
            yield process

    # The same input may be read from the file or from standard input.
    for source, part in ((file, (0.0, 0.2)), ("-", (0.3, 0.5)), (file, (0.6, 0.75))):
        moment, delay = int(size * chances.uniform(*part)), chances.uniform(0, 0.05)
        with resuming(source) as process:
            wait_until_sent(run.pipeline, process, moment)
            time.sleep(delay)  # a random delay, so that the kill hits any part of a transaction
            process.kill()
            code, output = wait_for_end(process)
            assert code == -signal.SIGKILL, output

    before = position(run.pipeline, "x")
    assert 0.6 * size < before < size
    with resuming("-") as process:
        code, output = wait_for_end(process)
    assert code == 0, output
    summary = json.loads(output)
    assert summary["resumed_from"] >= before
    assert summary["bytes"] == size - summary["resumed_from"]
    assert summary["position"] == position(run.pipeline, "x") == size
    check_each_once(run.pipeline, lines)


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
def test_an_interrupted_send_is_resumed(run: Running, tmp_path: Path, number: signal.Signals, code: int) -> None:
    lines = lines_of(range(9))
    size = sum(map(len, lines[:5]))
    with sending(tmp_path, str(run.file), "--id", "x") as process:
        feed(process, lines[:5])
        wait_until_sent(run.pipeline, process, size)
        feed(process, [lines[5][:-1]])  # an incomplete line is not sent
        process.send_signal(number)
        found, output = wait_for_end(process)
    assert found == code, output
    assert f"stopped at byte {size:,} of the input; --id x --resume continues there" in output
    with sending(tmp_path, str(run.file), "--id", "x", "--resume") as process:
        feed(process, lines, last=True)
        found, output = wait_for_end(process)
    assert found == 0, output
    check_each_once(run.pipeline, lines)


def test_a_second_send_with_the_same_id_takes_over(run: Running, tmp_path: Path) -> None:
    lines = lines_of(range(9))
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"".join(lines))
    with sending(tmp_path, str(run.file), "--id", "x") as process:
        feed(process, lines[:5])
        wait_until_sent(run.pipeline, process, 1)
        with pytest.raises(SurecountError, match=r"were already sent with ID x"):
            send(run.pipeline, Options(file, id="x"))  # fails without taking over
        feed(process, lines[5:6])
        wait_until_sent(run.pipeline, process, sum(map(len, lines[:6])))
        assert send(run.pipeline, Options(file, id="x", resume=True)).records == 3
        feed(process, lines[6:], last=True)
        code, output = wait_for_end(process)
    assert code == 1, output
    assert "another send with this ID took over" in output
    assert (tmp_path / "x.rest").read_bytes() == b"".join(lines[6:])
    check_each_once(run.pipeline, lines)


def test_sent_lines_are_only_sent_again_on_request(run: Running, tmp_path: Path) -> None:
    lines = lines_of(range(10))
    file, other = tmp_path / "lines.jsonl", tmp_path / "other.jsonl"
    file.write_bytes(b"".join(lines))
    other.write_bytes(b"".join(lines_of(range(5, 30))))
    first = send(run.pipeline, Options(file))
    assert (first.records, first.resumed_from) == (10, None)
    with pytest.raises(SurecountError, match="all 10 records were already sent") as refused:
        send(run.pipeline, Options(file))
    assert refused.value.exit_code == 1
    assert "--resume" in refused.value.hint and "--again" in refused.value.hint
    assert "nothing left to send" in str(send(run.pipeline, Options(file, resume=True)))
    with pytest.raises(SurecountError, match="is a different input"):
        send(run.pipeline, Options(other, id=first.id, resume=True))
    check_each_once(run.pipeline, lines)
    assert send(run.pipeline, Options(file, again=True)).records == 10
    assert Counter(m.value() for m in run.read(raw(run.pipeline))) == Counter(values(lines) * 2)
    # If the file has grown, --resume sends only the new lines.
    with file.open("ab") as more:
        more.writelines(lines_of(range(10, 13)))
    grown = send(run.pipeline, Options(file, resume=True))
    assert (grown.records, grown.resumed_from, grown.position) == (3, first.position, file.stat().st_size)


def test_a_file_is_known_and_resumed_after_kafka_has_deleted_its_group(run: Running, tmp_path: Path) -> None:
    lines = lines_of(range(5))
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"".join(lines[:3]))
    assert send(run.pipeline, Options(file, id="x")).records == 3
    group = f"surecount.{run.pipeline.name}.send.x"
    admin = AdminClient(clients.properties(run.pipeline.kafka))
    admin.delete_consumer_groups([group])[group].result(30)
    file.write_bytes(b"".join(lines))
    with pytest.raises(SurecountError, match="the first 3 records were already sent with ID x"):
        send(run.pipeline, Options(file))
    assert send(run.pipeline, Options(file, id="x", resume=True)).records == 2
    check_each_once(run.pipeline, lines)


def test_a_killed_send_with_again_is_resumed_from_the_beginning(run: Running, tmp_path: Path) -> None:
    lines = lines_of(range(5))
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"".join(lines))
    send(run.pipeline, Options(file, id="x"))
    with sending(tmp_path, str(run.file), "--id", "x", "--again") as process:
        wait_until(lambda: position(run.pipeline, "x") == 0, TIMEOUT_S, "the position to be reset")
        process.kill()
    assert send(run.pipeline, Options(file, id="x", resume=True)).records == 5
    assert Counter(m.value() for m in run.read(raw(run.pipeline))) == Counter(values(lines) * 2)


@pytest.mark.parametrize("fault", ["request lost", "answer lost", "stuck"])
def test_each_line_is_sent_once_if_a_transactions_outcome_is_unknown(
    run: Running, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    lines = lines_of(range(5))
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"".join(lines))
    send(run.pipeline, Options(file))  # a new broker is slow at first
    monkeypatch.setattr("surecount.feed.send.lines._CHUNK_LINES", 2)
    monkeypatch.setattr(TransactionalProducer.__init__, "__kwdefaults__", {"stuck_s": 1.0})
    call_in_thread = TransactionalProducer._call_in_thread
    released = threading.Event()
    steps = 0

    def faulty(self: TransactionalProducer, step: Callable[[float], object]) -> None:
        nonlocal steps
        steps += 1
        if steps != faulty_step:
            call_in_thread(self, step)
        elif fault == "stuck":
            call_in_thread(self, lambda _: released.wait(TIMEOUT_S))
        else:
            if fault == "answer lost":
                call_in_thread(self, step)
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))

    monkeypatch.setattr(TransactionalProducer, "_call_in_thread", faulty)
    # Step 1 registers the transactional id. Then each transaction has two steps: its offsets and its commit.
    for faulty_step in (1, 4, 5):
        steps = 0
        others = lines_of(range(10 * faulty_step, 10 * faulty_step + 5))
        file.write_bytes(b"".join(others))
        lines += others
        assert send(run.pipeline, Options(file, id=f"x{faulty_step}")).records == 5
        assert steps > 7  # more than the 7 steps without a fault
    released.set()
    assert Counter(m.value() for m in run.read(raw(run.pipeline))) == Counter(values(lines))


def test_a_line_that_is_too_large_for_the_topic_is_reported(run: Running, tmp_path: Path) -> None:
    lines = lines_of(range(5))
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"".join([*lines[:2], b"x" * (9 << 20) + b"\n", *lines[2:]]))
    size = sum(map(len, lines[:2]))
    for resume in (False, True):
        with pytest.raises(SurecountError, match=rf"line 3, at byte {size}, makes a record of more than") as refused:
            send(run.pipeline, Options(file, id="x", resume=resume))
        assert refused.value.exit_code == 1
    assert list(tmp_path.glob("*.rest")) == []  # the file is still there
    with sending(tmp_path, str(run.file), "--id", "y", "--again") as process:
        feed(process, [file.read_bytes()], last=True)
        code, output = wait_for_end(process)
    assert code == 1, output
    rest = tmp_path / "y.rest"
    assert rest.read_bytes() == file.read_bytes()[size:]
    assert f"surecount send PIPELINE y.rest --id y --resume --starts-at {size}" in output
    # Remove the line, and follow the hint.
    rest.write_bytes(b"".join(lines[2:]))
    assert send(run.pipeline, Options(rest, id="y", resume=True, starts_at=size)).records == 3
    file.write_bytes(b"".join(lines))
    assert send(run.pipeline, Options(file, id="x", resume=True)).records == 3
    assert Counter(m.value() for m in run.read(raw(run.pipeline))) == Counter(values(lines) * 2)


def test_the_largest_accepted_line_fits_into_a_record(run: Running, tmp_path: Path) -> None:
    limit = topics.describe_raw(run.pipeline, run.pipeline.pathways[0])[raw(run.pipeline)].max_message_bytes
    noise = random.Random(0).randbytes(limit).translate(None, b"\r\n")  # so that compression does not help
    line = (noise + noise)[: limit - 100]
    file = tmp_path / "lines.jsonl"
    file.write_bytes(line + b"\r\n" + line[:1] + line + b"\n")
    with pytest.raises(SurecountError, match="line 2, at byte"):
        send(run.pipeline, Options(file))
    assert [m.value() for m in run.read(raw(run.pipeline))] == [line]


def test_the_options_for_key_and_topic(run: Running, tmp_path: Path) -> None:
    lines = lines_of(range(50))
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"".join(lines))
    summary = send(run.pipeline, Options(file, topic=run.pipeline.source.topics[1], key="k"))
    assert summary.without_key == 30
    found = {m.value(): m.key() for m in run.read(run.pipeline.source.topics[1])}
    assert found == {
        value: re.sub(rb"\D", b"", value) if number % 5 < 2 else None for number, value in enumerate(values(lines))
    }
    assert run.read(raw(run.pipeline)) == []


def test_a_table_is_refused_whole_or_sent_once_through_a_kill(run: Running, tmp_path: Path) -> None:
    rows = [{"ts": str(number), "k": f"é{number}"} for number in range(150_000)]
    table = "Title\nts;k\n" + "".join(f"{row['ts']};{row['k']}\n" for row in rows)
    file = tmp_path / "table.csv.gz"
    file.write_bytes(gzip.compress(f"{table}1;2;3\n".encode("utf-16"), 1))
    with pytest.raises(SurecountError, match="line 150,003 has 3 cells"):
        send(run.pipeline, Options(file, id="x"))
    assert run.read(raw(run.pipeline)) == []
    file.write_bytes(gzip.compress(table.encode("utf-16"), 1))
    with sending(tmp_path, str(run.file), str(file), "--id", "x") as process:
        wait_until_sent(run.pipeline, process, 1)
        process.kill()
    with sending(tmp_path, str(run.file), "--id", "x", "--resume", "--json") as process:
        feed(process, [file.read_bytes()], last=True)
        assert process.wait(TIMEOUT_S) == 0
        summary = json.load(process.stdout)
    assert 0 < summary["records"] < len(rows)
    assert summary["read_as"] == "CSV with semicolons, the header in line 2, gzip, UTF-16"
    found = [json.loads(message.value()) for message in run.read(raw(run.pipeline))]
    assert sorted(found, key=lambda row: int(row["ts"])) == rows


def test_a_position_of_version_1_continues_line_by_line(run: Running, tmp_path: Path) -> None:
    lines = [b'\xef\xbb\xbf{"k":"a"}\n', b'{"k":"b"}\n']
    file = tmp_path / "marked.jsonl"
    file.write_bytes(b"".join(lines))
    # As surecount 0.1.0 committed it after the first line, which it sent with its byte order mark.
    kept = OffsetAndMetadata(13, '{"line": 1, "head": 13, "blake2b": "368165fa69297a4475a11788099897c9"}')
    topic = topics.describe_raw(run.pipeline, run.pipeline.pathways[0])[raw(run.pipeline)]
    producer = PositionedProducer(
        run.pipeline.kafka, [topic], run.pipeline.group_id("send.x"), who="", give_up_ms=60_000, stopped=lambda: False
    )
    producer.start()
    producer.send([Record(topic.name, values(lines)[0], None)], kept)
    assert send(run.pipeline, Options(file, id="x", resume=True)).records == 1
    check_each_once(run.pipeline, lines)


def test_a_missing_topic_is_reported(broker: Stack, tmp_path: Path) -> None:
    missing = pipeline_on(broker, tmp_path, with_topics=False)
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"a line\n")
    with pytest.raises(SurecountError, match=r"does not exist at .*\n.*--partitions"):
        send(missing.pipeline, Options(file))
