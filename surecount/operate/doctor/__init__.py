"""The doctor: find hazards to a pipeline before they do harm.

Rules are pure functions of facts. The ``ask_*`` modules gather the facts.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import replace

from surecount._util import clock
from surecount.answers.view import reports
from surecount.cluster.flink.rest import Flink
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.patterns import resolved
from surecount.cluster.kafka.spool_positions import positions
from surecount.errors import SurecountError
from surecount.model.config import Job, Kafka, Pipeline
from surecount.model.refusals import check_codes
from surecount.operate.doctor import ask_flink, ask_journal, ask_kafka, lost_state, topic_ids
from surecount.operate.doctor.ask_rights import lacking, transactional_ids
from surecount.operate.doctor.checks import BEFORE_START, CHECKS
from surecount.operate.doctor.facts import NOT_ASKED, AskFile, Away, Broken, Facts, KafkaFacts, LedgerFacts, Unknown
from surecount.operate.doctor.findings import Finding, Row, examine, is_blind, run_checks
from surecount.operate.doctor.outbox_rules import ask_readers
from surecount.operate.doctor.schema_rules import ask_misfits, ask_records, ask_registry
from surecount.operate.doctor.storage_rules import ask_checkpoints

__all__ = ["CHECKS", "Row", "check_start", "diagnose", "gather", "refuse_failed"]


def diagnose(
    pipeline: Pipeline,
    flink: Flink,
    environment: Mapping[str, str],
    accept: Collection[str] = (),
    *,
    ask_file: AskFile | None = None,
) -> list[Row]:
    """Run all checks of a pipeline. ``environment`` is that of Flink's client, whose JVM lists transactions.

    A check that an error keeps from looking is tried again, and is then ``broken``. So is one that may not look,
    unless ``accept`` has its code. Raises SurecountError if the pipeline's own Kafka, or Flink, does not answer.
    """
    check_codes("doctor", accept, [check.id for check in CHECKS])

    def look() -> list[Facts]:
        flink.free_slots()
        Admin(pipeline.kafka, trusts_one=True).metadata()
        facts = gather(pipeline, flink, environment, ask_file=ask_file)
        if away := next((fact for fact in (facts.kafka, facts.settings) if isinstance(fact, Away)), None):
            raise SurecountError(away.why)
        return [lost_state.with_witnesses(facts, flink)]

    def findings_of(facts: Facts) -> list[Finding]:
        # The monitor has an alert for a pathway's cluster that is down. Here, only its checks can tell.
        remote = {name: Broken(fact.why) if isinstance(fact, Away) else fact for name, fact in facts.remote.items()}
        return [finding for row in examine(CHECKS, replace(facts, remote=remote)) for finding in row.findings]

    # An outage is no hiccup, and each look would wait for it.
    [(_, findings)] = run_checks(
        look, findings_of, accept, lambda facts, findings: is_blind(findings) and not facts.has_outage
    )
    return [Row(check, tuple(finding for finding in findings if finding.check == check.id)) for check in CHECKS]


def gather(
    pipeline: Pipeline,
    flink: Flink,
    environment: Mapping[str, str],
    *,
    costly: bool = True,
    earlier: Facts | None = None,
    ask_file: AskFile | None = None,
) -> Facts:
    """Gather the facts about a pipeline. Those of a cluster that does not answer are :class:`Away`.

    Without ``costly``, transactions, feature levels, versions and rights are left out: they take a JVM and seconds.
    ``earlier`` costly facts spare the JVM while no record waits for a transaction.
    """
    # Without the topics of its pattern, a pipeline would look healthy whatever happens to them.
    unlisted = None
    try:
        pipeline = resolved(pipeline)
    except SurecountError as error:
        unlisted = Away(error.message)
    known: dict[str | None, KafkaFacts | Unknown] = {}
    if earlier is not None and earlier.pipeline == pipeline:
        known.update([(None, earlier.kafka), *earlier.remote.items()])
    clusters = {
        name: unlisted or _ask_cluster(pipeline, kafka, names, environment if costly else None, known.get(name))
        for name, (kafka, names) in ask_kafka.clusters(pipeline).items()
    }
    own = clusters[None]
    hidden = [prefix for found in clusters.values() if not isinstance(found, Unknown) for prefix in found.hidden_ids]
    committed, away_from = {}, {}
    for job in pipeline.jobs:
        there = clusters[job.pathway.name if job.pathway else None]
        committed[job.short_name] = ask_kafka.committed(job.source, job.group_id, there, job.inputs)
        away_from[job] = next((found for found in (own, there) if isinstance(found, Away)), None)
    away = _away(flink.free_slots)
    runs = away or ask_flink.runs(pipeline, flink)
    return Facts(
        pipeline=pipeline,
        now_ms=clock.now_ms(),
        kafka=own,
        remote={name: found for name, found in clusters.items() if name is not None},
        settings=away or ask_flink.settings(flink, environment),
        slots=away or ask_flink.slots(flink, pipeline.jobs, {} if isinstance(runs, Unknown) else runs, None),
        runs=runs,
        jobs=away or ask_flink.jobs(pipeline, flink),
        committed=committed,
        topic_ids={job.short_name: away_from[job] or topic_ids.current_ids(pipeline, job) for job in pipeline.jobs},
        versions=away or ask_flink.versions(flink, environment) if costly else NOT_ASKED,
        lacking=(own if isinstance(own, Away) else lacking(pipeline, hidden)) if costly else NOT_ASKED,
        lost=away or ask_flink.lost_commits(pipeline, flink),
        views=own if isinstance(own, Away) else ask_kafka.or_unknown(lambda: reports.read(pipeline)),
        outboxes=own if isinstance(own, Away) else ask_kafka.or_unknown(lambda: ask_readers(pipeline)),
        spools=ask_kafka.or_unknown(lambda: tuple(positions(pipeline).values())) if costly else NOT_ASKED,
        checkpoints=away or ask_checkpoints(pipeline, flink) if costly else NOT_ASKED,
        registry=(problem := ask_registry(pipeline)),
        misfits=ask_misfits(pipeline) if costly and not problem else (),
        sampled=ask_records(pipeline) if costly and not problem and isinstance(own, KafkaFacts) else NOT_ASKED,
        journal=own if isinstance(own, Away) else ask_kafka.or_unknown(lambda: ask_journal.journal(pipeline)),
        ledger=_ledger(pipeline, flink, own if isinstance(own, Away) else away),
        file=runs if isinstance(runs, Unknown) else ask_file(runs) if ask_file else NOT_ASKED,
    )


def _ledger(pipeline: Pipeline, flink: Flink, away: Away | None) -> LedgerFacts | Unknown:
    return away if away is not None else ask_kafka.or_unknown(lambda: lost_state.ask_ledger(pipeline, flink))


def _ask_cluster(
    pipeline: Pipeline,
    kafka: Kafka,
    names: list[str],
    environment: Mapping[str, str] | None,
    earlier: KafkaFacts | Unknown | None,
) -> KafkaFacts | Unknown:
    """Gather the facts about a Kafka cluster; without an ``environment``, those that take no JVM."""
    if away := _away(lambda: Admin(kafka, trusts_one=True).brokers()):
        return away
    found = ask_kafka.settings_of(kafka, names)
    if isinstance(found, Unknown):
        return found
    # Read offsets before transactions: one that has blocked readers for long is then in the list.
    found = ask_kafka.with_offsets(kafka, found)
    if environment is None:
        return found
    if isinstance(earlier, KafkaFacts) and _has_told_all(earlier) and _is_all_readable(found):
        return replace(found, transactions=(), features=earlier.features)
    return ask_kafka.with_transactions(kafka, environment, found, transactional_ids(pipeline, kafka))


def _has_told_all(kafka: KafkaFacts) -> bool:
    """Whether the JVM has got all its answers."""
    return not (isinstance(kafka.features, Unknown) or kafka.hidden_ids)


def _is_all_readable(kafka: KafkaFacts) -> bool:
    """Whether no open transaction has a record in the pipeline's topics."""
    return not isinstance(kafka.offsets, Unknown) and all(one.stable == one.high for one in kafka.offsets.values())


