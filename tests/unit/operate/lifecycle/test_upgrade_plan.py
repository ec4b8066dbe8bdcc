"""The changes that an upgrade lists: aggregates, settings, code, versions and parallelism."""

from __future__ import annotations

import tomllib
from dataclasses import replace
from typing import Any

import pytest

from surecount.cli import upgrade
from surecount.cluster.flink.run_ledger import Run
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.stored import config_of
from surecount.operate.lifecycle.upgrade_plan import Plan, plan, recount_command

CONTENT: dict[str, Any] = {
    "name": "shop",
    "kafka": {"bootstrap_servers": "localhost:9092"},
    "source": {"topics": ["in"], "event_time": "kafka"},
    "aggregate": [
        {"name": "a", "key": ["k"], "sum": ["x"], "window": "1 min"},
        {"name": "b", "key": ["k"], "window": "1 min"},
    ],
}
VERSIONS = {"surecount": "1", "jars": "a.jar b.jar"}


def pipeline(**changes: Any) -> Pipeline:
    return config.parse({**CONTENT, **changes}, "shop.toml")


RUN = Run(3, "a" * 32, 1, None, 2, False, config_of(pipeline()), "", "code", VERSIONS, "p")


def planned(now: Pipeline | None = None, **more: Any) -> Plan:
    given: dict[str, Any] = {"code_hash": "code", "versions": VERSIONS, **more}
    now = now or pipeline()
    return plan(now, now.aggregate_job, RUN, **given)


def test_an_unchanged_pipeline_has_no_changes() -> None:
    assert planned() == Plan(pipeline().aggregate_job, RUN, ())
    assert planned(parallelism=2).changes == ()
    # The same sum, written another way.
    aggregates = [{**CONTENT["aggregate"][0], "sum": [{"field": "x"}]}, CONTENT["aggregate"][1]]
    assert planned(pipeline(aggregate=aggregates)).changes == ()


@pytest.mark.parametrize(
    ("changes", "lines"),
    [
        ({"checkpoint": {"interval": "5 s"}}, ["checkpoint.interval: 10 s → 5 s"]),
        (
            {"source": {**CONTENT["source"], "decode": "mine:decode", "max_value": "2 MiB"}},
            ["source.decode: not set → mine:decode", "source.max_value: 1 MiB → 2 MiB"],
        ),
        (
            {
                "aggregate": [
                    {**CONTENT["aggregate"][0], "window": "5 min"},
                    {"name": "c", "key": ["k"], "window": "1 s"},
                ]
            },
            [
                "aggregate 'a': window 1 min → 5 min; open windows keep their bounds",
                "aggregate 'b' is removed: its open windows are written, marked as partial",
                "aggregate 'c' is added, and counts records after the savepoint",
            ],
        ),
        (
            {"aggregate": [*CONTENT["aggregate"], {"name": "c", "key": ["k"], "window": "1 s"}]},
            [
                "aggregate 'a' is unchanged",
                "aggregate 'b' is unchanged",
                "aggregate 'c' is added, and counts records after the savepoint",
            ],
        ),
    ],
)
def test_changes_of_the_pipeline_file_are_listed(changes: dict[str, Any], lines: list[str]) -> None:
    found = planned(pipeline(**changes))
    assert list(found.changes) == lines
    assert found.refusals == ()


@pytest.mark.parametrize(
    ("setting", "value", "written"),
    [
        ("lenient", True, "true"),
        ("files", ["prices.csv"], '["prices.csv"]'),
        (
            "fields",
            ["model", {"field": "tokens", "type": "int", "optional": True}, {"field": "items", "each": ["sku"]}],
            '["model", { field = "tokens", type = "int", optional = true }, { field = "items", each = ["sku"] }]',
        ),
        ("where", [{"field": "live", "equals": False}], '[{ field = "live", equals = false }]'),
    ],
)
def test_a_setting_is_shown_as_the_file_writes_it(setting: str, value: Any, written: str) -> None:
    source = {**CONTENT["source"], "transform": "mine:price", "fields": ["model"], setting: value}
    [line] = [line for line in planned(pipeline(source=source)).changes if line.startswith(f"source.{setting}: ")]
    assert line.endswith(f" → {written}")


