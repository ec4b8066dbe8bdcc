"""The minimal ACLs that a pipeline needs, by role, derived from the pipeline file alone.

In Kafka, Read, Write, Delete and Alter on a resource include Describe. Since Kafka 2.8, Write on a topic also allows
idempotent producers, so IdempotentWrite on the cluster is not needed.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain
from typing import Literal

from surecount.model.config import Job, Kafka, Pipeline
from surecount.model.config.topic_patterns import fixed_beginning

Kind = Literal["topic", "group", "transactional-id", "cluster"]
Operation = Literal["Read", "Write", "Create", "Delete", "Describe", "DescribeConfigs", "AlterConfigs"]
Role = Literal["jobs", "producer", "operator", "reader", "explain", "outbox", "remover"]

ROLES: dict[Role, str] = {
    "jobs": "the jobs on Flink",
    "producer": "`surecount generate`, `surecount send`, and your own producers",
    "operator": "deploy, start, stop, doctor, audit, watch, rejects, backup, recover, recount, void and close",
    "reader": "`surecount view`, and your own readers of results, corrections and rejects",
    "explain": "`surecount explain`, and a view that explains its numbers; it shows raw records",
    "outbox": "`surecount outbox`, and programs that read an outbox, together with reader",
}
ALL_ROLES: dict[Role, str] = {**ROLES, "remover": "`surecount remove`, together with operator"}
"""Nobody needs Delete from day to day, so the last one is granted only if it is named."""
CLUSTER = "kafka-cluster"
"""Kafka's name for the cluster as a resource."""
INTERNAL = ("__consumer_offsets", "__transaction_state")
"""Kafka's internal topics, whose replicas the doctor checks."""
AUDIT_GROUP = "surecount.audit"
_ALL_TOPICS = "*"


@dataclass(frozen=True)
class Right:
    """Allowed operations on the resource ``name``, or if ``prefixed`` on all resources whose names begin with it."""

    kind: Kind
    name: str
    operations: tuple[Operation, ...]
    prefixed: bool = False

    def __str__(self) -> str:
        return f"{' and '.join(self.operations)} on {resource(self.kind, self.name, prefixed=self.prefixed)}"

    @property
    def is_for_pattern(self) -> bool:
        """Whether it is for the topics of ``source.topic_pattern``, not for one topic."""
        return self.kind == "topic" and (self.prefixed or self.name == _ALL_TOPICS)

    def acl(self, kafka: Kafka, principal: str) -> str:
        """The command that grants the right to a principal such as ``User:shop``."""
        operations = " ".join(f"--operation {operation}" for operation in self.operations)
        what = "--cluster" if self.kind == "cluster" else f"--{self.kind} {shlex.quote(self.name)}"
        pattern = " --resource-pattern-type prefixed" if self.prefixed else ""
        return (
            f"kafka-acls.sh --bootstrap-server {kafka.bootstrap_servers} --command-config admin.properties "
            f"--add --allow-principal {shlex.quote(principal)} {operations} {what}{pattern}"
        )


@dataclass(frozen=True)
class Needed:
    """A right that a role needs on a cluster, and the reason."""

    role: Role
    kafka: Kafka
    right: Right
    why: str

    def merged_with(self, other: Needed) -> Needed:
        """Merge two rights on the same resource."""
        operations = tuple(dict.fromkeys((*self.right.operations, *other.right.operations)))
        why = "; ".join(dict.fromkeys((*self.why.split("; "), other.why)))
        return replace(self, right=replace(self.right, operations=operations), why=why)


def principal(kafka: Kafka) -> str:
    """The principal that the cluster sees for clients with this configuration."""
    security = kafka.security
    if security is None or not (security.uses_sasl or security.cert_file):
        return "User:ANONYMOUS"
    if security.token_command and not security.username:
        return "User:(the subject of the tokens)"
    return f"User:{security.username or security.client_id or f'(the subject of {security.cert_file})'}"


def resource(kind: Kind, name: str, *, prefixed: bool = False) -> str:
    """Name a resource in words, such as ``topic shop.orders``."""
    if kind == "cluster":
        return "the cluster"
    return f"{kind.replace('-', ' ')}{'s that begin with' if prefixed else ''} {name}"


