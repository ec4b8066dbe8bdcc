"""What a meter counts, as a pipeline file."""

from __future__ import annotations

from dataclasses import dataclass, replace

from benchmarks.meter.records import DAYS, TYPE, Records

AGGREGATE = "tokens_"
"""What comes before the number of an aggregate in its name."""
CHECKPOINT_S = 10
"""The checkpoint interval of all programs. It is surecount's default."""

_SOURCE = """
[source]
topics = ["{topic}"]
out_of_orderness = "5 s"
{reading}

[checkpoint]
interval = "{checkpoint_s} s"
"""
_WITH_IDS = f'format = "cloudevents"\nhorizon = "{DAYS} d"'
_WITH_OLD_IDS = 'format = "cloudevents"\nhorizon = "1 h"\nremember = "400 d"'
_WITHOUT_IDS = 'event_time = { field = "time", unit = "rfc3339" }'
_AGGREGATE = """
[[aggregate]]
name = "{name}"
key = ["subject"]
sum = [{{ field = "data.tokens", name = "tokens" }}]
window = "{minutes} min"
{where}
"""


@dataclass(frozen=True)
class Workload:
    """Count ``records``, and sum their tokens, for each customer and window of ``minutes``.

    - ``by_type``: there is an aggregate for each event type, with a condition. Otherwise one counts all types.
    - ``with_ids``: each event counts once. Otherwise each record counts, also a copy.
    - ``by_ingest``: an ingest job removes the copies, and not the aggregate job.
    """

    name: str
    records: Records
    minutes: int = 60
    by_type: bool = False
    with_ids: bool = False
    by_ingest: bool = False

    @property
    def aggregates(self) -> dict[str, str | None]:
        """The event type that each aggregate counts, by its name; None for all types."""
        if not self.by_type:
            return {f"{AGGREGATE}0": None}
        return {f"{AGGREGATE}{number}": f"{TYPE}{number}" for number in range(self.records.types)}

    def scaled(self, factor: float) -> Workload:
        """Return the same work with ``factor`` times the events, in the same three days."""
        return replace(self, records=replace(self.records, events=max(1, round(self.records.events * factor))))

    def toml(self) -> str:
        """Return the pipeline file, without name and ``[kafka]``."""
        ids = _WITH_OLD_IDS if self.records.has_old_copies else _WITH_IDS
        mode = "ingest" if self.by_ingest else "inline"
        with_ids = f'{ids}\ndeduplicate = "{mode}"'
        reading = with_ids if self.with_ids else _WITHOUT_IDS
        source = _SOURCE.format(topic=self.records.topic, reading=reading, checkpoint_s=CHECKPOINT_S)
        return source + "".join(
            _AGGREGATE.format(
                name=name,
                minutes=self.minutes,
                where=f'where = [{{ field = "type", equals = "{kind}" }}]' if kind else "",
            )
            for name, kind in self.aggregates.items()
        )
