"""Void events stay out after a rebuild, whatever has become of offsets and ids. Or its plan refuses."""

import json
from hashlib import sha256

import pytest

from surecount.cluster.kafka import clients
from surecount.fates.table.queries import Traced
from surecount.history.journal.entries import Fingerprint, Origin
from surecount.history.journal.reading import read_journal
from surecount.model import config
from surecount.operate.amend.fingerprints import digest_of, fingerprints
from surecount.operate.rebuild import voids
from tests.simulation.meter import BEHIND_INGEST
from tests.simulation.owner import INGEST, INLINE, NO_IDS, REBUILD, Owner
from tests.support.examples import cases_in_ci

BY_CUSTOMER = 'event_id = ["customer", "id"]'
BY_ORDER = 'event_id = "order"'
RELAYED = 'pathway = [{ name = "eu", topics = ["shop.in"], bootstrap_servers = "127.0.0.1:1" }]'
DECODER = """
import json
ID = "id"
def decode(value):
    event = json.loads(value)
    return event | {"id": event[ID]}
"""
DRY_RUN = ("rebuild", "--reason", "a test", "--dry-run")


def void_id(owner, event_id, *more):
    owner.command("void", "--id", event_id, "--reason", "a test", "--yes", "--wait", 0, *more)


def with_void_copies(simulate, ids=INLINE):
    """Only 1 and 2 count. The order of 2 is spelled like a void id."""
    owner = Owner(simulate, ids, has_past=False)
    owner.send(1, order="first")
    owner.send(100, id="17", order="taken")
    owner.send(200, id="17", order="dropped")
    void_id(owner, "17")
    owner.send(400, id="17", order="after the void")
    void_id(owner, "18", "--accept", "not_found")
    owner.send(800, id="18", order="announced")
    owner.send(2, order="17")
    return owner


def total(owner):
    """The sum of January, which the audit has to prove."""
    owner.skip_to("2025-02-03")
    owner.command("audit")
    return sum(row["sum"]["amount"] for row in owner.rows())


def write_voids_as_released(monkeypatch):
    """Without the rule of their ids, and without digests."""
    monkeypatch.setattr("surecount.operate.amend.void.fingerprints", lambda *_: ())
    monkeypatch.setattr("surecount.operate.amend.void.Voiding._ids_config", lambda *_: {})


def carried(owner):
    owner.set_generation(2)
    pipeline = config.load(owner.run.file)
    return voids.carried(pipeline, read_journal(pipeline))


def amounts_at(owner, origins):
    amounts = {one.offset(): json.loads(one.value())["amount"] for one in owner.world.kafka.records("shop.in")}
    return sorted(amounts[origin.offset] for origin in origins)


@cases_in_ci(1)
@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_all_records_of_a_void_id_stay_out_after_a_move_to_other_ids(simulate, ids):
    owner = with_void_copies(simulate, ids)
    owner.mirror()
    owner.edit('event_id = "id"', BY_ORDER)

    plan = owner.rebuild()["plan"]

    assert (plan["void_origins"], plan["doubts"]) == (4, [])
    owner.send(4, id="17", order="the old id means nothing now")
    owner.send(1_600, order="dropped")
    assert total(owner) == 7


def test_voids_outlive_generations_with_more_fields_with_none_and_with_the_first_again(simulate):
    owner = with_void_copies(simulate, INGEST)
    owner.edit(INGEST, f"{BY_CUSTOMER}\n{BEHIND_INGEST}")
    owner.rebuild()
    owner.send(1_600, id="18")
    owner.edit(f"{BY_CUSTOMER}\n{BEHIND_INGEST}", "# no ids")
    owner.rebuild(3)
    owner.mirror()
    owner.edit("# no ids", INGEST)
    assert owner.rebuild(4)["plan"]["void_origins"] == 5
    assert total(owner) == 3


def test_copies_and_voids_that_come_during_the_rebuild_stay_out(simulate):
    owner = with_void_copies(simulate)
    owner.edit('event_id = "id"', BY_ORDER)
    owner.set_generation(2)
    assert owner.run.attempt(*REBUILD, kill_after_ms=6_000).killed
    assert owner.cluster.settle() and "rebuild" not in owner.kinds()
    owner.edit(BY_ORDER, 'event_id = "id"')
    owner.set_generation(1)
    owner.send(1_600, id="17", order="meanwhile")
    owner.send(3_200, id="19", order="voided meanwhile")
    void_id(owner, "19")
    owner.send(4, order="19")
    owner.edit('event_id = "id"', BY_ORDER)
    owner.rebuild()
    assert total(owner) == 7


