"""Facts about a pipeline and its clusters. A fact that could not be read is :class:`Unknown`, with the reason."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from surecount.answers.outbox.state import ReaderState
from surecount.answers.view.reports import Report
from surecount.cluster.flink.run_ledger import Lost, Run
from surecount.cluster.flink.transactions import Transaction
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.rights import Needed, Operation
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.spool_positions import SpoolPosition
from surecount.errors import SurecountError
from surecount.history.evidence.input.gaps import Gap
from surecount.history.journal.log import Journal
from surecount.model.config import Job, Pathway, Pipeline

if TYPE_CHECKING:
    from surecount.engine.decoding.samples import LikelyUnit


FOLDERS = ("execution.checkpointing.dir", "execution.checkpointing.savepoint-dir")


@dataclass(frozen=True)
class Unknown:
    """A fact that was not read, and why. That alone is no alarm: it does not apply, or it is too early."""

    why: str


class Away(Unknown):
    """A fact of a cluster that does not answer."""


class Hidden(Unknown):
    """A fact that this user may not read, or that a cluster does not report. Commands fail for it, unless accepted."""


class Broken(Unknown):
    """A fact that could not be read because of an error. Its checks are blind, which is an alarm."""


class UnknownFactError(Exception):
    """A rule needs an unknown fact. The message is the reason why it is unknown."""

    def __init__(self, fact: Unknown) -> None:
        super().__init__(fact.why)
        self.fact = fact


def require[T](fact: T | Unknown) -> T:
    """Return a fact. Raises UnknownFactError if it is unknown."""
    if isinstance(fact, Unknown):
        raise UnknownFactError(fact)
    return fact


NOT_ASKED = Unknown("it was not checked")


@dataclass(frozen=True)
class PartitionState:
    """Whether a partition has a leader, the number of its replicas, and how many are in sync."""

    has_leader: bool
    replicas: int
    in_sync: int


@dataclass(frozen=True)
class KafkaFacts:
    """One Kafka cluster.

    ``topics`` are the pipeline's and Kafka's internal ones that exist, by name. ``settings`` are by broker id.
    ``features`` are the cluster's finalized feature levels. ``hidden_ids`` are prefixes of transactional ids that Kafka
    hides from this user. ``known_brokers`` also counts brokers that are down but hold replicas.
    """

    address: str
    brokers: int
    topics: Mapping[str, Topic]
    partitions: Mapping[TopicPartition, PartitionState]
    settings: Mapping[int, Mapping[str, str]] | Unknown = NOT_ASKED
    offsets: Mapping[TopicPartition, Offsets] | Unknown = NOT_ASKED
    transactions: tuple[Transaction, ...] | Unknown = NOT_ASKED
    features: Mapping[str, int] | Unknown = NOT_ASKED
    hidden_ids: tuple[str, ...] = ()
    known_brokers: int = 0


@dataclass(frozen=True)
class Offsets:
    """The first offset of a partition, its high watermark, and its last stable offset.

    ``expiring`` is the first offset whose record has more than a fifth of its retention left. None if records are kept
    forever.
    """

    low: int
    high: int
    stable: int
    expiring: int | None = None


@dataclass(frozen=True)
class Split:
    """A partition in Flink's source: its watermark, None before the first one, and whether it is idle.

    ``ahead_ms`` is how far its times are ahead of the TaskManager's clock, while some wait for that clock.
    """

    watermark_ms: int | None
    idle: bool
    ahead_ms: int = 0


@dataclass(frozen=True)
class Flow:
    """Records and event time of a job, from its metrics. Times are in ms since 1970, or None.

    - ``watermark_ms``: the lowest watermark at windows or deduplication.
    - ``splits``: the source's partitions by name.
    - ``pending``, ``rate``: records that wait to be read, and records read a second.
    - ``positions``: the next offset to process, of each partition with records.
    - ``newest_ms``, ``since_ms``, ``moved_ms``: see :class:`surecount.engine.decoding.flows.Waiting`.
    - ``recent``, ``before``: events by kind, in the last minutes and in the hours before: see
      :data:`surecount.engine.decoding.flows.SPANS_S`.
    """

    watermark_ms: int | None = None
    splits: Mapping[str, Split] = field(default_factory=dict)
    pending: float = 0
    rate: float = 0
    positions: Mapping[TopicPartition, int] = field(default_factory=dict)
    newest_ms: int | None = None
    since_ms: int | None = None
    moved_ms: int | None = None
    recent: Mapping[str, int] = field(default_factory=dict)
    before: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True)
class JobFacts:
    """A running job in Flink's REST API. Times are in ms since 1970.

    - ``restarts``: Flink's current count.
    - ``failed_lately``: failed checkpoints in Flink's history.
    - ``failed_in_a_row``: failed checkpoints since the last completed one.
    - ``workers``: packages and versions of the Python workers.
    - ``other_ids``: other running jobs with the same name.
    - ``waits``: why decoding waits, each reason with its duration in ms.
    """

    name: str
    id: str
    state: str
    started_ms: int
    interval_ms: int | None
    timeout_ms: int | None
    restarts: int = 0
    restarted_ms: int | None = None
    cause: str = ""
    completed_ms: int | None = None
    failed_lately: int = 0
    failed_in_a_row: int = 0
    failed_why: str = ""
    workers: frozenset[tuple[str, str]] = frozenset()
    flow: Flow | Unknown = NOT_ASKED
    other_ids: tuple[str, ...] = ()
    waits: Mapping[str, int] = field(default_factory=dict)


@dataclass(frozen=True)
class Slots:
    """The number of free slots, and of those that each stopped job needs."""

    free: int
    needed: Mapping[str, int]


@dataclass(frozen=True)
class Installed:
    """A Flink installation.

    ``connectors`` are the jars of the Kafka connector, its dependencies and surecount, ``loggers`` those of log4j.
    ``java`` is the major version, None if unknown. With ``has_agent``, the JVM runs ``FatalErrors.java``.
    """

    flink: str
    connectors: tuple[str, ...]
    java: int | None = None
    loggers: tuple[str, ...] = ()
    has_agent: bool = False


@dataclass(frozen=True)
class Versions:
    """Flink here, at the JobManager and at each TaskManager. ``packages`` are the client's Python packages."""

    client: Installed
    packages: Mapping[str, str]
    jobmanager: Installed | Unknown
    taskmanagers: Mapping[str, Installed | Unknown]


