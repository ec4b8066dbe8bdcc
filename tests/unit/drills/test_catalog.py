"""Each alert has a drill, whose alerts exist with these labels."""

from __future__ import annotations

import tomllib

from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.monitor.rules import alerts
from tests.drills.catalog import LINES, chosen, names
from tests.drills.pipelines import PIPELINES
from tests.drills.prometheus import shortened
from tests.support.healthy_pipeline import RELAYED

DRILLS = [drill for line in LINES for drill in line]


def pipeline(name: str) -> Pipeline:
    """A pipeline of the drills, without clusters."""
    text = f'name = "{name}"\n{PIPELINES[name].toml.replace("{west}", "west:9092")}'
    return config.parse(tomllib.loads(text), name)


def test_each_alert_has_one_drill() -> None:
    assert sorted(names(LINES)) == sorted(alert.name for alert in alerts(RELAYED))


def test_pipelines_have_the_alerts_of_their_drills() -> None:
    for drill in DRILLS:
        for one in drill.raises:
            known = {alert.name for alert in alerts(pipeline(one.pipeline))}
            assert {one.name, *drill.also} <= known


def test_a_chosen_drill_does_not_wait_for_other_alerts() -> None:
    ((drill,),) = chosen(["SurecountWindowsWait"])
    assert [one.name for one in drill.raises] == ["SurecountWindowsWait"]
    assert drill.also == ("SurecountResultsStale",)


def test_only_chosen_alerts_fire_sooner() -> None:
    edge = pipeline("edge")
    rules = {
        rule["alert"]: rule for rule in shortened(edge, {"SurecountBooksDoNotBalance", "SurecountJobDown"})["rules"]
    }
    assert "[2m]" in rules["SurecountBooksDoNotBalance"]["expr"]
    assert "[1d]" in rules["SurecountSpoolDamaged"]["expr"]
    assert rules["SurecountJobDown"]["for"] == "1m"
    assert rules["SurecountSpoolPathwayDown"]["for"] == "30m"
