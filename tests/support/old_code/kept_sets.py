"""The sets of closed windows in one bucket, which late records need until the horizon has passed.

There may be thousands of such windows, so the window manifest lists only *pages*. A page covers a 32nd of the horizon:
the windows whose end is after ``first``, up to ``last``. It is the segment ``kept|FIRST|LAST``, with the JSON
``{"aggregate|start|end":{field:root}}``. The sets of a page are removed together.
"""

from __future__ import annotations

from dataclasses import dataclass, field

import orjson

from surecount.engine.state.store import Store
from tests.support.old_code.distinct_sets import DistinctSet, Node

Roots = dict[str, Node]
"""The roots of a window's sets, by the name of the field."""

_PAGES = 32


@dataclass
class Kept:
    """Their part of the manifest: ``[first, last]`` of each page, and the last end of a window without its sets."""

    pages: list[list[int]] = field(default_factory=list)
    forgotten: int = -(1 << 63)


class KeptSets:
    """Finds, stores and forgets the roots of sets. Its methods change ``kept`` in place."""

    def __init__(self, store: Store, kept: Kept, horizon_ms: int) -> None:
        self._store, self._kept, self._horizon_ms = store, kept, horizon_ms

    def timer_for(self, end: int) -> int:
        """Return a watermark at which the sets of a window with this end are forgotten."""
        return self._page_for(end)[1] + self._horizon_ms

    def timers(self) -> list[int]:
        """Return the watermarks at which the present sets are forgotten."""
        return [last + self._horizon_ms for _, last in self._kept.pages]

    def roots(self, window: str, end: int) -> Roots:
        """Return the roots of a window. There are none if it had no values in this bucket."""
        _, content = self._find(window, end)
        return content.get(window, {})

    def keep(self, window: str, end: int, roots: Roots) -> None:
        """Store the roots of a window."""
        page, content = self._find(window, end)
        if page not in self._kept.pages:
            self._kept.pages.append(page)
        self._store.write_segment(_segment(page), orjson.dumps(content | {window: roots}))

    def forget(self, watermark: int) -> None:
        """Remove the pages in which a correction of each window would be later than the horizon."""
        for page in [page for page in self._kept.pages if page[1] + self._horizon_ms <= watermark]:
            for window, roots in self._read(page).items():
                self._kept.forgotten = max(self._kept.forgotten, int(window.rpartition("|")[2]))
                for name, root in roots.items():
                    DistinctSet(self._store, window, name, root).remove()
            self._store.remove_segment(_segment(page))
            self._kept.pages.remove(page)

    def _page_for(self, end: int) -> list[int]:
        width = max(1, self._horizon_ms // _PAGES)
        first = (end - 1) // width * width
        return [first, first + width]

    def _find(self, window: str, end: int) -> tuple[list[int], dict[str, Roots]]:
        """Return the page of a window, and its content. Pages overlap after a change of the horizon."""
        own, content = self._page_for(end), dict[str, Roots]()
        for page in self._kept.pages:
            if page[0] < end <= page[1]:
                if window in (windows := self._read(page)):
                    return page, windows
                if page == own:
                    content = windows
        return own, content

    def _read(self, page: list[int]) -> dict[str, Roots]:
        content = orjson.loads(self._store.read_segment(_segment(page)))
        return {window: roots_from_json(roots) for window, roots in content.items()}


def roots_from_json(content: dict[str, dict[str, object]]) -> Roots:
    """Read what orjson has made of the roots of a window."""
    return {name: Node.from_json(root) for name, root in content.items()}


def _segment(page: list[int]) -> str:
    return f"kept|{page[0]}|{page[1]}"
