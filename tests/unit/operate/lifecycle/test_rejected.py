"""`run` and `submit` warn if most of the first records are rejected, whatever the pipeline reads."""

from __future__ import annotations

import sys
from pathlib import Path
from types import SimpleNamespace
from uuid import uuid4

import pytest

from surecount.cli import run
from surecount.cluster.flink.code import check_decode
from surecount.engine.decoding.samples import Sample
from surecount.errors import SurecountError
from surecount.feed.send.reading import Reading
from surecount.model import config
from surecount.operate.lifecycle import control, life, rejected, trial
from tests.support.examples import full_suite_only

FILE, NOW = Path("shop.toml"), 1_700_000_000_000
OUTSIDE = [{"kafka": "key"}, {"header": "tenant"}, {"kafka": "topic"}, {"kafka": "partition"}]


def pipeline(key, **source):
    source = {"topics": ["in"], "event_time": "kafka", **source}
    aggregate = {"name": "a", "key": key, "window": "1 min"}
    return config.parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "test")


def in_topic(monkeypatch, *, key, headers):
    """Let the raw topic have 150 such records."""
    parts = {"value": b"{}", "timestamp": (1, NOW), "key": key, "headers": headers, "topic": "in", "partition": 3}
    message = SimpleNamespace(**{name: lambda part=part: part for name, part in parts.items()})
    monkeypatch.setattr(rejected, "first_records", lambda *_, **__: iter([message] * 150))


def test_keys_and_headers_of_a_topic_are_tried(monkeypatch):
    shop = pipeline(OUTSIDE)
    in_topic(monkeypatch, key=b"ada", headers=[("tenant", b"x")])
    assert rejected.warning_of_topics(shop, FILE) == ""
    in_topic(monkeypatch, key=b"ada", headers=None)
    warning = rejected.warning_of_topics(shop, FILE)
    assert warning.startswith("100 of the first 100 records are rejected; the commonest reason is missing_field")
    assert "tenant" in warning and "optional" in warning


def test_a_program_that_submits_gets_the_warning(monkeypatch):
    def refuse(*_):
        raise SurecountError("outputs exist")

    in_topic(monkeypatch, key=None, headers=None)
    monkeypatch.setattr(control, "prepare", lambda *_: None)
    monkeypatch.setattr(life, "of_earlier_output", refuse)
    shop, notes = pipeline(OUTSIDE), []
    with pytest.raises(SurecountError, match="outputs exist"):
        control.Control(shop, FILE, None, {}, on_note=notes.append).submit(shop.jobs)
    assert [note[:41] for note in notes] == ["100 of the first 100 records are rejected"]


@pytest.mark.parametrize(("key", "is_warned"), [(None, True), ("user.id", False)])
def test_run_tries_lines_with_the_key_that_they_get(tmp_path, capsys, key, is_warned):
    (file := tmp_path / "events.jsonl").write_text('{"user": {"id": "ada"}}\n' * 3)
    run._check_file(pipeline([{"kafka": "key"}]), file, Reading(), key)
    shown = capsys.readouterr().err
    assert ("3 of the first 3 records are rejected" in shown, "--key FIELD" in shown) == (is_warned, is_warned)


@pytest.fixture
def warning_with(tmp_path, monkeypatch):
    """Try three values with a decode function beside the pipeline file."""
    monkeypatch.setattr(sys, "path", [*sys.path])

    def warning(body):
        module = f"decoder_{uuid4().hex}"
        (tmp_path / f"{module}.py").write_text(f"import os, time\ndef decode(value):\n    {body}\n")
        shop = pipeline(["k"], decode=f"{module}:decode")
        check_decode(tmp_path / FILE, shop)
        return rejected.warning(shop, [Sample(b"1"), Sample(b"x"), Sample(b"x")])

    return warning


@full_suite_only
def test_a_decode_function_that_rejects_most_records_is_named(warning_with):
    warning = warning_with('print("noise"); return {"k": str(int(value))}')
    assert warning.startswith("2 of the first 3 records are rejected; the commonest reason is decode_failed")
    assert "invalid literal" in warning and 'source.decode = "decoder_' in warning


@full_suite_only
def test_a_good_decode_function_gives_no_warning(warning_with):
    assert warning_with('return {"k": value.decode()}') == ""


@full_suite_only
def test_a_decode_function_that_crashes_or_hangs_does_not_end_the_command(warning_with, monkeypatch):
    assert "ends its process, with code 3" in warning_with("os._exit(3)")
    monkeypatch.setattr(trial, "PATIENCE_S", 0.2)
    assert "takes more than 0.2 s for 3 records" in warning_with("time.sleep(600)")


@full_suite_only
def test_a_function_that_waits_has_not_crashed(warning_with):
    warning = warning_with('from surecount.errors import Retry; raise Retry("the database is down")')
    assert warning == "the first records were not tried: Retry: the database is down"
