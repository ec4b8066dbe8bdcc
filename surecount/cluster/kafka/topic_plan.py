"""All topics of a pipeline, as they are and as they should be, and the changes that ``surecount topics`` applies."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.optional_settings import OPTIONAL
from surecount.cluster.kafka.settings import BROKERS_DEFAULT, Cluster, Topic
from surecount.cluster.kafka.topic_rules import (
    Fault,
    output_faults,
    output_names,
    risks,
    source_risks,
    wanted_outputs,
    wanted_raw,
)
from surecount.errors import SurecountError
from surecount.model.config import Kafka, Pathway, Pipeline
from surecount.model.config.pipeline import JournalTopics

OnNote = Callable[[str], None]
State = Literal["ok", "missing", "differs", "unknown"]

UNKNOWN = Cluster(0, frozenset(), {}, defaults=None)
"""A cluster that could not be read."""
SENT_FILES = "sent-files"
"""The role of the topic in which ``surecount send`` notes its inputs."""
OUTBOXES = "outboxes"
"""The role of the topic with what the readers of outboxes were told."""
PUBLISH = "publish"
"""The role of a topic to which the view writes totals."""


@dataclass(frozen=True)
class Planned:
    """A topic of a pipeline. ``role`` is ``source``, ``relay``, ``sent-files``, ``outboxes``, ``publish``,
    or its setting.

    If the topic exists, ``topic`` has the present values of the settings that matter, and ``faults`` what should
    change. Otherwise it has the settings to create it with. ``wanted_replicas`` is the number for a new topic.
    """

    kafka: Kafka
    role: str
    state: State
    topic: Topic
    wanted_replicas: int
    faults: tuple[Fault, ...] = ()

    @property
    def is_on_demand(self) -> bool:
        """Whether only some commands need the topic, such as ``close``, ``send`` or ``outbox``. They create it."""
        return self.role in (*JournalTopics._fields, SENT_FILES, OUTBOXES)

    @property
    def is_ready(self) -> bool:
        """Whether nothing has to be done."""
        return self.state == "ok" or (self.is_on_demand and self.state != "differs")

    @property
    def optional(self) -> list[str]:
        """The settings of a topic to be created that may be left out, if the broker refuses them."""
        return [name for name in self.topic.config if name in OPTIONAL and self.state in ("missing", "unknown")]

    def to_dict(self) -> dict[str, Any]:
        """The JSON object of ``surecount topics --json``. ``replicas`` is None for the broker's default."""
        topic = self.topic
        return {
            "name": topic.name,
            "role": self.role,
            "bootstrap_servers": self.kafka.bootstrap_servers,
            "state": self.state,
            "on_demand": self.is_on_demand,
            "partitions": topic.partitions,
            "replicas": None if topic.replicas == BROKERS_DEFAULT else topic.replicas,
            "config": dict(sorted(topic.config.items())),
            "optional": sorted(self.optional),
            "changes": [
                {"setting": fault.setting, "value": fault.value, "required": fault.blocks, "why": fault.message}
                for fault in self.faults
            ],
        }


def plan(pipeline: Pipeline, partitions: int, on_note: OnNote) -> list[Planned]:
    """The pipeline's topics, upstream first. Missing source topics get ``partitions``.

    Only reads from Kafka. A cluster that cannot be read gets a note, and its topics are planned from the file alone.
    """
    sources = [one for pathway in pipeline.pathways for one in _sources(pipeline, pathway, partitions, on_note)]
    is_unknown = any(one.state == "unknown" and one.kafka == pipeline.kafka for one in sources)
    cluster = UNKNOWN if is_unknown else _described(pipeline.kafka, output_names(pipeline), on_note)
    return [*sources, *plan_outputs(pipeline, cluster, sources)]


def _sources(pipeline: Pipeline, pathway: Pathway, partitions: int, on_note: OnNote) -> Iterator[Planned]:
    kafka = pipeline.kafka_of(pathway)
    cluster = _described(kafka, pathway.topics, on_note)
    if cluster is not UNKNOWN:
        cluster = replace(cluster, topics=topics.describe_raw(pipeline, pathway))
    for wanted in wanted_raw(pipeline, dict.fromkeys([*pathway.topics, *cluster.topics]), partitions, cluster):
        topic = cluster.topics.get(wanted.name)
        yield planned_topic(kafka, "source", cluster, wanted, source_risks(pipeline, topic) if topic else ())


