"""Commands work across hosts, and nothing is lost, doubled or wrong when their network fails."""

from __future__ import annotations

import shutil

import pytest

from tests.hosts import former_leader, operations, partitions, servers
from tests.hosts.faults import CLOCKS, NETWORK
from tests.hosts.network import BROKERS, TASKMANAGERS
from tests.hosts.sandbox import sandbox
from tests.support.pipelines import FAILED, KEPT_LOGS
from tests.support.postgres import needs_postgres
from tests.support.s3 import WEED, needs_s3, plugin_jar
from tests.support.shifted_stack import library

pytestmark = [needs_s3, needs_postgres, pytest.mark.timeout(3_600)]


@pytest.fixture(scope="module")
def hosts(tmp_path_factory, request):
    assert WEED is not None, "SeaweedFS is not installed"  # the other hosts would wait ten minutes for it
    logs = tmp_path_factory.mktemp("hosts")
    with sandbox(logs) as running:
        running.call(servers.start, str(plugin_jar("native")), str(library()), host="")
        yield running
    if request.session.stash.get(FAILED, False):
        shutil.copytree(logs, KEPT_LOGS / "hosts", dirs_exist_ok=True)
    # A JobManager without ZooKeeper ends by design.
    for host in (*TASKMANAGERS, *BROKERS):
        assert "died" not in (logs / host / "supervisor.log").read_text()


@pytest.mark.soak
def test_an_operator_needs_no_folder_of_the_cluster(hosts):
    hosts.call(operations.run, "inline")


def test_each_event_counts_once_through_a_few_partitions(hosts):
    names = ["coordinator-alone", "taskmanager-without-jobmanager", "commit-of-sink", "commit-of-spool"]
    hosts.call(partitions.run, "inline", 0, names, len(names))


def test_a_leader_that_is_cut_off_hides_no_record(hosts):
    hosts.call(former_leader.run)


@pytest.mark.soak
@pytest.mark.parametrize(("mode", "seed"), [("inline", 1), ("ingest", 2), ("inline", 3), ("ingest", 4)])
def test_each_event_counts_once_through_25_network_faults(hosts, mode, seed):
    hosts.call(partitions.run, mode, seed, [fault.name for fault in NETWORK], 25)


@pytest.mark.soak
def test_each_event_counts_once_while_clocks_are_wrong(hosts):
    hosts.call(partitions.run, "inline", 5, [fault.name for fault in CLOCKS], len(CLOCKS))
