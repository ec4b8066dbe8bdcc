"""The open rejects of the pipelines that a service watches, or that a cluster has."""

from __future__ import annotations

from contextlib import suppress

from surecount.cluster.flink.rest import Flink
from surecount.errors import SurecountError
from surecount.fates.rejects.tally import Tallies, Tally
from surecount.history.generations import runs_of
from surecount.history.journal.reading import read_journal
from surecount.model.config import Kafka
from surecount.operate.doctor.facts import Facts, JournalFacts, Unknown
from surecount.operate.doctor.lost_state import pipelines_of


class WatchedRejects:
    """The open rejects of a service's pipeline. It follows a change of the pipeline."""

    def __init__(self) -> None:
        self._tallies: Tallies | None = None

    def tally(self, facts: Facts) -> Tally | None:
        """Return them, or None if they are unknown. The checks say what does not answer."""
        if not isinstance(facts.journal, JournalFacts) or facts.journal.damage:
            return None
        if isinstance(facts.kafka, Unknown) or isinstance(facts.kafka.offsets, Unknown):
            return None
        topic = facts.pipeline.topics.rejects
        if not any(held.low < held.high for (name, _), held in facts.kafka.offsets.items() if name == topic):
            return Tally()
        if self._tallies is None or self._tallies.pipeline != facts.pipeline:
            self._tallies = Tallies(facts.pipeline)
        with suppress(SurecountError):
            return self._tallies.now(facts.journal.log)
        return None


def of_cluster(flink: Flink, kafka: Kafka | None) -> dict[str, Tally | None]:
    """By name, those of the pipelines that run, or have results in ``kafka``. None means unknown."""
    tallies: dict[str, Tally | None] = {}
    for name, generation in pipelines_of(flink, kafka):
        tallies.setdefault(name, None)
        with suppress(SurecountError):
            tallies[name] = _of_generation(name, generation, flink, kafka) or tallies[name]
    return tallies


def _of_generation(name: str, generation: int, flink: Flink, kafka: Kafka | None) -> Tally | None:
    """Whoever can write the run ledger must not choose a program or a registry that ``status`` uses."""
    if not (runs := runs_of(name, generation, flink)):
        return None
    pipeline = runs[-1].pipeline()
    if kafka is not None:
        pipeline = pipeline.model_copy(update={"kafka": kafka})
    elif pipeline.kafka.security and pipeline.kafka.security.token_command:
        return None
    journal = read_journal(pipeline, if_allowed=True)
    if generation != journal.current:
        return None
    sources = [pipeline.source.model_dump(), *(recount.config.get("source", {}) for recount in journal.recounts)]
    is_plain = not any(source.get(setting) for source in sources for setting in ("decode", "transform", "registry"))
    return Tallies(pipeline, stays=False, decodes=is_plain).now(journal)
