"""The reader of the list of dropped records, against a dictionary of all offsets."""

import json
import random
from types import SimpleNamespace

import numpy as np
import pytest

from surecount.errors import SurecountError
from surecount.history import dropped
from surecount.history.dropped import UNKNOWN, UNREAD, DroppedList
from tests.support.examples import full_suite_only


class Log:
    """None stands for a marker or an aborted record."""

    def __init__(self):
        self.values, self.begin, self.offsets_read = [], 0, 0

    def bounds(self, partitions):
        return dict.fromkeys(partitions, (self.begin, len(self.values)))

    def read(self, ranges):
        [(begin, end)] = ranges.values()
        assert begin >= self.begin
        self.offsets_read += end - begin
        yield SimpleNamespace(messages=[SimpleNamespace(value=v.encode) for v in self.values[begin:end] if v])

    def write(self, run, partition, begin, codes, *, last=True):
        entry = {"topic": "t", "partition": partition, "from": begin, "to": begin + len(codes)}
        for code, name in enumerate(("duplicates", "differing", "too_old"), 1):
            if code in codes:
                entry[name] = np.diff([0, *(at for at, other in enumerate(codes) if other == code)]).tolist()
        record = {"v": 1, "run": run, "watermark": len(self.values), "last": last, "ranges": [entry]}
        self.values.append(json.dumps(record))


@full_suite_only
@pytest.mark.parametrize("seed", range(12))
def test_each_offset_has_its_fate_through_runs_new_partitions_and_deletion(seed, monkeypatch):
    chance, log = random.Random(seed), Log()
    monkeypatch.setattr(dropped, "_PAGE", chance.choice([2, 5, 16]))
    monkeypatch.setattr(dropped, "_CACHED_BYTES", 0)
    listed, model, run, named = DroppedList(log, "d"), {0: [], 1: [], 2: []}, "", set()
    for step in range(80):
        if not run or chance.random() < 0.05:
            run, named = f"run{step}", set()
        busy = chance.choices([0, 1, 2], [20, 5, 1])[0]
        named.add(busy)
        for partition in sorted(named):
            codes = chance.choices(range(4), k=chance.randint(1, 5)) if partition == busy else []
            log.write(run, partition, len(model[partition]), codes, last=partition == max(named))
            model[partition] += [(code, len(log.values) - 1) for code in codes]
        log.values += [None] * chance.choice([1, 1, 1, 12])
        if chance.random() < 0.03:
            log.begin = chance.randint(log.begin, len(log.values))
        listed.refresh()
        known = model[partition := chance.randrange(3)]
        offsets = sorted(chance.sample(range(len(known) + 3), 3))
        for offset, *fate in zip(offsets, *listed.fates(("t", partition), np.array(offsets)), strict=True):
            if offset >= len(known):
                assert fate[0] == UNREAD
            else:
                assert tuple(fate) == known[offset] or (known[offset][1] < log.begin and fate[0] in (UNKNOWN, UNREAD))


def test_the_newest_run_decides():
    log = Log()
    log.write("old", 0, 0, [0, 1, 0, 1])
    log.write("new", 0, 2, [1])

    assert DroppedList(log, "d").fates(("t", 0), np.arange(4)).codes.tolist() == [0, 1, 1, UNREAD]


def test_a_question_reads_a_few_pages_of_a_long_list(monkeypatch):
    monkeypatch.setattr(dropped, "_PAGE", 4)
    log = Log()
    for offset in range(8_000):
        log.write("run", 0, offset, [offset % 2])

    assert DroppedList(log, "d").fates(("t", 0), np.array([5_000, 5_001])).codes.tolist() == [0, 1]
    assert log.offsets_read < 70


def test_a_pass_through_an_old_run_does_not_read_the_later_runs_again(monkeypatch):
    monkeypatch.setattr(dropped, "_PAGE", 4)
    monkeypatch.setattr(dropped, "_CACHED_BYTES", 0)
    log = Log()
    for offset in range(1_200):
        log.write(f"run{offset // 40}", 0, offset, [offset % 2])
    listed = DroppedList(log, "d")
    listed.fates(("t", 0), np.arange(1))
    log.offsets_read = 0

    assert [listed.fates(("t", 0), np.array([offset])).codes[0] for offset in range(40)] == [0, 1] * 20
    assert log.offsets_read <= 40


@pytest.mark.parametrize(("value", "message"), [("[", "no list"), ('{"v":1}', "no list"), ('{"v":2}', "version 2")])
def test_another_record_is_refused(value, message):
    log = Log()
    log.values.append(value)
    with pytest.raises(SurecountError, match=message):
        DroppedList(log, "d").fates(("t", 0), np.arange(1))