def needed(pipeline: Pipeline, roles: Collection[Role] = tuple(ROLES), *, journal: bool = True) -> list[Needed]:
    """All rights that the ``roles`` need, merged into one entry per role and resource.

    Without ``journal``, those are left out that matter only once a pipeline uses ``recount``, ``void``, ``close``
    or an outbox.
    """
    by_role = {"jobs": _jobs, "producer": _producer, "operator": _operator, "reader": _reader, "explain": _explain}
    by_role["remover"] = _remover
    by_role["outbox"] = lambda pipeline: iter(())  # noqa: ARG005  # it has only the rights of _of_outboxes
    found: dict[tuple[Role, str, Kind, str, bool], Needed] = {}
    chosen = [role for role in ALL_ROLES if role in roles]
    more = [_of_pattern, _of_journal, _of_outboxes] if journal else [_of_pattern]
    of_roles = (chain(by_role[role](pipeline), *(of(pipeline, role) for of in more)) for role in chosen)
    for one in chain.from_iterable(of_roles):
        right = one.right
        key = (one.role, one.kafka.bootstrap_servers, right.kind, right.name, right.prefixed)
        found[key] = found[key].merged_with(one) if key in found else one
    return list(found.values())


def _jobs(pipeline: Pipeline) -> Iterator[Needed]:
    for job in pipeline.jobs:

        def of(kafka: Kafka, right: Right, why: str, name: str = job.name) -> Needed:
            return Needed("jobs", kafka, right, f"{name} {why}")

        for topic in job.inputs:
            yield of(job.source, Right("topic", topic, ("Read",)), "reads it")
        yield of(job.source, Right("group", job.group_id, ("Read",)), "commits its offsets to it")
        for topic in written_by(pipeline, job):
            # A starting sink lists open transactions of the topic (DescribeProducers), which needs Read.
            yield of(pipeline.kafka, Right("topic", topic, ("Write", "Read")), "writes it")
        for kind in job.sinks:
            prefix = job.transactional_id_prefix(kind)
            yield of(
                pipeline.kafka, Right("transactional-id", prefix, ("Write",), prefixed=True), f"commits its {kind}"
            )


def _producer(pipeline: Pipeline) -> Iterator[Needed]:
    of = partial(Needed, "producer")
    senders = {"send": pipeline.group_id("send."), "spool": pipeline.group_id("spool.")}
    for kafka, topics in raw_topics(pipeline):
        for topic in topics:
            yield of(kafka, Right("topic", topic, ("Write", "DescribeConfigs")), "events are sent to it")
            yield of(kafka, Right("topic", topic, ("Read",)), "`send` and `spool` commit offsets of it")
            yield of(kafka, Right("topic", topic, ("Create",)), "`generate` creates it if it is missing")
        notes = Right("topic", pipeline.sent_files_topic, ("Create", "Write", "Read"))
        yield of(kafka, notes, "`send` notes there what it has sent")
        for name, prefix in senders.items():
            yield of(kafka, Right("group", prefix, ("Read",), prefixed=True), f"`{name}` commits its position to it")
            ids = Right("transactional-id", prefix, ("Write",), prefixed=True)
            yield of(kafka, ids, f"`{name}` sends in transactions")


def _operator(pipeline: Pipeline) -> Iterator[Needed]:
    of = partial(Needed, "operator")
    own = pipeline.group_id("")
    for kafka, topics in raw_topics(pipeline):
        for topic in topics:
            yield of(kafka, Right("topic", topic, ("Read", "DescribeConfigs")), "audit counts it, doctor checks it")
        yield of(kafka, Right("group", own, ("Read",), prefixed=True), "audit reads its offsets, recover sets them")
        yield of(kafka, Right("group", AUDIT_GROUP, ("Describe",)), "audit's consumer uses it as group id")
        for topic in INTERNAL:
            yield of(kafka, Right("topic", topic, ("Describe", "DescribeConfigs")), "doctor checks its replicas")
        yield of(kafka, Right("cluster", CLUSTER, ("DescribeConfigs",)), "doctor checks the brokers' limits")
    views = Right("group", f"{pipeline.name}.view.", ("Describe",), prefixed=True)
    yield of(pipeline.kafka, views, "doctor and monitor read the reports of `surecount view`")
    for topic in _output_topics(pipeline):
        yield of(pipeline.kafka, Right("topic", topic, ("Create",)), "deploy creates it")
        yield of(pipeline.kafka, Right("topic", topic, ("Read", "DescribeConfigs")), "audit reads it, doctor checks it")
    for topic in pipeline.published.values():
        yield of(pipeline.kafka, Right("topic", topic, ("Create", "Read", "DescribeConfigs")), "audit --view reads it")
    # Transactional ids of the jobs and of replay begin like the group ids.
    ids = Right("transactional-id", own, ("Describe",), prefixed=True)
    yield of(pipeline.kafka, ids, "doctor and start list open transactions")
    replays = pipeline.group_id("replay")
    yield of(pipeline.kafka, Right("transactional-id", replays, ("Write",)), "`rejects replay` sends in transactions")
    for topic in pipeline.replayed_topics:
        yield of(pipeline.kafka, Right("topic", topic, ("Write",)), "`rejects replay` sends to it")


