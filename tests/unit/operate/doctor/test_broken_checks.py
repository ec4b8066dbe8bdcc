"""A check that an error keeps from looking is an alarm. A lacking right, an outage and a hiccup are none."""

from __future__ import annotations

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from surecount.cli import status
from surecount.cluster.flink import rest, storage
from surecount.cluster.flink.rest import Flink, FlinkJob
from surecount.cluster.flink.run_ledger import LEDGER
from surecount.cluster.local.status import StackStatus
from surecount.errors import DeniedError, SurecountError
from surecount.operate import doctor
from surecount.operate.doctor import CHECKS, health, hiccups
from surecount.operate.doctor.ask_kafka import or_unknown
from surecount.operate.doctor.facts import Away, Broken, Flow, Hidden, PartitionState, Unknown
from surecount.operate.doctor.findings import examine
from tests.support.examples import full_suite_only
from tests.support.healthy_pipeline import FACTS, KAFKA, NOW, RELAYED, examined, job, kafka
from tests.support.terminal import invoke

ERROR = Broken("500 Internal Server Error")


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    monkeypatch.setattr(hiccups, "PAUSE_S", 0)


def unknown_facts(fact):
    """Changes that each make one fact unknown."""
    return [
        *({name: fact} for name in ("kafka", "settings", "slots", "runs", "jobs", "versions", "lacking")),
        *({name: fact} for name in ("views", "spools")),
        *({name: {"aggregate": fact}} for name in ("committed", "topic_ids")),
        *(kafka(**{name: fact}) for name in ("settings", "offsets", "transactions", "features")),
        {"versions": replace(FACTS.versions, jobmanager=fact)},
        job(flow=fact, workers=FACTS.jobs["aggregate"].workers),
    ]


def states(changes):
    return {row.state for row in examine(CHECKS, replace(FACTS, **changes))}


def test_an_error_breaks_checks_and_a_lacking_right_leaves_them_unknown():
    for changes in unknown_facts(ERROR):
        assert states(changes) == {"ok", "broken"}, changes
    for changes in unknown_facts(Unknown("alice lacks Describe")):
        assert states(changes) == {"ok", "unknown"}, changes


@pytest.mark.parametrize(
    "outage",
    [
        {"settings": Away("no Flink")},
        {"kafka": Away("no broker")},
        {"pipeline": RELAYED, "remote": {"west": Away("no broker")}},
        kafka(partitions={**KAFKA.partitions, ("in", 0): PartitionState(has_leader=False, replicas=1, in_sync=0)}),
        {"settings": {}},
    ],
)
def test_an_outage_explains_a_broken_check(outage):
    assert examined("spools", {**outage, "spools": ERROR}).state == "unknown"


def test_a_job_that_reads_records_for_long_must_have_metrics_of_its_workers():
    reading, old_ms = Flow(positions={("in", 0): 7}, rate=3), NOW - 600_000
    assert examined("watermarks", job(flow=reading, started_ms=old_ms)).state == "broken"
    assert examined("watermarks", job(flow=Flow(), started_ms=old_ms)).state == "unknown"
    assert examined("watermarks", job(flow=reading, started_ms=old_ms, restarted_ms=NOW - 9_000)).state == "unknown"


@pytest.mark.parametrize(("code", "kind"), [(401, Hidden), (403, Hidden), (404, Broken), (500, Broken)])
def test_a_refusal_of_flinks_proxy_is_a_lacking_right(monkeypatch, code, kind):
    monkeypatch.setattr(rest, "_request", lambda *_, **__: SimpleNamespace(ok=False, status_code=code, text=""))
    assert type(or_unknown(Flink("http://127.0.0.1:1").settings)) is kind


@pytest.mark.parametrize(("error", "kind"), [(PermissionError(13, "denied"), Hidden), (OSError(5, "I/O"), Broken)])
def test_a_forbidden_folder_is_a_lacking_right(monkeypatch, tmp_path, error, kind):
    def fail(*_, **__):
        raise error

    monkeypatch.setattr(storage.fs, "FileSelector", fail)
    assert type(or_unknown(storage.Folder(tmp_path.as_uri()).files)) is kind


