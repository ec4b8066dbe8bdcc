"""Each reader gets the right totals from the exports, by the recipe that the guides have for it."""

import json
import os
import re
import subprocess
import sys
from contextlib import ExitStack
from decimal import Decimal

import duckdb
import pytest

from surecount._util.places import PROJECT
from surecount.cluster.kafka import clients
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.settings import Topic
from surecount.model.config import Kafka
from tests.behaviour.test_guides import reader  # noqa: F401
from tests.simulation.owner import Owner
from tests.simulation.pipelines import simulated
from tests.support.examples import full_suite_only
from tests.support.fetched import packages
from tests.support.pages import BLOCK, DOCS

pytestmark = full_suite_only

TOPIC = "usage.daily"
MONTHLY = f"""
[[aggregate]]
name = "months"
key = ["customer"]
sum = ["tokens", {{ field = "price", type = "decimal", scale = 2 }}]
window = "1 month"
zone = "Europe/Berlin"
publish = "{TOPIC}"
"""
THOUSANDS = [["2025-01", 0.005], ["2025-02", 17_613.958]]
TOTALS = [["ada", "2025-01-01", 5, "12.50"], ["ada", "2025-02-01", 17_613_958, "25.00"]]


def recipe(title):
    return next(text for _, name, text in BLOCK.findall((DOCS / "guides/warehouse.md").read_text()) if name == title)


def counted(simulate):
    """Two months of Berlin, as Parquet and as published records. A load test was published, and is void."""
    owner = Owner(simulate, has_past=False, more=MONTHLY)
    owner.send(0, tokens=5, price="12.50")
    owner.world.advance(32 * 86_400_000)
    for tokens in (17_000_000, 613_958):
        owner.send(0, tokens=tokens, price="12.50")
    load_test = owner.send(0, tokens=9_000, price="1.00", customer="zeta")
    owner.world.advance(30 * 86_400_000)
    owner.send(0, tokens=0, price="0.00")
    owner.command("view", "--once")
    owner.void(load_test)
    owner.command("view", "--once")
    owner.command("query", "months", "--parquet", "monthly.parquet")
    return [(record.key(), record.value()) for record in owner.world.kafka.records(TOPIC)]


@pytest.fixture
def published(tmp_path):
    """The simulation has ended when the test begins, so the test may start real programs."""
    with ExitStack() as worlds:
        return counted(lambda toml: worlds.enter_context(simulated(tmp_path, toml)))


