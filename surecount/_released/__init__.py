"""Code that only released names still need. The product never calls it.

When code is superseded, it moves to a module here, and its old module passes the names on::

    from surecount import _released

    __getattr__ = _released.names(window_log="Appended Merged WindowLog")

A module that moves, or is superseded as a whole, needs no file at its old place, but a line in :data:`MOVED`. Any layer
may import this package, but none may import its modules. It travels with the code of a job, for users' functions.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from dataclasses import dataclass
from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

MOVED = {
    "surecount.amend.alignment": "surecount.history.cuts.alignment",
    "surecount.amend.closed_until": "surecount.history.cuts.closed_until",
    "surecount.amend.cut": "surecount._released.amend_cut",
    "surecount.amend.deleted_outputs": "surecount._released.amend_deleted_outputs",
    "surecount.amend.merging": "surecount._released.merging",
    "surecount.amend.progress": "surecount._released.amend_progress",
    "surecount.amend.recount_runs": "surecount.history.runs",
    "surecount.audit.follow.inputs": "surecount.audit.subtotals.count",
    "surecount.audit.follow.wide_ints": "surecount.audit.records.wide_ints",
    "surecount.audit.offsets.commands": "surecount.history.cuts.consistent_cut",
    "surecount.audit.offsets.config_versions": "surecount._released.audit_config_versions",
    "surecount.audit.offsets.consistent_cut": "surecount.history.cuts.consistent_cut",
    "surecount.audit.offsets.event_time_limits": "surecount.history.deletions.event_time_limits",
    "surecount.audit.offsets.read_ranges": "surecount._released.audit_read_ranges",
    "surecount.audit.offsets.retention": "surecount._released.audit_retention",
    "surecount.audit.offsets.stages": "surecount.history.cuts.stages",
    "surecount.audit.offsets.topic_identity": "surecount.history.deletions.topic_identity",
    "surecount.audit.view.comparison": "surecount._released.view_comparison",
    "surecount.engine.distinct_sets": "surecount._released.distinct_sets",
    "surecount.engine.kept_sets": "surecount._released.kept_sets",
    "surecount.engine.measures.picks": "surecount.engine.measures.kinds",
    "surecount.engine.measures.sums": "surecount.engine.measures.kinds",
    "surecount.engine.window_log": "surecount._released.window_log",
    "surecount.engine.window_manifest": "surecount._released.window_manifest",
    "surecount.explain.log": "surecount._released.explain_log",
    "surecount.flink.namesakes": "surecount.ops.namesakes",
    "surecount.flink.restore": "surecount._released.flink_restore",
    "surecount.flink.restore_rules": "surecount._released.flink_restore_rules",
    "surecount.flink.submit": "surecount._released.flink_submit",
    "surecount.flink.unfinished": "surecount.ops.unfinished",
    "surecount.kafka.first_records": "surecount.history.log",
    "surecount.ops.history": "surecount.history.ledger",
    "surecount.ops.known_past": "surecount.ops.clusters",
    "surecount.view.measures": "surecount._released.view_measures",
    "surecount.view.values": "surecount.outputs.values",
}
"""Each released module that has no file any more, and the module that has all its names."""


class _MovedModules(Loader):
    """Makes each old name in :data:`MOVED` a second name of the new module."""

    def find_spec(self, name: str, *_: object, **__: object) -> ModuleSpec | None:
        return ModuleSpec(name, self) if name in MOVED else None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(MOVED[module.__name__])


def install() -> None:
    """Let programs import moved modules. It comes first, since an upgrade in place may leave an old file behind."""
    sys.meta_path.insert(0, _MovedModules())


def names(**homes: str) -> Callable[[str], Any]:
    """A ``__getattr__`` for the calling module, which imports a released name when a program first uses it.

    Each keyword is a module of this package. Its value has the names that it gives, separated by spaces.
    """
    home_of = {name: f"{__name__}.{home}" for home, listed in homes.items() for name in listed.split()}
    return _PassedOn(sys._getframe(1).f_globals, home_of)


@dataclass(frozen=True, eq=False, repr=False)
class _PassedOn:
    namespace: dict[str, Any]
    """The globals of the old module."""
    home_of: dict[str, str]
    """The module that has each name."""

    def __call__(self, name: str) -> Any:
        if name in self.home_of:
            return getattr(import_module(self.home_of[name]), name)
        if name == "__all__":  # `import *` asks for it, and would otherwise see only the globals
            return [public for public in (*self.namespace, *self.home_of) if not public.startswith("_")]
        raise AttributeError(f"module {self.namespace['__name__']!r} has no attribute {name!r}")
