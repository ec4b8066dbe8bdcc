"""Real token traces go through a live job that is stopped, forgotten by Kafka, and rescaled."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from contextlib import chdir
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka.admin import AdminClient

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.transactions import transactions
from surecount.cluster.local.stack import DEFAULT_DIRECTORY, Stack
from surecount.model import config
from tests.support.environment import QUIET_BROKER, QUIET_FLINK
from tests.support.pipelines import running_stack
from tests.support.terminal import invoke

TRACES = Path(os.environ.get("SURECOUNT_REAL_DATA", "")).resolve() / "azure-llm"
pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(
        not os.environ.get("SURECOUNT_REAL_DATA"), reason="SURECOUNT_REAL_DATA does not name the folder of real files"
    ),
]

FILE = "tokens.toml"
# The draft has one total for each minute. This gives all subtasks state, which is open while the job is stopped.
MORE = """
[[aggregate]]
name = "by_length"
key = [{ field = "GeneratedTokens", name = "length" }]
sum = ["ContextTokens", "GeneratedTokens"]
window = "15 min"

[checkpoint]
interval = "3 s"
"""
FORGETS_PRODUCERS = {"producer.id.expiration.ms": "2000", "producer.id.expiration.check.interval.ms": "500"}
FORGETS_TRANSACTIONS = {
    "transactional.id.expiration.ms": "1000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "500",
}
NEXT_YEAR = "TIMESTAMP,ContextTokens,GeneratedTokens\n2024-01-01 00:00:00.0000000,1,1\n"
"""A record that closes all windows of the traces."""
RECORDS = 8_819 + 19_366
PATIENCE_S = 240


@pytest.fixture
def stack(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Stack]:
    running = Stack(tmp_path / DEFAULT_DIRECTORY, is_owned=True)
    with running_stack(running, request, slots=4):
        yield running


def halves(trace: str, folder: Path) -> list[str]:
    """Write the halves of a trace as files, each with the header, and return their names."""
    header, *rows = (TRACES / f"AzureLLMInferenceTrace_{trace}.csv").read_bytes().splitlines(keepends=True)
    names, middle = [f"{trace}-{number}.csv" for number in range(2)], len(rows) // 2
    for name, part in zip(names, (rows[:middle], rows[middle:]), strict=True):
        (folder / name).write_bytes(b"".join([header, *part]))
    return names


def let_a_week_pass(stack: Stack, prefix: str) -> None:
    """Let the broker forget the transactional ids with a prefix, all producer ids, and all offsets."""
    up = partial(stack.up, kafka_port=int(stack.bootstrap_servers.rpartition(":")[2]), flink_port=0)
    kafka, environment = stack.kafka, stack.flink_env()

    def known() -> list[str]:
        return [transaction.id for transaction in transactions(kafka, environment, [prefix])]

    assert known()
    stack.down()
    up(flink=False, kafka_settings=QUIET_BROKER | FORGETS_PRODUCERS | FORGETS_TRANSACTIONS)
    wait_until(lambda: not known(), PATIENCE_S, "the transactional ids to expire", seen=known)
    stack.down()
    # A broker reads producer ids from its files again, unless they are too old by its present setting.
    up(slots=2, flink_settings=QUIET_FLINK, kafka_settings=QUIET_BROKER | FORGETS_PRODUCERS)

    # Brokers keep offsets for at least a minute. Their expiry removes the group, as this does.
    admin = AdminClient({"bootstrap.servers": stack.bootstrap_servers})

    def groups() -> list[str]:
        return [group.group_id for group in admin.list_consumer_groups().result(60).valid]

    for deleted in admin.delete_consumer_groups(wait_until(groups, PATIENCE_S, "the broker to list groups")).values():
        deleted.result(60)


@pytest.mark.timeout(1_200)
def test_the_totals_are_exact_after_a_week_and_a_rescale(
    stack: Stack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SURECOUNT_DIR", raising=False)

    def surecount(*arguments: str) -> str:
        with chdir(tmp_path):
            return invoke(*arguments)

    def answer(*arguments: str) -> dict:
        return json.JSONDecoder().raw_decode(surecount(*arguments, "--json"))[0]

    def closed_books() -> dict:
        report = answer("audit", FILE)
        is_read = all(books["records_in"] == RECORDS + 1 for books in report["books"])
        return {} if not is_read or any(books["open"] > 1 for books in report["books"]) else report

    # Both traces are of the same hour, so many records are late.
    conv = halves("conv", tmp_path)
    code = halves("code", tmp_path)
    surecount("new", "tokens", "--from", conv[0])
    file = tmp_path / FILE
    draft = file.read_text(encoding="utf-8")
    file.write_text(draft.replace("[source]\n", '[source]\nidle_after = "5 s"\n') + MORE, encoding="utf-8")
    job = config.load(file).aggregate_job

    surecount("send", FILE, conv[0], "--partitions", "4")
    surecount("submit", FILE, "--parallelism", "4")
    surecount("send", FILE, code[0])
    assert answer("audit", FILE)["balanced"]
    surecount("stop", FILE)

    let_a_week_pass(stack, job.transactional_id_prefix())
    surecount("start", FILE, "--parallelism", "2")
    surecount("send", FILE, conv[1])
    surecount("send", FILE, code[1])
    (tmp_path / "next.csv").write_text(NEXT_YEAR, encoding="utf-8")
    surecount("send", FILE, "next.csv")

    report = wait_until(closed_books, PATIENCE_S, "the windows of the traces to close", poll_s=3)
    assert report["balanced"]
    assert not report["rejected_by_reason"]
    flink = Flink(stack.flink_url)
    assert [flink.cause(run.id) for run in flink.all_running(job.name)] == [""]
    surecount("view", FILE, "--once")
    for aggregate in ("total", "by_length"):
        (row,) = answer("query", FILE, aggregate, "--to", "2024-01-01", "--group-by", "year")["rows"]
        assert row["count"] == RECORDS
        assert row["sum"] == {"ContextTokens": 18_059_974 + 22_361_870, "GeneratedTokens": 245_896 + 4_088_665}
