"""The errors that users see, and the one that their functions raise."""

from __future__ import annotations

from copy import copy
from typing import Self


class SurecountError(Exception):
    """A problem that the user can fix.

    ``message`` says what is wrong, ``hint`` how to fix it. ``exit_code`` is 1 if a check ran and found a problem, 2 for
    a usage or environment error.
    """

    def __init__(self, message: str, hint: str = "", *, exit_code: int = 2) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint
        self.exit_code = exit_code

    def saying(self, message: str) -> Self:
        """Return a copy of this error with another message."""
        other = copy(self)
        other.message, other.args = message, (message,)
        return other

    def __str__(self) -> str:
        return f"{self.message}\n  → {self.hint}" if self.hint else self.message


class DeniedError(SurecountError):
    """Kafka, Flink or a storage answers, but denies this user access."""


class Retry(Exception):  # noqa: N818  # users write ``raise surecount.Retry("why")``
    """Raise it in a ``decode`` or ``transform`` function if something that the function needs is down.

    No record is rejected. The job waits, and calls the function again with the same records. Meanwhile,
    ``surecount status`` shows the text of the exception.
    """