def _reader(pipeline: Pipeline) -> Iterator[Needed]:
    for topic in (*pipeline.topics.all, *([pipeline.running_topic] if pipeline.has_running else [])):
        yield Needed("reader", pipeline.kafka, Right("topic", topic, ("Read",)), "is read")
    groups = Right("group", f"{pipeline.name}.", ("Read",), prefixed=True)
    yield Needed("reader", pipeline.kafka, groups, "readers use groups whose names begin with it")
    for topic in pipeline.published.values():
        written = Right("topic", topic, ("Create", "Write", "Read", "DescribeConfigs"))
        yield Needed("reader", pipeline.kafka, written, "the view publishes totals to it")
        ids = Right("transactional-id", pipeline.publishing_id, ("Write",), prefixed=True)
        yield Needed("reader", pipeline.kafka, ids, "the view publishes in transactions")


def _explain(pipeline: Pipeline) -> Iterator[Needed]:
    of = partial(Needed, "explain", pipeline.kafka)
    _, raw = next(raw_topics(pipeline))
    for topic in (*raw, *_output_topics(pipeline)):
        yield of(Right("topic", topic, ("Read", "DescribeConfigs")), "explain reads it")
    yield of(Right("group", pipeline.group_id(""), ("Describe",), prefixed=True), "explain reads the jobs' offsets")
    yield of(Right("group", AUDIT_GROUP, ("Describe",)), "explain's consumer uses it as group id")


def _remover(pipeline: Pipeline) -> Iterator[Needed]:
    of = partial(Needed, "remover")
    # One by one, since a right for all that begin with the pipeline's name might cover raw topics.
    for generation in map(pipeline.with_generation, range(1, pipeline.generation + 1)):
        for topic in own_topics(generation):
            yield of(pipeline.kafka, Right("topic", topic, ("Delete",)), "remove deletes it")
        for job in (job for job in generation.jobs if job.is_relay):
            yield of(job.source, Right("group", job.group_id, ("Delete",)), "remove deletes it")
    for prefix in own_groups(pipeline):
        yield of(pipeline.kafka, Right("group", prefix, ("Delete",), prefixed=True), "remove deletes them")
    others = Right("group", "surecount.", ("Describe",), prefixed=True)
    yield of(pipeline.kafka, others, "remove keeps the topics that other pipelines read")
    ids = Right("transactional-id", pipeline.group_id(""), ("Write",), prefixed=True)
    yield of(pipeline.kafka, ids, "remove ends the transactions of the jobs")


def own_topics(pipeline: Pipeline) -> list[str]:
    """All topics that a generation's jobs, its view and its commands write, except the raw topics."""
    on_demand = [*pipeline.own_journal_topics.values(), pipeline.sent_files_topic]
    on_demand += [pipeline.outbox_topic] if pipeline.may_have_outboxes else []
    raw = {topic for _, topics in raw_topics(pipeline) for topic in topics}
    return [
        topic for topic in (*_output_topics(pipeline), *pipeline.published.values(), *on_demand) if topic not in raw
    ]


def own_groups(pipeline: Pipeline) -> tuple[str, ...]:
    """How the consumer groups of a pipeline's jobs, commands and views begin, in all generations."""
    return pipeline.group_id(""), f"{pipeline.name}.view.", pipeline.publishing_id, pipeline.outbox_id


