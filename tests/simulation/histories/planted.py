"""Faults that the histories have to find. Each changes one place of the product as it is imported, and no file."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from importlib.machinery import SourceFileLoader
from types import CodeType


@dataclass(frozen=True)
class Planted:
    module: str
    right: str
    wrong: str


FAULTS: dict[str, Planted] = {}


def plant(name: str) -> None:
    """Call this before the module is imported."""
    fault, get_code = FAULTS[name], SourceFileLoader.get_code
    assert fault.module not in sys.modules

    def changed_code(loader: SourceFileLoader, module: str) -> CodeType | None:
        if module != fault.module:
            return get_code(loader, module)
        return compile(loader.get_source(module).replace(fault.right, fault.wrong), loader.path, "exec")

    SourceFileLoader.get_code = changed_code
