"""The workloads on which programs are compared."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from benchmarks.events import Events

PARTITIONS = 2


@dataclass(frozen=True)
class Case:
    """A workload, and the numbers of events that it runs with by default."""

    name: str
    events: Events
    sizes: tuple[int, ...]
    slots: int = 1
    event_time: str = "field"

    @property
    def topic(self) -> str:
        """The prefix of the topics with its events."""
        return f"events-{re.sub('[^A-Za-z0-9._-]', '-', self.name)}"

    @property
    def needs(self) -> set[str]:
        """What a program has to support, in terms of :class:`~benchmarks.peers.peer.About`."""
        varied = {
            "slots": self.slots > 1,
            "event_time": self.event_time != "field",
            "aggregates": self.events.aggregates > 1,
            "shape": self.events.shape != "plain",
        }
        return {name for name, is_so in varied.items() if is_so}


_FEW = Events(0, keys=1_000, per_window=1_000)

CASES = {
    case.name: case
    for case in (
        Case("usage", replace(_FEW, shape="usage"), (3_000_000, 10_000_000)),
        Case("mixed", replace(_FEW, shape="mixed"), (3_000_000, 10_000_000)),
        Case("few", _FEW, (10_000_000,)),
        Case("decimal", replace(_FEW, shape="decimal"), (3_000_000,)),
        Case("extremes", replace(_FEW, shape="extremes"), (6_000_000,)),
        Case("distinct", replace(_FEW, shape="distinct", per_window=3_000, values=1_000), (3_000_000,)),
        Case("avro", replace(_FEW, shape="avro"), (10_000_000,)),
        Case("protobuf", replace(_FEW, shape="protobuf"), (10_000_000,)),
        Case("large", replace(_FEW, size=1_000), (3_000_000,)),
        Case("many", Events(0, keys=1_000_000, per_window=1), (2_000_000,)),
        Case("aggregates", replace(_FEW, aggregates=3), (3_000_000,)),
        Case("slots", _FEW, (10_000_000,), slots=2),
        Case("kafka-time", _FEW, (10_000_000,), event_time="kafka"),
    )
}
