"""Kafka's clients, their properties and their error texts. No other module makes one, so a simulation can."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from confluent_kafka import Consumer as Consumer  # other modules name the type
from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient

from surecount.cluster.kafka import token_command
from surecount.cluster.kafka.refusals import error_of
from surecount.cluster.kafka.security import TOKEN_COMMAND, for_librdkafka
from surecount.errors import SurecountError
from surecount.model.config import Kafka

log = logging.getLogger(__name__)
"""The log of all clients. Without it, librdkafka writes to stderr."""
# Without a handler, Python prints warnings to stderr.
log.addHandler(logging.NullHandler())

# Enough for a broker to restart, or for its partitions to get new leaders.
TIMEOUT_S = 8.0
_PROPERTIES = "https://github.com/confluentinc/librdkafka/blob/master/CONFIGURATION.md"


@dataclass(frozen=True)
class Makers:
    """What makes each kind of client, from librdkafka's properties and a ``logger``."""

    consumer: Callable[..., Consumer]
    producer: Callable[..., Producer]
    admin: Callable[..., AdminClient]


in_use = Makers(Consumer, Producer, AdminClient)


def consumer(config: Mapping[str, Any]) -> Consumer:
    return in_use.consumer(_with_login(config), logger=log)


def producer(config: Mapping[str, Any]) -> Producer:
    return in_use.producer(_with_login(config), logger=log)


def admin(config: Mapping[str, Any]) -> AdminClient:
    return in_use.admin(_with_login(config), logger=log)


def _with_login(config: Mapping[str, Any]) -> dict[str, Any]:
    """Add the callback for ``token_command``. Raises NoBrokerError or LoginError if the command gives no token."""
    if TOKEN_COMMAND not in config:
        return dict(config)
    # Without a token, the client's constructor would wait for 10 s, and then fail without a reason.
    try:
        token_command.for_client(config[TOKEN_COMMAND])
    except token_command.NoTokenError as error:
        raise error_of(error.problem) from None
    return {**config, "oauth_cb": token_command.for_client}


def properties(kafka: Kafka) -> dict[str, str]:
    """The properties for any confluent client: address, ``kafka.properties`` and ``kafka.security``.

    Raises SurecountError for a property that librdkafka refuses, and for a file that is missing or invalid.
    """
    if "bootstrap.servers" in kafka.properties:
        raise SurecountError(
            'kafka.properties: "bootstrap.servers" does not belong here',
            "set kafka.bootstrap_servers instead",
        )
    config = for_librdkafka(kafka)
    _check_properties(tuple((name, value) for name, value in config.items() if name != TOKEN_COMMAND))
    return config


@lru_cache(maxsize=32)
def _check_properties(items: tuple[tuple[str, str], ...]) -> None:
    """Raise SurecountError if librdkafka refuses the properties.

    Not all of librdkafka's errors name the property, so each one is tried alone to find it.
    """
    refused = _config_error(dict(items))
    if refused is None:
        return
    name = next((name for name, value in items[1:] if _config_error({name: value}) is not None), None)
    raise SurecountError(
        f"kafka.properties{'' if name is None else f': {name!r}'}: {refused}",
        f"use librdkafka's property names, not the Java client's: {_PROPERTIES}",
    )


def _config_error(config: dict[str, str]) -> str | None:
    try:
        admin(config)
    except KafkaException as error:
        return reason(error)
    return None


def reason(error: BaseException) -> str:
    """The message of a client error, without its code."""
    cause = error.args[0] if error.args else None
    return str(cause.str()) if isinstance(cause, KafkaError) else str(error)