def plan_outputs(pipeline: Pipeline, cluster: Cluster, sources: Sequence[Planned]) -> Iterator[Planned]:
    """The output topics on a cluster, for these source topics."""
    existing = [one.topic for one in sources if one.state in ("ok", "differs")]
    faults = output_faults(pipeline, cluster, existing)
    roles = {name: role for role, name in pipeline.topics}
    for wanted in wanted_outputs(pipeline, cluster, [one.topic for one in sources]):
        topic = cluster.topics.get(wanted.name)
        own = [*(fault for fault in faults if fault.topic == wanted.name), *(risks(topic) if topic else ())]
        yield planned_topic(pipeline.kafka, roles.get(wanted.name, "relay"), cluster, wanted, own)


def _described(kafka: Kafka, names: Iterable[str], on_note: OnNote) -> Cluster:
    try:
        admin = Admin(kafka)
        return topics.with_defaults(admin, topics.describe(admin, names))
    except SurecountError as error:
        on_note(f"the topics at {kafka.bootstrap_servers} are planned from the file alone: {error.message}")
        return UNKNOWN


def planned_topic(kafka: Kafka, role: str, cluster: Cluster, wanted: Topic, faults: Iterable[Fault]) -> Planned:
    """Compare a topic with what is ``wanted``."""
    if (topic := cluster.topics.get(wanted.name)) is None:
        return Planned(kafka, role, "unknown" if cluster is UNKNOWN else "missing", wanted, wanted.replicas)
    faults = tuple(faults)
    names = {*wanted.config, "retention.ms", "min.insync.replicas", *(fault.setting for fault in faults)}
    if role == "source":  # the rules for copies look at how far ahead its timestamps may be
        names |= {name for name in topic.config if name.startswith("message.timestamp.")}
    shown = replace(topic, config={name: value for name, value in topic.config.items() if name in names})
    return Planned(kafka, role, "differs" if faults else "ok", shown, wanted.replicas, faults)


def apply(
    pipeline: Pipeline, partitions: int, on_note: OnNote, *, alter_sources: bool = False, keeps_compaction: bool = False
) -> list[Planned]:
    """Create the missing topics, correct the settings of the existing ones, and return the plan afterwards.

    Source topics often belong to others, and are only altered with ``alter_sources``. With ``keeps_compaction``,
    their clean-up policy is no fault. ``on_note`` gets each change.
    Raises SurecountError if the pipeline's own cluster refuses a change without which jobs do not start.
    """
    for pathway in pipeline.pathways:
        try:
            for name in topics.ensure_raw(pipeline, pathway, partitions):
                on_note(f"created {name}")
        except SurecountError as error:
            if not pipeline.is_relayed(pathway):
                raise
            on_note(f"pathway {pathway.name!r}: {error.message}")
    admin = Admin(pipeline.kafka)
    cluster = topics.describe(admin, output_names(pipeline))
    for name in topics.create_outputs(pipeline, admin, cluster, topics.known_raw(pipeline)):
        on_note(f"created {name}")

    def present(on_note: OnNote) -> list[Planned]:
        planned = plan(pipeline, partitions, on_note)
        return [*map(_with_compaction, planned)] if keeps_compaction else planned

    planned = present(on_note)
    changing = [one for one in planned if one.faults and (alter_sources or one.role != "source")]
    for one in changing:
        alter(one, on_note)
    return present(lambda _: None) if changing else planned


def _with_compaction(planned: Planned) -> Planned:
    if planned.role != "source" or planned.state != "differs":
        return planned
    faults = tuple(fault for fault in planned.faults if fault.setting != "cleanup.policy")
    return replace(planned, faults=faults, state="differs" if faults else "ok")


def alter(planned: Planned, on_note: OnNote) -> None:
    """Correct the faults of a topic. Raises SurecountError if one that blocks is refused."""
    admin = Admin(planned.kafka)
    for fault in planned.faults:
        try:
            on_note(f"set {fault.setting}={admin.alter(fault.topic, fault.setting, fault.value)} on {fault.topic}")
        except SurecountError as error:
            if fault.blocks:
                raise error.saying(f"{fault.message}\n{error.message}") from error
            on_note(error.message)