def run_with(folder, code, *arguments, cwd):
    environment = {**os.environ, "PYTHONPATH": str(folder)}
    done = subprocess.run(
        [sys.executable, "-c", code, *arguments], cwd=cwd, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_duckdb_in_utc_has_the_months_of_the_zone_and_a_void_row_is_emptied(published, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with duckdb.connect(config={"autoinstall_known_extensions": False}) as session:
        session.execute("SET TimeZone = 'UTC'")
        assert [*map(list, session.execute(recipe("months.sql")).fetchall())] == THOUSANDS

    rows = sorted((json.loads(value) for _, value in published), key=lambda row: row["version"])
    newest = {(row["customer"], row["window_date"]): [row["tokens"], row["price"]] for row in rows}
    assert [[*key, *numbers] for key, numbers in sorted(newest.items())] == [
        *TOTALS,
        ["zeta", "2025-02-01", None, None],
    ]


@pytest.mark.release
@pytest.mark.usefixtures("published")
def test_pandas_has_the_months_also_after_a_command_has_hidden_it(tmp_path):
    hidden = "import pyarrow\nfrom surecount._util.without_pandas import *\nwith without_pandas(): pyarrow.array([1])\n"
    code = hidden + recipe("months_pandas.py") + "import json; print(json.dumps([*thousands.items()]))"
    assert run_with(packages("pandas-3.1.2", "--no-deps", "pandas==3.1.2"), code, cwd=tmp_path) == THOUSANDS


@pytest.mark.release
@pytest.mark.usefixtures("published")
def test_polars_divides_with_a_fraction(tmp_path):
    code = recipe("months_polars.py") + "import json; print(json.dumps(sorted(thousands.rows())))"
    assert run_with(packages("polars-2.2.0", "polars==2.2.0"), code, cwd=tmp_path) == THOUSANDS


@pytest.mark.release
def test_the_converter_of_kafka_connect_gives_rows_with_exact_decimals(published, tmp_path):
    (settings := tmp_path / "connect.properties").write_text(recipe("connect.properties"))
    program = ["java", "-cp", f"{PROJECT}/java/target/broker/*", PROJECT / "tests/support/ConnectReader.java", settings]
    values = b"\n".join(value for _, value in published)
    done = subprocess.run(program, input=values, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr.decode()

    rows = [dict(re.findall(r"(\w+)=([^,}]*)", line)) for line in done.stdout.decode().splitlines()]
    newest = {(row["customer"], row["window_date"]): row for row in rows if "customer" in row}
    assert newest["zeta", "2025-02-01"]["count"] == "0"
    counting = sorted((key, row) for key, row in newest.items() if row["count"] != "0")
    assert [[*key, int(row["tokens"]), row["price"]] for key, row in counting] == TOTALS


CLICKHOUSE = """
import json, sys, time
from chdb import session

with session.Session("clickhouse") as server:
    for statement in sys.argv[1].split(";")[:-1]:
        server.query(statement)
    def ask(question):
        return json.loads(str(server.query(question, "JSONCompact")))["data"]
    # chdb does not poll in the background, so run the query of the materialized view by hand.
    [[loading]] = ask("SELECT as_select FROM system.tables WHERE name = 'loading'")
    server.query("DROP VIEW loading")
    server.query("SET stream_like_engine_allow_direct_select = 1, stream_poll_timeout_ms = 8000")
    until = time.monotonic() + 90
    while int(ask("SELECT count() FROM versions WHERE count = 0")[0][0]) == 0 and time.monotonic() < until:
        server.query(f"INSERT INTO versions {loading}")
    print(json.dumps(ask("SELECT customer, window_date, tokens, price, window_start FROM totals ORDER BY ALL")))
"""


@pytest.mark.release
def test_clickhouse_follows_the_topic_and_takes_a_void_row_out(published, broker, tmp_path):
    Admin(Kafka(bootstrap_servers=broker.bootstrap_servers)).create([Topic(TOPIC, 1, 1, {})])
    producer = clients.producer({"bootstrap.servers": broker.bootstrap_servers, "transactional.id": "a view"})
    producer.init_transactions(60)
    key, value = published[0]
    aborted = [(key, json.dumps(json.loads(value) | {"tokens": 1, "version": 2**60}))]
    for records, end in ((aborted, producer.abort_transaction), (published, producer.commit_transaction)):
        producer.begin_transaction()
        for key, value in records:
            producer.produce(TOPIC, value, key)
        producer.flush()
        end(60)

    statements = recipe("clickhouse.sql").replace("localhost:9092", broker.bootstrap_servers)
    rows = run_with(packages("chdb-4.6.0", "chdb==4.6.0"), CLICKHOUSE, statements, cwd=tmp_path)

    assert [[customer, day, int(tokens), f"{price:.2f}"] for customer, day, tokens, price, _ in rows] == TOTALS
    assert [row[-1] for row in rows] == ["2024-12-31 23:00:00.000", "2025-01-31 23:00:00.000"]


def test_the_bill_has_each_price_of_its_day_and_fails_without_exactly_one(reader, monkeypatch):  # noqa: F811
    page, folder = (DOCS / "guides/prices.md").read_text(), reader.world.folder
    reader.follow(page)
    monkeypatch.chdir(folder)

    def bill():
        with duckdb.connect(config={"autoinstall_known_extensions": False}) as session:
            return session.execute((folder / "bill.sql").read_text()).fetchall()

    assert bill() == [("acme", Decimal("5.5")), ("zeta", Decimal("2.6420937"))]
    assert "`acme` 5.50 and `zeta` 2.6420937" in page
    for file, old, new, problem in (
        ("prices.csv", "small,0.15,2026-01-01", "small,0.15,2026-03-11", r"w2 small 2026-03-10 .* the prices \[\]"),
        ("prices.csv", "2026-03-15\n", "\n", r"w1 large 2026-03-15 .* the prices \[[\d.]+, [\d.]+\]"),
        ("accounts.csv", "w2,zeta,2026-03-20,\n", "", r"w2 small 2026-03-25 has the accounts \[\]"),
        ("accounts.csv", "2026-03-20\n", "\n", r"w2 small 2026-03-25 has the accounts \[\w+, \w+\]"),
    ):
        right = (folder / file).read_text()
        (folder / file).write_text(right.replace(old, new))
        with pytest.raises(duckdb.Error, match=problem):
            bill()
        (folder / file).write_text(right)
