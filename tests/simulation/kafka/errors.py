"""Errors as confluent_kafka raises them."""

from __future__ import annotations

from confluent_kafka import KafkaError, KafkaException


def failure(code: int, reason: str | None = None, **flags: bool) -> KafkaException:
    """``flags`` are ``fatal``, ``retriable`` and ``txn_requires_abort``."""
    return KafkaException(KafkaError(code, reason or KafkaError(code).str(), **flags))
