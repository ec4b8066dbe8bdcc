"""Sockets and TLS of the HTTP server. Its limits are also tested with a spool, in spool/test_http.py."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from surecount.errors import SurecountError
from surecount.http_server import listen_unix, tls_context


def test_only_its_owner_can_use_a_unix_socket_and_only_an_abandoned_one_is_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)  # the path of a socket has to be short
    path = Path("events.sock")
    with listen_unix(path).socket:
        assert stat.S_IMODE(path.stat().st_mode) == 0o600
        with pytest.raises(OSError, match="in use"):
            listen_unix(path)
    listen_unix(path).socket.close()


def test_a_file_is_not_replaced_by_a_unix_socket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("events").write_text("dear")
    with pytest.raises(OSError, match="in use"):
        listen_unix(Path("events"))
    assert Path("events").read_text() == "dear"


@pytest.mark.parametrize("name", ["missing.pem", "text.pem"])
def test_files_that_are_no_certificate_are_named(name: str, tmp_path: Path) -> None:
    (tmp_path / "text.pem").write_text("text")
    with pytest.raises(SurecountError, match=f"{name} cannot be used for HTTPS"):
        tls_context(str(tmp_path / name), str(tmp_path / name))
