"""Rules for starting a job from a snapshot, so that no record is lost or counted twice. Pure.

Each refusal has a code. Those in ``ACCEPTABLE`` can be overridden with ``--accept CODE``, which the run ledger records.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType

from surecount.cluster.flink import placement_rules
from surecount.cluster.flink.accepted import ACCEPTABLE, NAMESAKE
from surecount.cluster.flink.launchers import APPLICATION, IN_DEPLOYMENT, launcher_of
from surecount.cluster.flink.run_ledger import Run
from surecount.cluster.flink.snapshots import Committable, Snapshot, lineage
from surecount.cluster.flink.transactions import Outcome, Transaction
from surecount.cluster.kafka.markers import may_be_markers
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.model.config import Job, Pipeline
from surecount.model.config.describe import field_text
from surecount.model.config.generations import REBUILD
from surecount.model.config.topic_patterns import matches
from surecount.model.spec import MEASURE_KINDS, TRAITS, Aggregate, Field, MeasureKind

EARLIEST = -2
"""The connector's marker for a partition without a record read, if the source began at the earliest offset."""

_Aggregates = Mapping[str, Aggregate]
_NONE: _Aggregates = MappingProxyType({})

_UPGRADE_MS = 3_600_000
"""A run that has a checkpoint so long after its start, and two intervals more, is no failed upgrade."""

_ABORTED = ("PrepareAbort", "CompleteAbort")
_TRANSACTIONS_GONE = "transactions_gone"

# The kinds of topics that each job always writes. Relays are not listed.
_OUTPUTS = {"ingest": ("clean", "rejects"), "aggregate": ("results", "corrections", "rejects")}


@dataclass(frozen=True)
class Refusal:
    """A reason why a job must not start from a snapshot, with a hint what to do."""

    code: str
    message: str
    hint: str

    def __str__(self) -> str:
        if self.code in ACCEPTABLE:
            return f"{self.message}\n  → {self.hint}\n  → or --accept {self.code}: {ACCEPTABLE[self.code]}"
        return f"{self.message}\n  → {self.hint}"


def check_restore(
    pipeline: Pipeline,
    job: Job,
    snapshot: Snapshot,
    newest: Snapshot | None,
    available: Mapping[TopicPartition, tuple[int, int]] | None,
    parallelism: int,
    accepted: Collection[str] = (),
    runs: Sequence[Run] = (),
    transactions: Sequence[Transaction] = (),
    ids: Mapping[str, str] | None = None,
    committed: Mapping[TopicPartition, int] | None = None,
    *,
    bounded: bool = False,
    outcomes: Mapping[Committable, Outcome] | None = None,
    retired: Mapping[str, str | None] | None = None,
) -> None:
    """Raise SurecountError with every refusal whose code is not in ``accepted``.

    - ``newest``: the job's newest snapshot. A start from any other one is refused.
    - ``available``: the earliest and the next offset of each partition that the job reads; None if its cluster does not
      answer.
    - ``runs``: all runs of the job.
    - ``transactions``: the job's transactional ids on the brokers; needed unless the job was stopped with the snapshot.
    - ``ids``: the current ids of the topics that the job reads, if known.
    - ``committed``: the offsets that the job's consumer group has committed.
    - ``outcomes``: what became of the snapshot's transactions, also by their topics. It goes before ``transactions``.
    - ``retired``: the source topics that the job no longer reads, each with its unread records, if it has any.
    """
    refusals = [
        *_order(snapshot, newest),
        *(_unchecked(job) if available is None else _offsets(pipeline, snapshot, available, retired or {})),
        *_unread(retired or {}),
        *_recreated_topics(snapshot, ids or {}),
        *_parallelism(pipeline, snapshot.max_parallelism, parallelism),
        *_bounds(snapshot, bounded=bounded),
        *_transactions(snapshot, transactions, outcomes or {}),
        *_namesake(job.name, newest or snapshot, runs, committed or {}),
        *_changes(snapshot.run.pipeline(), pipeline, job, _before_upgrade(snapshot, runs)),
        *_names_again(pipeline, job, snapshot.run, runs),
        *_placement(pipeline, job, snapshot.run),
    ]
    if left := [refusal for refusal in refusals if refusal.code not in accepted]:
        raise SurecountError(
            f"{job.name} cannot continue exactly from {snapshot.path}:\n" + "\n".join(map(str, left)),
            exit_code=1,
        )


