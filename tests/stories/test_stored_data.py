"""Jobs continue from the oldest and the newest release, and an upgrade is rolled back to earlier code and jars.

The rollback's cluster is a stock Flink, since a local stack has the jar in its ``lib`` folder and must restart for
another one. Its earlier version is a changed copy, which needs neither git's history nor a build.
"""

import json
import shutil
import zipfile
from collections import Counter

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.steps import Step
from surecount.cluster.kafka import clients, topics
from surecount.cluster.local.layout import BROKER_JARS
from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.life import Life
from surecount.operate.lifecycle.upgrade import Upgrade
from tests.released.checkout import PRESENT, Checkout
from tests.released.continuing import IN_CI, name_of, shop  # noqa: F401  # shop is a fixture
from tests.support.pipelines import Running, keep_forever, results, wait_for_checkpoint
from tests.support.stock_flink import stock_flink

PIPELINE = """
name = "back"

[kafka]
bootstrap_servers = "BROKER"

[source]
topics = ["back.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "inline"
horizon = "1 d"
idle_after = "1 h"

[checkpoint]
interval = "2 s"

[[aggregate]]
name = "hourly"
key = ["customer"]
sum = ["tokens"]
distinct = ["id"]
window = "1 h"
"""
BEGAN, HOUR = 1_767_225_600_000, 3_600_000
EVENTS = [{"id": f"e{n}", "ts": BEGAN + n, "customer": f"c{n % 7}", "tokens": 10**17 + n} for n in range(900)]
NEXT_HOUR = {"id": "next", "ts": BEGAN + 2 * HOUR, "customer": "c0", "tokens": 1}
WAIT_S = 240


@pytest.mark.usefixtures("shop", "no_jobs_left")  # the jobs end before their topics are deleted
@pytest.mark.parametrize(("scenario", "continues"), IN_CI, ids=name_of)
def test_jobs_continue(shop, scenario, continues):  # noqa: F811
    continues(shop, scenario)


@pytest.fixture
def release(tmp_path):
    root = tmp_path / "earlier"
    for folder in ("surecount", "flink-conf", "java/target/flink"):
        shutil.copytree(PRESENT.root / folder, root / folder)
    (root / "java/target/broker").symlink_to(BROKER_JARS)
    with (root / "surecount/udfs/__init__.py").open("a") as code:
        code.write("# earlier\n")
    with zipfile.ZipFile(root / "java/target/flink" / SURECOUNT_JAR, "a") as jar:
        jar.writestr("earlier", "")
    return Checkout(root)


@pytest.fixture
def url(tmp_path):
    with stock_flink(tmp_path / "flink") as cluster:
        yield cluster.url


@pytest.mark.timeout(1_800)
def test_totals_are_exact_after_an_upgrade_and_a_rollback(release, stack, url, tmp_path):
    file = tmp_path / "back.toml"
    file.write_text(PIPELINE.replace("BROKER", stack.bootstrap_servers))
    run = Running(config.load(file), file, stack)
    topics.ensure_source(run.pipeline, 1)
    keep_forever(run.pipeline)
    producer, sent = clients.producer(clients.properties(run.pipeline.kafka)), []

    def count(events):
        for event in events:
            producer.produce("back.in", json.dumps(event))
        assert producer.flush(WAIT_S) == 0
        sent.extend(events)
        wait_for_checkpoint(run, len(sent))

    def count_and_interrupt(step):
        if step == Step.WATCHING.of(run.job.name):
            count(EVENTS[200:600])
            raise KeyboardInterrupt

    # Each version gets copies of what the one before has counted, so it must read that one's ids and open windows.
    release.run(tmp_path, "submit", file.name, "--flink", url)
    count(EVENTS[:300])
    cluster = find_cluster(tmp_path, url)
    upgrade = Upgrade(run.pipeline, file, *cluster, count_and_interrupt)
    with pytest.raises(SurecountError) as interrupted:
        upgrade.run(upgrade.plans([run.job]), within_s=WAIT_S)
    assert "back.aggregate runs again as it did in run 1" in interrupted.value.message
    count([*EVENTS[:100], *EVENTS[500:], NEXT_HOUR])

    old, new, again = Life(run.pipeline, file, *cluster).ledger(run.job).runs()
    assert old.code_hash == again.code_hash != new.code_hash
    assert new.versions["shipped jars"] != old.versions["shipped jars"]
    assert old.versions["shipped jars"] == again.versions["shipped jars"], "the rollback has other jars"
    assert f"/{new.job_id}/chk-" in again.snapshot
    assert Flink(url).cause(again.job_id) == ""

    counts, tokens = Counter(event["customer"] for event in EVENTS), Counter()
    for event in EVENTS:
        tokens[event["customer"]] += event["tokens"]
    wait_until(lambda: len(results(run)) >= len(counts), WAIT_S, "the hour to close")
    found = [
        (row["key"]["customer"], row["count"], row["distinct"]["id"], row["sum"]["tokens"]) for row in results(run)
    ]
    assert sorted(found) == [(who, counts[who], counts[who], tokens[who]) for who in sorted(counts)]
    for version in (release, PRESENT):
        report = version.json(tmp_path, "audit", file.name, "--flink", url)
        (books,) = report["books"]
        assert (report["balanced"], books["records_in"], books["duplicates"]) == (True, len(sent), 300)