def _away(probe: Callable[[], object]) -> Away | None:
    """Why a cluster does not answer; None if it does."""
    try:
        probe()
    except SurecountError as error:
        return Away(error.message)
    return None


def refuse_failed(rows: Collection[Row]) -> None:
    """Raise SurecountError with exit code 1 if one of the checks of :func:`check_start` has failed."""
    if failed := [row for row in rows if row.state == "fail"]:
        raise SurecountError(
            "\n".join(
                f"{row.check.id}: {found.seen}" for row in failed for found in row.findings if found.state == "fail"
            ),
            "\n  → ".join(mend for row in failed for mend in row.mends),
            exit_code=1,
        )


def check_start(
    pipeline: Pipeline,
    flink: Flink,
    environment: Mapping[str, str],
    jobs: Collection[Job],
    parallelism: int | None,
    accepted: Collection[str] = (),
    settings: Mapping[str, str] | None = None,
) -> list[Row]:
    """Run the checks that need neither a running job nor a JVM. Returns the rows that are not ok.

    ``accepted`` are the codes of refusals to ignore. ``settings`` are Flink's for a job that no command submits. Raises
    SurecountError if Kafka cannot list a pattern's topics.
    """
    pipeline = resolved(pipeline)
    clusters = {
        name: ask_kafka.settings_of(kafka, names) for name, (kafka, names) in ask_kafka.clusters(pipeline).items()
    }
    runs = ask_flink.runs(pipeline, flink)
    facts = Facts(
        pipeline=pipeline,
        now_ms=clock.now_ms(),
        kafka=clusters.pop(None),
        remote={name: found for name, found in clusters.items() if name is not None},
        settings=settings or ask_flink.settings(flink, environment),
        slots=ask_flink.slots(flink, jobs, {} if isinstance(runs, Unknown) else runs, parallelism),
        runs=runs,
        versions=ask_flink.versions(flink, environment),
        lacking=lacking(pipeline),
        accepted=frozenset(accepted),
        registry=(problem := ask_registry(pipeline)),
        misfits=() if problem else ask_misfits(pipeline),
    )
    return [row for row in examine(BEFORE_START, facts) if row.state != "ok"]
