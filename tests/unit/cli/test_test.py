"""`surecount test` compares and updates cases, and names invalid lines."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from surecount._util.places import PROJECT
from surecount.cli.main import app
from tests.support.examples import full_suite_only

ORDERS = PROJECT / "examples" / "orders"


def command(*arguments: str | Path, expect: int) -> str:
    done = CliRunner().invoke(app, ["test", *map(str, arguments)], catch_exceptions=True)
    assert done.exit_code == expect or expect == 2, done.output
    return done.output if isinstance(done.exception, SystemExit) else f"{done.output}{done.exception or ''}"


def test_the_command_compares_and_updates_cases(tmp_path: Path) -> None:
    file = tmp_path / "orders.toml"
    for name in ("orders.toml", "orders_csv.py"):
        (tmp_path / name).write_text((ORDERS / name).read_text())
    assert "has no cases" in command(file, expect=2)
    case = tmp_path / "cases" / "one"
    case.mkdir(parents=True)
    (case / "records.jsonl").write_text((ORDERS / "cases" / "late_and_bad" / "records.jsonl").read_text())
    assert "expected.jsonl does not exist" in command(file, expect=2)
    updated = command(file, "--update", expect=0)
    assert "1 case, 1 updated" in updated
    assert "record 2 is decode_failed: ValueError" in updated
    assert "1 case passed" in command(file, expect=0)
    expected = case / "expected.jsonl"
    lines = expected.read_text().splitlines()
    assert json.loads(lines[0]) == {"reject": {"record": 2, "reason": "decode_failed"}}
    # The format of the JSON does not matter.
    expected.write_text("".join(json.dumps(json.loads(line), separators=(",", ":")) + "\n" for line in lines))
    assert "1 case passed" in command(file, expect=0)
    expected.write_text("\n".join(lines[1:]))
    message = command(file, expect=1)
    assert f"+{lines[0]}" in message
    assert "record 2 is decode_failed: ValueError" in message
    assert "1 case, 1 differs" in message
    assert json.loads(command(file, "--json", expect=1))[0]["passed"] is False
    expected.write_text("\n".join(lines[:-1]))
    assert "is decode_failed" not in command(file, expect=1)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ('{"$record": {"values": 1}}', "$record has no values"),
        ('{"$record": {}}', "records.jsonl:1: $record needs value or base64"),
        ('{"$record": {"value": 1, "key": 5}}', "key is not a string"),
        ('{"$record": {"value": 1, "headers": ["a"]}}', "headers is not an object"),
        ('{"$record": {"value": 1, "headers": {"a": true}}}', "header 'a' is not a string"),
        (r'{"$record": {"value": 1, "headers": {"\ud800": "a"}}}', "records.jsonl:1"),
        ('{"$record": {"value": 1, "topic": "other"}}', "not one that the pipeline reads"),
        ('{"$record": {"value": 1, "partition": -1}}', "partition -1 is not an integer from 0"),
        ('{"$watermark": "yesterday"}', "not an RFC 3339 time"),
        ('{"$record": {"base64": "?"}}', "records.jsonl:1"),
        ('{"$watermark": 9223372036854775808}', "does not fit into 64 bits"),
        ('{"$record": {"value": 1, "timestamp": -9223372036854775809}}', "does not fit into 64 bits"),
    ],
)
def test_an_invalid_line_is_named(tmp_path: Path, line: str, message: str) -> None:
    file = tmp_path / "p.toml"
    file.write_text((PROJECT / "examples" / "shop.toml").read_text())
    case = tmp_path / "cases" / "one"
    case.mkdir(parents=True)
    (case / "records.jsonl").write_text(line + "\n")
    assert message in command(file, "--update", expect=2)


def test_files_of_cases_may_be_empty_or_not_text(tmp_path: Path) -> None:
    file = tmp_path / "p.toml"
    file.write_text((PROJECT / "examples" / "shop.toml").read_text())
    case = tmp_path / "cases" / "one"
    case.mkdir(parents=True)
    (case / "records.jsonl").write_bytes(b"")
    (case / "expected.jsonl").write_bytes(b"")
    assert "1 case passed" in command(file, expect=0)
    (case / "records.jsonl").write_bytes(b"one\rrecord\n")
    command(file, "--update", expect=0)
    assert (case / "expected.jsonl").read_text().count("reject") == 1
    (case / "records.jsonl").write_bytes(b"\xff\n")
    assert "base64" in command(file, expect=2)


@full_suite_only
def test_the_examples_cases_pass() -> None:
    """Run a new process, because other tests load a module of the same name."""
    command = [sys.executable, "-m", "surecount.cli.main", "test", str(ORDERS / "orders.toml")]
    assert "1 case passed" in subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout


def test_a_record_that_is_nested_too_deeply_for_python_is_a_reject(shop: Path) -> None:
    case = Path("cases", "deep")
    case.mkdir(parents=True)
    (case / "records.jsonl").write_text("[" * 10_000 + "\n")
    command(shop, "--update", expect=0)
    assert "nesting_too_deep" in (case / "expected.jsonl").read_text()


def test_records_have_keys_headers_and_origins_and_filtered_ones_may_be_left_out(tmp_path: Path) -> None:
    file = tmp_path / "p.toml"
    file.write_text("""
        name = "p"
        source = { topics = ["a", "b"], event_time = { field = "ts" }, where = [{ header = "env", exists = false }] }
        [[aggregate]]
        name = "n"
        key = [{ kafka = "key" }, { header = "tenant" }, { kafka = "topic" }, { kafka = "partition" }]
        window = "1 min"
    """)
    case = tmp_path / "cases" / "one"
    case.mkdir(parents=True)
    good = {"value": {"ts": 1_700_000_000_000}, "key": "k", "headers": {"tenant": "t"}, "topic": "b", "partition": 3}
    test = {**good, "headers": {"env": "test"}}
    records = [good, {**good, "key": {"base64": "/w=="}}, test, test]
    (case / "records.jsonl").write_text("".join(json.dumps({"$record": one}) + "\n" for one in records))
    command(file, "--update", expect=0)
    expected = case / "expected.jsonl"
    reject, first, second, result = expected.read_text().splitlines()
    assert json.loads(reject) == {"reject": {"record": 1, "reason": "invalid_utf8"}}
    assert json.loads(first) == {"filtered": {"record": 2, "aggregate": "n"}}
    assert json.loads(result)["result"]["key"] == {"key": "k", "tenant": "t", "topic": "b", "partition": 3}
    expected.write_text(f"{result}\n{reject}\n")
    command(file, expect=0)
    expected.write_text(f"{reject}\n{first}\n{result}\n")
    assert f"+{second}" in command(file, expect=1)


@pytest.mark.parametrize(("remainder", "code"), [(None, 0), ([-2.7755575615628914e-17], 0), ([1e-17], 1)])
def test_a_remainder_is_compared_only_if_the_case_has_it(tmp_path: Path, remainder: object, code: int) -> None:
    file, case = tmp_path / "shop.toml", tmp_path / "cases" / "floats"
    file.write_text(
        'name = "shop"\n[source]\ntopics = ["in"]\nevent_time = { field = "ts" }\n'
        '[[aggregate]]\nname = "a"\nkey = []\nwindow = "1 h"\nsum = [{ field = "f", type = "float" }]'
    )
    case.mkdir(parents=True)
    (case / "records.jsonl").write_text('{"ts": 1767225600000, "f": 0.1}\n{"ts": 1767225600000, "f": 0.2}')
    result = {"aggregate": "a", "key": {}, "start": "2026-01-01T00:00:00Z", "end": "2026-01-01T01:00:00Z", "count": 2}
    result |= {"sum": {"f": 0.30000000000000004}} | ({"remainder": {"sum": {"f": remainder}}} if remainder else {})
    (case / "expected.jsonl").write_text(json.dumps({"result": result}))
    command(file, expect=code)
