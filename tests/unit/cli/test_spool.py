"""What `surecount spool` refuses, and what it shows of a folder."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.spools import append, entry, open_log
from tests.support.terminal import invoke, refusal


def spool_with(folder: Path, *values: bytes) -> Path:
    log = open_log(folder)
    append(log, entry(*values))
    log.close()
    return folder


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--listen 0.0.0.0:0", "any machine could send events"),
        ("--listen 9880", "not an address"),
        ("--socket missing/socket", "--socket missing/socket: No such file"),
        ("--max-bytes 10GB", "--max-bytes: '10GB' is not a size"),
        ("--accept loss", "--accept loss: no such code"),
    ],
)
def test_a_wrong_option_is_named_before_events_are_accepted(options: str, message: str, shop: Path) -> None:
    assert message in refusal("spool", shop, "--dir", "spool", *options.split())


def test_a_mistyped_folder_is_not_drained_as_a_new_spool(shop: Path) -> None:
    assert "there is no spool" in refusal("spool", "drain", shop, "--dir", "typo")
    assert not Path("typo").exists()


def test_exported_events_are_still_waiting(tmp_path: Path) -> None:
    assert invoke("spool", "export", "--dir", spool_with(tmp_path, b"a", b"b")) == "a\nb\n"
    assert "2 accepted = 0 sent + 0 put aside + 0 lost + 2 waiting" in invoke("spool", "status", "--dir", tmp_path)


def test_an_event_of_several_lines_is_exported_as_json_only(tmp_path: Path) -> None:
    assert "add --json" in refusal("spool", "export", "--dir", spool_with(tmp_path, b"a\nb"))
    assert len(invoke("spool", "export", "--dir", tmp_path, "--json").splitlines()) == 1
