"""Read a bucket's window manifest, and move its open windows and sets into the trees of the present families.

They move a page at a time: once for state of versions 1 and 2, and when an upgrade changes a family's members or
measures. The state of an aggregate that the job does not know stays as it is, until a job knows it.

Versions 1 and 2 have a log for each window. A manifest's ``former`` has what they listed:

- ``open``: ``[[aggregate,start,end,first,next,_,_,roots?]]``. The segments ``aggregate|start|end|NUMBER``, from
  ``first`` to before ``next``, are partials. ``roots`` has a node for each ``distinct`` field.
- ``kept``: ``[[first,last]]``. The segment ``kept|FIRST|LAST`` has the roots of closed windows, by
  ``aggregate|start|end``.

A node is ``{"sizes":[…],"is_split":…}``, with a segment ``set|WINDOW|DIGITS|NUMBER|FIELD`` of values for each size.
Without a number, that segment lists the node's children, which have one more hexadecimal digit.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from typing import Any

import numpy as np
import orjson
import pyarrow as pa

from surecount.engine.fields.numbers import Int64s
from surecount.engine.state.page_tree import NEVER
from surecount.engine.state.store import Store, UnknownVersionError
from surecount.engine.windowing import families, measures, partials
from surecount.engine.windowing.aggregate_changes import added_measures, measure_name
from surecount.engine.windowing.distinct_values import Values
from surecount.engine.windowing.families import Family
from surecount.engine.windowing.set_pages import SetPage, SetTree
from surecount.engine.windowing.window_pages import WindowPage
from surecount.engine.windowing.window_state import NO_WATERMARK, VERSION, WindowState
from surecount.model.spec import Aggregate

_log = logging.getLogger(__name__)


def read_manifest(data: bytes) -> WindowState:
    """Decode a manifest of any version. Raises UnknownVersionError."""
    content = orjson.loads(data)
    if (version := content.pop("v")) in (3, VERSION):
        return WindowState.from_json(content)
    if version not in (1, 2):
        raise UnknownVersionError(f"the window manifest has version {version}; this code reads versions 1 to {VERSION}")
    kept = content.get("kept", {})
    return WindowState(
        closed=max(content["closed"].values(), default=NO_WATERMARK),
        forgotten=kept.get("forgotten", NO_WATERMARK),
        measures=content.get("measures", {}),
        started=content.get("started", {}),
        added=content.get("added", {}),
        former={"open": content["open"], "kept": kept.get("pages", [])},
    )


def is_current(state: WindowState, signatures: AbstractSet[str], listed: Mapping[str, list[list[str]]]) -> bool:
    """Whether all of a state is in the trees of some families, and has their measures."""
    return not state.former and state.measures == listed and state.trees.keys() <= signatures


class WindowMigration:
    """Changes ``state`` in place. ``first`` are the aggregates as they were in their first runs."""

    def __init__(self, store: Store, state: WindowState, present: Iterable[Family], first: Iterable[Aggregate]) -> None:
        self._store, self._state = store, state
        self._homes = {one.name: (family, at) for family in present for at, one in enumerate(family.members)}
        self._known = {name: family.members[at] for name, (family, at) in self._homes.items()}
        self._listed = {name: families.listed_measures(aggregate) for name, aggregate in self._known.items()}
        # A manifest that does not name them is from a release in which the measures could not change.
        self._had = self._listed | {one.name: families.listed_measures(one) for one in first} | state.measures
        self._begun_ms = dict.fromkeys(self._known, max(state.closed - 1, NO_WATERMARK))

    def run(self) -> None:
        """Migrate all that can be."""
        state, present = self._state, {family.signature for family, _ in self._homes.values()}
        for signature in sorted(state.trees.keys() - present):
            old = Family.from_signature(signature)
            if any(member.name in self._known for member in old.members):
                self._move_family(old)
        if state.former:
            windows = [window for window in state.former["open"] if not self._move_window(*window)]
            pages = [page for page in state.former["kept"] if not self._move_kept(f"kept|{page[0]}|{page[1]}")]
            state.former = {"open": windows, "kept": pages} if windows or pages else {}
        for name, aggregate in self._known.items():
            # The newest event time of the savepoint is told later, and is not after the clock. A record's time may be.
            for measure in added_measures(self._as_it_was(name), aggregate):
                state.added.setdefault(name, {})[measure_name(measure)] = [-1, self._begun_ms[name]]
        state.measures = self._had | self._listed
        unknown = {member.name for signature in state.trees for member in Family.from_signature(signature).members}
        for name in sorted({*unknown, *(window[0] for window in state.former.get("open", ()))} - self._known.keys()):
            _log.warning("removed aggregate %s has state: `surecount start` writes its open windows", name)

    def _as_it_was(self, name: str) -> Aggregate:
        return families.as_listed(name, self._known[name].key, self._had[name])

    def _move_family(self, old: Family) -> None:
        trees = self._state.trees_of(old, self._store)
        while (page := trees.rows.pop(NEVER - 1)) is not None:
            for member in np.unique(page.members).tolist():
                rows = page.take(np.flatnonzero(page.members == member))
                self._add_rows(old.members[member], rows.starts, rows.times, rows.partial)
        for at, sets in enumerate(trees.sets):
            while (values := sets.pop(NEVER - 1)) is not None:
                for member, was in enumerate(old.members):
                    if (tree := self._sets(was, measures.distinct_of(was)[at].field.name)) is not None:
                        tree.add(values.of_member(member, self._home(was)[1]))

    def _move_window(self, name: str, start: int, end: int, first: int, next_: int, *rest: Any) -> bool:
        if name not in self._known:
            return False
        was = self._as_it_was(name)
        for number in range(first, next_):
            partial = partials.decode(self._take(f"{name}|{start}|{end}|{number}"), was)
            self._add_rows(was, np.full(len(partial), start), np.full(len(partial), end), partial)
        self._move_sets(f"{name}|{start}|{end}", rest[2] if len(rest) > 2 else {})
        return True

    def _move_kept(self, segment: str) -> bool:
        left = {}
        for window, roots in orjson.loads(self._take(segment)).items():
            if window.partition("|")[0] in self._known:
                self._move_sets(window, roots)
            else:
                left[window] = roots
        if left:
            self._store.write_segment(segment, orjson.dumps(left))
        return not left

    def _move_sets(self, window: str, roots: Mapping[str, Any]) -> None:
        name, start, end = window.split("|")
        family, member = self._homes[name]
        for field, root in roots.items():
            tree = self._sets(self._known[name], field)
            for values in self._take_values(window, field, "", root):
                if tree is not None:
                    members, starts, ends = (np.full(len(values.keys), int(n)) for n in (member, start, end))
                    tree.add(SetPage.of(values, family.salts(members, starts, ends), members, ends))

    def _take_values(self, window: str, field: str, digits: str, node: Mapping[str, Any]) -> Iterator[Values]:
        for number in range(len(node["sizes"])):
            yield Values.decode(self._take(f"set|{window}|{digits}|{number}|{field}"))
        if node["is_split"]:
            for digit, child in enumerate(orjson.loads(self._take(f"set|{window}|{digits}||{field}"))):
                yield from self._take_values(window, field, f"{digits}{digit:x}", child)

    def _home(self, was: Aggregate) -> tuple[Family, int]:
        return self._homes.get(was.name) or (Family((was,)), 0)

    def _add_rows(self, was: Aggregate, starts: Int64s, ends: Int64s, partial: pa.RecordBatch) -> None:
        family, member = self._home(was)
        partial = partials.converted(partial, was, family.members[member])
        page = WindowPage.of(family, np.full(len(starts), member), starts, ends, partial)
        self._state.trees_of(family, self._store).rows.add(page)
        self._begun_ms[was.name] = max(self._begun_ms.get(was.name, NO_WATERMARK), int(starts.max()))

    def _sets(self, was: Aggregate, field: str) -> SetTree | None:
        """Return the tree for an aggregate's values of a field, or None if it counts them no longer."""
        family, member = self._home(was)
        fields = [measure.field.name for measure in measures.distinct_of(family.members[member])]
        return self._state.trees_of(family, self._store).sets[fields.index(field)] if field in fields else None

    def _take(self, segment: str) -> bytes:
        data = self._store.read_segment(segment)
        self._store.remove_segment(segment)
        return data
