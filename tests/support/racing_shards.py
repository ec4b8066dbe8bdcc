"""Shards that claim the parts of a range at the same time, in a real folder. Only the subtotals are stand-ins."""

import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from surecount.audit.subtotals import choice
from surecount.audit.subtotals.claims import Claims

RANGES = {("in", 0): (0, 400_000), ("in", 1): (7, 200_007)}


def race(folder, shards=3):
    """Returns the ranges that were counted, and those that each shard has taken, in order."""
    files, counted, together = [], [], threading.Barrier(shards)

    def count(ranges):
        counted.append(ranges)
        yield
        files.append(SimpleNamespace(name=str(ranges), ranges=ranges))

    def follow(shard):
        store = SimpleNamespace(
            manifest=SimpleNamespace(folder=folder, refresh=lambda: None),
            files=lambda _: files.copy(),
            pieces=lambda ranges: choice.pieces(files.copy(), ranges),
        )
        taken = []
        together.wait(120)
        for piece in filter(None, Claims(shard, shards).pieces(store, count, RANGES)):
            if piece.file is None:
                [*count(piece.ranges)]
            taken.append(piece.ranges)
        return taken

    with ThreadPoolExecutor(shards) as threads:
        return counted, [*threads.map(follow, range(1, shards + 1))]


def assert_each_takes_all_once(taken):
    for pieces in taken:
        for at, (begin, end) in RANGES.items():
            bounds = [piece[at] for piece in pieces]
            assert [begin, *(after for _, after in bounds)] == [*(first for first, _ in bounds), end]
