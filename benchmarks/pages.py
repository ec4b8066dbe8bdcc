"""Write the tables that benchmarks print into the pages of the docs.

A page marks each table with the arguments of its benchmark::

    <!-- bench latency --seconds 75 -->
    <!-- end -->
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Sequence

from benchmarks.compare import machine
from surecount.cli.console import err, out
from surecount.errors import SurecountError
from surecount.local.layout import PROJECT

PAGES = (PROJECT / "docs/results.md", PROJECT / "docs/growth.md")
_SECTION = re.compile(r"^<!-- bench ([^\n]+) -->\n.*?^<!-- end -->$", re.MULTILINE | re.DOTALL)
_TABLE = re.compile(r"(?:^\|.*\n)+", re.MULTILINE)


def run(only: Sequence[str]) -> None:
    """Run the benchmarks whose arguments contain a text of ``only``, or all, and replace their tables.

    Raises SurecountError if none is chosen, or if one fails. The tables before it are kept.
    """
    marked = [(page, arguments) for page in PAGES for arguments in commands(page.read_text(encoding="utf-8"))]
    chosen = [(page, arguments) for page, arguments in marked if not only or any(text in arguments for text in only)]
    if not chosen:
        raise SurecountError(f"no benchmark of the pages has {only[0]!r}", "see the commands in docs/results.md")
    for number, (page, arguments) in enumerate(chosen, 1):
        err.print(f"{number} of {len(chosen)}: {arguments}", soft_wrap=True)
        where, printed = machine(), _output(arguments)
        page.write_text(with_tables(page.read_text(encoding="utf-8"), arguments, printed, where), encoding="utf-8")


def commands(page: str) -> list[str]:
    """Return the arguments of each benchmark that a page shows."""
    return _SECTION.findall(page)


def with_tables(page: str, arguments: str, printed: str, where: str) -> str:
    """Return the page with the tables that a benchmark has ``printed``. ``where`` names date and machine.

    Raises SurecountError if it has printed none.
    """
    tables = [re.sub("-{4,}", "---", re.sub(" +", " ", table)) for table in _TABLE.findall(printed)]
    if not tables:
        raise SurecountError(f"the benchmark {arguments} printed no table", exit_code=1)
    source = f'{where}: `make bench ARGS="{arguments}"`\n'
    filled = "\n".join([f"<!-- bench {arguments} -->\n", *tables, source, "<!-- end -->"])
    return _SECTION.sub(lambda section: filled if section[1] == arguments else section[0], page)


def _output(arguments: str) -> str:
    """Run a benchmark, and show and return what it prints."""
    command = [sys.executable, "-m", "benchmarks", *shlex.split(arguments)]
    lines = []
    # A cell of a Markdown table cannot wrap.
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env={**os.environ, "COLUMNS": "400"}) as process:
        for line in process.stdout or ():
            out.print(line.rstrip(), soft_wrap=True)
            lines.append(line)
    if process.returncode:
        raise SurecountError(f"the benchmark {arguments} failed with exit code {process.returncode}", exit_code=1)
    return "".join(lines)
