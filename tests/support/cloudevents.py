"""Write one CloudEvent in each form of Kafka's binding."""

from __future__ import annotations

import json
from base64 import b64encode
from typing import Any, NamedTuple

TIME = "2023-11-14T22:13:00Z"
JSON = "application/json"


class Written(NamedTuple):
    value: bytes | None
    headers: tuple[tuple[str, bytes | None], ...] = ()


def attributes(**changes: Any) -> dict[str, Any]:
    """The attributes of an event. None leaves one out."""
    usual = {"specversion": "1.0", "id": "1", "source": "/gateway", "type": "prompt", "subject": "acme", "time": TIME}
    return {name: value for name, value in (usual | changes).items() if value is not None}


def _content(data: Any) -> bytes:
    return data if isinstance(data, bytes) else json.dumps(data).encode()


def structured(data: Any = None, **changes: Any) -> Written:
    event = attributes(**changes, data=data)
    return Written(json.dumps(event).encode(), (("content-type", b"application/cloudevents+json"),))


def in_base64(data: Any, **changes: Any) -> Written:
    return structured(data_base64=b64encode(_content(data)).decode(), **{"datacontenttype": JSON, **changes})


def binary(data: Any = None, **changes: Any) -> Written:
    stated = attributes(**{"datacontenttype": JSON, **changes})
    headers = [
        (
            "content-type" if name == "datacontenttype" else f"ce_{name}",
            value if isinstance(value, bytes) else str(value).encode(),
        )
        for name, value in stated.items()
    ]
    return Written(None if data is None else _content(data), tuple(headers))


FORMS = (structured, in_base64, binary)
