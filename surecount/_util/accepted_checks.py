"""The codes ``unchecked`` and ``unchecked:CHECK``, with which a command succeeds although a check could not look."""

from __future__ import annotations

from collections.abc import Collection

from surecount.errors import UNCHECKED, SurecountError


def code_of(check: str) -> str:
    """The code that accepts one check, and no other."""
    return f"{UNCHECKED}:{check}"


def is_unchecked(code: str) -> bool:
    """Whether a code is of one of the two forms."""
    return code.partition(":")[0] == UNCHECKED


def is_accepted(check: str, accept: Collection[str]) -> bool:
    """Whether these codes let a check pass that could not look."""
    return UNCHECKED in accept or code_of(check) in accept


def check_names(accept: Collection[str], checks: Collection[str]) -> None:
    """Raise SurecountError if a code names none of a command's ``checks``."""
    known = [UNCHECKED, *map(code_of, checks)]
    if unknown := [code for code in accept if is_unchecked(code) and code not in known]:
        raise SurecountError(
            f"--accept {unknown[0]}: no such check", f"after the colon, write one of {', '.join(checks)}"
        )
