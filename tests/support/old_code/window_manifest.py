"""The window manifest of one bucket: which windows are open, and what their segments contain. It is JSON.

- ``v``: the version. It is 1 as long as there have only been the same sums, so that the code before an upgrade can take
  over again.
- ``closed``: ``{aggregate:ms}``, up to which time each aggregate is closed.
- ``open``: ``[[aggregate,start,end,first,next,base,appended]]``. Segments ``first`` to ``next - 1`` exist. ``base`` is
  the size in bytes after the last compaction, ``appended`` what was added since.
- ``started``: ``{aggregate:[earlier runs,ms]}`` after an upgrade: the newest event time from before the aggregate.
- ``measures``: ``{aggregate:[[kind,field,type]]}``, the columns of its segments. Release 0.1 did not write it.

Version 2 adds:

- To a window in ``open``, the roots of its sets (:mod:`.distinct_sets`) by field, if it has any.
- ``added``: ``{aggregate:{"kind field":[earlier runs,ms]}}``, like ``started`` for measures that an upgrade has added.
- ``kept``: the sets of closed windows (:mod:`.kept_sets`).
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

import orjson

from surecount.engine.state.store import UnknownVersionError
from tests.support.old_code.kept_sets import Kept, Roots, roots_from_json

VERSION = 2


@dataclass
class OpenWindow:
    """A window whose result is not written yet."""

    aggregate: str
    start: int
    end: int
    first: int = 0
    next: int = 0
    base: int = 0
    appended: int = 0
    roots: Roots = field(default_factory=dict)

    @property
    def name(self) -> str:
        """What the names of its segments and sets have in common."""
        return f"{self.aggregate}|{self.start}|{self.end}"

    def segment(self, number: int) -> str:
        """Return the name of a segment with a partial."""
        return f"{self.name}|{number}"

    def segments(self) -> list[str]:
        """Return the names of all segments with partials."""
        return [self.segment(number) for number in range(self.first, self.next)]


@dataclass
class Manifest:
    """A decoded manifest. ``windows`` are by aggregate, start and end."""

    version: int = 1
    closed: dict[str, int] = field(default_factory=dict)
    windows: dict[tuple[str, int, int], OpenWindow] = field(default_factory=dict)
    started: dict[str, list[int]] = field(default_factory=dict)
    measures: dict[str, list[list[Any]]] = field(default_factory=dict)
    added: dict[str, dict[str, list[int]]] = field(default_factory=dict)
    kept: Kept = field(default_factory=Kept)

    @classmethod
    def decode(cls, data: bytes) -> Manifest:
        """Decode any version; raises UnknownVersionError."""
        content = orjson.loads(data)
        if (version := content["v"]) not in (1, VERSION):
            raise UnknownVersionError(
                f"the window manifest has version {version}; this code reads versions 1 to {VERSION}"
            )
        windows = [*map(_window, content["open"])]
        return cls(
            version,
            content["closed"],
            {(w.aggregate, w.start, w.end): w for w in windows},
            content.get("started", {}),
            content.get("measures", {}),
            content.get("added", {}),
            Kept(**content.get("kept", {})),
        )

    def encode(self) -> bytes:
        """Encode it in its version."""
        rows = [
            [w.aggregate, w.start, w.end, w.first, w.next, w.base, w.appended, *([w.roots] if w.roots else [])]
            for w in self.windows.values()
        ]
        content = {"v": self.version, "closed": self.closed, "open": rows, "measures": self.measures}
        if self.started:
            content["started"] = self.started
        if self.version > 1:
            content |= {"added": self.added, "kept": self.kept}
        return orjson.dumps(content)


def _window(row: list[Any]) -> OpenWindow:
    window = OpenWindow(*row)
    window.roots = roots_from_json(row[-1]) if window.roots else {}
    return window
