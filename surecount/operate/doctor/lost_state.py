"""Whether the run ledger and the journal explain what is in Kafka, and whether the file has the current generation."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import replace

from surecount.answers.view.memory import memories_of
from surecount.cluster.flink.rest import RUNNING_STATES, Flink
from surecount.cluster.kafka.admin import Admin
from surecount.errors import SurecountError
from surecount.history.evidence.input import lost_books
from surecount.history.evidence.input.witnesses import Witnesses
from surecount.history.generations import runs_of
from surecount.history.journal.generations import OtherGenerationError, check_current
from surecount.history.journal.reading import read_journal
from surecount.history.ledger import history
from surecount.history.log import KafkaLog
from surecount.model import config
from surecount.model.config import Kafka, Pipeline
from surecount.model.config.generations import job_name
from surecount.operate.doctor import ask_journal, outbox_rules
from surecount.operate.doctor.ask_kafka import or_unknown
from surecount.operate.doctor.facts import Facts, Hidden, LedgerFacts, Unknown, require
from surecount.operate.doctor.findings import Finding, unchecked
from surecount.operate.doctor.formatting import first_few
from surecount.operate.doctor.journal_rules import entries

_RESULTS = re.compile(r"([a-z][a-z0-9_-]{0,62})\.(?:g([0-9]{1,4})\.)?results")


def ask_ledger(pipeline: Pipeline, flink: Flink) -> LedgerFacts:
    """Compare the outputs with the run ledger. Raises SurecountError."""
    lost = lost_books.lost_ledger(pipeline, flink)
    return LedgerFacts(lost, tuple(lost_books.other_writers(flink)) if lost else ())


def with_witnesses(facts: Facts, flink: Flink) -> Facts:
    """Add what the subtotals and the view remember. That reads records and databases, so no service asks it."""
    if isinstance(facts.journal, Unknown) or isinstance(facts.runs, Unknown):
        return facts
    pipeline, views = facts.pipeline, memories_of(facts.pipeline)
    with suppress(SurecountError):  # the other checks name what does not answer
        witnesses = Witnesses(pipeline, history(pipeline, flink), facts.journal.log, views)
        gaps = [gap for gap in witnesses.losses() if not gap.is_accepted]
        facts = replace(facts, gaps=(*gaps, *witnesses.of_views()))
        return replace(facts, journal=ask_journal.journal(pipeline, views)) if views else facts
    return facts


def run_ledger(facts: Facts) -> Iterator[Finding]:
    """The run ledger knows the jobs that have written the outputs."""
    yield _of_ledger(require(facts.ledger))


def _of_ledger(found: LedgerFacts) -> Finding:
    if found.lost is None:
        return Finding("ok", "no job has outputs without a run")
    if found.other_jobs:
        return Finding("unknown", f"{found.lost}; surecount has not submitted {first_few(found.other_jobs)}")
    return Finding("fail", found.lost, lost_books.LEDGER_FIX)


def generation(facts: Facts) -> Iterator[Finding]:
    """The file describes the generation that answers."""
    pipeline, journal = facts.pipeline, entries(facts)
    try:
        check_current(pipeline, journal)
    except OtherGenerationError as error:
        is_rebuilding = pipeline.generation > journal.current and bool(facts.running_jobs())
        yield Finding("warn" if is_rebuilding else "fail", error.message, error.hint or "")
    else:
        yield Finding("ok", f"generation {pipeline.generation} is the current one")


def pipelines_of(flink: Flink, kafka: Kafka | None) -> list[tuple[str, int]]:
    """Name and generation of the pipelines whose jobs run, and of those with results in ``kafka``."""
    names = (job_name(job.name) for job in flink.jobs() if job.state in RUNNING_STATES)
    wanted = {(name.pipeline, name.generation) for name in names if name}
    if kafka is not None:
        matches = filter(None, map(_RESULTS.fullmatch, Admin(kafka).metadata().topics))
        wanted |= {(match[1], int(match[2] or 1)) for match in matches}
    return sorted(wanted)


def of_cluster(flink: Flink, kafka: Kafka | None) -> list[Finding]:
    """Check the pipelines whose jobs run, and those with results in ``kafka``. Raises SurecountError."""
    findings = []
    for name, number in pipelines_of(flink, kafka):
        found = or_unknown(lambda name=name, number=number: [*_of_pipeline(name, number, flink, kafka)])  # type: ignore[misc]
        findings += [unchecked(Hidden(found.why), name)] if isinstance(found, Unknown) else found
    return findings


def _of_pipeline(name: str, generation: int, flink: Flink, kafka: Kafka | None) -> Iterator[Finding]:
    runs = runs_of(name, generation, flink)
    if not runs and kafka is None:
        return
    pipeline = runs[-1].pipeline() if runs else _with_default_names(name, generation)
    pipeline = pipeline.model_copy(update={"kafka": kafka}) if kafka else pipeline
    if kafka is None and pipeline.kafka.security and pipeline.kafka.security.token_command:
        # Whoever can write the ledger must not choose a program that `status` runs.
        yield unchecked(Hidden(f"{name} logs in by a command, so only `surecount doctor PIPELINE` checks its journal"))
        return
    journal = read_journal(pipeline, if_allowed=True)
    if journal.is_hidden:
        yield unchecked(Hidden(f"this user may not read {pipeline.journal_topics.journal}"), name)
    if generation < journal.current:
        return
    if not runs and (finding := _of_ledger(ask_ledger(pipeline, flink))).state != "ok":
        yield finding
    if (lost := lost_books.lost_journal(pipeline, journal)) and not _has_other_journal(pipeline):
        yield Finding("fail", lost, lost_books.JOURNAL_FIX)
    if generation == journal.current and not journal.is_hidden:
        yield from outbox_rules.fallen_behind(pipeline)


def _with_default_names(name: str, generation: int) -> Pipeline:
    aggregate = {"name": "any", "key": [], "window": "1 h"}
    settings = {"source": {"topics": [f"{name}.in"]}, "aggregate": [aggregate]}
    return config.parse({"name": name, "generation": generation, **settings}, name)


def _has_other_journal(pipeline: Pipeline) -> bool:
    """Only the pipeline's file tells ``topics.journal``. The first entry of a journal names its outputs, though."""
    with closing(KafkaLog(pipeline.kafka)) as log:
        single = [(topic, 0) for topic, count in log.partitions().items() if count == 1 and not topic.startswith("__")]
        firsts = (messages[0] for messages in log.sample(log.bounds(single)).values() if messages)
        name = f'"{pipeline.topics.corrections}":'.encode()
        return any((first.key() or b"").endswith(b"-1") and name in (first.value() or b"") for first in firsts)
