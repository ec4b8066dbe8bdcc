"""A recount moves records between accounts. What takes usage off a bill, or may bill it twice, needs consent."""

import json
import re
import shlex
from dataclasses import replace

import pytest

from surecount.cluster.kafka.alignment import Run
from surecount.fates.table import paging
from surecount.history.journal.entries import MoveCounts
from surecount.history.log import KafkaLog
from surecount.operate.amend import recount
from surecount.operate.amend.moves import consent, new_rejects
from surecount.operate.amend.moves.summary import Moves
from tests.simulation.meter import JANUARY
from tests.simulation.owner import INGEST, INLINE, MODES, NO_IDS, Owner
from tests.simulation.pipelines import forget_modules
from tests.support.examples import cases_in_ci

RENAMED = '["amount"]', '[{ field = "qty", name = "amount" }]'
WITH_ALIAS = 'name = "amount" }', 'name = "amount", aliases = ["amount"] }'
OF_USAGE = '["live"] }', '["live"] }, { field = "type", equals = "usage" }'
LENIENT = "[source]", "[source]\nlenient = true"
WITH_EU = '["live"]', '["live", "eu"]'
RECOUNT = ("recount", *JANUARY, "--reason", "a test", "--yes")


def team(simulate, ids=INLINE, **options):
    owner = Owner(simulate, ids, has_past=False, **options)
    owner.skip_to("2025-01-10")
    return owner


def deploy(owner, *arguments):
    return owner.ask("deploy", "--yes", *arguments)


def refused_deploy(owner, *arguments):
    """The message of a deploy that changes nothing."""
    before = owner.kinds(), [job.id for job in owner.cluster.running]
    said = owner.refusal("deploy", "--yes", *arguments)
    assert (owner.kinds(), [job.id for job in owner.cluster.running]) == before
    return said


def january(owner, **of_february):
    """The proven amount of January, with balanced books."""
    owner.world.advance(25 * 86_400_000)
    owner.send(0, customer="clock", **of_february)
    closed = owner.close()
    assert closed["accepted"] == []
    assert owner.ask("audit", "--fresh")["balanced"]
    return closed["totals"]["monthly"]["sum"]["amount"]


def renamed(simulate, ids=INLINE):
    """Two events have `amount`, and a later one has `qty`. The file follows, without an alias."""
    owner = team(simulate, ids)
    owner.send(1)
    owner.send(20)
    owner.send(None, qty=300)
    owner.edit(*RENAMED)
    return owner


def open_rejects(owner):
    return owner.ask("rejects count")["open"]


@cases_in_ci(2)
@MODES
def test_a_rename_without_an_alias_is_refused_and_the_alias_leads_to_the_true_bill(simulate, ids):
    owner = renamed(simulate, ids)
    said = refused_deploy(owner)
    for text in (
        "counted → rejected: 3 records of 2025-01-10T",
        "missing_field",
        "`aliases`",
        "--from now",
        "takes_out",
    ):
        assert text in said, said
    owner.edit(*WITH_ALIAS)
    deploy(owner)
    assert january(owner) == 321


def test_optional_does_not_hide_a_rename(simulate):
    owner = renamed(simulate)
    owner.edit('name = "amount" }', 'name = "amount", default = 0 }')
    assert deploy(owner, "--dry-run", "--accept", "fails_trial")["moves"][0]["move"] == "changed"
    owner.edit("default = 0", "optional = true")
    assert "counted without a value: 3 records" in refused_deploy(owner)


@MODES
def test_what_is_taken_out_stays_an_open_reject_until_the_rules_accept_it_again(simulate, ids):
    owner = renamed(simulate, ids)
    deploy(owner, "--accept", "takes_out")
    assert open_rejects(owner) == 3
    assert owner.ask("audit")["balanced"]
    assert "only `surecount recount`" in owner.command("rejects replay")
    assert "rejected" in owner.command("explain", "monthly", "--key", "customer=ada", *JANUARY)
    owner.world.advance(25 * 86_400_000)
    owner.send(None, customer="clock", qty=0)
    assert "3 rejects of the period are open" in owner.refusal("close", *JANUARY, "--name", "jan")
    owner.edit(*WITH_ALIAS)
    deploy(owner)
    assert open_rejects(owner) == 0
    assert january(owner) == 321


