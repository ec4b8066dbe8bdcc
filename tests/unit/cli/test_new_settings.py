"""Commands know filters and field settings, and keep their output short."""

from io import StringIO
from pathlib import Path
from types import SimpleNamespace

from typer.testing import CliRunner

from surecount.cli import main, plan, status, test
from surecount.cli.console import SafeConsole
from surecount.model import config, misfits
from surecount.model.config.rules_of_state import rules_of
from surecount.operate.doctor.health import JobHealth
from surecount.operate.lifecycle import upgrade_plan

USAGE = config.load(Path("examples/usage.toml"))


def shop(key="customer", **more):
    aggregate = {"name": "a", "key": [key], "window": "1 min", **more}
    return config.parse({"name": "shop", "source": {"topics": ["in"]}, "aggregate": [aggregate]}, "test")


def test_the_plan_shows_places_filters_and_rounding():
    shown = StringIO()
    SafeConsole(file=shown, width=300).print(plan.view(plan.plan(USAGE)))
    for part in ("none of test", "one of prompt", "from header tenant", "rounded half-even", "lenient", "Berlin"):
        assert part in shown.getvalue()


def test_an_upgrade_names_and_allows_a_filter_and_an_optional_key():
    was, now = shop(), shop({"field": "customer", "optional": True}, where=[{"field": "t", "equals": "x"}])
    where, key = upgrade_plan._aggregates(was, now)
    assert 'where not set → [{ field = "t", equals = "x" }];' in where
    assert "customer (string) → customer (string, optional)" in key
    required, optional = (rules_of(pipeline, pipeline.aggregate_job) for pipeline in (was, now))
    assert not [*misfits.of_changes(required, optional)]
    assert [misfit.code for misfit in misfits.of_changes(optional, required)] == ["aggregate_key"]


def test_cases_may_have_a_byte_order_mark_and_blank_lines(tmp_path):
    record = '{"$record": {"value": {"customer": "a"}, "timestamp": 1800000000000}}\n'
    records, expected = tmp_path / test.RECORDS, tmp_path / test.EXPECTED
    records.write_text(record)
    test._run(shop(), records, update=True)
    assert '"count": 1' in expected.read_text()
    for file in (records, expected):
        file.write_text(f"\ufeff{file.read_text()}\r\n\n")
    assert test._run(shop(), records, update=False).diff == []


def test_the_help_has_groups_and_flags_have_no_type():
    overview, of_check = (CliRunner().invoke(main.app, [*words, "--help"]).output for words in ([], ["check"]))
    assert "Everyday commands" in overview
    assert "--json" in of_check
    assert "<bool>" not in overview + of_check


def test_status_lists_few_ended_jobs_but_all_with_a_problem():
    jobs = [JobHealth(f"id{n}", "shop.aggregate", "FINISHED", 0) for n in range(10)]
    jobs.append(JobHealth("broken", "other.aggregate", "FAILED", 0, ("it failed",)))
    shown = StringIO()
    SafeConsole(file=shown, width=120).print(status.view(SimpleNamespace(processes=[], directory="."), jobs, [], 1_000))
    assert shown.getvalue().count("FINISHED") == 3
    assert "broken" in shown.getvalue()
    assert "7 more ended" in shown.getvalue()
