"""An admin client whose errors say what to do. All its methods raise SurecountError."""

from __future__ import annotations

import weakref
from collections.abc import Callable, Collection, Iterable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import replace
from functools import partial, wraps
from typing import Any, Concatenate, TypeVar

from confluent_kafka import OFFSET_INVALID, IsolationLevel, KafkaError, KafkaException, TopicCollection
from confluent_kafka import TopicPartition as ClientPartition
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    NewTopic,
    OffsetSpec,
    ResourceType,
)

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.kafka import clients, kept, optional_settings
from surecount.cluster.kafka.link import Link
from surecount.cluster.kafka.membership import address_of
from surecount.cluster.kafka.refusals import (
    LoginError,
    NoBrokerError,
    RefusedError,
    connection_refusal,
    lacks_right,
    unauthorized,
)
from surecount.cluster.kafka.rights import CLUSTER, Right
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.topic_rules import APPLY
from surecount.errors import SurecountError
from surecount.model.config import Kafka

# Of a first attempt, which is retried once with clients.TIMEOUT_S.
_FIRST_TIMEOUT_S = 2.0
# A broker creates the files of new partitions one after the other. A busy one needs over 10 ms for each.
_NEW_PARTITION_S = 0.2
_CONFIRMED_S = 1.0
# For more topics, one list of all is quicker than a request for each.
_FEW_TOPICS = 16
# A broker waits 30 s for a controller that was cut off, before it passes a change to the next one.
_CONTROLLER_S = 45.0
# Kafka's clients ask for sessions of 45 s.
_SESSION_S = 60.0
_LEADER_MOVES = (
    KafkaError.NOT_LEADER_FOR_PARTITION,
    KafkaError.LEADER_NOT_AVAILABLE,
    KafkaError.FENCED_LEADER_EPOCH,
    KafkaError.UNKNOWN_LEADER_EPOCH,
    KafkaError.OFFSET_NOT_AVAILABLE,  # a new leader does not know its end until its followers have fetched
    KafkaError.REPLICA_NOT_AVAILABLE,
    KafkaError.KAFKA_STORAGE_ERROR,
    KafkaError._NOENT,  # librdkafka's own code: it knows no leader yet
)
_NO_ANSWER = (
    KafkaError._TRANSPORT,
    KafkaError._TIMED_OUT,
    KafkaError._TIMED_OUT_QUEUE,
    KafkaError._ALL_BROKERS_DOWN,
    KafkaError._RESOLVE,
    KafkaError.REQUEST_TIMED_OUT,
    getattr(KafkaError, "_DESTROY_BROKER", None),  # the broker has left the cluster; older clients lack this code
)
_REFUSES_SETTINGS = (KafkaError.POLICY_VIOLATION, KafkaError.INVALID_CONFIG, KafkaError.INVALID_REQUEST)
T = TypeVar("T")


class MissingError(SurecountError):
    """The topic does not exist."""


def _retried[**P, T](method: Callable[Concatenate[Admin, P], T]) -> Callable[Concatenate[Admin, P], T]:
    """Retry a method of Admin once, with a new client and a longer timeout, if no broker answers.

    Right after an outage, a cluster may report an empty list of brokers. A client that receives it cannot recover.
    Nor can one whose secret was replaced. So a refused login is retried, too, if an earlier one has worked.
    """

    @wraps(method)
    def retried(admin: Admin, /, *args: P.args, **kwargs: P.kwargs) -> T:
        try:
            return method(admin, *args, **kwargs)
        except NoBrokerError:
            pass
        except LoginError:
            if not admin.has_logged_in:
                raise
        admin.connect(clients.TIMEOUT_S)
        return method(admin, *args, **kwargs)

    return retried


def _without_frames(error: Exception) -> Exception:
    """Drop the traceback. The client never frees some of its exceptions, and their frames would keep the client."""
    return error.with_traceback(None)


