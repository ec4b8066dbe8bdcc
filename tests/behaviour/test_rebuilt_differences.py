"""A rebuild explains each difference from the old generation. Missing records stop it, and so does an unknown cause."""

import json

import pytest

from tests.simulation.flink.sources import Source
from tests.simulation.meter import FORGETS, JANUARY
from tests.simulation.owner import INLINE, REBUILD, Owner
from tests.support.examples import cases_in_ci

MONTHLY = '"monthly"\nkey = ["customer"]'


def with_running_totals(simulate):
    return lambda toml: simulate(toml.replace('window = "1 month"', 'window = "1 month"\nrunning = "10 s"'))


def monthly(done, windows):
    [difference] = [one for one in done["differences"] if (one["aggregate"], one["windows"]) == ("monthly", windows)]
    return difference


def sums(difference):
    return [difference[side]["sum"]["amount"] for side in ("before", "after")]


def refused(owner, generation=2):
    owner.set_generation(generation)
    done = owner.ask(*REBUILD, expect=1)
    assert done["id"] is None
    return done, {doubt["code"] for doubt in done["doubts"]}


def is_first(record):
    return record.topic() == "shop.in" and record.offset() == 0


@pytest.mark.parametrize("has_totals", [True, False], ids=["running totals", "audit"])
def test_a_new_key_shows_how_the_open_month_falls(simulate, has_totals):
    owner = Owner(with_running_totals(simulate) if has_totals else simulate, has_past=False)
    owner.send(2_000)
    owner.send(500, model="large")
    owner.void(owner.send(9_000, model="large"))
    owner.world.advance(30_000)
    assert owner.cluster.settle()
    owner.edit(MONTHLY, '"monthly"\nkey = ["customer", "model"]')
    done = owner.rebuild(2, "--accept", "takes_out")
    still_open = monthly(done, "open")
    assert (sums(still_open), still_open["causes"], still_open["rules"]) == ([2_500, 500], {"rules": 1}, ["key"])
    assert done["rejects"] == {"before": {}, "after": {"missing_field": 1}}


def test_records_that_the_old_generation_has_not_counted_yet_are_no_doubt(simulate):
    owner = Owner(simulate, f"{INLINE}\n{FORGETS}")
    owner.send(700, at="2025-01-10")  # too old
    owner.command("stop")
    owner.send(50, at="2025-01-31")
    done = owner.rebuild()
    assert (sums(closed := monthly(done, "closed")), closed["causes"], done["doubts"]) == ([3, 753], {"later": 1}, [])


def test_a_difference_without_a_cause_stops_the_switch(simulate):
    owner = Owner(simulate)
    [result] = [one for one in owner.world.kafka.records("shop.results") if b'"monthly"' in one.value()]
    forged = json.loads(result.value()) | {"count": 1, "sum": {"amount": 5}, "late_by_ms": 1}
    owner.run.produce("shop.corrections", json.dumps(forged))
    done, codes = refused(owner)
    assert (codes, monthly(done, "closed")["causes"]) == ({"unexplained"}, {"unexplained": 1})
    assert "shop.aggregate" in [job.graph.name for job in owner.cluster.running]
    assert owner.rebuild(2, "--accept", "unexplained")["periods"]["jan"]["monthly"]["sum"] == {"amount": -5}


def test_a_mirror_that_begins_in_a_closed_month_is_refused_although_a_sum_has_changed(simulate):
    owner = Owner(simulate)
    owner.mirror(skip=is_first)
    owner.edit('sum = ["amount"]\nmax', 'sum = ["amount", "ts"]\nmax')
    done, codes = refused(owner)
    assert (codes, monthly(done, "closed")["causes"]) == ({"records_gone"}, {"missing": 1})
    owner.rebuild(2, "--accept", "records_gone")
    assert owner.ask("query", "monthly", "--period", "jan", "--adjustments", expect=1)["rows"] == []


@cases_in_ci(1)
@pytest.mark.parametrize("offset", [0, 2], ids=["beginning", "end"])
def test_the_view_tells_that_a_mirror_lacks_a_part_of_the_open_month(simulate, offset):
    owner = Owner(with_running_totals(simulate), has_past=False)
    for amount in (1, 20, 300):
        owner.send(amount)
    owner.world.advance(30_000)
    assert owner.cluster.settle()
    owner.command("view", "--once")
    owner.mirror(skip=lambda record: record.topic() == "shop.in" and record.offset() == offset)
    done, codes = refused(owner)
    assert "records_gone" in codes and "missing" in monthly(done, "open")["causes"]
    owner.rebuild(2, "--accept", "records_gone")

    owner.send(4_000)
    owner.skip_to("2025-02-03")
    owner.mirror()
    assert refused(owner, 3)[1] == {"records_gone"}  # the month has grown and moved, but still lacks the record
    owner.rebuild(3, "--accept", "records_gone")
    assert "--accept partial" in owner.refusal("close", *JANUARY, "--name", "jan")


def test_a_copy_that_a_recount_has_taken_out_stays_out(simulate):
    owner = Owner(simulate, INLINE, has_past=False, more="[state]\nbuckets = 1\n")
    owner.set_generation(2)  # its job begins now, and forgets the id as it would in a long backlog
    assert owner.run.attempt(*REBUILD, kill_after_ms=3_000).killed
    assert owner.cluster.settle() and len(owner.cluster.running) == 2
    owner.set_generation(1)
    owner.send(5_000, id="retried")
    for date in ("2025-01-08", "2025-01-14", "2025-01-20"):
        owner.skip_to(date)
    owner.send(5_000, id="retried")
    owner.skip_to("2025-02-03")
    owner.command("recount", *JANUARY, "--reason", "a retry", "--yes")
    owner.close()

    done = owner.rebuild()

    assert owner.kinds().count("recount") > 1
    assert (done["periods"]["jan"]["monthly"]["rows"], monthly(done, "closed")["causes"]) == (0, {})


def test_a_copy_that_only_the_old_generation_has_counted_is_a_cause(simulate, monkeypatch):
    read = Source.read
    monkeypatch.setattr(Source, "read", lambda source, **_: read(source, everything=True))  # a backlog is one batch
    owner = Owner(simulate, INLINE, has_past=False, more="[state]\nbuckets = 1\n")
    owner.send(5_000, id="retried")
    for date in ("2025-01-08", "2025-01-14", "2025-01-20"):
        owner.skip_to(date)
    owner.send(5_000, id="retried")
    owner.skip_to("2025-02-03")
    closed = monthly(owner.rebuild(), "closed")
    assert (sums(closed), closed["causes"]) == ([10_000, 5_000], {"copies": 1})
