"""Query a Kafka cluster with the Java admin client in the connector's jar.

Runs as a process, ``python -m surecount.cluster.flink.transactions_admin``, with the environment of Flink's command
line. It reads one line of JSON: the client's ``properties``, ``prefixes`` of transactional ids to list, the states of
``ended`` transactions, which are left out for other ids, transactional ids to check in ``about``, and transactions with
their topics in ``written``. It answers with one line of JSON.
"""

from __future__ import annotations

import json
import sys
from typing import Any

from surecount.cluster.flink.gateway import start_jvm

_TIMEOUTS = {"request.timeout.ms": "10000", "default.api.timeout.ms": "20000"}


def main() -> None:
    """Answer one request."""
    request = json.loads(sys.stdin.readline())
    jvm = start_jvm()
    properties = jvm.java.util.Properties()
    for name, value in {**_TIMEOUTS, **request["properties"]}.items():
        properties.setProperty(name, value)
    try:
        admin = jvm.org.apache.flink.kafka.shaded.org.apache.kafka.clients.admin.AdminClient.create(properties)
        try:
            answer = {
                "transactions": _transactions(admin, request["prefixes"], request["ended"]),
                "features": _features(admin),
                "hidden": _hidden(admin, request["about"]),
                "outcomes": [
                    (committable, jvm.surecount.sink.Outcomes(admin, properties, topic).of(*committable).name())
                    for committable, topic in request["written"]
                ],
            }
        finally:
            admin.close()
    except Exception as error:  # noqa: BLE001  # Java may throw anything; the caller reports it
        answer = {"error": _cause(error)}
    sys.stdout.write(json.dumps(answer) + "\n")


def _transactions(admin: Any, prefixes: list[str], ended: list[str]) -> list[dict[str, Any]]:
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


if __name__ == "__main__":
    main()
