"""How long a broker may take to answer a consumer's fetch.

If a read from tiered storage outlasts that wait, a broker before Kafka 3.8 answers with no records and no error, and
the client repeats the same fetch forever. A wait that is always long is no cure: a fetch at a partition's end lasts for
all of it, and holds up the next range. So a reader begins with a short wait. If it gets nothing below the end, it
continues with a new consumer that waits longer, since a consumer's settings cannot change.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from confluent_kafka import TopicPartition as ClientPartition

from surecount._util import clock
from surecount.cluster.kafka.clients import Consumer
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.errors import SurecountError

SETTING = "fetch.wait.max.ms"
SHORTEST_MS = 10
PATIENCE_S = 60.0
"""A reader that gets nothing for so long fails, unless its caller has set another limit."""

_LONGER_MS = (500, 2_500, 10_000)
_LEAST_SILENCE_S = 1.0
_HINT = (
    "if the brokers are up and the records are in tiered storage, check the remote store, and raise the brokers' "
    "remote.fetch.max.wait.ms"
)


class NoAnswerError(SurecountError):
    """A cluster does not answer."""


def stalled(left: Mapping[TopicPartition, tuple[int, int]], silent_s: float, last_error: str = "") -> NoAnswerError:
    """The error of a reader that has waited in vain. ``left`` has the offsets that it lacks."""
    pending = ", ".join(f"{named(partition)} at {at} of {end}" for partition, (at, end) in sorted(left.items()))
    cause = f"; the client's last error: {last_error}" if last_error else ""
    return NoAnswerError(f"no records arrived for {silent_s:g} s; still to read: {pending}{cause}", _HINT)


class FetchWait:
    """The wait of one reader's consumers, in ``ms``."""

    def __init__(self, ms: int = SHORTEST_MS) -> None:
        self.ms = ms
        self._raised_s = float("-inf")

    def grows(self, consumer: Consumer, unread: Collection[TopicPartition], silent_s: float) -> bool:
        """Raise ``ms`` if a consumer's fetches of ``unread`` seem too short. It has got nothing for ``silent_s``."""
        tried_s = min(silent_s, clock.monotonic() - self._raised_s)
        if self.ms >= _LONGER_MS[-1] or tried_s < _LEAST_SILENCE_S + 2 * self.ms / 1_000:
            return False
        # A consumer that is still logging in, or whose broker is down, would only have to begin again.
        if not any(_has_fetched(consumer, partition) for partition in unread):
            return False
        self.ms, self._raised_s = next(ms for ms in _LONGER_MS if ms > self.ms), clock.monotonic()
        return True


def _has_fetched(consumer: Consumer, partition: TopicPartition) -> bool:
    """Each answer to a fetch tells the client the partition's end, also an answer without records."""
    _, end = consumer.get_watermark_offsets(ClientPartition(*partition), cached=True)
    return end >= 0


class Stall:
    """Watches a reader that follows its partitions, so that others may get records while one gets none."""

    def __init__(self, wait: FetchWait) -> None:
        self._wait = wait
        self._left: dict[TopicPartition, tuple[int, int]] = {}
        self._since_s = 0.0

    def needs_longer_wait(self, consumer: Consumer, ranges: Mapping[TopicPartition, tuple[int, int]]) -> bool:
        """Take the reader's next offsets and the ends to reach. Raises NoAnswerError after ``PATIENCE_S``."""
        left = {partition: (at, end) for partition, (at, end) in ranges.items() if at < end}
        if not left or left != self._left:
            self._left, self._since_s = left, clock.monotonic()
        if (silent_s := clock.monotonic() - self._since_s) > PATIENCE_S:
            raise stalled(left, PATIENCE_S)
        return self._wait.grows(consumer, left, silent_s)