def _order(snapshot: Snapshot, newest: Snapshot | None) -> Iterator[Refusal]:
    if newest is not None and snapshot.path != newest.path:
        yield Refusal(
            "not_newest",
            f"it is {_named(snapshot)}, but {_named(newest)} is newer",
            f"start from {newest.path}",
        )
    if snapshot.drained:
        yield Refusal(
            "drained",
            "it was taken with --drain, which closed every window before its end",
            "start from a snapshot that was taken without --drain",
        )


def _named(snapshot: Snapshot) -> str:
    kind = "savepoint" if snapshot.savepoint else "checkpoint"
    return f"{kind} {snapshot.id} of run {snapshot.run.number}"


def _unchecked(job: Job) -> Iterator[Refusal]:
    kafka, names = job.reads
    yield Refusal(
        "unchecked",
        f"{kafka.bootstrap_servers} does not answer, so it is unknown whether {', '.join(names)} still holds the "
        "records to read next",
        "wait until the cluster is back",
    )


def _unread(retired: Mapping[str, str | None]) -> Iterator[Refusal]:
    for topic, unread in retired.items():
        if unread is not None:
            yield Refusal(
                "sources",
                f"the pipeline no longer lists {topic}, but {unread}",
                "list it again; retire it when its producers have moved, and the job has read it to its end",
            )


def _offsets(
    pipeline: Pipeline,
    snapshot: Snapshot,
    available: Mapping[TopicPartition, tuple[int, int]],
    retired: Collection[str],
) -> Iterator[Refusal]:
    own = pipeline.written
    # Empty in ledgers of earlier versions. Partitions that were added later began at offset 0.
    begins = {(topic, partition): low for topic, partition, low in snapshot.run.begins}
    read_now = {topic for topic, _ in available}
    for (topic, partition), offset in snapshot.offsets.items():
        if topic in retired:
            continue
        if topic not in read_now and matches(pipeline.source.topic_pattern, topic):
            yield Refusal(
                "sources",
                f"it would continue to read {topic} (partition {partition} from offset {offset}), but that topic was "
                "deleted, or this user may not describe it",
                "grant the right, or create the topic again with as many partitions",
            )
            continue
        if topic not in read_now:
            yield Refusal(
                "sources",
                f"it would continue to read {topic} (partition {partition} from offset {offset}), but the pipeline no "
                "longer lists that topic",
                f"add the topic to the sources again; or {REBUILD}",
            )
            continue
        if (topic, partition) not in available:
            yield Refusal(
                "topic_made_anew",
                f"{topic} partition {partition} no longer exists, and offset {offset} is to be read next",
                "add the missing partitions to the topic",
            )
            continue
        low, high = available[topic, partition]
        if offset == EARLIEST and begins:
            offset = begins.get((topic, partition), 0)
        # Other offsets below 0 are markers too, for partitions without a known position.
        if 0 <= offset < low and not may_be_markers(low - offset, high - low, in_transactions=topic in own):
            yield Refusal(
                "records_gone",
                f"{topic} partition {partition}: offsets {offset} to {low - 1} are deleted, {low - offset:,} that the "
                "job has not read",
                "restore them from a mirror; in future, set retention.ms longer than any outage",
            )
        if offset > high:
            yield Refusal(
                "topic_made_anew",
                f"{topic} partition {partition}: offset {offset} is to be read next, but the partition ends at {high}: "
                "the topic was deleted and created again, or lost records",
                f"restore the topic; or {REBUILD}",
            )


def _recreated_topics(snapshot: Snapshot, ids: Mapping[str, str]) -> Iterator[Refusal]:
    """Detect topics that were deleted and created again by their ids: their offsets alone may look plausible."""
    for topic in sorted(topic for topic, was in snapshot.run.topic_ids.items() if ids.get(topic, was) != was):
        skipped = [
            f"{offset} of partition {p}" for (t, p), offset in snapshot.offsets.items() if t == topic and offset > 0
        ]
        if not skipped:
            continue
        yield Refusal(
            "topic_made_anew",
            f"{topic} was deleted and created again, and its records before offset {', '.join(skipped)} would be "
            "skipped",
            f"{REBUILD}; if the topic lacks the history, use `surecount recover`",
        )


