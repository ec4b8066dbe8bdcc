"""Stand before pip when a TaskManager of a local stack installs ``source.requirements``.

PyFlink downloads these packages again at each start of a job. But the workers of a local stack use the Python of the
commands, which demand the pinned versions. So pip and its index are needed only for other versions, as in a rollback.

The arguments are those of PyFlink's call, from ``-m pip install`` on.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

from surecount.cluster.flink import requirements


def main(arguments: list[str]) -> None:
    """Return if this Python has all that the file after ``-r`` pins. Otherwise become pip."""
    if "-r" in arguments and requirements.are_installed(Path(arguments[arguments.index("-r") + 1])):
        return
    os.execv(sys.executable, [sys.executable, *arguments])


if __name__ == "__main__":
    main(sys.argv[1:])
