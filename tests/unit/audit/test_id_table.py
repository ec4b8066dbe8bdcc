"""Rows with ids come back from a file as they were, all at once or by id, and take little room."""

import io

import numpy as np
import pytest

from surecount.audit.dedup.events import CHECK_MASK, EVENTS
from surecount.audit.outputs.offsets.origins import OFFSET_BITS
from surecount.audit.scratch.spill import hashed, rows_of, unhashed
from surecount.audit.subtotals import id_table
from surecount.audit.subtotals.archive import Archive, packed
from surecount.audit.subtotals.id_rows import ID_ROW
from surecount.audit.subtotals.id_set import IdSet
from surecount.audit.subtotals.id_table import IdTable, id_members
from tests.support.examples import few_cases


def stored(rows):
    return IdTable(Archive(io.BytesIO(packed(id_members(rows)))), rows.dtype, len(rows))


def any_rows(chance, kind, size):
    """Columns with any bits, with few, or with one value. Some rows repeat another in some columns."""
    rows = np.zeros(size, kind)
    for name in kind.names:
        most = 2 if kind[name] == np.bool_ else int(chance.choice([1, 3, 300, 1 << 64]))
        rows[name] = chance.integers(most, size=size, dtype=np.uint64).astype(kind[name])
    copies, originals = chance.integers(max(size, 1), size=(2, size // 3))
    for name in kind.names:
        if name == "id" or chance.random() < 0.8:
            rows[name][copies] = rows[name][originals]
    return rows


@few_cases(10)
@pytest.mark.parametrize("kind", [ID_ROW, EVENTS], ids=["subtotal", "shelf"])
@pytest.mark.parametrize("seed", range(40))
def test_any_rows_come_back_whole_by_id_and_in_parts(seed, kind, monkeypatch):
    chance = np.random.default_rng(seed)
    monkeypatch.setattr(id_table, "_PART_ROWS", int(chance.choice([1, 16, 20_000])))
    monkeypatch.setattr(id_table, "_BLOCK_ROWS", int(chance.choice([7, 64, 16_384])))
    rows = any_rows(chance, kind, int(chance.choice([0, 1, 2, 64, 300])))
    own = rows["id"][chance.random(len(rows)) < chance.choice([0.02, 0.5, 1])]
    # The index first compares all but the last byte of a hash.
    nearly = unhashed(hashed(rows["id"][:20]) ^ np.uint64(1 << chance.integers(8)))
    sought = np.concatenate([own, nearly, chance.integers(1 << 64, size=5, dtype=np.uint64)])

    table = stored(rows)

    assert sorted(table.all().tolist()) == sorted(rows.tolist())
    assert sorted(table.with_ids(IdSet(sought)).tolist()) == sorted(rows[np.isin(rows["id"], sought)].tolist())
    parts = int(chance.choice([1, 2, 3, 16, 100]))
    divided = [table.in_part(number, parts) for number in range(parts)]
    assert sorted(np.concatenate(divided).tolist()) == sorted(rows.tolist())
    assert sum(len({*part["id"]}) for part in divided) == len({*rows["id"]})


def meter_rows(events):
    """Those of 1,000 events a second in 8 partitions. Each arrives within 2 s, and one in 20 comes again."""
    chance = np.random.default_rng(0)
    times = 1_800_000_000_000 + chance.integers(events, size=events)
    event = np.append(np.arange(events), chance.choice(events, events // 20, replace=False))
    event = event[np.argsort(times[event] + chance.integers(2_000, size=len(event)))]
    offsets, partitions = np.divmod(np.arange(len(event)), 8)
    most = {"id": 1 << 64, "check": int(CHECK_MASK) + 1, "content": 1 << 24, "value": 1 << 16}
    digests = {name: chance.integers(end, size=events, dtype=np.uint64)[event] for name, end in most.items()}
    positions = partitions << OFFSET_BITS | offsets + 10**9
    watermarks = times.min() + offsets // 1_250 * 10_000
    return rows_of(ID_ROW, len(event), position=positions, time=times[event], watermark=watermarks, **digests)


def test_an_event_of_a_busy_meter_takes_less_than_19_bytes():
    assert len(packed(id_members(meter_rows(300_000)))) < 19 * 300_000


def test_a_search_reads_one_part_and_only_the_block_of_what_it_finds(monkeypatch):
    rows = meter_rows(100_000)
    table = stored(rows)
    members = []
    read = Archive.read
    monkeypatch.setattr(Archive, "read", lambda archive, name: members.append(name) or read(archive, name))

    assert not len(table.with_ids(IdSet(np.array([7], np.uint64))))
    assert [name.partition("-")[0] for name in members] == ["ids"]
    members.clear()
    assert len(table.with_ids(IdSet(rows["id"][[50_000]])))
    assert [name.partition("-")[0] for name in members] == ["ids", "rows"]
