"""What the user has chosen for a draft, and the question that asks for a further choice."""

from __future__ import annotations

from dataclasses import dataclass

from surecount.errors import SurecountError


@dataclass(frozen=True)
class Wishes:
    """The options of ``new``, with fields by their dotted paths. The rest is guessed; ``keys = ()`` means no key.

    ``zone`` is that of the windows, and ``time_zone`` that of times without an offset.
    """

    time: str | None = None
    time_format: str | None = None
    zone: str | None = None
    time_zone: str | None = None
    keys: tuple[str, ...] | None = None
    sums: tuple[str, ...] | None = None
    windows: tuple[str, ...] = ()
    event_id: tuple[str, ...] = ()
    accepted: tuple[str, ...] = ()

    @property
    def zone_of_windows(self) -> str:
        """The zone of the windows, with its default."""
        return self.zone or "UTC"

    @property
    def zone_of_times(self) -> str:
        """The zone of times without an offset, unless the sample shows another one."""
        return self.time_zone or self.zone_of_windows


def question(doubt: str, options: str) -> SurecountError:
    """Return the refusal, with exit code 1, for a guess that could move a number. ``options`` decide it."""
    return SurecountError(doubt, options, exit_code=1)
