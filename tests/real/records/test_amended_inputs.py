"""Recount, void, explain, close and replay, on Protobuf records that come through a relay.

The job deduplicates inline. The simulation has the other inputs, and a killed recount.
"""

from __future__ import annotations

import pytest

from tests.support.amended_day import AmendedDay, pipeline_in
from tests.support.terminal import invoke

pytestmark = pytest.mark.release

PROTOBUF = 'format = "protobuf"\nschema_file = "HERE/use.proto"\n'
RELAYED = """
[[source.pathway]]
name = "east"
topics = ["NAME.east"]
[[source.pathway]]
name = "west"
topics = ["NAME.west"]
bootstrap_servers = "WEST"
"""


def test_a_day_is_recounted_voided_explained_and_closed(make, stack, tmp_path, monkeypatch):
    monkeypatch.setenv("SURECOUNT_DIR", str(stack.directory))
    monkeypatch.chdir(tmp_path)
    # Under another host name, the stack's broker counts as a second cluster.
    west = stack.bootstrap_servers.replace("127.0.0.1", "localhost")
    run = make(
        pipeline_in(tmp_path, 'deduplicate = "inline"\n' + PROTOBUF + RELAYED.replace("WEST", west)), partitions=3
    )

    def command(name, *arguments):
        return invoke(*name.split(), run.file.name, *arguments)

    day = AmendedDay(run, command, ("--pathway", "west", "--key", "id"))
    day.miss_an_event()

    day.recount()
    day.void_explain_and_close()
    day.replay_a_differing_copy()
