"""Let a short command start without pandas."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def without_pandas() -> Iterator[None]:
    """Keep Arrow from importing pandas for its first array. That takes a third as long as all other imports."""

    class Hiding:
        def find_spec(self, name: str, *_: object, **__: object) -> None:
            if name == "pandas":
                raise ModuleNotFoundError(name)

    sys.meta_path.insert(0, hiding := Hiding())
    try:
        yield
    finally:
        sys.meta_path.remove(hiding)
