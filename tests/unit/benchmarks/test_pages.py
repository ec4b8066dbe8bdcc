"""The tables of benchmarks in the pages of the docs."""

from __future__ import annotations

from pathlib import Path

import pytest
from rich.console import Console

from benchmarks.pages import PAGES, commands, with_tables
from benchmarks.tables import MarkdownTable
from surecount.errors import SurecountError

PAGE = "# A\n<!-- bench life -->\nold\n<!-- end -->\ntext\n<!-- bench life --rounds 2 -->\nother\n<!-- end -->\n"


def test_only_the_tables_of_one_benchmark_are_replaced() -> None:
    table, console = MarkdownTable("event", "s", title="Kills"), Console(width=400, force_terminal=False)
    table.add_row(r"a long name \1", "8.6")
    with console.capture() as printed:
        console.print("round 1", table, table)
    shown = "| event | s |\n|---|---|\n| a long name \\1 | 8.6 |\n\n"
    expected = PAGE.replace("old\n", f'\n{shown}{shown}today: `make bench ARGS="life"`\n\n')
    assert with_tables(PAGE, "life", printed.get(), "today") == expected
    assert commands(expected) == ["life", "life --rounds 2"]


def test_a_benchmark_without_a_table_is_an_error() -> None:
    with pytest.raises(SurecountError, match="printed no table"):
        with_tables(PAGE, "life", "round 1\n", "today")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_each_table_is_from_the_command_that_marks_its_place(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    assert commands(text)
    assert [one for one in commands(text) if f'`make bench ARGS="{one}"`' not in text] == []
