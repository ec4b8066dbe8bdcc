"""Options, ids and the summary of `surecount send`."""

from __future__ import annotations

from pathlib import Path

import pytest

from surecount.errors import SurecountError
from surecount.feed.send.lines import opened
from surecount.feed.send.recognition import path_id, random_id
from surecount.feed.send.send import Options, Summary, send, write_rest
from surecount.model import config


def test_a_rest_file_is_never_overwritten(tmp_path: Path) -> None:
    path = tmp_path / "input.rest"
    assert write_rest(path, [b"one\n", None, b"", b"two"]) == path
    assert path.stat().st_mode & 0o777 == 0o600
    assert write_rest(path, [b"three"]) == tmp_path / "input.rest.2"
    assert write_rest(path, []) == tmp_path / "input.rest.3"
    assert path.read_bytes() == b"one\ntwo"
    with pytest.raises(SurecountError, match="can't be written to"):
        write_rest(tmp_path / "missing" / "input.rest", [])


def test_the_id_of_earlier_releases_follows_from_the_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    assert path_id(Path("a b.jsonl")).startswith("a_b.jsonl-")
    assert path_id(Path("a")) == path_id(tmp_path / "a") == path_id(Path("x/../a"))
    assert path_id(Path("a")) != path_id(tmp_path / "x" / "a")
    assert random_id() != random_id()


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (Options(Path("f"), resume=True, again=True), "exclude each other"),
        (Options(None, resume=True), "needs --id"),
        (Options(None, id="a/b"), "'a/b' is not valid"),
        (Options(None, id=""), "'' is not valid"),
        (Options(Path("f"), starts_at=5, resume=True), "--starts-at needs --resume and --id"),
        (Options(Path("f"), starts_at=5, id="x"), "--starts-at needs --resume and --id"),
        (Options(Path("f"), give_up_ms=999), "give 1 s to 10 min"),
        (Options(Path("f"), give_up_ms=600_001), "give 1 s to 10 min"),
        (Options(Path("f"), key="a..b"), "'a..b' is not a field name"),
        (Options(Path("f"), pathway="nope"), "the pathways are: main"),
        (Options(Path("f"), topic="nope"), "its topics are: shop.orders"),
    ],
)
def test_invalid_options_are_refused(options: Options, message: str) -> None:
    data = {
        "name": "shop",
        "source": {"topics": ["shop.orders"], "event_time": {"field": "ts"}},
        "aggregate": [{"name": "a", "key": ["customer"], "window": "1 min"}],
    }
    with pytest.raises(SurecountError) as error:
        send(config.parse(data, "test"), options)
    assert message in str(error.value)
    assert error.value.exit_code == 2


def test_only_regular_files_are_accepted(tmp_path: Path) -> None:
    with pytest.raises(SurecountError, match="No such file"), opened(tmp_path / "missing"):
        pass
    with pytest.raises(SurecountError, match="is not a regular file, but a folder"), opened(tmp_path):
        pass


def test_the_text_of_a_summary() -> None:
    summary = Summary("shop.orders", "orders", 10, None, records=3, bytes=10, blank=1, elapsed_s=0.5)
    assert str(summary) == "3 records in 0.5 s to shop.orders; 1 blank line skipped"
    summary.without_key, summary.stopped_by = 2, 15
    assert str(summary).splitlines() == [
        "3 records in 0.5 s to shop.orders; 1 blank line skipped; 2 records without key",
        "stopped at byte 10 of the input; --id orders --resume continues there",
    ]
    assert "nothing left to send" in str(Summary("shop.orders", "orders", 10, 10))
    assert summary.to_dict() == {
        "records": 3, "bytes": 10, "blank": 1, "without_key": 2,
        "topic": "shop.orders", "id": "orders", "position": 10, "resumed_from": None,
    }  # fmt: skip
