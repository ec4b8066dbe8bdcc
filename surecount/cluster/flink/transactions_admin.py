"""Query a Kafka cluster with the Java admin client in the connector's jar."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from surecount.cluster.flink.client_jvm import client_jvm, is_lost

_TIMEOUTS = {"request.timeout.ms": "10000", "default.api.timeout.ms": "20000"}
_WITHIN_S = 60
_SEARCH_S = 30
"""The time to search a topic for one transaction."""


class Question(NamedTuple):
    """What to ask, as the client with these ``properties``.

    Transactions in the ``ended`` states are listed only if their id has one of the ``prefixes``. ``about`` has ids to
    check for rights, and ``written`` transactions of a snapshot, each with its topic.
    """

    properties: Mapping[str, str]
    prefixes: list[str]
    ended: Sequence[str]
    about: list[str]
    written: list[tuple[tuple[str, int, int], str]]


def answer(environment: Mapping[str, str], question: Question) -> dict[str, Any]:
    """The members of an ``AdminAnswer``, or an ``error``. ``environment`` is that of Flink's command line."""
    with client_jvm(environment, _WITHIN_S + _SEARCH_S * len(question.written)) as gateway:
        jvm = gateway.jvm
        properties = jvm.java.util.Properties()
        for name, value in {**_TIMEOUTS, **question.properties}.items():
            properties.setProperty(name, value)
        try:
            admin = getattr(jvm, "org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.AdminClient").create(
                properties
            )
            try:
                return {
                    "transactions": _transactions(admin, question.prefixes, question.ended),
                    "features": _features(admin),
                    "hidden": _hidden(admin, question.about),
                    "outcomes": [
                        (committable, jvm.surecount.sink.Outcomes(admin, properties, topic).of(*committable).name())
                        for committable, topic in question.written
                    ],
                }
            finally:
                admin.close()
        except Exception as error:  # Java may throw anything; the caller reports it
            if is_lost(error):
                raise
            return {"error": _cause(error)}


def _transactions(admin: Any, prefixes: list[str], ended: Sequence[str]) -> list[dict[str, Any]]:
    listed = admin.listTransactions().all().get().toArray()
    wanted = [
        listing.transactionalId()
        for listing in listed
        if listing.state().toString() not in ended or listing.transactionalId().startswith(tuple(prefixes))
    ]
    descriptions = admin.describeTransactions(wanted)
    found = [_described(descriptions, transactional_id) for transactional_id in sorted(wanted)]
    return [row for row in found if row is not None]


def _described(descriptions: Any, transactional_id: str) -> dict[str, Any] | None:
    try:
        description = descriptions.description(transactional_id).get()
    except Exception as error:
        if "TransactionalIdNotFound" in str(getattr(error, "java_exception", error)):
            return None  # the id has expired since it was listed
        raise
    started = description.transactionStartTimeMs()
    return {
        "id": transactional_id,
        "state": description.state().toString(),
        "producer_id": description.producerId(),
        "epoch": description.producerEpoch(),
        "started_ms": started.getAsLong() if started.isPresent() else None,
        "timeout_ms": description.transactionTimeoutMs(),
        "topic_partitions": sorted(
            (topic_partition.topic(), topic_partition.partition())
            for topic_partition in description.topicPartitions().toArray()
        ),
    }


def _hidden(admin: Any, ids: list[str]) -> list[str]:
    """The ids that this user may not describe, whether they exist or not."""
    descriptions = admin.describeTransactions(ids)
    return [one for one in ids if "TransactionalIdAuthorization" in _failure(descriptions.description(one))]


def _failure(future: Any) -> str:
    try:
        future.get()
    except Exception as error:  # noqa: BLE001  # Java may throw anything
        return str(getattr(error, "java_exception", error))
    return ""


def _features(admin: Any) -> dict[str, int]:
    finalized = admin.describeFeatures().featureMetadata().get().finalizedFeatures()
    return {str(entry.getKey()): entry.getValue().maxVersionLevel() for entry in finalized.entrySet().toArray()}


def _cause(error: Exception) -> str:
    """The innermost cause, as Java words it."""
    cause = getattr(error, "java_exception", None)
    if cause is None:
        return f"{type(error).__name__}: {error}"
    while cause.getCause() is not None:
        cause = cause.getCause()
    return str(cause.toString())