def test_what_is_taken_out_can_be_dismissed_and_then_needs_consent_to_come_back(simulate):
    owner = renamed(simulate)
    deploy(owner, "--accept", "takes_out")
    owner.command("rejects dismiss", "--note", "test events", "--yes")
    owner.edit(*WITH_ALIAS)
    assert "dismissed → counted: 3 records" in refused_deploy(owner)
    deploy(owner, "--accept", "revives")
    assert january(owner) == 321


def test_another_amount_in_one_aggregate_does_not_hide_that_a_record_leaves_the_other(simulate):
    owner = team(simulate)
    owner.send(1, qty=2, type="trial")
    owner.edit('["amount"]\nwindow = "1 d"', '[{ field = "qty", name = "amount" }]\nwindow = "1 d"')
    owner.edit('name = "monthly"', 'name = "monthly"\nwhere = [{ field = "type", not_one_of = ["trial"] }]')
    assert "counted → filtered: 1 record " in refused_deploy(owner)


def test_an_event_with_copies_is_taken_out_once_also_after_a_recount(simulate):
    owner = team(simulate)
    for _ in range(3):
        owner.send(1, id="thrice", env="eu")
    owner.edit('["live"]', '["live", "eu"]')
    deploy(owner)
    owner.edit('["live", "eu"]', '["live"]')
    assert "counted → filtered: 1 record " in refused_deploy(owner)


def page_singly(monkeypatch):
    scan = KafkaLog.scan

    def singly(*arguments):
        return ([Run(at, [one])] for runs in scan(*arguments) for at, messages in runs for one in messages)

    monkeypatch.setattr(KafkaLog, "scan", singly)
    monkeypatch.setattr(paging, "PAGE_ROWS", 1)


@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_copies_on_different_pages_leave_the_bill_and_return_to_it_once(simulate, monkeypatch, ids):
    page_singly(monkeypatch)
    owner = team(simulate, ids)
    for _ in range(3):
        owner.send(1, id="thrice", env="eu")
    owner.edit(*WITH_EU)
    deploy(owner)
    owner.send(None, qty=300)
    owner.edit(*RENAMED)
    assert "counted → rejected" in refused_deploy(owner)
    deploy(owner, "--accept", "takes_out")
    assert owner.ask("audit")["balanced"]
    owner.edit(*WITH_ALIAS)
    deploy(owner)
    assert open_rejects(owner) == 0
    assert january(owner) == 301


@MODES
def test_moves_are_the_same_if_each_record_is_on_a_page_of_its_own(simulate, monkeypatch, ids):
    owner = renamed(simulate, ids)
    at_once = refused_deploy(owner)
    page_singly(monkeypatch)
    assert re.findall("counted → .*", refused_deploy(owner)) == re.findall("counted → .*", at_once) != []
    deploy(owner, "--accept", "takes_out")
    owner.command("rejects dismiss", "--note", "test events", "--yes")
    owner.edit(*WITH_ALIAS)
    assert "dismissed → counted: 3 records" in refused_deploy(owner)
    deploy(owner, "--accept", "revives")
    assert january(owner) == 321


def test_a_later_start_keeps_the_old_records_with_their_rules(simulate):
    owner = renamed(simulate)
    deploy(owner, "--from", "now", "--accept", "fails_trial")
    assert january(owner, qty=0) == 321


def test_a_filter_takes_records_out_once_and_lists_no_reject(simulate):
    owner = team(simulate)
    owner.send(1, type="usage")
    owner.send(20)
    owner.edit(*OF_USAGE)
    assert "counted → filtered: 2 records" in refused_deploy(owner)
    deploy(owner, "--accept", "takes_out")
    owner.edit(*WITH_EU)
    deploy(owner)
    assert (open_rejects(owner), january(owner, type="usage")) == (0, 1)