class Admin:
    """An admin client of a cluster. Its methods raise SurecountError that names the address and the setting.

    Of several brokers, two must answer. For a diagnosis, ``trusts_one`` accepts the metadata of the only one that does.
    """

    def __init__(self, kafka: Kafka, *, trusts_one: bool = False) -> None:
        self._kafka, self._trusts_one = kafka, trusts_one
        self._timeout_s, self._confirmed_s = _FIRST_TIMEOUT_S, float("-inf")
        self._link = Link.take(kafka)
        weakref.finalize(self, self._link.put_back, kept.shelf).atexit = False

    @property
    def _client(self) -> Any:
        return self._link.client

    @property
    def has_logged_in(self) -> bool:
        """Whether the cluster has ever shown it a topic."""
        return self._link.some_topic is not None

    def connect(self, timeout_s: float, servers: str = "") -> None:
        """Replace the client by a new one with another timeout, which may begin at other ``servers``."""
        self._link.connect(servers)
        self._timeout_s, self._confirmed_s = timeout_s, float("-inf")

    def close(self) -> None:
        """End its clients now. An owner that is in a cycle of references would keep them until it is collected."""
        self._link.disconnect()

    @_retried
    def metadata(self, names: Iterable[str] = ()) -> Any:
        """Brokers and all topics of the cluster. Waits for a controller, without which the list of brokers is empty.

        Kafka omits topics that this user may not describe. Raises SurecountError if one of ``names`` is such a topic.
        """
        found = self._listed(None)
        self._check_visible([name for name in names if name not in found.topics])
        return found

    @_retried
    def topics(self, names: Collection[str]) -> dict[str, Any]:
        """Like the ``topics`` of :meth:`metadata`, but only those of ``names``. A cluster may have thousands."""
        listed = {}
        for asked in names if len(names) <= _FEW_TOPICS else [None]:
            listed.update(self._listed(asked).topics)
        found = {name: listed[name] for name in names if name in listed and listed[name].partitions}
        self._check_visible([name for name in names if name not in found])
        return found

    @_retried
    def brokers(self) -> dict[int, Any]:
        """The ``brokers`` of :meth:`metadata`. Naming a topic keeps the answer short."""
        return dict(self._listed(self._link.some_topic).brokers)

    def _listed(self, topic: str | None) -> Any:
        def ask() -> Any:
            metadata = self._call(lambda: self._client.list_topics(topic, timeout=self._timeout_s))
            if metadata.controller_id < 0:
                self.connect(self._timeout_s)
                return None
            is_current = self._is_confirmed() or self._confirm(metadata, trusts_one=self._trusts_one)
            return metadata if is_current else None

        try:
            found = wait_until(ask, self._timeout_s, "a controller")
        except WaitTimeoutError as error:
            raise NoBrokerError(
                f"Kafka answers at {self._kafka.bootstrap_servers} (kafka.bootstrap_servers), but has no controller",
                "see the logs of its controllers: a majority must be running, and brokers must be able to reach them",
            ) from error
        shown = (name for name, one in found.topics.items() if one.partitions)
        self._link.some_topic = next(shown, self._link.some_topic)
        return found

    def answers_soon(self) -> bool:
        """Whether a broker answers the first attempt."""
        try:
            self._call(lambda: self._client.list_topics(timeout=self._timeout_s))
        except NoBrokerError:
            return False
        return True

    def names_if_answering(self) -> set[str]:
        """The names of all topics that this user may describe. Raises NoBrokerError if the first attempt fails."""
        return {*self._call(lambda: self._client.list_topics(timeout=self._timeout_s)).topics}

    def current(self) -> Kafka:
        """The cluster at the addresses of its present brokers. A new client of it meets none that was cut off."""
        servers = ",".join(sorted(map(address_of, self.brokers().values())))
        return self._kafka.model_copy(update={"bootstrap_servers": servers})

    @_retried
    def ids(self, names: Iterable[str]) -> dict[str, str]:
        """The topic ids by topic name. A topic that is deleted and created again gets a new id.

        Brokers before Kafka 2.8 have no topic ids; then the result is empty.
        """
        return _ids({name: self._described(name, future) for name, future in self._describe(names).items()})

    @_retried
    def existing_ids(self, names: Collection[str]) -> dict[str, str]:
        """Like :meth:`ids`, without the topics that do not exist."""
        if names:
            self._listed(next(iter(names)))  # leaves a broker that is cut off
        return _ids(self._existing(names))

    @_retried
    def topic_operations(self, names: Iterable[str]) -> dict[str, frozenset[str] | None]:
        """The operations that this user may do on each topic, such as ``Read``.

        The set is empty for a topic that the user may not describe, and None for one that does not exist.
        """
        found: dict[str, frozenset[str] | None] = {}
        for name, future in self._describe(names, include_authorized_operations=True).items():
            try:
                found[name] = _operations(self._described(name, future))
            except MissingError:
                found[name] = None
            except RefusedError:
                found[name] = frozenset()
        return found

    def _check_visible(self, missing: list[str]) -> None:
        """Raise SurecountError if one of these topics may exist but this user may not describe it."""
        self._existing(missing)

    def _existing(self, names: Iterable[str]) -> dict[str, Any]:
        found = {}
        for name, future in self._describe(names).items():
            with suppress(MissingError):
                found[name] = self._described(name, future)
        return found

    def _describe(self, names: Iterable[str], **options: bool) -> dict[str, Future[Any]]:
        wanted = list(names)
        if not wanted:
            return {}
        futures: dict[str, Future[Any]] = self._call(
            lambda: self._client.describe_topics(TopicCollection(wanted), request_timeout=self._timeout_s, **options)
        )
        return futures

    def _described(self, name: str, future: Future[T]) -> T:
        return self._result(future, f"topic {name!r} can't be read", Right("topic", name, ("Describe",)))

    @_retried
    def groups(self) -> list[str]:
        """The consumer groups of the cluster, sorted."""
        listing = self._call(lambda: self._client.list_consumer_groups(request_timeout=self._timeout_s))
        found = self._result(listing, failure := "consumer groups can't be listed")
        if found.errors:  # a broker failed, so its groups are missing in the list
            raise self._error(failure, ConnectionError(found.errors[0].str()))
        return sorted(group.group_id for group in found.valid)

    @_retried
    def configs(self, names: Iterable[str], *, only_own: bool = False) -> dict[str, dict[str, str]]:
        """The settings of each topic, with the broker's defaults or, if ``only_own``, without them."""
        return self._configs(ResourceType.TOPIC, "topic", names, only_own=only_own)

    @_retried
    def broker_configs(self, brokers: Iterable[int]) -> dict[int, dict[str, str]]:
        """The settings of each broker by broker id, without secret ones."""
        # The client accepts one broker per call.
        return {broker: self._configs(ResourceType.BROKER, "broker", [str(broker)])[str(broker)] for broker in brokers}

    def _configs(
        self, kind: Any, called: str, names: Iterable[str], *, only_own: bool = False
    ) -> dict[str, dict[str, str]]:
        resources = [ConfigResource(kind, name) for name in names]
        if not resources:
            return {}
        futures = self._call(lambda: self._client.describe_configs(resources, request_timeout=self._timeout_s))

        def settings(name: str, future: Future[dict[str, Any]]) -> Iterable[Any]:
            of_topic = kind == ResourceType.TOPIC
            right = Right("topic" if of_topic else "cluster", name if of_topic else CLUSTER, ("DescribeConfigs",))
            return self._result(future, f"settings of {called} {name!r} can't be read", right).values()

        return {
            resource.name: {
                entry.name: str(entry.value)
                for entry in settings(resource.name, future)
                if entry.value is not None and (not only_own or entry.source == ConfigSource.DYNAMIC_TOPIC_CONFIG.value)
            }
            for resource, future in futures.items()
        }

    def create(self, topics: list[Topic]) -> list[str]:
        """Create topics and wait until each partition has a leader. Returns the names of those that did not exist.

        If the broker refuses an optional setting, the topic gets the nearest value that it accepts, or its default.
        """
        if not topics:
            return []
        self.metadata()  # leaves a broker that is cut off, and fails soon if none answers
        created = []
        for topic, first in zip(topics, self._create(topics), strict=True):
            error = first
            if error is not None and error.code() in _REFUSES_SETTINGS:
                config = optional_settings.accepted(topic.config, partial(self._accepts, topic))
                error = error if config is None else self._create([replace(topic, config=config)])[0]
            if error is None:
                created.append(topic.name)
            elif error.code() != KafkaError.TOPIC_ALREADY_EXISTS:  # another command may have created it meanwhile
                raise self._not_created(topic, error)
        names = [t.name for t in topics]
        timeout_s = clients.TIMEOUT_S + _NEW_PARTITION_S * sum(t.partitions for t in topics)
        wait_until(lambda: self._are_led(names), timeout_s, f"a leader of each partition of {', '.join(names)}")
        return created

    def _create(self, topics: list[Topic], *, validate_only: bool = False) -> list[KafkaError | None]:
        new = [NewTopic(t.name, t.partitions, t.replicas, config=dict(t.config)) for t in topics]
        futures = self._call(
            lambda: self._client.create_topics(new, request_timeout=_CONTROLLER_S, validate_only=validate_only)
        )
        return [_failure(futures[topic.name]) for topic in topics]

    def _accepts(self, topic: Topic, config: Mapping[str, str]) -> bool:
        (error,) = self._create([replace(topic, config=config)], validate_only=True)
        if error is not None and error.code() not in (*_REFUSES_SETTINGS, KafkaError.TOPIC_ALREADY_EXISTS):
            raise self._not_created(topic, error)
        return error is None or error.code() not in _REFUSES_SETTINGS

    def _not_created(self, topic: Topic, cause: KafkaError) -> SurecountError:
        right = Right("topic", topic.name, ("Create",))
        error = self._error(f"topic {topic.name!r} can't be created", KafkaException(cause), right)
        if cause.code() == KafkaError.INVALID_REPLICATION_FACTOR:
            error.hint = "start the brokers that are down, or correct their default.replication.factor"
        elif lacks_right(cause) or cause.code() in _REFUSES_SETTINGS:
            others = f"`surecount topics PIPELINE` prints the topics for an admin, and `{APPLY}` creates them"
            error.hint = f"{error.hint}\n  → or: {others}" if error.hint else others
            if "retention" in cause.str() and topic.retention_ms >= 0:
                error.hint += "\n  → or: set topics.retention to the longest time that the broker allows"
        return error

    def delete(self, name: str) -> None:
        """Delete a topic, unless somebody else has, and wait until a broker no longer lists it."""
        error = _failure(self._call(lambda: self._client.delete_topics([name], request_timeout=_CONTROLLER_S))[name])
        if error is not None and error.code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
            right = Right("topic", name, ("Delete",))
            raise self._error(f"topic {name!r} can't be deleted", KafkaException(error), right)
        wait_until(lambda: name not in self.metadata().topics, clients.TIMEOUT_S, f"the deletion of {name}")

    def delete_group(self, name: str) -> None:
        """Delete a consumer group, unless somebody else has. Waits for the sessions of killed members to end."""

        def is_deleted() -> bool:
            request = partial(self._client.delete_consumer_groups, [name], request_timeout=clients.TIMEOUT_S)
            error = _failure(self._call(request)[name])
            if error is None or error.code() == KafkaError.GROUP_ID_NOT_FOUND:
                return True
            if error.code() == KafkaError.NON_EMPTY_GROUP:
                return False
            right = Right("group", name, ("Delete",))
            raise self._error(f"group {name!r} can't be deleted", KafkaException(error), right)

        wait_until(is_deleted, _SESSION_S, f"the consumers of group {name!r} to end", poll_s=1)

    def alter(self, name: str, setting: str, value: str) -> str:
        """Change a setting of a topic, and wait until a broker reports it. Returns the value, which may be lower."""
        for tried in (value, *optional_settings.lower_values(setting, value)):
            entry = ConfigEntry(setting, tried, incremental_operation=AlterConfigOpType.SET)
            resource = ConfigResource(ResourceType.TOPIC, name, incremental_configs=[entry])
            request = partial(self._client.incremental_alter_configs, [resource], request_timeout=_CONTROLLER_S)
            error = _failure(self._call(request)[resource])
            if error is None or error.code() not in _REFUSES_SETTINGS:
                break
        if error is not None:
            right = Right("topic", name, ("AlterConfigs",))
            raise self._error(f"topic {name!r} can't get {setting}={value}", KafkaException(error), right)
        # The controller answers before the brokers know.
        what = f"{setting}={tried} of {name}"
        wait_until(lambda: self.configs([name])[name].get(setting) == tried, clients.TIMEOUT_S, what)
        return tried

    @_retried
    def _are_led(self, names: list[str]) -> bool:
        """Whether each partition has a leader that answers. The metadata names one before it has the files."""
        topics = self.metadata(names).topics
        if not all(name in topics and topics[name].partitions for name in names):
            return False
        leaders = {(name, p.id): p.leader for name in names for p in topics[name].partitions.values()}
        if min(leaders.values()) < 0:
            return False
        latest = OffsetSpec.latest()  # type: ignore[no-untyped-call]
        try:
            return self._offsets([ClientPartition(*one) for one in leaders], latest, committed=False) is not None
        except MissingError:  # a leader has not heard of the topic yet
            return False

    @_retried
    def offsets(
        self, partitions: list[ClientPartition], spec: OffsetSpec, *, committed: bool = False, patience_s: float = 0
    ) -> dict[tuple[str, int], int]:
        """The offset of each partition that ``spec`` stands for, such as the latest.

        If ``committed``, the latest offset is the last stable offset: where a reader of committed records would stop.
        A broker gets at least ``patience_s`` for its answer.
        """
        if not partitions:
            return {}

        def ask() -> dict[tuple[str, int], int] | None:
            brokers = partial(self._client.list_topics, partitions[0].topic, timeout=self._timeout_s)
            is_current = self._is_confirmed() or self._confirm(self._call(brokers))
            return self._offsets(partitions, spec, committed=committed, patience_s=patience_s) if is_current else None

        return wait_until(ask, clients.TIMEOUT_S, "every partition to have a leader") or {}

    def _is_confirmed(self) -> bool:
        return clock.monotonic() - self._confirmed_s < _CONFIRMED_S

    def _confirm(self, own: Any, *, trusts_one: bool = False) -> bool:
        """Whether the client's metadata has only brokers that are still in the cluster. If not, it is replaced."""
        if not (members := self._link.witness.members(own, next(iter(own.topics), None), self._timeout_s)):
            if trusts_one:
                return True
            raise NoBrokerError(
                f"only one of the brokers at {self._kafka.bootstrap_servers} (kafka.bootstrap_servers) answers, and "
                "what it knows may be outdated",
                "start the other brokers, or let this host reach them",
            )
        if members.keys() != own.brokers.keys():
            self.connect(self._timeout_s, ",".join(members.values()))
            return False
        self._confirmed_s = clock.monotonic()
        return True

    def _offsets(
        self, partitions: list[ClientPartition], spec: OffsetSpec, *, committed: bool, patience_s: float = 0
    ) -> dict[tuple[str, int], int] | None:
        """Ask once. Returns None if a partition has no leader at present, or one that does not answer."""
        wanted = dict.fromkeys(partitions, spec)
        level = IsolationLevel.READ_COMMITTED if committed else IsolationLevel.READ_UNCOMMITTED
        timeout_s = max(self._timeout_s, patience_s)
        futures = self._call(
            lambda: self._client.list_offsets(wanted, isolation_level=level, request_timeout=timeout_s)
        )
        found: dict[tuple[str, int], int] = {}
        for p, future in futures.items():
            try:
                offset = future.result(timeout=2 * timeout_s).offset
                if offset == OFFSET_INVALID:  # librdkafka drops the error of a request that its leader has not answered
                    raise KafkaException(KafkaError(KafkaError.LEADER_NOT_AVAILABLE))
                found[p.topic, p.partition] = offset
            except (KafkaException, TimeoutError) as error:
                if isinstance(error, KafkaException) and error.args[0].code() in _LEADER_MOVES:
                    # New leaders need a moment to learn that they lead. And the client keeps asking with the
                    # epoch of the old one, until it asks for metadata.
                    self._call(lambda: self._client.list_topics(timeout=self._timeout_s))
                    return None
                where = f"topic {p.topic!r}, partition {p.partition}"
                right = Right("topic", p.topic, ("Describe",))
                raise self._error(f"offsets of {where} can't be read", error, right) from _without_frames(error)
        return found

    def _call(self, request: Callable[[], T]) -> T:
        try:
            return request()
        except KafkaException as error:
            raise self._error("the request to Kafka failed", error) from _without_frames(error)

    def _result(self, future: Future[T], failure: str, right: Right | None = None) -> T:
        try:
            return future.result(timeout=2 * self._timeout_s)
        except (KafkaException, TimeoutError) as error:
            raise self._error(failure, error, right) from _without_frames(error)

    def _error(self, failure: str, error: Exception, right: Right | None = None) -> SurecountError:
        """The error to raise for a failed request. ``right`` is the one that the request needs."""
        self._client.poll(0)
        cause = error.args[0] if isinstance(error, KafkaException) else None
        if right is not None and lacks_right(cause):
            return unauthorized(self._kafka, right, failure)
        code = KafkaError._TIMED_OUT if cause is None else cause.code()
        if code == KafkaError.UNKNOWN_TOPIC_OR_PART:
            return MissingError(f"{failure}, at {self._kafka.bootstrap_servers}: {clients.reason(error)}")
        address = f"{self._kafka.bootstrap_servers} (kafka.bootstrap_servers)"
        if code in _NO_ANSWER:
            self._link.has_failed = True
            reported = self._link.reported
            if refused := connection_refusal(self._kafka, reported):
                self._link.disconnect()  # whoever keeps the error keeps this Admin
                return refused
            why = reported[-1].str() if reported else clients.reason(error)
            return NoBrokerError(
                f"no Kafka broker answers at {address}: {why}",
                "start Kafka (`surecount up` starts one on this machine) or correct the address; if the brokers need "
                "TLS or a login, set kafka.security",
            )
        return SurecountError(f"{failure}, at {address}: {clients.reason(error)}")


def _failure(future: Future[Any]) -> KafkaError | None:
    """Wait for a request, and return its error."""
    error = future.exception(timeout=2 * _CONTROLLER_S)
    return None if error is None else error.args[0]


def _ids(descriptions: Mapping[str, Any]) -> dict[str, str]:
    ids = {name: description.topic_id for name, description in descriptions.items()}
    # Brokers before 2.8 return 0.
    return {name: str(i) for name, i in ids.items() if i.get_most_significant_bits() or i.get_least_significant_bits()}


def _operations(described: Any) -> frozenset[str]:
    """The authorized operations of a topic, written like ``DescribeConfigs``."""
    return frozenset(name.name.title().replace("_", "") for name in described.authorized_operations or ())
