"""Read the manifest of an id log. No other module knows its earlier versions.

Version 4 lacks the far copies, and the archive's index.

Versions 1 to 3 have no pages. Their manifest is ``{"v":2,"forgotten":ms,"slices":[[start,end,[[number,ids],…]],…]}``.
The segment ``start|end|number`` has sorted ids, each as two words, and since version 2 their digests after them.
Version 3 adds ``"void"``: the number of ids in the segment ``void``.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np
import orjson

from surecount.engine.dedup.id_rows import ENDLESS, IdRows
from surecount.engine.dedup.id_sheets import SHEET_IDS, IdSheets
from surecount.engine.state.page_tree import Root
from surecount.engine.state.store import Store, UnknownVersionError

VERSION = 5


def read_manifest(store: Store, data: bytes) -> dict[str, Any]:
    """Return the members of a store's manifest as :data:`VERSION` has them. Those of empty parts may be missing.

    The ids of versions 1 to 3 move into pages, and the store gets the new manifest. Raises UnknownVersionError.
    """
    manifest: dict[str, Any] = orjson.loads(data)
    version = manifest["v"]
    if version in (1, 2, 3):
        manifest = _move_into_pages(store, manifest)
        store.write_manifest(orjson.dumps(manifest))
    elif version == 4:
        manifest["archive"]["unindexed"] = _archived_times(Root.from_json(manifest["archive"]["root"]))
    elif version != VERSION:
        raise UnknownVersionError(f"the id log has version {version}; this code reads versions 1 to {VERSION}")
    return manifest


def _archived_times(root: Root) -> list[tuple[int, int]]:
    """The start and the end of an archive's event times, unless it is empty."""
    segments = root.node.contents
    return [(root.node.low, max(segment.high for segment in segments) + 1)] if segments else []


def _move_into_pages(store: Store, old: dict[str, Any]) -> dict[str, Any]:
    """Return the new manifest. The ids become untimed rows, since only their slices are known."""
    ids, void = IdSheets(store, "i", None), IdSheets(store, "v", None)
    for start, end, runs in sorted(old["slices"]):
        for number, count in runs:
            for rows in _take(store, f"{start}|{end}|{number}", count, ~start, end):
                ids.add(rows)
    if "void" in old:
        for rows in _take(store, "void", old["void"], 0, ENDLESS):
            void.add(rows)
    limits = {
        "forgotten": old["forgotten"],
        "lost": old["forgotten"],
        "earliest": min((start for start, _, _ in old["slices"]), default=ENDLESS),
        "ends": sorted({end for _, end, _ in old["slices"]}),
    }
    return {"v": VERSION, "limits": limits, "ids": ids.state(), "void": void.state()}


def _take(store: Store, name: str, count: int, time: int, end: int) -> Iterator[IdRows]:
    """Only one old segment is in memory, and a sheet's worth of its rows."""
    segment = store.read_segment(name)
    store.remove_segment(name)
    ids = np.frombuffer(segment, "<u8", 2 * count).reshape(-1, 2)
    digests = np.frombuffer(segment, "<u4", offset=ids.nbytes)
    # The run is sorted by hash, and a sheet needs ids from its whole range.
    step = -(-count // (SHEET_IDS // 4))
    for start in range(step):
        rows = IdRows.of(ids[start::step], time, end, digests[start::step] if len(digests) else 0)
        yield rows[np.argsort(rows.first.astype(np.uint16))]
