"""Folders and the run ledger on a real S3 server."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import psutil
import pytest

from surecount.audit.subtotals import upkeep, volumes
from surecount.cluster.flink import storage
from surecount.cluster.flink.run_ledger import LEDGER, Ledger, TakenError
from surecount.cluster.flink.storage import Folder
from surecount.cluster.local.ports import HOST
from surecount.errors import DeniedError, SurecountError
from tests.support import stores
from tests.support.s3 import READER, S3Server, needs_s3, s3_server
from tests.support.snapshots import run

pytestmark = needs_s3


@pytest.fixture(scope="module")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[S3Server]:
    with s3_server(tmp_path_factory.mktemp("s3")) as server, server.exported():
        yield server


def test_the_server_listens_on_loopback_only(s3: S3Server) -> None:
    connections = psutil.Process(s3.process.pid).net_connections("inet")
    assert {address.ip for one in connections for address in (one.laddr, one.raddr) if address} == {HOST}


def test_all_schemes_reach_the_same_files(s3: S3Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(storage, "_MAX_RENAMED_BYTES", 5)
    local, remote = Folder(tmp_path.as_uri()), Folder(s3.uri("files", "s3a"))
    local.folder("savepoint-1").write("_metadata", b"12")
    local.folder("savepoint-1").write("state", b"too large to rename")
    local.copy(remote)
    remote.prove_writable()
    assert s3.objects("files") == ["files/savepoint-1/_metadata", "files/savepoint-1/state"]
    (copy,) = Folder(s3.uri("files", "s3p")).folders()
    assert (copy.uri, copy.size()) == (s3.uri("files/savepoint-1", "s3p"), 21)
    assert (copy.read("_metadata"), copy.read_part("state", 4, 5)) == (b"12", b"large")
    Folder(s3.uri("files/savepoint-1")).remove()
    assert s3.objects("files") == []


def test_a_folder_with_options_is_copied_there_and_back(s3: S3Server, tmp_path: Path) -> None:
    local = Folder(tmp_path.as_uri())
    remote = Folder(f"{s3.uri('options')}?scheme=http&endpoint_override={s3.endpoint.removeprefix('http://')}")
    local.folder("savepoint-1").write("_metadata", b"12")
    with s3.exported(AWS_ENDPOINT_URL_S3=f"{s3.endpoint}/another"):
        remote.prove_writable()
        local.copy(remote)
        remote.copy(local.folder("back"))
    assert s3.objects("options") == ["options/savepoint-1/_metadata"]
    assert (tmp_path / "back" / "savepoint-1" / "_metadata").read_bytes() == b"12"


def test_of_commands_at_the_same_moment_one_adds_its_run(s3: S3Server) -> None:
    ledger, together = Ledger(Folder(s3.uri("two")), "shop.aggregate"), threading.Barrier(3)

    def add(number: int, command: int) -> tuple[str, int | None]:
        together.wait(120)
        job_id = ledger.job_id(number)
        together.wait(120)
        try:
            ledger.add(replace(run(number), job_id=job_id, parallelism=command))
        except TakenError:
            return job_id, None
        return job_id, command

    for number in range(1, 4):
        with ThreadPoolExecutor(3) as pool:
            ids, commands = zip(*pool.map(add, [number] * 3, range(1, 4)), strict=True)
        recorded = ledger.runs()[-1]
        assert set(ids) == {recorded.job_id}
        assert [command for command in commands if command] == [recorded.parallelism]
    assert len(s3.objects(f"two/{LEDGER}")) == 4


def test_a_search_finds_ids_in_sealed_volumes(s3: S3Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(volumes, "OFFSETS", 10)
    monkeypatch.setattr(upkeep, "RETRY_MS", 0)
    folder = Folder(s3.uri("volumes"))
    writer = stores.opened(folder)
    for offset in range(0, 50, 2):
        stores.write(writer, offset, offset + 2)
    for deleted in (0, 18):
        upkeep.tidy(writer, {stores.RAW: deleted})
        writer.refresh(verifies=True)
    assert not writer.problem
    assert [volumes.volume_of(name) for name in folder.files() if volumes.is_index(name)] == [3, 4]

    found = stores.search_for([3, 20, 33, 49]).run(writer.manifest, stores.id_files(stores.opened(folder)))
    assert stores.offsets_in(found) == {20, 33, 49}


def test_errors_name_the_fix_and_no_setting(s3: S3Server) -> None:
    def error_of(folder: Folder, **variables: str) -> SurecountError:
        with s3.exported(**variables), pytest.raises(SurecountError) as caught:
            folder.prove_writable()
        assert "dummy" not in str(caught.value)
        assert HOST not in str(caught.value)
        return caught.value

    folder = Folder(s3.uri("errors"))
    for variables in (READER, {"AWS_ACCESS_KEY_ID": "dummy-nobody"}, {"AWS_SECRET_ACCESS_KEY": "dummy-wrong"}):
        error = error_of(folder, **variables)
        assert isinstance(error, DeniedError), error
        assert "check AWS_ACCESS_KEY_ID" in error.hint
    assert "name of the bucket" in error_of(Folder("s3://no-such-bucket/errors")).hint
    with s3.down():
        assert "check that the store is up" in error_of(folder).hint
        with pytest.raises(SurecountError, match="cannot be reached"):
            folder.files()  # and not an empty ledger
    folder.prove_writable()
