"""`audit --from --to` has the books of its range, and of no other time."""

from dataclasses import replace

import pytest

from surecount import Client
from surecount.audit.subtotals import file_format
from tests.simulation.histories.rules import ms_of
from tests.simulation.meter import JANUARY
from tests.simulation.owner import FEBRUARY, INGEST, INLINE, MODES, NO_IDS, Owner

ACCOUNTS = ("records_in", "results", "corrections", "filtered", "rejected", "duplicates", "open")
MARCH = ("--from", "2025-03-01", "--to", "2025-04-01")
SPLIT = '''
import pyarrow as pa

def split(table):
    """Each record is also an event of the day before."""
    same = {"customer": "ada", "env": "live", "amount": 1}
    rows = [row | same | {"ts": row["ts"] - ms} for row in table.to_pylist() for ms in (0, 86_400_000)]
    return pa.Table.from_pylist(rows)
'''


def two_months(simulate, ids):
    """Records of January still arrive in February. The other customer sets the clock, once in each month."""
    owner = Owner(simulate, ids, has_past=False)
    owner.skip_to("2025-01-31")
    owner.send(1, id="january")
    owner.send("many")
    owner.send(1, env="test")
    owner.skip_to("2025-02-02")
    owner.send(1, at="2025-01-31", id="january")
    owner.send("many", at="2025-01-31")
    owner.send(1, at="2025-01-31", env="test")
    for _ in range(3):
        owner.send(1, id="february")
    owner.send("many")
    owner.send(1, ts="yesterday")
    for _ in range(3):
        owner.send(1, env="test")
    return owner


def books_of(report):
    assert report["balanced"]
    [books] = [books for books in report["books"] if books["aggregate"] == "monthly"]
    return tuple(books[account] for account in ACCOUNTS)


EXPECTED = {
    INLINE: {JANUARY: (7, 2, 0, 2, 2, 1, 0), FEBRUARY: (9, 0, 0, 3, 2, 2, 2)},
    INGEST: {JANUARY: (4, 2, 0, 2, 0, 0, 0), FEBRUARY: (5, 0, 0, 3, 0, 0, 2)},
    NO_IDS: {JANUARY: (7, 2, 1, 2, 2, 0, 0), FEBRUARY: (9, 0, 0, 3, 2, 0, 4)},
}


@MODES
def test_each_record_is_in_the_books_of_its_own_month(simulate, ids):
    owner = two_months(simulate, ids)
    owner.command("audit")
    for month, expected in {**EXPECTED[ids], MARCH: (0,) * len(ACCOUNTS)}.items():
        by_subtotals, fresh = owner.ask("audit", *month), owner.ask("audit", *month, "--fresh")
        assert month == MARCH or by_subtotals["subtotals"]["read"] == 0
        for report in (by_subtotals, fresh):
            assert books_of(report) == expected
            assert sum(report["rejected_by_reason"].values()) == (0 if month == MARCH else 2)
            if ids:
                flow = [report["ingest"][name] for name in ("raw_in", "clean", "filtered", "rejected", "duplicates")]
                assert flow == {JANUARY: [7, 2, 2, 2, 1], FEBRUARY: [9, 2, 3, 2, 2], MARCH: [0] * 5}[month]

    client = Client(owner.run.file, directory=owner.run.stack.directory)
    assert books_of(client.audit(since="2025-01-01", until="2025-02-01").to_dict()) == EXPECTED[ids][JANUARY]


def test_subtotals_without_a_timeline_prove_a_month_and_give_no_wrong_books(simulate):
    owner = two_months(simulate, INLINE)
    encode = file_format.encode
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            "surecount.audit.subtotals.store.encode",
            lambda file, counted: encode(file, replace(counted, timeline=None)),
        )
        owner.command("audit")

    report = owner.ask("audit", *JANUARY)
    assert books_of(report) == EXPECTED[INLINE][JANUARY] and "subtotals" not in report
    assert owner.ask("audit")["subtotals"]["read"] == 0


def test_rejects_and_records_that_kafka_has_deleted_stay_in_their_months(simulate):
    owner = two_months(simulate, NO_IDS)
    owner.keep(1, "rejects")
    owner.skip_to("2025-02-10")
    owner.world.kafka.apply_retention()
    for month in (JANUARY, FEBRUARY):
        [books] = [books for books in owner.ask("audit", *month)["books"] if books["aggregate"] == "monthly"]
        assert (books["rejected"], books["outputs_deleted"], books["balanced"]) == (0, 2, True)


def test_a_void_and_a_recount_change_only_the_books_of_their_month(simulate):
    owner = Owner(simulate, INLINE, has_past=False)
    owner.void(owner.send(9_000))
    owner.skip_to("2025-02-03")
    owner.send(5, ts=str(ms_of("2025-01-20T00:00:00Z")))
    owner.upgrade("[source]", "[source]\nlenient = true")
    owner.command("recount", *JANUARY, "--reason", "times in quotes", "--yes")

    january, february = (owner.ask("audit", *month)["books"][1] for month in (JANUARY, FEBRUARY))
    assert (january["records_in"], january["voided"], january["rejected"]) == (2, 1, 0)
    assert (february["voided"], february["balanced"]) == (0, True)


def test_the_events_of_a_transform_are_in_the_books_of_their_own_times(simulate, tmp_path):
    (tmp_path / "splitting.py").write_text(SPLIT)
    transform = 'transform = "splitting:split"\nfields = [{ field = "ts", type = "int" }]'
    owner = Owner(simulate, transform, has_past=False)
    owner.world.advance(ms_of("2025-02-01T12:00:00Z") - owner.world.now_ms)
    owner.send(1)

    january, february = (owner.ask("audit", *month)["books"][1] for month in (JANUARY, FEBRUARY))
    assert (january["records_in"], january["more_events"]) == (0, 1)
    assert (february["records_in"], february["more_events"]) == (1, 0)
