"""The oracle of the small team's invoices."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from tests.simulation.flink import Cluster
from tests.simulation.histories.faults import Fault
from tests.simulation.invoices.team.life import TeamLife
from tests.simulation.invoices.team.model import Use
from tests.simulation.world import World


def test_loaded_history_is_billed_without_a_complaint_and_a_missing_event_is_found(tmp_path):
    with World(1, tmp_path) as world, Cluster(world) as cluster:
        life = TeamLife(world, cluster, "team")
        life.begin()
        for moment in ("file.history", "spool.live"):
            life.act(moment)
            life.go_on()
        life.end()
        assert [*life.owner.invoices] == ["2024-12"]

        never_sent = Use("lost", datetime(2024, 12, 24, tzinfo=UTC), "file.history", "somebody", 5)
        life.owner.uses.append(never_sent)
        with pytest.raises(Fault, match=r"too few events of file\.history .* 1,055 for 1,060"):
            life.owner.settle()