def test_a_filter_settles_the_rejects_that_it_leaves_out(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1, type="usage")
    owner.send(None, type="heartbeat")
    owner.edit(*OF_USAGE)
    deploy(owner)
    assert owner.ask("rejects list", "--all")["state"] == "filtered"
    owner.world.advance(10 * 86_400_000)
    assert january(owner, type="usage") == 1


def test_usage_that_a_wider_filter_lets_in_and_rejects_is_an_open_reject(simulate):
    owner = team(simulate)
    owner.send("20", env="eu")
    owner.edit(*WITH_EU)
    assert [move["move"] for move in deploy(owner)["moves"]] == ["exposed"]
    assert open_rejects(owner) == 1
    owner.edit(*LENIENT)
    deploy(owner)
    assert january(owner) == 20


def test_a_new_aggregate_does_not_lose_the_records_that_lack_its_field(simulate):
    owner = team(simulate)
    owner.send(1)
    slow = '\n[[aggregate]]\nname = "slow"\nkey = ["customer"]\nmax = ["seconds"]\nwindow = "1 month"\n'
    owner.run.file.write_text(owner.run.file.read_text() + slow)
    assert "`optional = true`" in refused_deploy(owner)


def test_a_void_event_needs_no_consent(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1, type="usage")
    owner.void(owner.send(9_000))
    owner.edit(*OF_USAGE)
    assert deploy(owner)["moves"] == []


def sent_again(simulate, ids, event_id):
    """An amount in quotes is rejected, sent again as a number, and dismissed. Then the rules accept the first, too."""
    owner = team(simulate, ids)
    owner.send("900", id="first")
    owner.command("rejects dismiss", "--note", "it is sent again", "--yes")
    owner.send(900, id=event_id)
    owner.edit(*LENIENT)
    return owner


@cases_in_ci(2)
@MODES
def test_a_dismissed_reject_counts_only_with_consent_and_a_void_keeps_it_out(simulate, ids):
    owner = sent_again(simulate, ids, "second")
    owner.edit(*WITH_EU)
    said = refused_deploy(owner)
    assert "--accept revives" in said
    void = shlex.split(said.partition("`surecount void PIPELINE")[2].partition("`")[0])
    owner.command("void", *void, "--yes", "--wait", 0)
    deploy(owner)
    assert january(owner) == 900


@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_a_dismissed_reject_whose_id_counts_needs_no_consent(simulate, ids):
    owner = sent_again(simulate, ids, "first")
    owner.edit(*WITH_EU)
    deploy(owner)
    assert january(owner) == 900


def test_a_recount_asks_also_when_kafka_has_deleted_the_dismissed_reject(simulate):
    owner = sent_again(simulate, NO_IDS, "second")
    deploy(owner)
    owner.keep(3, "rejects")
    owner.skip_to("2025-01-20")
    owner.world.kafka.apply_retention()
    assert not owner.world.kafka.records("shop.rejects")
    assert "--accept revives" in owner.refusal(*RECOUNT)
    assert "needs --accept revives" in owner.run.attempt(*RECOUNT, "--dry-run").err


def test_a_table_outside_the_code_takes_no_record_out_in_silence(simulate, tmp_path):
    (tmp_path / "accounts.txt").write_text("ada clock")
    (tmp_path / "known.py").write_text(
        f"import json\n\ndef read(value):\n    event = json.loads(value)\n"
        f"    known = open({str(tmp_path / 'accounts.txt')!r}).read().split()\n"
        f"    return event | {{'customer': event['customer'] if event['customer'] in known else None}}\n"
    )
    owner = team(simulate, f'{INLINE}\ndecode = "known:read"')
    owner.send(5)
    owner.skip_to("2025-02-03")
    (tmp_path / "accounts.txt").write_text("clock")
    forget_modules(tmp_path)
    assert "counted → rejected: 1 record" in owner.refusal(*RECOUNT)


def test_a_rebuild_follows_the_same_rules(simulate):
    owner = sent_again(simulate, INLINE, "second")
    owner.send(5, type="test")
    owner.edit('["live"] }', '["live"] }, { field = "type", not_one_of = ["test"] }')
    owner.edit('name = "daily"\nkey = ["customer"]', 'name = "daily"\nkey = ["customer", "env"]')
    said = refused_deploy(owner)
    assert "--accept takes_out" in said and "--accept revives" in said
    owner.set_generation(2)
    assert "--accept takes_out" in owner.refusal("rebuild", "--reason", "a test", "--yes")
    deploy(owner, "--accept", "takes_out", "--accept", "revives")
    assert january(owner) == 1_800


