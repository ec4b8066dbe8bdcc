"""What `surecount audit --follow` refuses, and what it prints."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

from surecount.audit.books.differences import Difference
from surecount.audit.count.running_count import Findings
from surecount.audit.count.state import Status, Store
from surecount.audit.follow.follow import Progress
from surecount.cli import audit
from surecount.cli.main import app
from surecount.errors import SurecountError
from tests.support.examples import full_suite_only

PIPELINE = """
name = "shop"
[kafka]
bootstrap_servers = "127.0.0.1:1"
[source]
topics = ["in"]
event_time = "kafka"
[[aggregate]]
name = "a"
key = ["k"]
window = "1 min"
"""
LOST = Difference("uneven", "input less outputs is 1", aggregate="a", key={"k": "ada"}, start="2026-01-31T00:00:00Z")
FOUND = Progress(Status(1_000, 25), Findings((LOST,), 21, ("something",)))


@full_suite_only
@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--follow", "--bounded"], "exclude each other"),
        (["--follow", "--sample", "0"], "not a fraction"),
        (["--follow", "--sample", "1.5"], "not a fraction"),
        (["--follow", "--shard", "5/4"], "not a part"),
        (["--follow", "--shard", "0/4"], "not a part"),
        (["--follow", "--shard", "a"], "not a part"),
        (["--follow", "--state", "STATE"], "another audit uses"),
        (["--state", "STATE"], "--state needs --follow"),
        (["--sample", "0.5"], "--sample needs --follow"),
        (["--shard", "1/4"], "--shard needs --follow"),
        (["--timeout", "soon"], "--timeout: "),
    ],
)
def test_invalid_arguments_are_refused(arguments: list[str], message: str, tmp_path: Path) -> None:
    file = tmp_path / "shop.toml"
    file.write_text(PIPELINE)
    store = Store(tmp_path, "shop")
    given = [argument.replace("STATE", str(tmp_path)) for argument in arguments]
    done = CliRunner().invoke(app, ["audit", str(file), *given])
    store.close()
    assert isinstance(done.exception, SurecountError)
    assert message in str(done.exception)
    assert done.exception.exit_code == 2


def test_json_lines_contain_only_new_differences(capsys: pytest.CaptureFixture[str]) -> None:
    audit._print_line(FOUND)
    line = json.loads(capsys.readouterr().out)
    assert (line["windows_judged"], line["difference_count"], line["new_difference_count"]) == (1_000, 25, 21)
    assert line["new_differences"] == [LOST.to_dict()]


def test_a_terminal_shows_new_differences(capsys: pytest.CaptureFixture[str]) -> None:
    shown: list[object] = []
    audit._printer(shown.append)(FOUND)
    assert capsys.readouterr().out.splitlines() == [
        "note: something",
        'a {"k":"ada"} 2026-01-31T00:00:00Z: input less outputs is 1',
        "books do not balance: 21 new differences, 1 of them are listed",
    ]
    assert shown == ["1,000 windows judged, 25 differences, 0 records behind"]