def test_an_id_that_is_voided_during_a_rebuild_drops_later_copies(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    owner.set_generation(2)
    assert owner.run.attempt(*REBUILD, kill_after_ms=6_000).killed
    assert owner.cluster.settle() and "rebuild" not in owner.kinds()
    owner.set_generation(1)
    void_id(owner, "17", "--accept", "not_found")
    owner.rebuild()
    owner.send(100, id="17")
    assert total(owner) == 1


def test_an_id_without_a_record_cannot_be_carried_to_another_rule(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(1)
    void_id(owner, "17", "--accept", "not_found")
    assert carried(owner).ids == (("17",),)
    owner.edit('event_id = "id"', BY_CUSTOMER)
    refusal = owner.refusal(*DRY_RUN)
    assert "17 of void-1" in refusal and "--accept not_found" in refusal
    owner.send(100, id="17")
    owner.command(*DRY_RUN)


def test_a_record_that_would_share_its_new_id_with_a_void_one_is_named(simulate):
    owner = Owner(simulate, has_past=False)
    owner.send(100, id="17", order="one")
    void_id(owner, "17")
    owner.send(100, id="sent again", order="one")
    owner.edit('event_id = "id"', BY_ORDER)
    assert carried(owner).not_found == ("shop.in:0:1",)


@cases_in_ci(1)
@pytest.mark.parametrize("loss", [None, "lose_state", "mirror"])
def test_voids_of_earlier_releases_need_the_ledger_or_a_rebuild_by_their_rule(simulate, monkeypatch, loss):
    write_voids_as_released(monkeypatch)
    owner = with_void_copies(simulate)
    generation = 2
    if loss:
        getattr(owner, loss)()
        owner.edit('event_id = "id"', BY_ORDER)
        assert carried(owner).not_found == ("17 of void-1", "18 of void-2")
        owner.edit(BY_ORDER, 'event_id = "id"')
        owner.rebuild()
        generation = 3
    owner.edit('event_id = "id"', BY_ORDER)
    owner.rebuild(generation)
    assert total(owner) == 3


def test_ids_that_only_markers_tell_are_carried_to_another_rule(simulate):
    owner = with_void_copies(simulate)
    owner.world.kafka.delete_topic("shop.journal")
    owner.edit('event_id = "id"', BY_ORDER)
    assert owner.rebuild(2, "--accept", "records_gone")["plan"]["void_origins"] == 4
    owner.skip_to("2025-02-03")
    assert [row["sum"]["amount"] for row in owner.rows()] == [3]


def test_a_digest_of_release_0_4_0_still_finds_its_record(simulate, monkeypatch):
    def as_released(key, value, headers):
        return sha256(repr((key, value, headers or [])).encode()).hexdigest()[:32]

    with monkeypatch.context() as patch:
        patch.setattr("surecount.operate.amend.fingerprints.digest_of", as_released)
        owner = Owner(simulate, NO_IDS, has_past=False)
        owner.send(1)
        owner.void(owner.send(100))
    assert [entry["version"] for entry in owner.ask("journal")] == [2]
    owner.mirror()
    assert amounts_at(owner, carried(owner).origins) == [100]


def test_a_moved_record_is_found_behind_a_relay(simulate):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.send(1)
    owner.send(2)
    owner.void(owner.send(100))
    owner.mirror()
    owner.edit('topics = ["shop.in"]', RELAYED)
    [origin] = carried(owner).origins
    assert (origin.pathway, amounts_at(owner, [origin])) == ("eu", [100])


@pytest.mark.parametrize("is_released", [False, True], ids=["with a digest", "without"])
def test_an_offset_that_was_written_again_is_not_void(simulate, monkeypatch, is_released):
    if is_released:
        write_voids_as_released(monkeypatch)
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.send(1)
    owner.void(owner.send(100))
    owner.lose_state()
    owner.world.kafka.topics["shop.in"].logs[0].truncate(1)
    owner.world.advance(2 * 3_600_000)
    owner.send(2)
    kept_out = carried(owner)
    assert (kept_out.origins, kept_out.not_found) == ((), ("shop.in:0:1 of void-1",))


def test_the_fingerprint_of_a_relayed_record_is_read_from_its_copy(simulate):
    owner = Owner(simulate, NO_IDS, has_past=False)
    owner.edit('topics = ["shop.in"]', RELAYED)
    owner.world.kafka.create_topic("shop.pathway.eu", 1, {})
    of_relay = [("producer.surecount.own", b"1"), ("surecount.relayed", b"0 7 0 shop.in")]
    producer = clients.producer(clients.properties(owner.kafka))
    producer.produce("shop.pathway.eu", b"{}", headers=of_relay)
    assert producer.flush() == 0
    origin = Origin("eu", "shop.in", 0, 7)
    record = Traced(origin, ("shop.pathway.eu", 0, 0), 5, None, b"{}", [])

    prints = fingerprints(config.load(owner.run.file), [record])

    assert prints == (Fingerprint(origin, digest_of(None, b"{}", [("surecount.own", b"1")]), 5),)


def test_ids_that_a_changed_function_reads_otherwise_are_carried_by_their_digests(simulate, tmp_path, monkeypatch):
    (tmp_path / "void_ids_decoder.py").write_text(DECODER)
    monkeypatch.syspath_prepend(tmp_path)
    owner = Owner(simulate, f'{INLINE}\ndecode = "void_ids_decoder:decode"', has_past=False)
    for amount in (100, 200):
        owner.send(amount, id="17", order=f"of {amount}")
    void_id(owner, "17")
    assert carried(owner).ids == (("17",),)

    monkeypatch.setattr("void_ids_decoder.ID", "order")

    kept_out = carried(owner)
    assert (kept_out.ids, kept_out.not_found) == ((), ("17 of void-1",))
    assert amounts_at(owner, kept_out.origins) == [100, 200]
