"""The folder in which the processes of one run of tests note what they have run. `.ci/run` names one for all."""

from __future__ import annotations

import os
from pathlib import Path

VARIABLE = "SURECOUNT_TALLY"


def folder() -> Path | None:
    """The folder, or None outside of CI."""
    return Path(os.environ[VARIABLE]) if os.environ.get(VARIABLE) else None