def _transactions(
    snapshot: Snapshot, transactions: Sequence[Transaction], outcomes: Mapping[Committable, Outcome]
) -> Iterator[Refusal]:
    """Check that each transaction which the snapshot has to commit is still open, or was committed already."""
    if snapshot.run.stopped_with == snapshot.path:
        return  # a job that stops with a savepoint commits them before it ends
    by_id = {transaction.id: transaction for transaction in transactions}
    aborted = []
    unknown = []
    for committable in snapshot.committables:
        name = committable[0]
        outcome = outcomes.get(committable) or _by_coordinator(committable, by_id.get(name))
        if outcome in ("ABORTED", "ABORTED_AND_FORGOTTEN"):
            aborted.append(name)
        elif outcome == "UNKNOWN" and not _has_committed_all(snapshot.run):
            unknown.append(name)
    advice = "In future, start the job within sink.transaction_timeout, or raise it"
    if aborted:
        yield Refusal(
            _TRANSACTIONS_GONE,
            f"it has to commit transactions that exceeded sink.transaction_timeout: {_first(aborted, 'aborted')}",
            f"`surecount audit` names the missing results, and `surecount recount` restores their numbers. {advice}",
        )
    if unknown:
        yield Refusal(
            _TRANSACTIONS_GONE,
            "it has to commit transactions that may have exceeded sink.transaction_timeout: "
            + _first(unknown, "no longer known to the brokers, and not found in its topic"),
            f"`surecount recount` of the windows that closed last makes their numbers right in both cases. {advice}",
        )


def _first(transactional_ids: Sequence[str], state: str) -> str:
    first, *others = transactional_ids
    return f"{first}: {state}, and {len(others)} more" if others else f"{first}: {state}"


def _by_coordinator(committable: Committable, now: Transaction | None) -> Outcome:
    """The outcome of a transaction whose topic was not searched."""
    _, producer_id, epoch = committable
    if now is None or now.producer_id != producer_id:
        return "UNKNOWN"
    # An abort increments the epoch by one. If it is higher, the id was used again, which a job does only after a commit
    # or a reported loss.
    if now.state in _ABORTED and now.epoch == epoch + 1:
        return "ABORTED"
    return "OPEN" if now.open and now.epoch == epoch else "COMMITTED"


def _has_committed_all(run: Run) -> bool:
    """A job that stops with a savepoint commits the transactions of all its snapshots before it ends."""
    return run.stopped_with is not None


def statement(snapshot: Snapshot | None, accepted: Collection[str]) -> dict[str, str]:
    """The environment variable that tells a job's sinks what the ledger knows or the user accepts (Settlement.java).

    It is empty if there is nothing to tell, so that a value in the user's own environment has no effect.
    """
    stated = ""
    if snapshot is not None and _has_committed_all(snapshot.run):
        stated = f"{snapshot.id}:committed"
    elif snapshot is not None and _TRANSACTIONS_GONE in accepted:
        stated = f"{snapshot.id}:lost"
    return {"SURECOUNT_TRANSACTIONS": stated}


def _parallelism(pipeline: Pipeline, was: int, parallelism: int) -> Iterator[Refusal]:
    """Refuse what does not fit keyed state whose max parallelism is ``was``; 0 stands for no keyed state."""
    if was and was != pipeline.state.max_parallelism:
        yield Refusal(
            "max_parallelism",
            f"its state has max parallelism {was}, but state.max_parallelism is {pipeline.state.max_parallelism}",
            f"set state.max_parallelism = {was}; to change it, {REBUILD}",
        )
    if parallelism > pipeline.state.max_parallelism:
        yield Refusal(
            "parallelism",
            f"parallelism {parallelism} exceeds state.max_parallelism = {pipeline.state.max_parallelism}",
            f"set --parallelism between 1 and {pipeline.state.max_parallelism}",
        )


def _bounds(snapshot: Snapshot, *, bounded: bool) -> Iterator[Refusal]:
    """Refuse a change between bounded and unbounded: a snapshot stores the offset at which each partition ends."""
    if snapshot.run.bounded and not bounded:
        yield Refusal(
            "bounded",
            "it is from a bounded run, and the job would end where the topics ended then",
            f"start with --bounded; or {REBUILD}",
        )
    if bounded and not snapshot.run.bounded:
        yield Refusal("bounded", "it is from an unbounded run, so the job would never end", "start without --bounded")


