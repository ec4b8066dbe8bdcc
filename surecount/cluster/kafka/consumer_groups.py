"""Read and set the offsets of consumer groups."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from functools import partial

from confluent_kafka import KafkaError, KafkaException
from confluent_kafka import TopicPartition as ClientPartition

from surecount._util import clock
from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cluster.kafka import clients, kept
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.clients import Consumer
from surecount.cluster.kafka.refusals import lacks_right, unauthorized
from surecount.cluster.kafka.renewal import Renewal, file_contents
from surecount.cluster.kafka.rights import Right
from surecount.errors import SurecountError
from surecount.model.config import Kafka

_TIMEOUT_S = 2.0
"""Of one request, which is repeated for clients.TIMEOUT_S."""
_PATIENT_S = 50.0
COMMIT_S = 90.0


def consumer_of(kafka: Kafka, group: str, isolation: str | None = None) -> closing[Consumer]:
    """A consumer for a group's offsets, as a context manager. It neither joins the group nor commits by itself.

    It never asks a former coordinator, whose offsets would be old. Raises SurecountError if Kafka does not answer.
    """
    return closing(clients.consumer(_config(kafka, group) | ({"isolation.level": isolation} if isolation else {})))


def _config(kafka: Kafka, group: str) -> dict[str, object]:
    return {**clients.properties(Admin(kafka).current()), "group.id": group, "enable.auto.commit": False}


@contextmanager
def _borrowed(kafka: Kafka, group: str) -> Iterator[Consumer]:
    """Like :func:`consumer_of`. A service keeps the consumer while it meets no error, and the brokers are the same."""
    config, shelf = _config(kafka, group), kept.shelf
    key = ("group", *config.items(), *file_contents(kafka))
    thing = shelf.take(key)
    if thing is not None and reported(thing.value) is not None:
        thing.close()
        thing = None
    if thing is None:
        renewal = Renewal(kafka)
        consumer = clients.consumer(config)
        thing = kept.Thing(key, consumer, clock.monotonic(), consumer.close, renewal.is_due)
    try:
        yield thing.value
    except BaseException:
        thing.close()
        raise
    shelf.put(thing)


def commit(kafka: Kafka, group: str, offsets: Mapping[tuple[str, int], int], metadata: str = "") -> None:
    """Commit offsets, each with ``metadata``, for a group that has no members. Raises SurecountError."""
    if not offsets:
        return
    errors: list[Exception] = []

    def attempt() -> None:
        try:
            _commit(kafka, group, offsets, metadata)
        except Exception as error:  # noqa: BLE001 - the caller's thread raises it
            errors.append(error)

    # The client takes no timeout here, and waits forever for a broker that is frozen.
    thread = threading.Thread(target=attempt, name="commit", daemon=True)
    thread.start()
    thread.join(COMMIT_S)
    if thread.is_alive():
        raise SurecountError(
            f"the offsets of group {group!r} can't be set: Kafka has not answered in {COMMIT_S:g} s",
            "try again when its brokers answer",
        )
    if errors:
        raise errors[0]


def _commit(kafka: Kafka, group: str, offsets: Mapping[tuple[str, int], int], metadata: str) -> None:
    wanted = [ClientPartition(*topic_partition, offset, metadata) for topic_partition, offset in offsets.items()]
    failure = f"the offsets of group {group!r} can't be set"
    with _borrowed(kafka, group) as consumer:
        try:
            found = consumer.commit(offsets=wanted, asynchronous=False)
        except KafkaException as error:
            if lacks_right(error.args[0]):
                raise unauthorized(kafka, Right("group", group, ("Read",)), failure) from error
            raise SurecountError(f"{failure}: {clients.reason(error)}") from error
    if refused := next((one.error for one in found or () if one.error is not None), None):
        raise SurecountError(f"{failure}: {refused.str()}")


def reported(consumer: Consumer) -> KafkaError | None:
    """The error that a consumer without an assignment reports when polled, if any.

    librdkafka reports a missing right on the group this way only; the request that needs it just times out.
    """
    found = None
    while (message := consumer.poll(0)) is not None and not lacks_right(found):
        found = message.error()
    return found


def committed_when_decided(
    kafka: Kafka, group: str, topic_partitions: Iterable[tuple[str, int]], timeout_s: float
) -> dict[tuple[str, int], int]:
    """Like :func:`committed`, but it outwaits an open transaction with offsets, during which Kafka does not answer."""
    wanted = [*topic_partitions]
    until_s = clock.monotonic() + timeout_s
    while True:
        try:
            return committed(kafka, group, wanted)
        except WaitTimeoutError:
            if clock.monotonic() >= until_s:
                raise


def committed(kafka: Kafka, group: str, topic_partitions: Iterable[tuple[str, int]]) -> dict[tuple[str, int], int]:
    """The offsets that a group has committed, without partitions for which it has none."""
    found = committed_with_metadata(kafka, group, topic_partitions)
    return {topic_partition: offset for topic_partition, (offset, _) in found.items()}


def committed_with_metadata(
    kafka: Kafka, group: str, topic_partitions: Iterable[tuple[str, int]]
) -> dict[tuple[str, int], tuple[int, str]]:
    """The offsets that a group has committed, each with the metadata of its commit."""
    with asking(kafka, group, topic_partitions) as ask:
        return ask()


@contextmanager
def asking(
    kafka: Kafka, group: str, topic_partitions: Iterable[tuple[str, int]]
) -> Iterator[Callable[[], dict[tuple[str, int], tuple[int, str]]]]:
    """Give a function like :func:`committed_with_metadata`, whose calls share one connection.

    Uses a consumer that does not join the group. The admin client would crash while the group's coordinator is not
    ready, as on a cluster without any commits (https://github.com/confluentinc/librdkafka/issues/5040).
    """
    wanted = [ClientPartition(*topic_partition) for topic_partition in topic_partitions]
    with _borrowed(kafka, group) as consumer:
        yield partial(_ask, kafka, group, consumer, wanted)


def _ask(
    kafka: Kafka, group: str, consumer: Consumer, wanted: list[ClientPartition]
) -> dict[tuple[str, int], tuple[int, str]]:
    found = positions(kafka, group, consumer, wanted)
    return {(one.topic, one.partition): (one.offset, one.metadata or "") for one in found if one.offset >= 0}


def positions(
    kafka: Kafka, group: str, consumer: Consumer, wanted: list[ClientPartition], *, patient: bool = False
) -> list[ClientPartition]:
    """Ask a group's consumer what is committed. Raises RefusedError if a right is missing, or SurecountError.

    If ``patient``, it waits longer, as for an open transaction, and also asks again after the error of a partition.
    """
    request_s, timeout_s = (clients.TIMEOUT_S, _PATIENT_S) if patient else (_TIMEOUT_S, clients.TIMEOUT_S)
    what = f"the offsets of group {group!r}"
    failure: list[str] = []

    def ask() -> list[ClientPartition]:
        try:
            found = consumer.committed(wanted, timeout=request_s)
        except KafkaException as error:  # for example while the group coordinator moves
            if lacks_right(error.args[0]) or lacks_right(reported(consumer)):
                raise unauthorized(kafka, Right("group", group, ("Describe",)), f"{what} can't be read") from error
            failure[:] = [clients.reason(error)]
            return []
        for one in found:
            if one.error is not None:
                if lacks_right(one.error):
                    raise unauthorized(kafka, Right("topic", one.topic, ("Describe",)), f"{what} can't be read")
                if not patient:
                    raise SurecountError(f"{what} can't be read: {one.error.str()}")
                failure[:] = [one.error.str()]
                return []
        return found

    return wait_until(ask, timeout_s, what, seen=lambda: failure[-1])
