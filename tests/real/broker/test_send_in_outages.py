"""`surecount send` while its broker is paused, or killed and back: each line is sent once, and the rest is saved."""

from __future__ import annotations

import os
import re
import signal
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from surecount.cluster.kafka.admin import Admin
from surecount.cluster.local.stack import Stack
from surecount.feed.send.send import Options, send
from tests.support.faults import frozen_broker
from tests.support.pipelines import Running
from tests.support.sends import (
    TIMEOUT_S,
    check_each_once,
    feed,
    lines_of,
    pipeline_on,
    position,
    read,
    sending,
    values,
    wait_for_end,
    wait_until_sent,
)

pytestmark = pytest.mark.release


@pytest.fixture
def isolated(broker: Stack, tmp_path: Path) -> Running:
    """A pipeline on a broker that answers at once.

    A new broker first creates its internal topics, and a restarted one loads them. That may exceed a test's timeout.
    """
    file = tmp_path / "warmup.jsonl"
    file.write_bytes(b"".join(lines_of(range(2))))
    send(pipeline_on(broker, tmp_path).pipeline, Options(file))
    return pipeline_on(broker, tmp_path)


def test_standard_input_that_cannot_be_sent_is_saved(isolated: Running, tmp_path: Path) -> None:
    lines = lines_of(range(10))
    size = sum(map(len, lines[:5]))
    arguments = [str(isolated.file), "--id", "x", "--give-up-after", "5 s"]
    with sending(tmp_path, *arguments) as process:
        feed(process, lines[:5])
        wait_until_sent(isolated.pipeline, process, size)
        with frozen_broker(isolated.stack):
            feed(process, lines[5:], last=True)
            code, output = wait_for_end(process)
    assert code == 1, output
    assert "gave up after 5 s" in output
    hint = re.search(r"surecount send PIPELINE (\S+) --id x --resume --starts-at (\d+) sends it", output)
    assert hint is not None and int(hint[2]) == size, output
    rest = tmp_path / hint[1]
    assert rest.read_bytes() == b"".join(lines[5:])
    assert Counter(values(lines[:5])) == Counter(m.value() for m in read(isolated.pipeline))
    assert send(isolated.pipeline, Options(rest, id="x", resume=True, starts_at=size)).records == 5
    check_each_once(isolated.pipeline, lines)


def test_input_is_saved_if_no_broker_answers_at_the_start(isolated: Running, tmp_path: Path) -> None:
    lines = lines_of(range(10))
    with frozen_broker(isolated.stack), sending(tmp_path, str(isolated.file), "--id", "y") as process:
        feed(process, lines, last=True)
        code, output = wait_for_end(process)
    assert code == 1, output
    assert "no Kafka broker answers" in output
    hint = re.search(r"surecount send PIPELINE (\S+) --id y sends it", output)
    assert hint is not None, output
    assert send(isolated.pipeline, Options(tmp_path / hint[1], id="y")).records == 10
    check_each_once(isolated.pipeline, lines)


def test_clients_do_not_miss_a_broker_that_returns(isolated: Running) -> None:
    """After about one outage in three, the controller fences the returned broker for some milliseconds."""
    log = isolated.stack.directory / "logs" / "kafka-1.log"
    lost = log.read_text().count("Fencing broker 1")
    for _ in range(4):
        assert _brokers_seen_after_an_outage(isolated) == {1}
        if log.read_text().count("Fencing broker 1") > lost:
            break


def _brokers_seen_after_an_outage(run: Running) -> set[int]:
    """Return the numbers of brokers that clients see, from an outage until a second after it."""
    back = threading.Event()

    def brokers() -> set[int]:
        found: set[int] = set()
        end = None
        while end is None or time.monotonic() < end:
            found.add(len(Admin(run.pipeline.kafka).metadata().brokers))
            if end is None and back.is_set():
                end = time.monotonic() + 1
        return found

    with ThreadPoolExecutor(8) as pool:
        with frozen_broker(run.stack):
            # The brokers are paused, and must miss their session timeout of 6 s: nothing can be observed meanwhile.
            time.sleep(7)
            answers = [pool.submit(brokers) for _ in range(8)]
        back.set()
        return set().union(*(answer.result(TIMEOUT_S) for answer in answers))


def test_a_second_signal_ends_send_at_once(isolated: Running, tmp_path: Path) -> None:
    lines = lines_of(range(2))
    with sending(tmp_path, str(isolated.file), "--id", "x", "--give-up-after", "10 min") as process:
        feed(process, lines[:1])
        wait_until_sent(isolated.pipeline, process, 1)
        with frozen_broker(isolated.stack):
            feed(process, lines[1:])
            process.send_signal(signal.SIGINT)
            process.send_signal(signal.SIGTERM)
            code, output = wait_for_end(process)
    assert code == 128 + signal.SIGTERM, output
    assert output.strip() == "interrupted"


def test_the_rest_of_a_file_that_cannot_be_sent_is_saved(isolated: Running, tmp_path: Path) -> None:
    lines = lines_of(range(400_000))
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"".join(lines))
    (tmp_path / "lines.jsonl.rest").write_text("precious")
    with sending(tmp_path, str(isolated.file), str(file), "--id", "x", "--give-up-after", "5 s") as process:
        wait_until_sent(isolated.pipeline, process, 1)
        with frozen_broker(isolated.stack):
            code, output = wait_for_end(process)
    assert code == 1, output
    found = re.search(r"sent: the first ([\d,]+) bytes of the input \(([\d,]+) lines\)", output)
    assert found is not None, output
    at, line = (int(number.replace(",", "")) for number in found.groups())
    assert at == sum(map(len, lines[:line])) < file.stat().st_size
    assert (tmp_path / "lines.jsonl.rest").read_text() == "precious"
    assert (tmp_path / "lines.jsonl.rest.2").read_bytes() == file.read_bytes()[at:]
    sent = {m.value() for m in read(isolated.pipeline)}
    after = position(isolated.pipeline, "x")
    # Kafka may have committed the last transaction without confirming it, but then the output mentions it.
    assert after == at or "Kafka has not confirmed whether" in output
    assert sent == set(values(lines[: line if after == at else line + 20_000]))
    assert send(isolated.pipeline, Options(file, id="x", resume=True)).position == file.stat().st_size
    check_each_once(isolated.pipeline, lines)


def test_send_continues_after_a_killed_broker_returns(isolated: Running, tmp_path: Path) -> None:
    lines = lines_of(range(300_000))
    file = tmp_path / "lines.jsonl"
    file.write_bytes(b"".join(lines))
    with sending(tmp_path, str(isolated.file), str(file), "--id", "x") as process:
        wait_until_sent(isolated.pipeline, process, 1)
        os.kill(isolated.stack.processes()["kafka-1"], signal.SIGKILL)
        assert process.poll() is None
        code, output = wait_for_end(process)
    assert code == 0, output
    assert output.startswith("300,000 records in ")
    check_each_once(isolated.pipeline, lines)
