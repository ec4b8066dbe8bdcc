"""Events that will not be sent: Kafka refuses them, or they are damaged."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import orjson

from surecount._util import private
from surecount._util.durable import sync
from surecount.feed.spool.events import Event
from surecount.feed.spool.folder import Folder, read_json, write_json


class Aside:
    """A file with a JSON object for each event that Kafka refuses, and for each range of lost events."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._firsts: set[int] = set()
        self.refused = self.lost = 0
        """How many events there are."""
        for one in read(file):
            self._count(one)

    def __contains__(self, number: int) -> bool:
        """Whether an event is refused."""
        return number in self._firsts

    def refuse(self, number: int, event: Event, reason: str) -> None:
        """Put an event aside."""
        self._add({"first": number, "end": number + 1, "reason": reason, **event.to_dict()})

    def lose(self, first: int, end: int, reason: str) -> None:
        """Note that a range of events cannot be read."""
        self._add({"first": first, "end": end, "reason": reason})

    def _add(self, content: dict[str, Any]) -> None:
        # After a crash, the same events come again.
        if content["first"] in self._firsts:
            return
        is_new = not self._file.exists()
        with open(self._file, "ab", opener=private.opener) as file:
            # The last line may be half written.
            file.write(b"\n" * (file.tell() > 0) + orjson.dumps(content))
            file.flush()
            os.fsync(file.fileno())
        if is_new:
            sync(self._file.parent)
        self._count(content)

    def _count(self, content: dict[str, Any]) -> None:
        self._firsts.add(content["first"])
        if "value" in content:
            self.refused += 1
        else:
            self.lost += content["end"] - content["first"]


def dismiss(folder: Folder) -> int:
    """Note that someone has dealt with the events that are put aside so far. Returns how many were new.

    The events stay in the folder. Raises OSError.
    """
    before, refused = dismissed(folder), Aside(folder.aside_file).refused
    write_json(folder.dismissed_file, {"events": refused})
    return max(0, refused - before)


def dismissed(folder: Folder) -> int:
    """How many of the events that are put aside someone has dealt with."""
    count = (read_json(folder.dismissed_file) or {}).get("events")
    return count if isinstance(count, int) else 0


def read(file: Path) -> Iterator[dict[str, Any]]:
    """Yield the objects in the file. A line that is half written or damaged is left out."""
    if not file.exists():
        return
    with file.open("rb") as lines:
        for line in lines:
            try:
                yield orjson.loads(line)
            except orjson.JSONDecodeError:
                continue