def _of_journal(pipeline: Pipeline, role: Role) -> Iterator[Needed]:
    """The rights for ``recount``, ``void`` and ``close``, and for reading what they write."""
    create: tuple[Operation, ...] = ("Create", "DescribeConfigs", "Read")
    by_role: dict[Role, dict[str, tuple[tuple[Operation, ...], str]]] = {
        "jobs": {"recounts": (("Write",), f"{pipeline.name}.recount writes it")},
        "operator": {
            "journal": (
                (*create, "Write"),
                "recount, void and close write it; audit, replay, doctor and backup read it",
            ),
            "periods": ((*create, "Write"), "close writes it; audit and backup read it"),
            "recounts": (create, "recount reads the totals of its job"),
        },
        "reader": {"journal": (("Read",), "names the closed periods"), "periods": (("Read",), "has their statements")},
        "explain": {
            "journal": (("Read",), "explain reads it"),
            "periods": (("Read",), "stands in for deleted outputs"),
        },
    }
    for setting, (operations, why) in by_role.get(role, {}).items():
        if (topic := pipeline.own_journal_topics.get(setting)) is not None:
            yield Needed(role, pipeline.kafka, Right("topic", topic, operations), why)
    if role == "operator":
        corrections = Right("topic", pipeline.topics.corrections, ("Write",))
        yield Needed(role, pipeline.kafka, corrections, "recount and void write adjustments")
        yield Needed(
            role, pipeline.kafka, Right("topic", pipeline.topics.rejects, ("Write",)), "recount writes rejects"
        )
    if role == "reader":
        yield Needed(role, pipeline.kafka, Right("group", AUDIT_GROUP, ("Describe",)), "the journal is read in it")


def _of_outboxes(pipeline: Pipeline, role: Role) -> Iterator[Needed]:
    why = {"outbox": "has what its readers were told", "operator": "doctor and backup read it, recover writes it"}
    if role not in why or not pipeline.may_have_outboxes:
        return
    of = partial(Needed, role, pipeline.kafka)
    yield of(Right("topic", pipeline.outbox_topic, ("Create", "Write", "Read", "DescribeConfigs")), why[role])
    yield of(Right("transactional-id", pipeline.outbox_id, ("Write",), prefixed=True), "outboxes commit with them")
    yield of(Right("group", pipeline.outbox_id, ("Read",), prefixed=True), "outboxes commit with them")


def _of_pattern(pipeline: Pipeline, role: Role) -> Iterator[Needed]:
    """The right on the topics of ``source.topic_pattern``. ACLs know only the beginnings of names, or all topics."""
    replay: tuple[Operation, ...] = () if pipeline.deduplicates else ("Write",)
    by_role: dict[Role, tuple[Operation, ...]] = {
        "jobs": ("Read",),
        "producer": ("Write", "DescribeConfigs", "Read"),
        "operator": ("Read", "DescribeConfigs", *replay),
        "explain": ("Read", "DescribeConfigs"),
    }
    if (pattern := pipeline.source.topic_pattern) is not None and role in by_role:
        beginning = fixed_beginning(pattern)
        right = Right("topic", beginning or _ALL_TOPICS, by_role[role], prefixed=bool(beginning))
        scope = "the topics of source.topic_pattern" if beginning else "ALL topics: the pattern has no fixed beginning"
        yield Needed(role, pipeline.kafka, right, scope)


def raw_topics(pipeline: Pipeline) -> Iterator[tuple[Kafka, list[str]]]:
    """Each cluster with its raw topics, the pipeline's own cluster first."""
    found: dict[str, tuple[Kafka, list[str]]] = {pipeline.kafka.bootstrap_servers: (pipeline.kafka, [])}
    for pathway in pipeline.pathways:
        kafka = pipeline.kafka_of(pathway)
        found.setdefault(kafka.bootstrap_servers, (kafka, []))[1].extend(pathway.topics)
    yield from found.values()


def _output_topics(pipeline: Pipeline) -> list[str]:
    """The topics that the jobs and `rejects replay` write."""
    written = [topic for job in pipeline.jobs for topic in job.outputs]
    return [*written, *([pipeline.topics.replay] if pipeline.deduplicates else [])]


def written_by(pipeline: Pipeline, job: Job) -> list[str]:
    """The topics that a job's sinks write. Behind ingest, the aggregate job writes rejects, too."""
    return [*dict.fromkeys([*job.outputs, *([pipeline.topics.rejects] if "rejects" in job.sinks else [])])]