def as_release_0_6_0(patch):
    """Its recounts looked for no moves, and stated none."""
    patch.setattr(recount._Attempt, "_moves", lambda *_: Moves())
    patch.setattr(Moves, "counts", lambda *_: None)


def test_the_audit_names_a_period_that_an_earlier_release_has_lowered(simulate, monkeypatch):
    owner = renamed(simulate)
    with monkeypatch.context() as patch:
        as_release_0_6_0(patch)
        patch.setattr("surecount.audit.proofs.adjustments.consent.Consent.check", lambda *_: None)
        deploy(owner, "--accept", "fails_trial")
        assert january(owner, qty=0) == 300
    said = " ".join(owner.command("audit", "--fresh").split())
    assert "3 records that had counted, without consent, and so may have lowered the period jan" in said
    assert "--accept takes_out" in owner.refusal(*RECOUNT)
    owner.edit(*WITH_ALIAS)
    deploy(owner, "--from", "2025-01-01")
    assert "without consent" not in owner.command("audit")
    owner.command("view", "--once")
    [row] = owner.ask("query", "monthly", "--period", "jan", "--adjustments", "--key", "customer=ada")["rows"]
    assert row["sum"]["amount"] == 21


def lose_the_rejects(owner, patch):
    owner.send(1)
    owner.edit(*RENAMED)
    patch.setattr(new_rejects.NewRejects, "__iter__", lambda _: iter(()))


def reject_without_consent(owner, patch):
    owner.send(1)
    owner.edit(*RENAMED)
    patch.setattr(consent, "doubts", lambda *_: iter(()))


def filter_without_consent(owner, patch):
    owner.send(1)
    owner.edit(*OF_USAGE)
    patch.setattr(Moves, "counts", lambda *_: MoveCounts())


def revive_without_consent(owner, patch):
    owner.send("900")
    owner.command("rejects dismiss", "--note", "it is sent again", "--yes")
    owner.edit(*LENIENT)
    owner.edit(*WITH_EU)
    patch.setattr(consent, "doubts", lambda *_: iter(()))


def keep_a_settled_reject_open(owner, patch):
    """The recount counts the first record, and writes its reject in place of the second's."""
    owner.send(None, qty=7)
    owner.send(1)
    owner.edit(*RENAMED)
    add = new_rejects.NewRejects.add

    def add_first(rejects, record, *rest):
        headers = [(name, b"1" if name == "surecount.offset" else value) for name, value in record.headers]
        add(rejects, replace(record, headers=tuple(headers)), *rest)

    patch.setattr(new_rejects.NewRejects, "add", add_first)


def leave_a_new_amount_out(owner, patch):
    owner.send(1, qty=7)
    owner.edit(*RENAMED)
    add = recount.Adjustments.add
    patch.setattr(
        recount.Adjustments, "add", lambda self, cell, *rest, **how: b"ada" in cell.key or add(self, cell, *rest, **how)
    )


@pytest.mark.parametrize(
    ("plant", "finding"),
    [
        (lose_the_rejects, "that had counted, and no reject lists them"),
        (reject_without_consent, "it takes out 2 records, and has consent for 0"),
        (filter_without_consent, "it takes out 2 records, and has consent for 0"),
        (revive_without_consent, "it counts 1 dismissed reject, and has consent for 0"),
        (keep_a_settled_reject_open, "rejects of 1 record that it counts or filters"),
        (leave_a_new_amount_out, "sum of amount: expected 7, found 1"),
    ],
)
def test_the_audit_finds_a_fault_in_each_kind_of_move(simulate, monkeypatch, plant, finding):
    owner = team(simulate)
    plant(owner, monkeypatch)
    deploy(owner, "--accept", "takes_out")
    assert finding in json.dumps(owner.ask("audit", expect=1)["differences"])
