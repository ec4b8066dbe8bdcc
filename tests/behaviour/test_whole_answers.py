"""An answer that looks whole is whole, and a check that could not look does not exit with 0."""

import json
import re

import pytest

from surecount import Client, SurecountError
from surecount._util.sorting import Sorted
from surecount.answers.view import period_adjustments, row_files
from surecount.cluster.kafka.admin import Admin
from surecount.errors import DeniedError
from surecount.history.journal import reading
from tests.simulation import commands
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import JANUARY
from tests.simulation.owner import INLINE, Owner

MANY = 120
LATER = ("query", "monthly", "--period", "jan", "--adjustments")
NOWHERE = ("--flink", "http://127.0.0.1:1")


def client_of(owner, **more):
    return Client(owner.run.file, directory=owner.run.stack.directory, **more)


def send_many(owner):
    """Each of many customers has used 1 on January 20."""
    for number in range(MANY):
        event = {"ts": ms_of("2025-01-20T00:00:00Z"), "customer": f"c{number}", "env": "live", "amount": 1}
        owner.run.produce("shop.in", json.dumps(event | {"id": f"m{number}"}))
    assert owner.cluster.settle()


@pytest.fixture
def owner(simulate):
    """January has one event of ada, and has ended."""
    owner = Owner(simulate, INLINE, has_past=False)
    owner.send(1)
    owner.skip_to("2025-01-21")
    return owner


def test_json_has_all_rows_unless_a_limit_is_asked_for(owner):
    send_many(owner)
    owner.skip_to("2025-02-03")
    owner.close()
    owner.command("view", "--once")
    for question in (JANUARY, ("--period", "jan")):
        whole = owner.ask("query", "monthly", *question)
        assert (len(whole["rows"]), whole["next"]) == (MANY + 2, None)
        cut = owner.ask("query", "monthly", *question, "--limit", 100)
        assert len(cut["rows"]) == 100 and cut["next"]


def test_a_cut_list_of_adjustments_is_never_complete(owner):
    owner.skip_to("2025-02-03")
    owner.close()
    send_many(owner)

    whole = owner.ask(*LATER)
    assert (len(whole["rows"]), whole["complete"], whole["doubts"]) == (MANY, True, [])
    assert owner.command(*LATER).count(" late ") == MANY
    assert client_of(owner).query("monthly", period="jan", adjustments=True).is_complete

    first = owner.ask(*LATER, "--limit", 100, expect=1)
    rest = owner.ask(*LATER, "--after", first["next"], expect=1)
    assert first["rows"] + rest["rows"] == whole["rows"]
    for page in (first, rest, client_of(owner).query("monthly", period="jan", adjustments=True, limit=5).to_dict()):
        assert (page["complete"], page["doubts"], page["totals"]) == (False, ["cut"], whole["totals"])
        assert "the list is cut" in page["notes"][0]


def test_adjustments_are_the_same_from_temporary_files(owner, monkeypatch):
    owner.skip_to("2025-02-03")
    owner.close()
    send_many(owner)
    forms = [("--json",), ("--csv",), (), ("--json", "--limit", MANY)]
    from_memory = [owner.command(*LATER, *form) for form in forms]
    assert owner.ask(*LATER) == client_of(owner).query("monthly", period="jan", adjustments=True).to_dict()

    spilled_rows = []
    spill = Sorted._spill
    monkeypatch.setattr(Sorted, "_spill", lambda rows: (spilled_rows.append(len(rows._rows)), spill(rows)))
    monkeypatch.setattr(period_adjustments, "_MEMORY_BYTES", 5_000)
    monkeypatch.setattr(row_files, "_ROWS_AT_ONCE", 7)
    assert [owner.command(*LATER, *form) for form in forms] == from_memory
    assert 0 < max(spilled_rows) < MANY // 10


