"""Compute something once for each frozen model. A ``cached_property`` would go along into its changed copies."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from functools import wraps


def once[Model, Value](method: Callable[[Model], Value]) -> Callable[[Model], Value]:
    """Keep the result of a method for as long as its object lives. The result must not refer to the object."""
    known: dict[int, Value] = {}

    @wraps(method)
    def remembering(self: Model) -> Value:
        if id(self) not in known:
            known[id(self)] = method(self)
            weakref.finalize(self, known.pop, id(self), None)
        return known[id(self)]

    return remembering