def _namesake(
    name: str, newest: Snapshot, runs: Sequence[Run], committed: Mapping[TopicPartition, int]
) -> Iterator[Refusal]:
    """Refuse if the job's consumer group is ahead of the newest snapshot: then another job has committed offsets.

    A source commits its offsets only after a checkpoint is complete. The rule is skipped after a start from an older
    snapshot and after a recovery from a backup, because earlier runs may have committed higher offsets there.
    """
    if not runs or "not_newest" in runs[-1].accepted or newest.moved or newest.recovery_number:
        return
    ahead = [
        f"{topic} partition {partition}: {offset}, but {newest.offsets[topic, partition]} in {newest.path}"
        for (topic, partition), offset in sorted(committed.items())
        if 0 <= newest.offsets.get((topic, partition), -1) < offset
    ]
    if ahead:
        yield Refusal(
            NAMESAKE,
            f"the consumer group of {name} is ahead of all runs in this ledger ({', '.join(ahead)}): a job of that "
            "name runs or ran on another Flink cluster, or newer snapshots were removed",
            f"stop the other job, if there is one; then restore the snapshots, or {REBUILD}",
        )


def refused_beside_application(
    job: Job, runs: Sequence[Run], snapshot: Snapshot | None, accepted: Collection[str]
) -> Refusal | None:
    """Refuse a command's start after the run of an application, unless that has ended with ``snapshot``.

    It has another cluster, so nothing else shows that it no longer runs.
    """
    if not runs or launcher_of(runs[-1]) != APPLICATION or NAMESAKE in accepted:
        return None
    if snapshot is not None and snapshot.is_final and snapshot.run.number == runs[-1].number:
        return None
    return Refusal(
        NAMESAKE,
        f"run {runs[-1].number} of {job.name} is an application that may still run: no savepoint has stopped it",
        f"{IN_DEPLOYMENT['stop']}, with upgradeMode: savepoint; then run the command again",
    )


def refused_successor(
    pipeline: Pipeline, job: Job, run: Run, runs: Sequence[Run], parallelism: int
) -> Iterator[Refusal]:
    """Refuse what will not fit the state of ``run``, as far as that is known before it is stopped."""
    was = run.pipeline()
    yield from _changes(was, pipeline, job)
    yield from _names_again(pipeline, job, run, runs)
    yield from _placement(pipeline, job, run)
    yield from _parallelism(pipeline, 0 if job.is_relay else was.state.max_parallelism, parallelism)


def _before_upgrade(snapshot: Snapshot, runs: Sequence[Run]) -> _Aggregates:
    """The aggregates to which a failed upgrade goes back: those of the run before, if this one has ended early."""
    run = snapshot.run
    early_ms = _UPGRADE_MS + 2 * run.pipeline().checkpoint.interval
    if run.stopped_with is not None or run.snapshot is None or snapshot.at_ms > run.started_ms + early_ms:
        return {}
    earlier = lineage([other for other in runs if other.number <= run.number])[:-1]
    return earlier[-1].pipeline().spec().by_name if earlier else {}


def _changes(was: Pipeline, now: Pipeline, job: Job, before_upgrade: _Aggregates = _NONE) -> Iterator[Refusal]:
    """Refuse changes of settings that the stored state depends on: buckets, keys, measures, event id and outputs."""
    if not job.is_relay and was.state.buckets != now.state.buckets:
        yield Refusal(
            "buckets",
            f"its state has {was.state.buckets} buckets, but state.buckets is {now.state.buckets}",
            f"set state.buckets = {was.state.buckets}; to change it, {REBUILD}",
        )
    if job.kind == "aggregate":
        yield from _aggregates(was, now, before_upgrade)
    if was.is_inline != now.is_inline:
        yield changed_mode(was)
        return
    if now.deduplicates and job.kind == now.reading_job.kind and was.source.id_fields != now.source.id_fields:
        yield Refusal(
            "event_id",
            f"its event ids come from {was.source.event_id!r}, but source.event_id is {now.source.event_id!r}: "
            "duplicates of earlier events would not be detected",
            f"change it back; or {REBUILD}",
        )
    for kind in (*_OUTPUTS.get(job.kind, ()), *(["dropped"] if "dropped" in job.sinks else [])):
        before, after = getattr(was.topics, kind), getattr(now.topics, kind)
        if before != after:
            yield Refusal(
                "outputs",
                f"its {kind} are in {before}, but topics.{kind} is {after}",
                f"change it back; or {REBUILD}",
            )


