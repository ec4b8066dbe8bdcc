"""Draft an aggregate for each length of windows, so that short windows are not kept like a bill. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from pydantic import ValidationError

from surecount.errors import SurecountError
from surecount.feed.draft.table import Table
from surecount.model.config.aggregate import Aggregate
from surecount.model.spec import DAY_MS, Window

_HOUR_MS = 3_600_000
_LONGEST_NAME = 63


def parsed(length: str, zone: str) -> Window:
    """Return the windows of a length such as ``1 h``. Raises SurecountError."""
    try:
        return Aggregate.model_validate({"name": "a", "key": [], **_settings(length, zone)}).windows
    except ValidationError as error:
        raise SurecountError(f"--window: {error.errors()[0]['msg'].removeprefix('Value error, ')}") from error


def longest_first(lengths: Sequence[str], zone: str) -> list[str]:
    """Sort lengths of windows, and name each once."""
    by_window = {parsed(length, zone).length_ms: length for length in lengths}
    return [by_window[length_ms] for length_ms in sorted(by_window, reverse=True)]


def shorter_copies(longest: Table, lengths: Sequence[str], zone: str) -> list[Table]:
    """Give ``longest`` the first of these lengths, and return a copy of it for each shorter one.

    Windows of a day or more may be billed. Beside them, shorter ones are left out of periods, and expire in the view.
    """
    longest.settings |= _settings(lengths[0], zone)
    has_bill = parsed(lengths[0], zone).length_ms >= DAY_MS
    tables = []
    for length in lengths[1:]:
        suffix = "_" + re.sub(r"[\W_]+", "_", length.strip())
        name = longest.settings["name"][: _LONGEST_NAME - len(suffix)] + suffix
        shorter = Table(longest.settings | {"name": name, "window": length})
        length_ms = parsed(length, zone).length_ms
        if has_bill and length_ms < DAY_MS:
            shorter.settings["close"] = False
            shorter.remark("close", f"Assumed: {longest.settings['name']} is the bill. Periods leave {name} out.")
            shorter.settings["keep"] = "14 d" if length_ms < _HOUR_MS else "90 d"
            shorter.remark("keep", f"The view deletes the windows of {name} after {shorter.settings['keep']}.")
        tables.append(shorter)
    return tables


def _settings(length: str, zone: str) -> dict[str, Any]:
    return {"window": length} if zone == "UTC" else {"window": length, "zone": zone}
