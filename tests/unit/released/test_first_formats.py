"""What worked before the first release, and broke on the way to it, works again."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from surecount.cli.main import load as load_command
from surecount.cluster.flink.launch import settings_for
from surecount.cluster.flink.run_ledger import Ledger
from surecount.cluster.flink.storage import Folder
from surecount.cluster.local.spec import load_observed, load_stack
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.lifecycle import backup
from surecount.operate.lifecycle.restore_rules import refused_successor
from tests.released.checkout import FIRST_FORMATS, HERE
from tests.support.examples import few_cases
from tests.support.terminal import invoke

SAMPLES = HERE / FIRST_FORMATS
SHOP = {
    "name": "shop",
    "source": {"topics": ["shop.in"], "idle_after": "2 s"},
    "aggregate": [{"name": "a", "key": ["k"], "window": "1 min"}],
}


def test_a_ledger_whose_settings_fail_todays_rules_does_not_lock_its_pipeline_out() -> None:
    [run] = Ledger(Folder(SAMPLES.as_uri()), "shop.aggregate").runs()
    was, now = run.pipeline(), config.parse(SHOP, "shop.toml")
    assert (was.source.idle_after, was.performance.batch_time, was.source.max_value) == (2_000, 500, 64 << 20)
    assert (run.moved.offsets, Path(run.stopped_with).name) == ((("shop.in", 0, 7),), run.moved.savepoint)
    assert [*refused_successor(now, now.aggregate_job, run, [run], 1)] == []


def test_the_program_of_a_job_reads_the_settings_of_that_run(tmp_path: Path) -> None:
    from surecount.datastream.submission import _pipelines

    [run] = Ledger(Folder(SAMPLES.as_uri()), "shop.aggregate").runs()
    (tmp_path / "earlier.json").write_text(f"[{settings_for(run.pipeline())}]")
    assert _pipelines(str(tmp_path / "earlier.json")) == [run.pipeline()]


@pytest.mark.parametrize(
    ("table", "setting", "value"),
    [
        ("performance", "batch_time", "500 ms"),
        ("performance", "batch_records", 2_000_000),
        ("performance", "worker_memory", "1 MiB"),
        ("state", "buckets", 8_192),
        ("checkpoint", "interval", "10 ms"),
    ],
)
def test_ranges_hold_for_files_and_not_for_stored_settings(table: str, setting: str, value: object) -> None:
    content = {**SHOP, table: {setting: value}}
    with pytest.raises(SurecountError, match=setting):
        config.parse(content, "shop.toml")
    assert config.parse(content, "run 1", stored=True).model_dump(mode="json")[table][setting] == value


@pytest.mark.parametrize("wrong", [{"state": {"buckets": "many"}}, {"checkpoint": {"interval": 5}}, {"other": 1}])
def test_stored_settings_still_need_their_types(wrong: dict[str, object]) -> None:
    with pytest.raises(SurecountError, match="run 1"):
        config.parse({**SHOP, **wrong}, "run 1", stored=True)


def test_the_files_of_a_stack_without_helpers_are_read() -> None:
    [broker] = load_stack(SAMPLES / "stack.json").processes
    assert (broker.name, broker.helper) == ("kafka-1", ())
    assert Stack(SAMPLES).bootstrap_servers == "127.0.0.1:9092"
    assert load_observed(SAMPLES / "state.json").processes["kafka-1"].pid == 8


@few_cases(1)
@pytest.mark.parametrize("content", [b"", b"\xff", b"[]", b'{"version": 2}', b'{"version": 1, "processes": 3}'])
def test_no_hint_for_an_unreadable_file_of_a_stack_deletes_data(tmp_path: Path, content: bytes) -> None:
    for name, load in (("stack.json", load_stack), ("state.json", load_observed)):
        (tmp_path / name).write_bytes(content)
        with pytest.raises(SurecountError, match=name) as raised:
            load(tmp_path / name)
        assert raised.value.hint and not any(word in raised.value.hint for word in ("purge", "remove", "delete"))
    # The first step of the hint needs neither file.
    assert Stack(tmp_path).down() == []


def test_the_first_backup_is_read() -> None:
    kept = backup.load(Folder(SAMPLES.as_uri()))
    assert kept.jobs["aggregate"].reads == kept.groups["reports"]
    assert (kept.groups["reports"][0].offset, kept.sendings[0].byte, kept.topics[0].retention_ms) == (7, 9, -1)


def test_check_says_what_the_watermark_follows() -> None:
    assert (
        json.loads(invoke("check", HERE / "shop.toml", "--json"))["reads"]["watermark"] == "event time, per partition"
    )


def test_demo_takes_no_keep() -> None:
    demo = load_command("demo")
    assert [demo.make_context("demo", [flag]).params["keep"] for flag in ("--keep", "--no-keep")] == [True, False]
