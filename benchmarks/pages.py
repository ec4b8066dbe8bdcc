"""Write the tables that benchmarks print into docs/about/results.md.

The page marks each table with the arguments of its benchmark::

    <!-- bench latency --seconds 75 -->
    <!-- end -->
"""

from __future__ import annotations

import re
import shlex
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import redirect_stdout
from io import StringIO

from benchmarks.compare import machine
from benchmarks.session import Session
from surecount._util.places import PROJECT
from surecount.cli.console import err, out
from surecount.errors import SurecountError

PAGE = PROJECT / "docs/about/results.md"
_SECTION = re.compile(r"^<!-- bench ([^\n]+) -->\n.*?^<!-- end -->$", re.MULTILINE | re.DOTALL)
_TABLE = re.compile(r"(?:^\|.*\n)+", re.MULTILINE)
# These commands use the session's stack, as does the comparison, whose arguments begin with an option.
_SHARING = ("-", "footprint", "live", "meter")


def run(only: Sequence[str], session: Session, invoke: Callable[[list[str]], object], *, empty: bool = False) -> None:
    """Run all benchmarks, or those with a text of ``only`` at an argument's start, and replace their tables.

    ``invoke`` runs a benchmark's arguments in the ``session``. With ``empty``, places that have a table are skipped.
    Raises SurecountError if none is chosen, or if one fails. The tables before it are kept.
    """
    marked = commands(PAGE.read_text(encoding="utf-8"), empty=empty)
    chosen = [arguments for arguments in marked if not only or any(f" {text}" in f" {arguments}" for text in only)]
    if not chosen:
        raise SurecountError("no benchmark of the page is chosen", "see the commands in docs/about/results.md")
    # A cell of a Markdown table cannot wrap.
    out.width = 400
    began = time.monotonic()
    for number, arguments in enumerate(chosen, 1):
        err.print(f"{number} of {len(chosen)}, after {time.monotonic() - began:.0f} s: {arguments}", soft_wrap=True)
        if not arguments.startswith(_SHARING):
            session.close()
        where = machine()
        with redirect_stdout(_Copying()) as printed:
            invoke(shlex.split(arguments))
        publish(arguments, printed.getvalue(), where)


def publish(arguments: str, printed: str, where: str) -> None:
    """Replace the tables of a benchmark in the page, as :func:`with_tables` does."""
    page = with_tables(PAGE.read_text(encoding="utf-8"), arguments, printed, where)
    PAGE.write_text(page, encoding="utf-8")


def commands(page: str, *, empty: bool = False) -> list[str]:
    """Return the arguments of each benchmark that a page marks; with ``empty``, only of those without a table."""
    return [section[1] for section in _SECTION.finditer(page) if not (empty and _TABLE.search(section[0]))]


def with_tables(page: str, arguments: str, printed: str, where: str) -> str:
    """Return the page with the tables that a benchmark has ``printed``. ``where`` describes the machine.

    Raises SurecountError if it has printed none.
    """
    tables = [re.sub("-{4,}", "---", re.sub(" +", " ", table)) for table in _TABLE.findall(printed)]
    if not tables:
        raise SurecountError(f"the benchmark {arguments} printed no table", exit_code=1)
    source = f'{where}: `make bench ARGS="{arguments}"`\n'
    filled = "\n".join([f"<!-- bench {arguments} -->\n", *tables, source, "<!-- end -->"])
    return _SECTION.sub(lambda section: filled if section[1] == arguments else section[0], page)


class _Copying(StringIO):
    """Keeps what is written, and shows it on the standard output that was set at its creation."""

    def __init__(self) -> None:
        super().__init__()
        self._shown = sys.stdout

    def write(self, text: str) -> int:
        self._shown.write(text)
        self._shown.flush()
        return super().write(text)
