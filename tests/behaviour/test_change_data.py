"""The guide to change data prints what it shows, and what it says of tombstones and compaction is true."""

import shlex

from surecount.cli import plan
from surecount.model import config
from tests.simulation import commands
from tests.simulation.flink.cluster import Cluster
from tests.simulation.histories.rules import ms_of
from tests.simulation.pipelines import Simulated
from tests.simulation.world import World
from tests.support.pages import BLOCK, DOCS, Done, check, commands_of


def test_the_guide_bills_each_row_once(tmp_path):
    blocks = BLOCK.findall((DOCS / "guides/change-data.md").read_text(encoding="utf-8"))
    with World(1, tmp_path, ms_of("2026-04-06T09:00:00Z")) as world, Cluster(world) as cluster:
        for _, title, text in blocks:
            if title:
                (tmp_path / title).write_text(text.replace("localhost:9092", cluster.bootstrap_servers))
        file = tmp_path / "invoices.toml"
        run = Simulated(config.load(file), file, cluster.installation.stack, world, cluster)
        typed = [pair for language, _, text in blocks if language == "console" for pair in commands_of(text)]
        for command, expected in typed:
            done = commands.run(world, cluster, *shlex.split(command)[1:])
            check(Done(command, done.code, done.out + done.err), expected)
            assert cluster.settle()
        assert len(typed) == 8

        run.produce(run.pipeline.first_topic, None, key=b"2")
        assert cluster.settle()
        assert world.kafka.log("invoices.rejects", 0).end == 0
        run.command("audit")

        run.command("stop")
        world.kafka.topics[run.pipeline.first_topic].own["cleanup.policy"] = "compact"
        assert "compact" in run.command("start", expect=1)

    assert plan.warnings(run.pipeline) == []
    file.write_text(file.read_text().replace(', zone = "America/New_York"', ""))
    assert config.load(file).spec().event_time == run.pipeline.spec().event_time