def _placement(pipeline: Pipeline, job: Job, run: Run) -> Iterator[Refusal]:
    if conflict := placement_rules.conflict(pipeline, job, run):
        yield Refusal("placement", *conflict)


def changed_mode(was: Pipeline) -> Refusal:
    """Refuse to begin or to end inline deduplication."""
    return Refusal(
        "deduplicate",
        f'it has run {"with" if was.is_inline else "without"} deduplicate = "inline", and its state does not fit '
        "the other mode",
        f"change it back; or {REBUILD}",
    )


def _names_again(pipeline: Pipeline, job: Job, run: Run, runs: Sequence[Run]) -> Iterator[Refusal]:
    """Refuse to reuse the name of a removed aggregate, or of a dropped measure for another type.

    The new one would find remaining state of the old one, and readers could not distinguish their results.
    """
    if job.kind != "aggregate":
        return
    had, present = set(run.pipeline().spec().by_name), _measured(run.pipeline())
    added = {one: field for one, field in _measured(pipeline).items() if one[0] in had and one not in present}
    for earlier in lineage([other for other in runs if other.number <= run.number]):
        again = sorted((set(earlier.pipeline().spec().by_name) - had) & set(pipeline.spec().by_name))
        for name in again:
            had.add(name)
            yield Refusal(
                "aggregate_again",
                f"aggregate {name!r} existed in run {earlier.number} and was removed later",
                f"give the new aggregate another name; or {REBUILD}",
            )
        for measure, was in _measured(earlier.pipeline()).items() if added else ():
            if measure in added and _stored(added.pop(measure)) != _stored(was):
                name, kind, _ = measure
                yield Refusal(
                    TRAITS[kind].refusal,
                    f"aggregate {name!r} had the {kind} of {field_text(was)} in run {earlier.number}: a measure cannot "
                    "come back with another type",
                    f"give its field that type, or another name; or {REBUILD}",
                )


def _measured(pipeline: Pipeline) -> dict[tuple[str, MeasureKind, str], Field]:
    """The field of each measure, by aggregate, kind and name."""
    aggregates = pipeline.spec().aggregates
    return {(one.name, its.kind, its.field.name): its.field for one in aggregates for its in one.measures}


def _aggregates(was: Pipeline, now: Pipeline, before_upgrade: _Aggregates = _NONE) -> Iterator[Refusal]:
    before = was.spec().by_name
    for aggregate in now.spec().aggregates:
        if (name := aggregate.name) not in before:
            continue
        hint = f"change it back; or rename the aggregate, so that {name!r} ends and a new one begins; or {REBUILD}"
        if not _key_fits(before[name].key, aggregate.key):
            keys = f"had key = {_fields(before[name].key)}, but now has {_fields(aggregate.key)}"
            yield Refusal("aggregate_key", f"aggregate {name!r} {keys}", hint)
        if name in before_upgrade and before_upgrade[name].measures == aggregate.measures:
            continue
        for kind in MEASURE_KINDS:
            had, has = ([m.field for m in one.measures if m.kind == kind] for one in (before[name], aggregate))
            if not {*map(_stored, had)} <= {*map(_stored, has)}:
                yield Refusal(
                    TRAITS[kind].refusal,
                    f"aggregate {name!r} had {kind} = {_fields(had)}, but now has {_fields(has)}: a measure can be "
                    "added, but not removed or given another type",
                    hint,
                )


def _stored(field: Field) -> tuple[str, str, int]:
    """What state depends on. It holds names and typed values, not how they were read."""
    return field.name, field.type, field.scale


def _key_fits(had: Sequence[Field], has: Sequence[Field]) -> bool:
    """Whether state fits a key. A field that was optional must stay so: open windows may have null in it."""
    return len(had) == len(has) and all(
        _stored(old) == _stored(new) and (new.optional or not old.optional) for old, new in zip(had, has, strict=True)
    )


def _fields(fields: Sequence[Field]) -> str:
    return f"[{', '.join(map(field_text, fields))}]"
