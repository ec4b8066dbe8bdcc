"""Find a pipeline's topics, groups and transactional ids, and decide which of them may go."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from surecount.cluster.flink.transactions import Transaction, transactions
from surecount.cluster.kafka import consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import NoBrokerError, unauthorized
from surecount.cluster.kafka.rights import Right, own_groups, own_topics
from surecount.errors import SurecountError
from surecount.history.journal import receipts
from surecount.model.config.generations import default_topic, job_name
from surecount.model.config.pipeline import Topics
from surecount.operate.remove.plan import ClusterGroup, KeptItem
from surecount.operate.remove.traces import Traces, raw_of

_GROUPS = "surecount."


@dataclass(frozen=True)
class InKafka:
    """``is_all`` stands for ``--all``. The members raise SurecountError."""

    traces: Traces
    is_all: bool

    def check_cluster(self) -> None:
        """Refuse a file for another Kafka than that of the jobs, such as the file for staging."""
        kafka, runs = self.traces.pipeline.kafka, self.traces.all_runs
        if not runs or (used := runs[-1].pipeline().kafka.bootstrap_servers) == kafka.bootstrap_servers:
            return
        # One cluster may have several addresses.
        known = runs[-1].topic_ids | runs[-1].output_ids
        present = topics.ids_of(kafka, known.keys() & self.traces.topics)
        if known and not known.items() & present.items():
            raise SurecountError(
                f"the jobs of {self.traces.pipeline.name} at {self.traces.flink.url} use the Kafka at {used}, and "
                f"{kafka.bootstrap_servers} is another one; nothing was changed",
                "correct kafka.bootstrap_servers, or name the pipeline's cluster with --flink or --dir",
                exit_code=1,
            )

    def check_rights(self) -> None:
        """Refuse before the first deletion if Kafka hides a topic, or would not let this user delete one."""
        pipeline = self.traces.pipeline
        self._admin.metadata(own_topics(pipeline))
        for topic, operations in self._admin.topic_operations(self.topics).items():
            if operations and "Delete" not in operations:  # some services list no operations
                error = unauthorized(pipeline.kafka, Right("topic", topic, ("Delete",)), "nothing was changed")
                error.hint = f"`surecount acls PIPELINE --role remover` prints all rights\n  → {error.hint}"
                raise error

    @property
    def has_books(self) -> bool:
        """Whether the journal has anything to keep. A damaged one may be restored."""
        journal = self.traces.journal
        return journal is None or bool(journal.entries or journal.ended)

    @cached_property
    def has_readers(self) -> bool:
        """Whether an outbox has been used. `topics --apply` creates the topic for every pipeline."""
        pipeline = self.traces.pipeline
        if pipeline.outbox_topic not in self._candidates:
            return False
        return any(end for _, end in topics.offsets(pipeline.kafka, [pipeline.outbox_topic]).values())

    @cached_property
    def topics(self) -> list[str]:
        """Those to delete. The journal is last, since it shows whose the other two of its kind are."""
        doomed = self._candidates - {item.name for item in self.kept_topics}
        return sorted(doomed, key=lambda topic: (topic == self.traces.pipeline.journal_topics.journal, topic))

    @cached_property
    def kept_topics(self) -> list[KeptItem]:
        """The raw topics, and those of its own that have to stay."""
        names = sorted(self._candidates | (self.traces.raw & {*self.traces.topics}))
        return [KeptItem(topic, why) for topic in names if (why := self._why_kept(topic))]

    @cached_property
    def groups(self) -> list[ClusterGroup]:
        """Those to delete. The groups of the user's own readers are not among them."""
        pipeline = self.traces.pipeline
        # Like the notes of `send`, these positions keep records from being sent to the raw topics again.
        of_senders = () if self.is_all else (pipeline.group_id("send."), pipeline.group_id("spool."))
        own = [name for name in self._groups if name.startswith(own_groups(pipeline))]
        return [
            *(ClusterGroup(pipeline.kafka, name) for name in own if not name.startswith(of_senders)),
            *self._relays(),
        ]

    def transactions(self, environment: Mapping[str, str]) -> dict[str, list[Transaction]]:
        """The transactional ids that are not retired, by the name of their job."""
        pipeline = self.traces.pipeline
        by_job: dict[str, list[Transaction]] = {}
        for transaction in transactions(pipeline.kafka, environment, [pipeline.group_id("")]):
            name = transaction.id.removeprefix(_GROUPS).rpartition(".")[0]  # without the sink
            if transaction.id.startswith(pipeline.group_id("")) and job_name(name) and not transaction.is_retired:
                by_job.setdefault(name, []).append(transaction)
        return by_job

    def _relays(self) -> Iterator[ClusterGroup]:
        """Another cluster may have a pipeline of the same name, so only the groups of relays are taken there."""
        relays = [job for version in self.traces.in_all_generations() for job in version.jobs if job.is_relay]
        clusters = {job.source.bootstrap_servers: job.source for job in reversed(relays)}  # the file's login wins
        for address, kafka in clusters.items():
            own = {job.group_id for job in relays if job.source.bootstrap_servers == address}
            try:
                yield from (ClusterGroup(kafka, name) for name in Admin(kafka).groups() if name in own)
            except NoBrokerError:  # it may be gone for good
                self.traces.on_note(f"{address} does not answer, so the groups of the relays stay there")

    def _why_kept(self, topic: str) -> str | None:
        if topic in self.traces.raw:
            return "a raw topic"
        if other := self._users.get(topic):
            return f"the pipeline {other} uses it"
        if not (topic in self._default_names or topic in self._written):
            return "nothing shows that this pipeline has written it"
        return None if self.is_all else self._lasting.get(topic)

    @cached_property
    def _lasting(self) -> dict[str, str]:
        """What nothing can make again, and so stays without ``--all``. What billing was told belongs here."""
        pipeline = self.traces.pipeline
        lasting = {pipeline.sent_files_topic: "which files `surecount send` has sent"}
        if self.has_readers:
            lasting[pipeline.outbox_topic] = "what the readers of outboxes were told"
        if self.has_books:
            lasting[pipeline.journal_topics.journal] = "the journal"
            lasting[pipeline.journal_topics.periods] = "the statements"
        return lasting

    @cached_property
    def _candidates(self) -> set[str]:
        """The existing topics that any version writes."""
        named = {topic for version in self.traces.in_all_generations() for topic in own_topics(version)}
        return (named | self._published) & {*self.traces.topics}

    @cached_property
    def _default_names(self) -> set[str]:
        """The names that the pipeline takes by itself. Another name that begins like them may be anybody's."""
        pipeline = self.traces.pipeline
        names = {pipeline.sent_files_topic, pipeline.outbox_topic}
        for version in self.traces.in_all_generations():
            names.update(default_topic(pipeline.name, version.generation, kind) for kind in Topics.model_fields)
            names.update(map(version.relay_topic, version.pathways))
        return names

    @cached_property
    def _published(self) -> set[str]:
        """The topics in which a view has its position. The file may no longer name them."""
        return {topic for topic, publisher in self._publishers if publisher == self.traces.pipeline.name}

    @cached_property
    def _publishers(self) -> list[tuple[str, str]]:
        """Each published topic of the cluster, with the name of its pipeline. A view's group is named after both."""
        publishers = []
        for group in self._groups:
            name, _, topic = group.partition(".publish.")
            if topic in self.traces.topics:
                positions = consumer_groups.committed_with_metadata(self.traces.pipeline.kafka, group, [(topic, 0)])
                if any('"holder"' in metadata for _, metadata in positions.values()):  # no user's reader has that
                    publishers.append((topic, name))
        return publishers

    @cached_property
    def _written(self) -> set[str]:
        """The topics that it is known to have used. The file alone may name anybody's topic, by a typo."""
        pipeline, written = self.traces.pipeline, {*self._published}
        written.update(filter(self.traces.is_own, pipeline.published.values()))  # a view needs no deploy to write
        for run in self.traces.all_runs:
            was, ids = run.pipeline(), run.topic_ids | run.output_ids
            for topic in (*was.written, *([was.topics.replay] if was.deduplicates else [])):
                if self._is_same(topic, ids):
                    written.add(topic)
        if (self.traces.journal and self.has_books) or receipts.noted_start(pipeline):
            written.update(pipeline.journal_topics)
        return written

    @cached_property
    def _users(self) -> dict[str, str]:
        """For each candidate that another pipeline reads or writes, the name of that pipeline."""
        users = {topic: name for topic, name in self._publishers if name != self.traces.pipeline.name}
        for run in self.traces.other_runs:
            other = run.pipeline()
            for topic in self._candidates & {*raw_of(other, self._candidates), *own_topics(other)}:
                if self._is_same(topic, run.topic_ids | run.output_ids):
                    users[topic] = other.name
        # A pipeline on another Flink cluster is in no ledger here, but its job commits its offsets.
        described = self._admin.topics(sorted(self._candidates))
        partitions = [(topic, number) for topic, found in described.items() for number in found.partitions]
        for group in self._groups if partitions else ():
            name = job_name(group.removeprefix(_GROUPS)) if group.startswith(_GROUPS) else None
            if name is not None and name.pipeline != self.traces.pipeline.name:
                read = consumer_groups.committed(self.traces.pipeline.kafka, group, partitions)
                users |= {topic: name.pipeline for topic, _ in read}
        return users

    def _is_same(self, topic: str, ids_of_run: Mapping[str, str]) -> bool:
        """Whether a run has used the present topic of that name. Without ids, it is assumed."""
        return topic not in ids_of_run or self._ids.get(topic) in (None, ids_of_run[topic])

    @cached_property
    def _ids(self) -> dict[str, str]:
        return self._admin.existing_ids(sorted(self._candidates))

    @cached_property
    def _groups(self) -> list[str]:
        return self._admin.groups()

    @cached_property
    def _admin(self) -> Admin:
        return Admin(self.traces.pipeline.kafka)
