"""New rules run on the newest records before a job takes them, with only the files that travel with it."""

from __future__ import annotations

import sys

import pytest

from surecount.operate.lifecycle import new_rules
from tests.simulation.pipelines import forget_modules
from tests.support.examples import cases_in_ci
from tests.support.pipelines import PIPELINE, life_of, send

PRICED = PIPELINE.replace(
    "[source]", '[source]\ntransform = "tariff:price"\nfields = [{ field = "amount", type = "int" }]'
).replace('sum = ["amount"]', 'sum = ["cents"]')
TARIFF = """
def price(records):
    return records.append_column("cents", records["amount"])
"""
AT_LEAST_2 = '[source]\ncheck = [{ field = "amount", type = "int", min = 2 }]'


def said(run, *words, expect=0):
    return " ".join(run.command(*words, expect=expect).split())


def edit(file, old, new):
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))
    forget_modules(file.parent)


@pytest.fixture
def priced(simulate, tmp_path):
    (tmp_path / "tariff.py").write_text(TARIFF)
    run = simulate(PRICED)
    send(run, 20, run.world.now_ms)
    return run


@cases_in_ci(1)
@pytest.mark.parametrize(
    ("new", "cause"),
    [
        ('records["amuont"]', "shop.in:0:19 transform_failed: KeyError"),
        ('open("shop.toml") and records["amount"]', "FileNotFoundError"),
        ('__import__("os")._exit(3)', "ends its process, with code 3"),
    ],
)
def test_a_function_that_always_fails_is_refused_while_the_job_runs(priced, tmp_path, new, cause):
    priced.command("submit")
    running = priced.cluster.running
    edit(tmp_path / "tariff.py", 'records["amount"]', new)
    for words in (("upgrade", "--dry-run"), ("upgrade", "--yes"), ("rescale", "--parallelism", 2)):
        assert cause in said(priced, *words, expect=1)
    assert priced.cluster.running == running
    priced.command("stop")
    assert cause in said(priced, "start", expect=1)


def test_only_the_newest_records_are_tried_and_a_stricter_rule_can_be_accepted(simulate, monkeypatch):
    monkeypatch.setattr(new_rules, "TRIED", 40)
    run = simulate(PIPELINE)
    send(run, 100, run.world.now_ms)
    run.produce("shop.in", "not JSON")
    run.command("submit")
    edit(run.file, "[source]", AT_LEAST_2)
    refusal = said(run, "upgrade", "--yes", expect=1)
    assert "reject 39 of the newest 40 records, which the rules of run 1 count: shop.in:0:99 below_minimum" in refusal
    assert "--accept fails_trial" in refusal
    run.command("upgrade", "--yes", "--accept", "fails_trial")
    assert life_of(run).ledger(run.job).runs()[-1].accepted == ("fails_trial",)
    run.command("stop")
    run.command("start")


def test_records_that_the_old_rules_reject_or_filter_refuse_nothing(simulate):
    only_y = '[source]\nwhere = [{ field = "country", equals = "y" }]'
    run = simulate(PIPELINE.replace("[source]", only_y))
    send(run, 5, run.world.now_ms)
    run.produce("shop.in", "not JSON")
    run.command("submit")
    edit(run.file, only_y, AT_LEAST_2)
    run.command("upgrade", "--yes")


def test_rules_that_have_worked_are_not_tried_again(priced, monkeypatch):
    priced.command("submit")
    priced.command("stop")
    monkeypatch.setattr(new_rules, "newest_records", lambda *_, **__: pytest.fail("records were read"))
    priced.command("start")


@pytest.mark.parametrize("line", ["\n{}\ndef price(records):", "\ndef price(records):\n    {}"], ids=["import", "call"])
def test_a_first_start_names_a_data_file_that_does_not_travel(priced, tmp_path, line):
    (tmp_path / "rates.json").write_text("2")
    reading = 'open(__file__.replace("tariff.py", "rates.json")).close()'
    edit(tmp_path / "tariff.py", "\ndef price(records):", line.format(reading))
    refusal = said(priced, "submit", expect=1)
    assert "FileNotFoundError" in refusal and "source.files" in refusal
    assert not priced.cluster.listed
    edit(priced.file, "[source]", '[source]\nfiles = ["rates.json"]')
    priced.command("submit")


def test_a_first_deploy_tries_the_rules_before_it_has_created_any_topic(priced, tmp_path):
    (tmp_path / "rates.json").write_text("2")
    reading = 'open(__file__.replace("tariff.py", "rates.json")).close()'
    edit(tmp_path / "tariff.py", "\ndef price(records):", f"\ndef price(records):\n    {reading}")
    for topic in priced.pipeline.reading_job.inputs[1:]:
        priced.world.kafka.topics.pop(topic, None)
    refusal = said(priced, "deploy", "--yes", expect=1)
    assert "FileNotFoundError" in refusal and "source.files" in refusal


def test_a_package_from_elsewhere_travels_with_its_listed_data(simulate, tmp_path, monkeypatch):
    (package := tmp_path / "project" / "far_tariffs").mkdir(parents=True)
    (package / "__init__.py").write_text(f'open(__path__[0] + "/rates.json").close()\n{TARIFF}')
    (package / "rates.json").write_text("2")
    monkeypatch.syspath_prepend(package.parent)
    monkeypatch.setitem(sys.modules, "far_tariffs", None)  # so that it is forgotten after the test
    del sys.modules["far_tariffs"]
    run = simulate(PRICED.replace("tariff:", "far_tariffs:"))
    refusal = said(run, "submit", expect=1)
    assert "No module named 'far_tariffs'" in refusal and "source.files" in refusal
    edit(run.file, "[source]", '[source]\nfiles = ["far_tariffs/rates.json"]')
    run.command("submit")
    [first] = life_of(run).ledger(run.job).runs()
    assert sorted(first.code.files) == ["far_tariffs/__init__.py", "far_tariffs/rates.json"]
