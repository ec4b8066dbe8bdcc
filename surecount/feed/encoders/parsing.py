"""Parse a JSON record for a writer, and the error for a record that does not fit a schema."""

from __future__ import annotations

import json
from decimal import Decimal
from typing import Any

from surecount._util.foreign_text import visible
from surecount.errors import SurecountError
from surecount.feed.encoders.types import Parts


class MisfitError(SurecountError):
    """A record does not fit a schema."""

    def __init__(self, path: Parts, problem: str) -> None:
        place = visible(".".join(map(str, path))[:200]) or "the record"
        super().__init__(f"{place} {problem}", "correct the record, or write with another schema")


def parsed(text: bytes) -> Any:
    """Parse JSON without rounding. Raises MisfitError."""
    try:
        return _DECODER.decode(text.decode("utf-8-sig"))
    except (ValueError, ArithmeticError, RecursionError) as error:
        raise MisfitError((), f"is not JSON: {error}") from error


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    if len(members := dict(pairs)) < len(pairs):
        raise MisfitError((), "has an object with one name twice")
    return members


_DECODER = json.JSONDecoder(parse_float=Decimal, object_pairs_hook=_object)