def test_the_properties_of_a_pathway_are_not_printed() -> None:
    pathway = {"name": "eu", "topics": ["eu.in"], "bootstrap_servers": "eu:9092", "properties": {"a.b": "hidden"}}
    source = {**CONTENT["source"], "topics": [], "event_id": "id", "pathway": [pathway]}
    [line] = [line for line in planned(pipeline(source=source)).changes if line.startswith("source.pathway: ")]
    assert 'name = "eu"' in line and "hidden" not in line


def test_a_schema_is_not_printed() -> None:
    source = {**CONTENT["source"], "format": "avro", "schema_text": "{\n}"}
    assert planned(pipeline(source=source)).changes[-1].startswith("source.schema_text: not set → a text of 3 char")


def test_changes_of_code_and_versions_are_listed() -> None:
    versions = {"surecount": "2", "jars": "b.jar c.jar"}
    assert planned(code_hash="other", versions=versions, parallelism=4).changes == (
        "code: code → other",
        "surecount: 1 → 2",
        "jar a.jar is removed",
        "jar c.jar is added",
        "parallelism: 2 → 4",
    )


def test_changes_that_the_state_does_not_allow_are_refused() -> None:
    key = [{**CONTENT["aggregate"][0], "key": ["other"]}, CONTENT["aggregate"][1]]
    found = planned(pipeline(aggregate=key, state={"buckets": 8}))
    assert [refusal.code for refusal in found.refusals] == ["buckets", "aggregate_key"]


def test_a_parallelism_that_the_state_does_not_allow_is_refused_before_the_stop() -> None:
    found = planned(pipeline(state={"max_parallelism": 64}), parallelism=65)
    assert [refusal.code for refusal in found.refusals] == ["max_parallelism", "parallelism"]


def test_a_job_without_a_run_is_listed_as_new() -> None:
    assert plan(pipeline(), pipeline().ingest_job, None, "code", VERSIONS).changes == ("the job is new",)


def test_possible_secrets_are_not_stored_and_come_from_the_current_file() -> None:
    now = pipeline(kafka={"bootstrap_servers": "localhost:9092", "properties": {"client.id": "secret"}})
    assert RUN.pipeline().kafka.properties == {}
    assert RUN.pipeline(now) == now
    assert planned(now).changes == ()


def test_an_earlier_run_continues_with_the_current_security_settings() -> None:
    """The certificates may have moved since then, or the cluster may no longer use any."""
    before, after = (
        pipeline(kafka={"bootstrap_servers": "localhost:9092", "security": {"protocol": "SSL", "ca_file": path}})
        for path in ("/old/ca.pem", "/new/ca.pem")
    )
    run = replace(RUN, config=config_of(before))
    assert run.pipeline() == before
    assert run.pipeline(after) == after
    assert run.pipeline(pipeline()) == pipeline()
    changes = plan(after, after.aggregate_job, run, "code", VERSIONS).changes
    assert changes == ("kafka.security.ca_file: /old/ca.pem → /new/ca.pem",)


def test_code_of_an_earlier_version_can_read_a_pipeline_without_security() -> None:
    """An upgrade may go back to that code, which refuses settings that it does not know."""
    far = {"name": "far", "topics": ["in"], "bootstrap_servers": "far:9092"}
    content = pipeline(source={"pathway": [far]}).model_dump(mode="json")
    assert "security" not in content["kafka"]
    assert "security" not in content["source"]["pathway"][0]


def test_measures_can_be_added_anywhere_and_the_plan_says_what_they_lack() -> None:
    first, second = CONTENT["aggregate"]
    more = planned(pipeline(aggregate=[{**first, "sum": ["y", "x"], "max": ["x"]}, second]))
    effect = "is added: it is null in closed windows, and marked as partial in open ones"
    assert more.refusals == ()
    assert more.changes[:2] == (
        f"aggregate 'a': sum of y (int) {effect}; records without the field are rejected",
        f"aggregate 'a': max of x (int) {effect}",
    )