def test_json_and_python_have_all_rejects(owner):
    for _ in range(25):
        owner.run.produce("shop.in", "no JSON")
    assert owner.cluster.settle()

    assert len(owner.run.attempt("rejects list", "--json").out.splitlines()) == len(client_of(owner).rejects()) == 25
    assert len(owner.run.attempt("rejects list", "--json", "--limit", 3).out.splitlines()) == 3
    assert owner.command("rejects list").count("no JSON") == 20


def test_json_and_python_have_all_differences(owner):
    send_many(owner)
    owner.skip_to("2025-02-03")
    results = owner.world.kafka.records("shop.results")
    for record in results:
        if b'"monthly"' in record.value() and b'"customer":"c' in record.value().replace(b"clock", b""):
            owner.run.produce("shop.corrections", record.value()[:-1] + b',"late_by_ms":1}', key=record.key())

    for report in (owner.ask("audit", expect=1), client_of(owner).audit().to_dict()):
        assert len(report["differences"]) == report["difference_count"] >= MANY
    assert owner.refusal("audit").count('"customer":"c') < 50
    explained = owner.ask("explain", "monthly", *JANUARY, expect=1)
    assert len({json.dumps(one["key"]) for one in explained["differences"]}) == MANY
    recount = owner.ask("recount", *JANUARY, "--reason", "doubled", "--dry-run")
    assert len(recount["differences"]) == recount["adjustments"] == MANY


def test_a_cluster_whose_ledger_cannot_be_read_leaves_audit_and_explain_unchecked(owner):
    explain = ("explain", "monthly", *JANUARY)
    for command in (("audit",), explain):
        owner.command(*command)
        assert "run ledger" in owner.ask(*command, *NOWHERE, expect=2)["unchecked"][0]

    client = client_of(owner, flink=NOWHERE[1])
    with pytest.raises(SurecountError, match="not everything could be checked"):
        client.audit()
    with pytest.raises(SurecountError, match="not everything could be checked"):
        client.explain("monthly", since="2025-01-01", until="2025-02-01")


@pytest.mark.parametrize("is_refused", [True, False], ids=["no right", "hidden"])
def test_the_doctor_fails_without_the_brokers_settings_unless_that_is_accepted(owner, monkeypatch, is_refused):
    def broker_configs(_admin, brokers):
        if is_refused:
            raise DeniedError("this user lacks DescribeConfigs on the cluster")
        return {broker: {} for broker in brokers}

    owner.command("doctor")
    monkeypatch.setattr(Admin, "broker_configs", broker_configs)

    first, *others = dict.fromkeys(re.findall(r"--accept (unchecked:\w+)", owner.refusal("doctor")))
    refusal = owner.refusal("doctor", "--accept", first)
    assert first not in refusal and all(code in refusal for code in others)
    owner.command("doctor", *(f"--accept={code}" for code in (first, *others)))
    assert "no such check" in owner.command("doctor", "--accept", "unchecked:nothing", expect=2)
    assert "unknown" in owner.command("doctor", "--accept", "unchecked")
    client = client_of(owner)
    assert "broken" in {row["state"] for row in client.doctor()}
    assert "broken" not in {row["state"] for row in client.doctor(accept=["unchecked"])}


def test_status_and_backup_fail_without_the_right_to_read_the_journal(owner, monkeypatch):
    def entries(*_):
        raise DeniedError("this user lacks Read on topic shop.journal")

    owner.void(owner.send(9_000))
    assert owner.status().code == 0
    monkeypatch.setattr(reading, "_journal", entries)

    status = owner.status()
    assert status.code == 1 and "may not read shop.journal" in " ".join(status.err.split())
    assert "--accept unchecked:journal" in " ".join(status.err.split())
    for check, code in (("journal", 0), ("view", 1), ("nothing", 2)):
        assert commands.run(owner.world, owner.cluster, "status", "--accept", f"unchecked:{check}").code == code
    assert "would lack" in " ".join(owner.command("backup", "backup", expect=2).split())
