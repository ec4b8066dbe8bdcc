"""Create ACLs on a cluster."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from confluent_kafka import KafkaException
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AclBinding,
    AclOperation,
    AclPermissionType,
    ResourcePatternType,
    ResourceType,
)

from surecount.cluster.kafka import clients
from surecount.cluster.kafka.rights import Kind, Right
from surecount.cluster.kafka.security import for_librdkafka
from surecount.errors import SurecountError
from surecount.model.config import Kafka

_TYPES: dict[Kind, ResourceType] = {
    "topic": ResourceType.TOPIC,
    "group": ResourceType.GROUP,
    "transactional-id": ResourceType.TRANSACTIONAL_ID,
    "cluster": ResourceType.BROKER,  # librdkafka's name for it
}
_OPERATIONS = {
    "Read": AclOperation.READ,
    "Write": AclOperation.WRITE,
    "Create": AclOperation.CREATE,
    "Delete": AclOperation.DELETE,
    "Describe": AclOperation.DESCRIBE,
    "DescribeConfigs": AclOperation.DESCRIBE_CONFIGS,
    "AlterConfigs": AclOperation.ALTER_CONFIGS,
}
_TIMEOUT_S = 30.0


def bindings(right: Right, principal: str) -> list[AclBinding]:
    """The ACLs of a right: one per operation, for any host."""
    pattern = ResourcePatternType.PREFIXED if right.prefixed else ResourcePatternType.LITERAL
    return [
        AclBinding(_TYPES[right.kind], right.name, pattern, principal, "*", _OPERATIONS[name], AclPermissionType.ALLOW)
        for name in right.operations
    ]


def grant(as_admin: Kafka, rights: Iterable[Right], principal: str) -> None:
    """Give rights to a principal such as ``User:shop``. ``as_admin`` connects as a user who may create ACLs.

    Raises SurecountError with Kafka's error message.
    """
    wanted = list({binding: None for right in rights for binding in bindings(right, principal)})
    config: dict[str, Any] = for_librdkafka(as_admin)
    admin = clients.admin(config)
    for binding, future in admin.create_acls(wanted, request_timeout=_TIMEOUT_S).items():
        try:
            future.result(timeout=2 * _TIMEOUT_S)
        except KafkaException as error:
            failure = f"cannot create an ACL on {binding.name} for {binding.principal}"
            raise SurecountError(f"{failure}: {error.args[0].str()}") from error
