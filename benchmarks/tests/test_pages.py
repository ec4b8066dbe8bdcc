"""The tables of benchmarks in the pages of the docs."""

from __future__ import annotations

import pytest
from rich.console import Console

from benchmarks.pages import PAGE as RESULTS
from benchmarks.pages import commands, with_tables
from benchmarks.tables import MarkdownTable
from surecount.errors import SurecountError

pytestmark = pytest.mark.release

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


def test_a_place_is_empty_until_it_has_a_table() -> None:
    filled = with_tables(PAGE, "life", "| a |\n|---|\n| 1 |\n", "here")
    assert commands(PAGE, empty=True) == ["life", "life --rounds 2"]
    assert commands(filled, empty=True) == ["life --rounds 2"]


def test_each_table_is_from_the_command_that_marks_its_place() -> None:
    text = RESULTS.read_text(encoding="utf-8")
    filled = {*commands(text)} - {*commands(text, empty=True)}
    assert filled
    assert [one for one in filled if f'`make bench ARGS="{one}"`' not in text] == []
