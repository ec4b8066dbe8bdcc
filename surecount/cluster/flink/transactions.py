"""List the transactions on a Kafka cluster. Only Kafka's Java client supports this, so it runs in a JVM."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from types import MappingProxyType
from typing import Literal

from confluent_kafka import KafkaException

from surecount.cluster.flink.transactions_admin import Question
from surecount.cluster.flink.transactions_admin import answer as _answer
from surecount.cluster.kafka import clients
from surecount.cluster.kafka.partition import TopicPartition
from surecount.cluster.kafka.refusals import check_allowed
from surecount.cluster.kafka.rights import Right
from surecount.cluster.kafka.security import for_java
from surecount.errors import DeniedError, SurecountError
from surecount.model.config import Kafka

ENDED = ("Empty", "CompleteCommit", "CompleteAbort")
"""States in which a transactional id has no open transaction."""

Outcome = Literal["OPEN", "COMMITTED", "ABORTED", "LOST", "UNKNOWN"]
"""What became of a transaction in a snapshot, as in ``Outcome.java``."""

_Committable = tuple[str, int, int]

_TIMEOUT_S = 60
_RETIRED_MS = 59_993
"""No transactional id can be deleted, and its timeout is all that a producer can leave there. This one is a mark."""


@dataclass(frozen=True)
class Transaction:
    """A transactional id with its current or last transaction.

    ``state`` is Kafka's name of the state, such as Ongoing. ``started_ms`` is in ms since 1970; None if no transaction
    is open. Brokers abort an open transaction after ``timeout_ms``. ``topic_partitions`` are those that it has written
    to.
    """

    id: str
    state: str
    producer_id: int
    epoch: int
    started_ms: int | None
    timeout_ms: int
    topic_partitions: tuple[TopicPartition, ...]

    @property
    def open(self) -> bool:
        """Whether a transaction is open. It then blocks readers of committed records."""
        return self.state not in ENDED

    @property
    def is_retired(self) -> bool:
        """Whether :func:`retire` has ended it, and no job has used it since."""
        return not self.open and self.timeout_ms == _RETIRED_MS

    def age_ms(self, now_ms: int) -> int:
        """How long the transaction has been open, in ms; 0 if none is open."""
        return 0 if self.started_ms is None else max(0, now_ms - self.started_ms)


@dataclass(frozen=True)
class AdminAnswer:
    """What only the Java client can find out about a cluster.

    ``features`` are the finalized feature levels by name. ``hidden`` are the requested transactional ids that this user
    may not describe. ``outcomes`` are those of the requested transactions.
    """

    transactions: tuple[Transaction, ...]
    features: Mapping[str, int]
    hidden: tuple[str, ...] = ()
    outcomes: Mapping[_Committable, Outcome] = field(default_factory=dict)


def transactions(kafka: Kafka, environment: Mapping[str, str], prefixes: Collection[str] = ()) -> list[Transaction]:
    """All open transactions of a cluster, and all transactional ids that begin with one of the ``prefixes``.

    ``environment`` is that of Flink's command line, whose lib folder has the connector's jar. The JVM takes some
    seconds to start. Brokers forget ids that were not used for ``transactional.id.expiration.ms`` (7 days). Raises
    SurecountError with Kafka's reason.
    """
    return list(ask(kafka, environment, prefixes).transactions)


def retire(kafka: Kafka, transactional_id: str) -> None:
    """Abort the open transaction of a job's id, fence its producer, and mark it as unused. Raises SurecountError."""
    own = {"transactional.id": transactional_id, "transaction.timeout.ms": _RETIRED_MS}
    failure = f"the transactions of {transactional_id} cannot be ended"
    try:
        clients.producer({**clients.properties(kafka), **own}).init_transactions(_TIMEOUT_S)
    except KafkaException as error:
        check_allowed(kafka, error.args[0], failure, [Right("transactional-id", transactional_id, ("Write",))])
        raise SurecountError(f"{failure}: {clients.reason(error)}", "run the same command again") from error


def ask(
    kafka: Kafka,
    environment: Mapping[str, str],
    prefixes: Collection[str] = (),
    about: Collection[str] = (),
    written: Mapping[_Committable, str] = MappingProxyType({}),
) -> AdminAnswer:
    """Like :func:`transactions`, with feature levels, and the ids in ``about`` that this user may not describe.

    ``written`` has the transactions whose outcome is wanted, each with its topic.
    """
    answer = _answer(environment, Question(for_java(kafka), [*prefixes], ENDED, [*about], [*written.items()]))
    if "error" in answer:
        failure = DeniedError if "AuthorizationException" in answer["error"] else SurecountError
        raise failure(f"transactions at {kafka.bootstrap_servers} cannot be listed: {answer['error']}")
    found = tuple(
        Transaction(**{**row, "topic_partitions": (*row["topic_partitions"],)}) for row in answer["transactions"]
    )
    outcomes = dict(answer["outcomes"])
    return AdminAnswer(found, answer["features"], tuple(answer["hidden"]), outcomes)
