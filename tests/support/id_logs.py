"""A store that measures its use, and batches of ids, for tests of the id log."""

from __future__ import annotations

import numpy as np


class MeteredStore:
    """Segments and a manifest in memory. Reading or removing a missing segment fails, and so does writing one twice."""

    def __init__(self):
        self.manifest = None
        self.segments = {}
        self.reads = self.read = self.written = self.largest = 0

    def read_manifest(self):
        return self.manifest

    def write_manifest(self, data):
        self.manifest = data
        self.largest = max(self.largest, len(data))

    def read_segment(self, name):
        self.reads += 1
        self.read += len(self.segments[name])
        return self.segments[name]

    def write_segment(self, name, data):
        assert name not in self.segments
        assert type(data) is bytes
        self.segments[name] = data
        self.written += len(data)
        self.largest = max(self.largest, len(data))

    def remove_segment(self, name):
        del self.segments[name]

    def size(self, prefix=""):
        return sum(len(data) for name, data in self.segments.items() if name.startswith(prefix))


def numbered_ids(numbers):
    """Return an id for each number, spread like hashes."""
    words = np.asarray(numbers, np.uint64)[:, None] * np.uint64(2) + np.array([1, 2], np.uint64)
    for factor in (0x9E3779B97F4A7C15, 0xD1342543DE82EF95, 0x2545F4914F6CDD1D):
        words *= np.uint64(factor)
        words ^= words >> np.uint64(31)
    return words


def send(log, numbers, times, watermark, *, replayed=False):
    """Admit the events with these numbers. ``times`` is one event time, or one for each."""
    times = np.broadcast_to(np.asarray(times, np.int64), len(numbers))
    return log.admit(numbered_ids(numbers), times, watermark, np.full(len(numbers), replayed))
