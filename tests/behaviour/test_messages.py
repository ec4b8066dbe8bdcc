"""What the commands print for people: times in the aggregate's zone, and amounts with separators."""

import json
import re

import pytest

from tests.simulation.meter import FORGETS, JANUARY, Meter
from tests.simulation.owner import REBUILD, Owner

IN_BERLIN = 'zone = "Europe/Berlin"\nrunning = "10 s"\n[topics]\nretention = "400 d"\n'
AWKWARD = re.compile(r"\+ -\d|(?<![\d,.])1 (rows|records|events|duplicates|windows|offsets|ids)\b|out 0 void")
IN_UTC = re.compile(r"\d\d:\d\d(\.\d+)?Z")
NEW_YEAR, FEBRUARY_FIRST = "2025-01-01T00:00:00+01:00", "2025-02-01T00:00:00+01:00"


def berlin(simulate):
    return Meter(
        lambda toml: simulate(toml.replace('window = "1 d"', 'window = "1 d"\nzone = "Europe/Berlin"')),
        IN_BERLIN,
        source=FORGETS,
    )


def test_a_month_is_told_in_its_zone_and_with_separators(simulate):
    meter = berlin(simulate)
    large = meter.send(1_234_567)
    meter.send(5, amount_is="not counted", customer=["no key"])
    meter.live_until("2025-02-03")
    meter.send(20_000, at="2025-01-10")
    meter.send(7_000)
    said = {
        "recount": meter.command("recount", *JANUARY, "--reason", "old events", "--yes"),
        "close": meter.command("close", *JANUARY, "--name", "jan", "--accept", "open_rejects"),
        "void": meter.command("void", "--id", large, "--reason", "a test", "--yes"),
        "journal": meter.command("journal"),
        "audit": meter.command("audit"),
        "snapshots": meter.command("snapshots"),
        "rejects": meter.run.attempt("rejects", "list").out,
    }
    meter.command("view", "--once")
    said["quota"] = meter.command("query", "monthly", "--open", "--from", "2025-02-01", "--at-least", "amount=5000")

    assert re.search(r"2025-01-01T00:00:00\+01:00 .* 1,234,567 → 1,254,567", said["recount"])
    assert "amount +20,000" in said["recount"]
    assert re.search(r"2025-01-01T00:00:00\+01:00 .* amount -1,234,567", said["void"])
    assert "sum of amount 1,254,567" in said["journal"]
    [quota] = [line for line in said["quota"].splitlines() if " ada " in line]
    assert quota.startswith("2025-02-01T00:00:00+01:00") and quota.endswith("7,000")
    for command, text in said.items():
        shown = re.sub(r"(?m)^note  .*", "", text)  # the notes of a statement are stored, and stay as they are
        assert not re.search(r"\d\d:\d\d(\.\d+)?Z", shown), text
        assert not AWKWARD.search(text), command

    plan = meter.ask("void", "--id", "e2", "--reason", "a test", "--dry-run")
    assert "+01:00" not in str(plan) and "23:00:00Z" in str(plan)


def forge_a_correction(meter: Meter) -> None:
    [result] = [one for one in meter.run.read("shop.results") if b'"monthly"' in one.value() and b"ada" in one.value()]
    forged = json.loads(result.value()) | {"count": 1, "sum": {"amount": 5}, "late_by_ms": 1}
    meter.run.produce("shop.corrections", json.dumps(forged, separators=(",", ":")), key=result.key())


def test_a_difference_is_refused_in_its_zone_and_json_stays_in_utc(simulate):
    meter = berlin(simulate)
    meter.send(3)
    meter.live_until("2025-02-03")
    meter.close()
    forge_a_correction(meter)
    of_close = meter.refusal("close", *JANUARY, "--name", "again", "--accept", "overlap")
    assert f'monthly {{"customer":"ada"}} {NEW_YEAR}' in of_close
    assert f"recount PIPELINE --from {NEW_YEAR} --to {FEBRUARY_FIRST}" in of_close

    meter.run.file.write_text("generation = 2\n" + meter.run.file.read_text())
    of_rebuild = meter.refusal(*REBUILD)
    assert f"monthly from {NEW_YEAR} to {FEBRUARY_FIRST} " in of_rebuild
    assert not IN_UTC.search(of_close + of_rebuild)
    [doubt] = meter.ask(*REBUILD, expect=1)["doubts"]
    assert "monthly from 2024-12-31T23:00:00Z to 2025-01-31T23:00:00Z " in doubt["problem"]


@pytest.mark.parametrize("topic", ["shop.in", "shop.results"])
def test_a_recount_of_deleted_records_is_refused_in_their_zone(simulate, topic):
    meter = berlin(simulate)
    meter.send(3)
    meter.live_until("2025-02-03")
    meter.run.delete_before(topic, meter.run.world.kafka.log(topic, 0).end)
    refusal = meter.refusal("recount", *JANUARY, "--aggregate", "monthly", "--reason", "a test", "--yes")
    assert f"monthly from {NEW_YEAR} to {FEBRUARY_FIRST} may be incomplete" in refusal
    assert not IN_UTC.search(refusal), refusal


def test_a_rebuild_without_all_records_is_refused_in_their_zone(simulate):
    meter = berlin(simulate)
    meter.send(3)
    meter.live_until("2025-01-05")
    meter.run.delete_before("shop.in", 1)
    meter.run.file.write_text("generation = 2\n" + meter.run.file.read_text())
    refusal = meter.refusal(*REBUILD)
    assert re.search(r"start until \S+\+01:00 cannot be rebuilt", refusal) and not IN_UTC.search(refusal), refusal


def test_a_void_of_more_than_was_counted_is_refused_in_its_zone(simulate):
    meter = berlin(simulate)
    event = meter.send(3)
    meter.live_until("2025-02-03")
    results = meter.run.world.kafka.log("shop.results", 0)
    results.entries[:] = [one for one in results.entries if not (one.message and b'"monthly"' in one.message.value())]
    refusal = meter.refusal("void", "--id", event, "--reason", "a test", "--yes")
    assert f'monthly {{"customer":"ada"}} {NEW_YEAR} has a count of 0' in refusal


def test_a_void_that_lowers_the_corrections_is_subtracted_in_the_books(simulate):
    meter = Meter(simulate, '[topics]\nretention = "400 d"\n')
    first = meter.send(3)
    meter.live_until("2025-01-05")
    meter.command("void", "--id", first, "--reason", "a test", "--yes")
    assert " in results - 1 in corrections" in meter.command("audit")


def test_rescale_says_that_it_restarts_and_a_rebuild_names_no_absent_voids(simulate):
    meter = Meter(simulate)
    meter.send(3)
    assert "shop.aggregate will restart from a savepoint" in meter.command("rescale", "--parallelism", 2)
    assert "will restart" not in meter.command("rescale", "--parallelism", 2)
    meter.run.file.write_text("generation = 2\n" + meter.run.file.read_text())
    plan = meter.command("rebuild", "--reason", "a rehearsal", "--dry-run")
    assert "replaces generation 1" in plan and "keeps out" not in plan


def test_the_plan_of_a_rebuild_shows_changed_settings_as_the_file_has_them(simulate):
    owner = Owner(simulate, has_past=False)
    owner.edit('one_of = ["live"]', 'prefix = "li"')
    owner.set_generation(2)
    plan = owner.command("rebuild", "--reason", "a test", "--dry-run")
    [line] = [line.strip() for line in plan.splitlines() if "source." in line]
    assert line == 'source.where: [{ field = "env", one_of = ["live"] }] → [{ field = "env", prefix = "li" }]'
