"""The log keeps what it acknowledged, once and in order, whatever ends the process."""

from __future__ import annotations

import errno
import os
import shutil
import threading
from collections.abc import Iterator
from itertools import count
from pathlib import Path

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from surecount.errors import SurecountError
from surecount.feed.spool import log as module
from surecount.feed.spool.events import FilePosition
from surecount.feed.spool.folder import Folder
from surecount.feed.spool.log import FullError, Log
from tests.support.examples import examples
from tests.support.spools import append, entry, memory_folder, open_log, read_all

requests = st.lists(
    st.tuples(
        st.lists(st.binary(max_size=80), min_size=1, max_size=4), st.sampled_from([b"", b"", b"1" * 16, b"2" * 16])
    ),
    min_size=1,
    max_size=4,
)


class Spool(RuleBasedStateMachine):
    """A log against a list. The process is killed at any time, also while it writes."""

    def __init__(self) -> None:
        super().__init__()
        self.folders = memory_folder()
        self.numbers = count()
        self.accepted: list[bytes] = []
        self.known: set[bytes] = set()
        self.sent = 0
        self.problems: list[str] = []

    @initialize()
    def begin(self) -> None:
        self.log = self.open(self.folders / "0")

    def open(self, path: Path) -> Log:
        return open_log(path, on_problem=self.problems.append)

    @rule(given=requests)
    def append(self, given: list[tuple[list[bytes], bytes]]) -> None:
        wanted = []
        for values, request in given:
            wanted.append("known" if request in self.known else "accepted")
            if request not in self.known:
                self.accepted += values
                self.known |= {request} - {b""}
        assert append(self.log, *(entry(*values, request=request) for values, request in given)) == wanted
        assert self.log.end == len(self.accepted)

    @rule(part=st.floats(0, 1), values=st.lists(st.binary(max_size=80), min_size=1, max_size=3))
    def kill(self, part: float, values: list[bytes]) -> None:
        """End the process while it writes a request. Only a part of it may be in the file."""
        before = self.log.size
        path = self.folders / str(next(self.numbers) + 1)
        segments = self.log.folder.segments()
        shutil.copytree(self.log.folder.path, path)
        assert append(self.log, entry(*values)) == ["accepted"]
        if self.log.folder.segments() == segments:
            newest = self.log.folder.segment(segments[-1]).read_bytes()
            copy = Folder(path).segment(segments[-1])
            written = newest[copy.stat().st_size :]
            tail = written[: int(part * len(written))]
            with copy.open("ab") as file:
                file.write(tail)
            if tail == written:
                self.accepted += values  # all of it was written, though not acknowledged
            assert before + len(written) == self.log.size
        self.log.close()
        self.log = self.open(path)

    @rule()
    def restart(self) -> None:
        self.log.close()
        self.log = self.open(self.log.folder.path)

    @rule(part=st.floats(0, 1))
    def send(self, part: float) -> None:
        self.sent += int(part * (len(self.accepted) - self.sent))
        self.log.forget(self.sent)

    @rule()
    def read(self) -> None:
        assert read_all(self.log.reader(self.sent)) == (self.accepted[self.sent :], [])

    def teardown(self) -> None:
        self.read()
        self.log.close()
        assert all("are no whole request; a copy is in" in problem for problem in self.problems)
        shutil.rmtree(self.folders)


@pytest.fixture(autouse=True)
def small_segments(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "SEGMENT_BYTES", 400)


TestSpool = pytest.mark.usefixtures("small_segments")(Spool.TestCase)
TestSpool.settings = settings(max_examples=examples(100), stateful_step_count=20, deadline=None)


@pytest.fixture
def log(tmp_path: Path) -> Iterator[Log]:
    opened = open_log(tmp_path / "spool")
    yield opened
    opened.close()


def test_a_folder_has_one_spool(log: Log) -> None:
    assert log.folder.is_used
    with pytest.raises(SurecountError, match="another spool uses"):
        open_log(log.folder.path)


