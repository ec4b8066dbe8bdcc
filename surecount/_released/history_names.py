"""Names that have moved to :mod:`surecount.history` from modules that remain."""

# ruff: noqa: F401
from surecount.history.deletions.inputs import Trimmed
from surecount.history.deletions.retention import (
    MAX_CLOCK_SKEW_MS,
    NO_EVIDENCE,
    NO_READ_TIMES,
    UNKNOWN_READ_TIME,
    Evidence,
    Reach,
    ReadTime,
    ReadTimeFinder,
    appended_at,
    first_appended,
    read_times,
    trimmed,
)
from surecount.history.log import Offsets
from surecount.history.versions import NO_PAST, ConfigVersions, LostAtStart, Moment, Past
