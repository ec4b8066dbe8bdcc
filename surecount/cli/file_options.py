"""The options with which ``send``, ``new`` and ``run`` read a file."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from functools import wraps
from typing import Annotated, Any, cast

import typer

from surecount.feed.send.reading import Format, Reading


def _option(name: str, metavar: str | None, text: str, **more: Any) -> Any:
    return typer.Option(name, metavar=metavar, help=text, rich_help_panel="Reading files", **more)


def with_reading(command: Callable[..., None]) -> Callable[..., None]:
    """Give a command these options in place of its keyword parameter ``reading``, which gets what they say."""
    signature = inspect.signature(command, eval_str=True)
    options = inspect.signature(_reading, eval_str=True).parameters

    @wraps(command)
    def called(**given: Any) -> None:
        reading = _reading(**{name: given.pop(name) for name in options})
        command(reading=reading, **given)

    parameters = [*signature.parameters.values()]
    at = parameters.index(signature.parameters["reading"])
    parameters[at : at + 1] = options.values()
    called.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
    return called


def _reading(
    *,
    file_format: Annotated[
        str | None, _option("--format", "FORMAT", "Read lines, json, csv, parquet or avro; default: by content.")
    ] = None,
    each: Annotated[
        str | None, _option("--each", "FIELD", "Take the records from this array of a JSON document.")
    ] = None,
    null: Annotated[
        list[str] | None, _option("--null", "TEXT", "Read cells with this text as null. Repeatable.")
    ] = None,
    columns: Annotated[str | None, _option("--columns", "A,B", "Name the columns of a table without a header.")] = None,
    delimiter: Annotated[
        str | None, _option("--delimiter", "CHAR|tab", "Split rows at this; default: by content.")
    ] = None,
    decimal_comma: Annotated[bool, _option("--decimal-comma", None, "Read cells such as 1.234,5 as 1234.5.")] = False,
    encoding: Annotated[
        str | None, _option("--encoding", "NAME", "Read text in this encoding, such as cp1252.")
    ] = None,
    numbers: Annotated[
        list[str] | None, _option("--number", "COLUMN", "Read its cells such as ($1,234.50). Repeatable.")
    ] = None,
    comma_numbers: Annotated[
        list[str] | None, _option("--comma-number", "COLUMN", "Read its cells such as 1.234,50 €. Repeatable.")
    ] = None,
    join: Annotated[str | None, _option("--join", "A,B", "Add a column 'A B', such as a date with its time.")] = None,
    short_rows: Annotated[
        bool, _option("--short-rows", None, "Read missing cells at the end of a row as null.")
    ] = False,
    header_line: Annotated[int | None, _option("--header-line", "N", "Take this line for the header.", min=1)] = None,
    skip_lines: Annotated[
        list[str] | None, _option("--skip-lines", "LINES", "Leave out lines, such as 7,9-12,40-. Repeatable.")
    ] = None,
    keep_lines: Annotated[
        list[str] | None, _option("--keep-lines", "LINES", "Read doubtful lines as rows. Repeatable.")
    ] = None,
    trim: Annotated[bool, _option("--trim", None, "Remove blanks around cells.")] = False,
    first_date: Annotated[
        str | None, _option("--first-date", "COLUMN", "Read the first of two dates in its cells.")
    ] = None,
    backslash_quotes: Annotated[
        bool, _option("--backslash-quotes", None, 'Read \\" in a cell as a quote, as Spark writes it.')
    ] = False,
) -> Reading:
    """Combine the options. Raises SurecountError if one is invalid."""
    names, joined = (() if text is None else tuple(map(str.strip, text.split(","))) for text in (columns, join))
    delimiter = "\t" if delimiter in ("tab", "\\t") else delimiter
    return Reading(
        cast("Format | None", file_format), each, tuple(null or ()), names, delimiter, decimal_comma, encoding,
        tuple(numbers or ()), tuple(comma_numbers or ()), joined, short_rows, header_line,
        ",".join(skip_lines or ()), ",".join(keep_lines or ()), trim, first_date, backslash_quotes,
    )  # fmt: skip
