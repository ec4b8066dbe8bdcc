"""The verdict on a period, as a value and as its statement stores it. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields
from typing import Any

from surecount.history.evidence.doubts import Doubt


@dataclass(frozen=True)
class Part:
    """One thing that a proof needs. It has either ``evidence``, which says what was checked, or ``doubts``."""

    evidence: str
    doubts: tuple[Doubt, ...]

    def __post_init__(self) -> None:
        if bool(self.evidence) == bool(self.doubts):
            raise ValueError("a part of a verdict has either evidence or doubts")

    @classmethod
    def of(cls, doubts: Iterable[Doubt], evidence: str) -> Part:
        """The ``evidence`` holds only if there are no ``doubts``."""
        distinct = tuple(dict.fromkeys(doubts))
        return cls("" if distinct else evidence, distinct)


@dataclass(frozen=True, kw_only=True)
class Verdict:
    """A period is proven if none of the six parts has a doubt. :mod:`surecount.history.evidence` describes them."""

    input: Part
    rules: Part
    once: Part
    exact: Part
    continuous: Part
    whole: Part

    @property
    def parts(self) -> dict[str, Part]:
        """By name, in the order of the fields."""
        return {field.name: getattr(self, field.name) for field in fields(self)}

    @property
    def doubts(self) -> list[Doubt]:
        """Those of all parts."""
        return [doubt for part in self.parts.values() for doubt in part.doubts]

    def to_dict(self) -> dict[str, Any]:
        """The member ``verdict`` of a statement."""
        content = {}
        for name, part in self.parts.items():
            content[name] = {"evidence": part.evidence, "doubts": [doubt._asdict() for doubt in part.doubts]}
        return content

    @classmethod
    def of_dict(cls, content: Mapping[str, Any]) -> Verdict:
        """Read what :meth:`to_dict` has written."""
        parts = {}
        for name, part in content.items():
            parts[name] = Part(part["evidence"], tuple(Doubt(**doubt) for doubt in part["doubts"]))
        return cls(**parts)