@dataclass(frozen=True)
class Lacking:
    """Operations that the user of ``kafka.security`` needs and does not have."""

    needed: Needed
    operations: tuple[Operation, ...]


@dataclass(frozen=True)
class JournalFacts:
    """The journal, or why it is damaged. ``lost_periods`` are those whose statements Kafka lacks.

    ``topics`` are those of its three topics that exist. ``held`` has their first and last stable offsets, and ``ids``
    their topic ids and that of the corrections. Both are empty without the journal's own topic. ``is_lost`` says that
    it has no entries, although other topics show that it had.
    """

    log: Journal = field(default_factory=Journal)
    damage: str = ""
    lost_periods: tuple[str, ...] = ()
    topics: Mapping[str, Topic] = field(default_factory=dict)
    ids: Mapping[str, str] = field(default_factory=dict)
    held: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    is_lost: bool = False


@dataclass(frozen=True)
class LedgerFacts:
    """The outputs that the run ledger does not explain, and the jobs of other programs that may have written them."""

    lost: str | None = None
    other_jobs: tuple[str, ...] = ()


@dataclass(frozen=True)
class Sampled:
    """What the first and last records of the raw topics show.

    - ``unit``: a better unit for event times that count in 1970.
    - ``key_schemas``: the schema ids of one Kafka key that keeps its framing in results.
    - ``misfits``: the fields and symbols that their schemas lack, if no topic has the subject TOPIC-value.
    - ``doubts``: warnings about dates that are read as UTC, and about keys that are binary numbers.
    """

    unit: LikelyUnit | None = None
    key_schemas: tuple[int, ...] = ()
    records: int = 0
    misfits: tuple[str, ...] = ()
    doubts: tuple[str, ...] = ()


@dataclass(frozen=True)
class FileFacts:
    """How the pipeline file ``name`` differs from the newest ``run``, if there is one."""

    name: str
    run: Run | None = None
    changes: tuple[str, ...] = ()


AskFile = Callable[[Mapping[str, tuple[Run, ...]]], FileFacts]
"""Compares the file with the runs of each job. The plan of an upgrade does that, which the doctor cannot import."""


