"""The window manifest of one bucket, version 4. It is JSON, and does not grow with windows or keys.

- ``closed``: windows that end by this time are closed, although Flink's watermark starts again after a restore.
- ``forgotten``: the latest end of a window whose sets of distinct values are gone, in all aggregates.
- ``forgotten_by``: ``{aggregate:ms}``, a later end for aggregates that keep their sets for a shorter time than others.
  Without any, the manifest lacks this member, and is written as version 3.
- ``trees``: ``{signature:[number,root,…]}`` for each family that has rows or values
  (:mod:`surecount.engine.windowing.families`). The first root is that of its rows, whose segments are named
  ``wNUMBER.0|…``. One for each ``distinct`` measure follows (:mod:`surecount.engine.state.page_tree`).
- ``measures``: ``{aggregate:[[kind,field,type]]}``, as the bucket has last seen them.
- ``started``: ``{aggregate:[earlier runs,ms]}`` after an upgrade: the newest event time from before the aggregate.
- ``added``: ``{aggregate:{"kind field":[earlier runs,ms]}}``, the same for measures that an upgrade has added.
- ``former``: windows and sets that are not migrated yet
  (:mod:`surecount.engine.windowing.window_migration`).
"""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import count
from typing import Any

import orjson

from surecount.engine.state.page_tree import NEVER, PageTree, Root
from surecount.engine.state.store import Store
from surecount.engine.windowing.families import Family
from surecount.engine.windowing.set_pages import SetTree
from surecount.engine.windowing.window_pages import WindowFormat, WindowPage

VERSION = 4
NO_WATERMARK = -NEVER


@dataclass(frozen=True)
class FamilyTrees:
    """The rows of a family's open windows, and the sets of each of its ``distinct`` measures."""

    family: Family
    rows: PageTree[WindowPage]
    sets: list[SetTree]


@dataclass
class WindowState:
    """A decoded manifest."""

    closed: int = NO_WATERMARK
    forgotten: int = NO_WATERMARK
    forgotten_by: dict[str, int] = field(default_factory=dict)
    trees: dict[str, tuple[int, list[Root]]] = field(default_factory=dict)
    measures: dict[str, list[list[str]]] = field(default_factory=dict)
    started: dict[str, list[int]] = field(default_factory=dict)
    added: dict[str, dict[str, list[int]]] = field(default_factory=dict)
    former: dict[str, Any] = field(default_factory=dict)

    @classmethod
    def from_json(cls, content: dict[str, Any]) -> WindowState:
        """Read the parsed output of :meth:`encode`, without its ``v``."""
        trees = {name: (n, [*map(Root.from_json, roots)]) for name, (n, *roots) in content["trees"].items()}
        return cls(**{**content, "trees": trees})

    def encode(self) -> bytes:
        """Drop the families that have nothing, and encode it."""
        self.trees = {name: tree for name, tree in self.trees.items() if any(root.node.contents for root in tree[1])}
        trees = {name: [number, *map(Root.to_json, roots)] for name, (number, roots) in self.trees.items()}
        self.forgotten_by = {name: end for name, end in self.forgotten_by.items() if end > self.forgotten}
        content = {"v": VERSION, **vars(self), "trees": trees}
        if not self.forgotten_by:  # so that a job of 0.5.0 can take over again
            del content["forgotten_by"]
            content["v"] = 3
        return orjson.dumps(content)

    def forgotten_in(self, family: Family) -> int:
        """Return the latest end of a window of a family whose sets are gone."""
        own = (self.forgotten_by.get(member.name, NO_WATERMARK) for member in family.members)
        return max(self.forgotten, *own)

    def trees_of(self, family: Family, store: Store) -> FamilyTrees:
        """Return the trees of a family. Their roots are part of this manifest."""
        if family.signature not in self.trees:
            used = {number for number, _ in self.trees.values()}
            free = next(number for number in count() if number not in used)
            self.trees[family.signature] = free, [Root() for _ in range(1 + len(family.with_sets))]
        number, (rows, *sets) = self.trees[family.signature]
        return FamilyTrees(
            family,
            PageTree(store, f"w{number}.0", rows, WindowFormat(family)),
            [SetTree(store, f"w{number}.{at}", root) for at, root in enumerate(sets, 1)],
        )
