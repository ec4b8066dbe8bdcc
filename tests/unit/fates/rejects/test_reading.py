"""Records of the rejects topic, read and shown."""

from __future__ import annotations

from typing import Any

import pytest
from confluent_kafka import Message

from surecount.cli.rejects import printable
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import Reject, as_json, check_reasons
from tests.support.rejects import reject


def test_an_unknown_reason_is_refused() -> None:
    with pytest.raises(SurecountError, match=r"--reason missingfield[^→]*→ the reasons are .*missing_field"):
        check_reasons(["empty", "missingfield"])


def test_a_reject_is_read_from_a_record() -> None:
    headers: list[Any] = [("own", b"1"), ("surecount.reason", b"empty")]
    message = Message(topic="r", partition=2, offset=5, key=b"", value=None, headers=headers, timestamp=(2, 99))
    assert Reject.of(message) == Reject(2, 5, 99, b"", None, tuple(headers))
    bare = Reject.of(Message(topic="r", partition=2, offset=5, key=None, value=b"", timestamp=(2, 99)))
    assert (bare.headers, bare.reason, bare.when) == ((), "", "")


def test_a_reject_as_json() -> None:
    found = reject(own=(("text", "ü".encode()), ("producer.surecount.x", b"\xff"), ("null", None))).to_dict()
    assert found == {
        "reject": "1@12", "when": "2026-01-31T11:59:59.123Z", "job": "shop.ingest", "version": "1.0",
        "pathway": "web", "topic": "raw", "partition": 3, "offset": 70,
        "reason": "missing_field", "detail": "'k' is missing", "key": "key", "value": "value",
        "headers": {"text": "ü", "surecount.x": {"base64": "/w=="}, "null": None},
    }  # fmt: skip
    assert (as_json(None), as_json(b"")) == (None, "")


def test_times_and_origins_of_any_kind_are_shown() -> None:
    assert reject().origin == "web/raw-3@70"
    assert reject(pathway="").origin == "raw-3@70"
    assert reject(timestamp="9" * 18).when == "9" * 18
    assert reject(timestamp="-1").when == "-1"


@pytest.mark.parametrize(
    ("data", "shown"),
    [
        (None, "(none)"),
        (b"", ""),
        ("Grüße".encode(), "Grüße"),
        (b"\xff\x00\x1b[31m\n", "\\xff\\x00\\x1b[31m\\n"),
        (b"x" * 31, "x" * 30 + "…"),
        (("😀" * 30).encode(), "😀" * 30),
        (("😀" * 31).encode(), "😀" * 30 + "…"),
        (b"[red]" * 2, "[red][red]"),
    ],
)
def test_bytes_are_shown_shortened_and_printable(data: bytes | None, shown: str) -> None:
    assert printable(data, 30) == shown