@dataclass(frozen=True)
class Facts:
    """All facts for the rules. Facts about jobs are keyed by the job's short name.

    - ``kafka``: the pipeline's own cluster. ``remote``: those of relayed pathways, by pathway.
    - ``runs``, ``lost``: each job's runs in the run ledger, and the commits that earlier releases have lost.
    - ``jobs``: each job in Flink, None if it does not run.
    - ``committed``: the offsets that each job's group has committed.
    - ``topic_ids``: the current ids of the topics that each job reads and writes.
    - ``accepted``: the codes that this start accepts.
    - ``lacking``: missing rights, None if no client logs in.
    - ``views``: the reports on the databases of a view, by store.
    - ``outboxes``: the readers of outboxes that are in use.
    - ``spools``: the last positions of spools that send to the pipeline.
    - ``checkpoints``: by the name of each running job, the path of its newest checkpoint, or why that is not found.
      None before its first one.
    - ``registry``: why the schema registry cannot be used; None if it can, or if there is none.
    - ``gaps``: the records that the ledger, the journal, the subtotals or a view remember, and that Kafka has lost.
    """

    pipeline: Pipeline
    now_ms: int
    kafka: KafkaFacts | Unknown = NOT_ASKED
    remote: Mapping[str, KafkaFacts | Unknown] = field(default_factory=dict)
    settings: Mapping[str, str] | Unknown = NOT_ASKED
    slots: Slots | Unknown = NOT_ASKED
    runs: Mapping[str, tuple[Run, ...]] | Unknown = NOT_ASKED
    jobs: Mapping[str, JobFacts | None] | Unknown = NOT_ASKED
    committed: Mapping[str, Mapping[TopicPartition, int] | Unknown] = field(default_factory=dict)
    versions: Versions | Unknown = NOT_ASKED
    topic_ids: Mapping[str, Mapping[str, str] | Unknown] = field(default_factory=dict)
    lacking: tuple[Lacking, ...] | Unknown | None = NOT_ASKED
    accepted: frozenset[str] = frozenset()
    lost: Mapping[str, tuple[Lost, ...]] | Unknown = NOT_ASKED
    views: Mapping[str, Report] | Unknown = NOT_ASKED
    spools: tuple[SpoolPosition, ...] | Unknown = NOT_ASKED
    checkpoints: Mapping[str, str | SurecountError | None] | Unknown = NOT_ASKED
    registry: SurecountError | None = None
    journal: JournalFacts | Unknown = NOT_ASKED
    misfits: tuple[str, ...] = ()
    sampled: Sampled | Unknown = NOT_ASKED
    ledger: LedgerFacts | Unknown = NOT_ASKED
    gaps: tuple[Gap, ...] = ()
    file: FileFacts | Unknown = NOT_ASKED
    outboxes: tuple[ReaderState, ...] | Unknown = NOT_ASKED

    def accepts(self, code: str) -> bool:
        """Whether this start, or an earlier run of the pipeline, accepts the refusals with a code."""
        runs = {} if isinstance(self.runs, Unknown) else self.runs
        return code in self.accepted or any(code in run.accepted for of_job in runs.values() for run in of_job)

    @property
    def has_outage(self) -> bool:
        """Whether a cluster is down, a partition has no leader, or Flink has no folder for snapshots.

        Each is an alarm itself, and explains why other facts cannot be read.
        """
        clusters = self.clusters.values()
        partitions = (
            state for kafka in clusters if isinstance(kafka, KafkaFacts) for state in kafka.partitions.values()
        )
        return (
            any(isinstance(fact, Away) for fact in (self.settings, *clusters))
            or not all(state.has_leader for state in partitions)
            or (not isinstance(self.settings, Unknown) and not all(map(self.settings.get, FOLDERS)))
        )

    def cluster_of(self, job: Job) -> KafkaFacts | Unknown:
        """The cluster from which a job reads."""
        return self.kafka if job.pathway is None else self.remote.get(job.pathway.name, NOT_ASKED)

    def raw_clusters(self) -> Iterator[tuple[Pathway, KafkaFacts | Unknown]]:
        """Each pathway, with the cluster of its raw topics."""
        for pathway in self.pipeline.pathways:
            yield pathway, self.remote[pathway.name] if self.pipeline.is_relayed(pathway) else self.kafka

    def running_jobs(self) -> list[tuple[Job, JobFacts]]:
        """The jobs that run, each with its facts. Raises UnknownFactError if Flink's jobs are unknown."""
        found = require(self.jobs)
        return [(job, running) for job in self.pipeline.jobs if (running := found.get(job.short_name)) is not None]

    @property
    def clusters(self) -> dict[str, KafkaFacts | Unknown]:
        """All clusters by name: the pipeline's own, and each pathway's."""
        remote = {f"pathway {name}": kafka for name, kafka in self.remote.items()}
        return {"the pipeline's cluster": self.kafka, **remote}
