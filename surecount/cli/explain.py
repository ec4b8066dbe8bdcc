"""The command ``surecount explain``."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Mapping
from contextlib import nullcontext
from itertools import batched
from pathlib import Path
from typing import Annotated, Any

import typer

from surecount._util.without_pandas import without_pandas
from surecount._util.wording import amount, plural
from surecount.answers.view.spans import local_time
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, progress
from surecount.cli.notes import print_note
from surecount.cli.rows import print_csv, print_table
from surecount.cluster.flink.code import check_decode
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.model.measure_traits import TRAITS
from surecount.operate.lifecycle import opening
from surecount.operate.lifecycle.explaining import Request, explained
from surecount.operate.lifecycle.unchecked import refuse_unchecked

_LISTED = 100
_ENCODED_AT_ONCE = 200
_NAMED_DIFFERENCES = 20
_LONGEST_DETAIL = 120
_COMPACT = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"))
_Answer = Mapping[str, Any]


def explain(
    pipeline: PipelineFile,
    aggregate: Annotated[
        str | None, typer.Argument(metavar="[AGGREGATE]", help="Explain this aggregate; default: the only one.")
    ] = None,
    *,
    key: Annotated[
        list[str] | None, typer.Option(metavar="FIELD=VALUE", help="Take only records with this key. Repeatable.")
    ] = None,
    since: Annotated[
        str, typer.Option("--from", metavar="TIME", help="Take windows that start at this time or later.")
    ],
    until: Annotated[str, typer.Option("--to", metavar="TIME", help="Take windows that start before this time.")],
    zone: Annotated[
        str | None,
        typer.Option("--zone", metavar="ZONE", help="Read and show times in this zone; default: the aggregate's."),
    ] = None,
    limit: Annotated[
        int | None, typer.Option(min=0, help="List up to this many records; default: 100, with --json or --csv all.")
    ] = None,
    all_records: Annotated[bool, typer.Option("--all", help="List all records.")] = False,
    read_all: Annotated[
        bool, typer.Option("--read-all", help="Read every offset, to find far later duplicates and filtered records.")
    ] = False,
    as_json: AsJson = False,
    as_csv: Annotated[bool, typer.Option("--csv", help="Print ids, keys and measured fields as CSV.")] = False,
    raw: Annotated[bool, typer.Option("--raw", help="With --csv: add the whole records.")] = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """List the records behind a number; exit 1 unless they add up to it.

    Each record has its origin and its account: result, correction, open, duplicate, rejected, filtered or voided.

    It reads the offsets near the windows' times, and more until the records add up. It needs no view.
    """
    if as_json and as_csv:
        raise SurecountError("--json and --csv: two formats", "choose one")
    if raw and not as_csv:
        raise SurecountError("--raw needs --csv", "add it, or use --json, which always has the records")
    if all_records and limit is not None:
        raise SurecountError("--all and --limit: two numbers of records", "choose one")
    if limit is None and not (all_records or as_json or as_csv):
        limit = _LISTED
    request = Request(aggregate, key or (), since, until, zone, limit, read_all, streams=True)
    answer = _ask(pipeline, request, directory, flink)
    if as_json:
        _print_json(answer)
    elif as_csv:
        _print_csv(answer, raw=raw)
    else:
        _print_table(answer)
    sys.stdout.flush()  # in a shared pipe, the notes stay the last lines
    is_right = answer["verdict"] in ("adds_up", "open")
    if not as_json:
        _print_totals(answer, to_error=as_csv, is_right=is_right)
    for note in answer["notes"]:
        print_note(note)
    if not is_right:
        raise typer.Exit(1)
    refuse_unchecked(answer.get("unchecked", ()))


def _ask(file: Path, request: Request, directory: Path, flink: str | None) -> _Answer:
    pipeline = opening.load(file, directory, flink)
    check_decode(file, pipeline)
    has_functions = pipeline.source.decode or pipeline.source.transform
    with progress("offsets", None) as bar, nullcontext() if has_functions else without_pandas():
        return explained(pipeline, request, directory, flink, on_progress=bar)


def _print_json(answer: _Answer) -> None:
    """Print what ``print_json`` would, but the records as they are made."""
    encode = json.JSONEncoder(indent=2, default=str).encode
    before, opening_line, after = encode({**answer, "records": []}).partition('\n  "records": [')
    sys.stdout.write(before + opening_line)
    comma = ""
    for some in batched(answer["records"], _ENCODED_AT_ONCE, strict=False):
        sys.stdout.write(comma + encode(some).removeprefix("[").removesuffix("\n]").replace("\n", "\n  "))
        comma = ","
    print(f"\n  {after}" if comma else after)


def _print_csv(answer: _Answer, *, raw: bool) -> None:
    from surecount.answers.explain.sheet import sheet_of  # slow to import, and needless for --help

    heads, rows = sheet_of(answer, raw=raw)
    print_csv(heads, ([*row[:-1], _text(row[-1])] for row in rows) if raw else rows)


def _print_table(answer: _Answer) -> None:
    records = [*answer["records"]]
    if not records:
        return
    keys, fields = answer["records"].names()
    keys = [name for name in keys if name not in answer["key"]]
    ids = ["event_id"] if any(record["event_id"] is not None for record in records) else []
    # Texts and booleans may be measured, too. A decimal's digits are a text in JSON.
    summed = {name for kind in TRAITS if TRAITS[kind].needs_numbers for name in answer["listed"].get(kind, ())}
    texts, numbers = [name for name in fields if name not in summed], [name for name in fields if name in summed]

    def row(record: _Answer) -> list[Any]:
        pathway = f"{record['pathway']}/" if record["pathway"] != "main" else ""
        detail = record["detail"]
        detail = detail if len(detail) <= _LONGEST_DETAIL else f"{detail[: _LONGEST_DETAIL - 1]}…"
        return [
            f"{pathway}{record['topic']}:{record['partition']}:{record['offset']}",
            local_time(record["time"], answer["zone"]),
            *map(record.get, ids),
            *map(record["key"].get, keys),
            f"{record['account']} ({detail})" if detail else record["account"],
            *map(record["fields"].get, (*texts, *numbers)),
        ]

    print_table(["origin", "time", *("id" for _ in ids), *keys, "account", *texts], numbers, [*map(row, records)])
    if answer["more"]:
        print(f"… and {answer['more']:,} more; --all lists them")
    print()


def _print_totals(answer: _Answer, *, to_error: bool, is_right: bool) -> None:
    console, read = err if to_error else out, answer["read"]
    accounts = ", ".join(f"{number:,} {account}" for account, number in answer["accounts"].items())
    lines = {"records": accounts or "none"}
    lines |= {name: ", ".join(_figures(answer[name])) for name in ("written", "listed") if answer["verdict"] != "open"}
    lines |= {"open": ", ".join(_figures(answer["open"]))} if answer["open"]["count"] else {}
    for name, text in lines.items():
        console.print(f"{name + ':':9}{text}", soft_wrap=True)
    for one in answer["differences"][:_NAMED_DIFFERENCES]:
        figures = f"{one['figure']} is {_text(one['written'])}, its records give {_text(one['listed'])}"
        start = local_time(one["start"], answer["zone"])
        console.print(f"{_text(one['key'])} at {start}: {figures}", style="red", soft_wrap=True)
    if (more := len(answer["differences"]) - _NAMED_DIFFERENCES) > 0:
        console.print(f"… and {more:,} more; --json lists them", style="red")
    style = "bold red" if not is_right else "green" if answer["verdict"] == "adds_up" else "yellow"
    console.print(answer["summary"], style=style, soft_wrap=True)
    rest = "" if read["everything"] else "; far later duplicates and filtered records need --read-all"
    err.print(f"read {plural(read['offsets'], 'offsets', of=read['of'])}{rest}", style="dim", soft_wrap=True)


def _figures(totals: _Answer) -> Iterator[str]:
    yield f"count {totals['count']:,}"
    for kind, traits in TRAITS.items():
        for name, value in totals.get(kind, {}).items():
            if isinstance(value, dict):
                yield f"{kind} of {name} {amount(value['sum'])} / {value['count']:,}"
            elif type(value) is int or (value is not None and traits.needs_numbers):
                yield f"{kind} of {name} {amount(value)}"
            else:
                yield f"{kind} of {name} {_text(value)}"


def _text(value: Any) -> str:
    return value if isinstance(value, str) else _COMPACT.encode(value)
