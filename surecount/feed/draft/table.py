"""A table of a drafted pipeline file."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

WARNING = "Warning:"


@dataclass
class Table:
    """The settings of a TOML table, and the remarks above each."""

    settings: dict[str, Any] = field(default_factory=dict)
    remarks: dict[str, list[str]] = field(default_factory=dict)

    def remark(self, setting: str, text: str) -> None:
        """Add a remark to a setting."""
        self.remarks.setdefault(setting, []).append(text)

    def warn(self, setting: str, text: str) -> None:
        """Add a remark on something in the sample that may make the numbers wrong."""
        self.remark(setting, f"{WARNING} {text}")