def test_a_full_log_refuses_at_once_and_goes_on_when_events_are_sent(tmp_path: Path) -> None:
    log = open_log(tmp_path, max_bytes=4_000)
    accepted = 0
    with pytest.raises(FullError, match="its limit of 4,000 bytes"):
        while append(log, entry(b"x" * 300)) == ["accepted"]:
            accepted += 1
    assert accepted == log.end > 5
    log.forget(log.end)
    assert append(log, entry(b"y")) == ["accepted"]
    log.close()


@pytest.mark.parametrize("code", [errno.ENOSPC, errno.EFBIG, errno.EDQUOT])
def test_a_full_disk_leaves_nothing_half_written(log: Log, monkeypatch: pytest.MonkeyPatch, code: int) -> None:
    assert append(log, entry(b"before")) == ["accepted"]
    write, limit = os.write, 30

    def full(file: int, data: memoryview) -> int:
        if limit < 30:
            raise OSError(code, os.strerror(code))
        return write(file, data)

    def partly(file: int, data: memoryview) -> int:
        nonlocal limit
        if limit == 30 and len(data) > limit:
            write(file, data[:limit])
            limit = 0
            raise OSError(code, os.strerror(code))
        return full(file, data)

    with monkeypatch.context() as patch:
        patch.setattr(os, "write", partly)
        (answer,) = append(log, entry(b"refused" * 9, request=b"r" * 16))
        assert isinstance(answer, FullError)
    log._full_until_s = 0
    assert append(log, entry(b"refused" * 9, request=b"r" * 16), entry(b"after")) == ["accepted", "accepted"]
    assert read_all(log.reader(0)) == ([b"before", b"refused" * 9, b"after"], [])


def test_a_disk_that_fails_to_sync_ends_the_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    failures: list[SurecountError] = []
    log = Log(Folder(tmp_path), max_bytes=1 << 20, on_failure=failures.append)
    assert append(log, entry(b"before")) == ["accepted"]
    syncs = 0

    def fail(_file: int) -> None:
        nonlocal syncs
        syncs += 1
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(os, "fdatasync", fail)
    (answer,) = append(log, entry(b"unknown"))
    assert isinstance(answer, SurecountError) and not isinstance(answer, FullError)
    assert "Input/output error" in str(failures[0])
    with pytest.raises(SurecountError, match="the spool stops"):
        append(log, entry(b"later"))
    assert syncs == 1, "a second attempt could succeed although the data is gone"
    assert read_all(log.reader(0)) == ([b"before"], []), "what is not synced must not be sent"
    log.close()


def test_events_are_acknowledged_after_the_sync(tmp_path: Path) -> None:
    steps: list[str] = []
    log = open_log(tmp_path, on_step=steps.append)
    log.append(entry(b"a"), lambda _: steps.append("answer"))
    log.close()
    assert steps == ["before write", "written", "synced", "answer", "acknowledged"]


def test_requests_that_wait_share_a_sync(tmp_path: Path) -> None:
    goes_on = threading.Event()
    log = open_log(tmp_path, on_step=lambda step: step == "written" and goes_on.wait(10))
    answered = threading.Semaphore(0)
    for number in range(50):
        log.append(entry(b"%d" % number), lambda _: answered.release())
    goes_on.set()
    for _ in range(50):
        assert answered.acquire(timeout=10)
    assert log.syncs <= 2
    log.close()


def test_the_position_in_a_followed_file_is_kept_with_its_events(tmp_path: Path) -> None:
    log = open_log(tmp_path)
    for byte in range(1, 30):
        position = FilePosition("/var/log/orders", 7, "head", byte)
        assert append(log, entry(b"x" * 50)._replace(file=position)) == ["accepted"]
        log.forget(log.end)
    log.close()
    for _ in range(2):
        log = open_log(tmp_path)
        assert log.file_position("/var/log/orders") == position
        append(log, entry(b"x" * 500))
        log.close()


def test_a_kill_in_a_new_segment_keeps_the_position_in_a_followed_file(
    log: Log, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    position = FilePosition("/var/log/orders", 7, "head", 500)
    assert append(log, entry(b"x" * 500)._replace(file=position)) == ["accepted"]
    monkeypatch.setattr(module, "sync", lambda _: shutil.copytree(log.folder.path, tmp_path / "killed"))
    append(log, entry(b"begins a segment"))
    killed = open_log(tmp_path / "killed")
    assert killed.file_position(position.path) == position
    killed.close()