@pytest.fixture
def run_doctor(monkeypatch, tmp_path):
    """Run the command on changes of healthy facts, one for each look. Returns the states that are not ok."""
    monkeypatch.setattr("surecount.model.config.load", lambda _: FACTS.pipeline)
    monkeypatch.setattr("surecount.cli.doctor.find_cluster", lambda *_: (SimpleNamespace(free_slots=int), {}))
    monkeypatch.setattr(doctor, "Admin", lambda _, **__: SimpleNamespace(metadata=dict))
    monkeypatch.setattr(doctor.lost_state, "with_witnesses", lambda facts, _: facts)
    (file := tmp_path / "shop.toml").touch()

    def run(*looks, expect):
        left = list(looks)
        monkeypatch.setattr(doctor, "gather", lambda *_, **__: replace(FACTS, **left.pop(0)))
        rows = json.loads(invoke("doctor", file, "--json", expect=expect))
        assert not left
        return {row["id"]: row["state"] for row in rows if row["state"] != "ok"}

    return run


def test_doctor_fails_for_a_check_that_stays_broken(run_doctor):
    assert run_doctor(*[{"spools": ERROR}] * 3, expect=1) == {"spools": "broken"}


@full_suite_only
def test_doctor_passes_after_a_hiccup_and_without_a_right(run_doctor):
    assert run_doctor({"spools": ERROR}, {"spools": ERROR}, {}, expect=0) == {}
    assert run_doctor({"spools": Hidden("alice lacks Describe")}, expect=1) == {"spools": "broken"}
    assert run_doctor({"spools": Unknown("it is too early")}, expect=0) == {"spools": "unknown"}


def test_doctor_fails_while_the_cluster_of_a_pathway_is_down(run_doctor):
    jobs = dict.fromkeys(one.short_name for one in RELAYED.jobs)
    down = {"pipeline": RELAYED, "remote": {"west": Away("no broker")}, "jobs": jobs}
    assert run_doctor(down, expect=1)["in_sync"] == "broken"


@pytest.fixture
def bad_ledger(monkeypatch, tmp_path):
    """A Flink with a running job, whose ledger has a file that cannot be read."""
    folder = tmp_path / LEDGER / "shop.aggregate"
    folder.mkdir(parents=True)
    (file := folder / f"000001-run-{'a' * 32}.json").write_text('{"version": "?"}')
    facts = FACTS.jobs["aggregate"]
    flink = SimpleNamespace(
        jobs=lambda: [FlinkJob(facts.id, facts.name, "RUNNING", 0)],
        settings=lambda: dict.fromkeys(doctor.facts.FOLDERS, tmp_path.as_uri()),
    )
    monkeypatch.setattr(health.metrics, "refresh", lambda _: None)
    monkeypatch.setattr(health, "job_facts", lambda *_: replace(facts, interval_ms=None))
    return flink, file


def test_status_has_a_problem_if_a_job_cannot_be_checked(bad_ledger):
    (found,) = health.of_jobs(bad_ledger[0])
    (problem,) = found.problems
    assert problem.startswith("shop.aggregate: watermark and rejects were not checked: ")


def test_status_has_no_problem_after_a_hiccup(bad_ledger, monkeypatch):
    flink, file = bad_ledger
    monkeypatch.setattr(hiccups, "clock", SimpleNamespace(sleep=lambda _: file.unlink()))
    assert [found.problems for found in health.of_jobs(flink)] == [()]


@pytest.mark.parametrize(
    ("error", "accept", "code"),
    [(SurecountError, ("--accept", "unchecked"), 1), (DeniedError, (), 1), (DeniedError, ("--accept", "unchecked"), 0)],
)
def test_status_fails_if_an_error_hides_the_views(monkeypatch, error, accept, code):
    def fail(_):
        raise error("no list of groups")

    healthy = StackStatus(".surecount", True, True, None, None, None, (), ())
    stack = SimpleNamespace(status=lambda: healthy, kafka_as_admin=None, has_kafka=True)
    monkeypatch.setattr(status, "Stack", lambda _: stack)
    monkeypatch.setattr(health, "of_views", fail)
    problems = json.loads(invoke("status", "--json", *accept, expect=code))["problems"]
    assert [problem.splitlines()[0] for problem in problems] == code * ["views were not checked: no list of groups"]
