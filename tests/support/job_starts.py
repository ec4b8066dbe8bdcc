"""Count the starts of Flink jobs. Each costs some 20 CPU seconds, so their number decides how long CI takes.

Tests start jobs through commands, on several clusters, and some of these are a command's own. All of them run Flink's
command line, which starts a Python. So each JVM logs the programs that it starts, and these lines are counted.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support import tally

BUDGET = 30
_SUBMISSION = re.compile(rb'^.*ProcessBuilder\.start\(\).*python[^"]*" "-u" ', re.MULTILINE)
_LOGGING = """
handlers = java.util.logging.ConsoleHandler
java.lang.ProcessBuilder.level = FINER
java.lang.ProcessBuilder.handlers = java.util.logging.FileHandler
java.util.logging.FileHandler.pattern = FOLDER/jvm-%u.log
java.util.logging.FileHandler.append = true
java.util.logging.FileHandler.limit = 0
java.util.logging.FileHandler.formatter = java.util.logging.SimpleFormatter
"""


def count(folder: Path) -> int:
    """The number of jobs that the JVMs with a log in ``folder`` have submitted."""
    return sum(len(_SUBMISSION.findall(log.read_bytes())) for log in folder.glob("jvm-*.log"))


@pytest.fixture(scope="session", autouse=True)
def job_starts(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Fail a run above the budget, unless it has tests that CI leaves out."""
    if any(item.get_closest_marker(name) for item in request.session.items for name in ("release", "soak")):
        yield
        return
    folder = tally.folder() or tmp_path_factory.mktemp("tally")
    with pytest.MonkeyPatch.context() as patch:
        settings = tmp_path_factory.mktemp("logging") / "logging.properties"
        settings.write_text(_LOGGING.replace("FOLDER", str(folder)), encoding="utf-8")
        log = f"-Djava.util.logging.config.file={settings}"
        patch.setenv("JAVA_TOOL_OPTIONS", f"{os.environ.get('JAVA_TOOL_OPTIONS', '')} {log}")
        yield
    starts = count(folder)
    assert starts <= BUDGET, (
        f"the tests have started {starts} jobs, and CI allows {BUDGET}: "
        "make the new test a step of a story, or mark it `release`"
    )
