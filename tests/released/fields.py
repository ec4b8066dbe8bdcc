"""The fields of JSON outputs, as paths: ``reads.watermark``, or ``books[].open`` for the items of a list."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from tests.released import retired

# Their keys are data: names of jars and libraries, and Flink's settings.
_DATA = ("versions", "settings")


def paths(content: Any, before: str = "") -> Iterator[str]:
    """The paths of all fields in a JSON value."""
    if isinstance(content, list):
        for item in content:
            yield from paths(item, f"{before}[]")
    elif isinstance(content, dict):
        for name, value in content.items():
            yield f"{before}.{name}"
            if name not in _DATA:
                yield from paths(value, f"{before}.{name}")


def listed(printed: Mapping[str, Any]) -> dict[str, list[str]]:
    """The paths in the output of each command."""
    return {command: sorted(set(paths(content))) for command, content in sorted(printed.items())}


def missing(released: Mapping[str, list[str]], printed: Mapping[str, Any]) -> list[str]:
    """The released fields that the outputs of the same commands lack."""
    present = listed(printed)
    return [
        f"{command}: {path}"
        for command in present
        for path in released.get(command, ())
        if path not in present[command] and path not in retired.JSON_PATHS
    ]
