"""Records that are missing, or may be. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

from surecount.model.config.generations import REBUILD

GapKind = Literal["deleted", "deleted_unread", "topic_made_anew", "written_again", "compacted", "unlisted"]

REBUILD_FIX = f"restore these records; or {REBUILD}"


@dataclass(frozen=True)
class Gap:
    """The windows that start at or before ``until``, in ms since 1970, may lack records.

    - ``why``, ``hint``: the cause and the fix, for people.
    - ``where``: the topic, or the partition and the offset.
    - ``is_accepted``: a job was started although the gap was known. It stays, but is no longer an alarm.
    """

    until: int
    why: str
    hint: str = ""
    kind: GapKind = "deleted"
    where: str = ""
    is_accepted: bool = False

    @property
    def topic(self) -> str:
        """The topic in ``where``."""
        return self.where.rpartition("-")[0] if "@" in self.where else self.where