def test_a_long_text_is_not_printed() -> None:
    (line,) = planned(versions={**VERSIONS, "surecount": "a\nb"}).changes
    assert line.startswith("surecount: 1 → a text of 3 characters (")


def test_the_plan_names_the_recount_that_fills_the_past() -> None:
    def command(**changes: Any) -> str | None:
        now = pipeline(**changes)
        return recount_command([planned(now)], now, "shop.toml")

    a, b = CONTENT["aggregate"]
    where, rest = [{"field": "k", "equals": "x"}], "--from TIME --to TIME --reason TEXT"
    assert command(aggregate=[a, b, {**b, "name": "c"}]) == f"surecount recount shop.toml --aggregate c {rest}"
    assert command(aggregate=[{**a, "max": ["x"]}, b]) == f"surecount recount shop.toml --aggregate a {rest}"
    assert command(aggregate=[a, {**b, "where": where}]) == f"surecount recount shop.toml --aggregate b {rest}"
    assert command(source={**CONTENT["source"], "where": where}) == f"surecount recount shop.toml {rest}"
    # The records without x were rejected for b, too. A replay counts them, so that needs no recount.
    assert command(aggregate=[{**a, "where": where}, b]) == f"surecount recount shop.toml --aggregate a {rest}"
    assert command(aggregate=[{**a, "sum": [{"field": "x", "optional": True}]}, b]) is None
    assert command(aggregate=[b]) is None
    assert command(aggregate=[{**a, "window": "5 min"}]) is None
    assert command(source={**CONTENT["source"], "horizon": "2 h"}) is None


@pytest.mark.parametrize(
    ("was", "now", "texts"),
    [
        ({}, {"remember": "400 d"}, ["not set → 400 d", "records that are over 1 d old today are still rejected"]),
        ({"remember": "7 d"}, {"remember": "35 d"}, ["7 d → 35 d", "over 7 d old today are still rejected"]),
        ({"remember": "35 d"}, {"remember": "7 d"}, ["35 d → 7 d", "over 7 d old are forgotten for good"]),
        ({"remember": "35 d"}, {}, []),
        (
            {"horizon": "35 d"},
            {"horizon": "1 d", "remember": "35 d"},
            ["35 d → 1 d", "not set → 35 d", "a copy is a duplicate only within 1 d of its event's time"],
        ),
    ],
)
def test_a_change_of_remember_says_what_happens_to_old_records(was, now, texts):
    source = {**CONTENT["source"], "event_id": "id", "deduplicate": "ingest", "horizon": "1 d", "max_ahead": "1 h"}
    before = config.parse({**CONTENT, "source": source | was}, "a run", stored=True)
    after = pipeline(source=source | now)
    planned = plan(after, after.ingest_job, replace(RUN, config=config_of(before)), "code", VERSIONS)
    assert all(text in change for text, change in zip(texts, planned.changes, strict=True))
    assert (planned.refusals, planned.recount) == ((), ())


@pytest.mark.parametrize("setting", ["where", "check"])
def test_a_changed_filter_is_printed_as_it_was_written_and_once(setting: str, capsys: Any) -> None:
    old = '[{ field = "plan", not_one_of = ["tést", "a \\"b\\""] }]'
    new = '[{ header = "paid", exists = true }, { field = "x", min = 0 }]'
    source = {**CONTENT["source"], "event_id": "id", "deduplicate": "ingest"}
    was, now = (pipeline(source=source | tomllib.loads(f"{setting} = {text}")) for text in (old, new))
    upgrade._show([plan(now, job, replace(RUN, config=config_of(was)), "code", VERSIONS) for job in now.jobs])
    assert capsys.readouterr().out.splitlines() == [
        "shop.ingest",
        "shop.aggregate",
        "in shop.ingest and shop.aggregate",
        f"  source.{setting}: {old} → {new}",
    ]


def test_running_totals_are_a_change() -> None:
    first, second = CONTENT["aggregate"]
    changes = planned(pipeline(aggregate=[first | {"running": "10 s"}, second])).changes
    assert "aggregate 'a': running not set → 10 s" in changes
