"""Wait with backoff while decoding raises :class:`surecount.errors.Retry`: an outage is not a bad record."""

from __future__ import annotations

import logging
import math
import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from surecount._util import clock
from surecount.engine.fields import failures
from surecount.errors import Retry, SurecountError

FIRST_PAUSE_S = 0.25
MAX_PAUSE_S = 10.0

_LOG = logging.getLogger(__name__)


def note_file(name: str, subtask: int, attempt: int) -> Path:
    """Return the file in which ``WaitNote.java`` looks for the reason why a subtask waits."""
    return Path(os.environ.get("TMPDIR") or "/tmp") / f"{name}-{subtask}-{attempt}"


class WaitedTooLongError(RuntimeError):
    """Its text says why decoding has waited."""


def patiently[T](
    attempt: Callable[[], T], note: Path | None, sleep: Callable[[float], None] = clock.sleep, limit_s: float = math.inf
) -> T:
    """Call ``attempt`` until it does not raise Retry, and return its result. Meanwhile the file ``note`` says why.

    Raises WaitedTooLongError after ``limit_s``.
    """
    since_ms, pause_s, noted = clock.now_ms(), FIRST_PAUSE_S, ""
    deadline = clock.monotonic() + limit_s
    try:
        while True:
            try:
                return attempt()
            except Retry as error:
                why = _reason(error)
            if clock.monotonic() >= deadline:
                raise WaitedTooLongError(why)
            if why != noted:
                _LOG.warning("decoding waits: %s", noted := why)
            if note is not None:
                with suppress(OSError):  # a full disk must not end the job; the log has the reason
                    note.with_suffix(".new").write_text(f"{since_ms}\n{why}", encoding="utf-8")
                    note.with_suffix(".new").replace(note)
            sleep(pause_s)
            pause_s = min(2 * pause_s, MAX_PAUSE_S)
    finally:
        if noted:
            _LOG.warning("decoding waits no longer")
            if note is not None:
                with suppress(OSError):
                    note.unlink()


def _reason(error: Retry) -> str:
    if isinstance(error, SurecountError):
        return failures.printable("; ".join(filter(None, (error.message, error.hint))))
    return failures.printable(f"your function raised {failures.text_of(error)}")
