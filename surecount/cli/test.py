"""The command ``surecount test``: run test cases in files through a pipeline, and compare the output."""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from dataclasses import dataclass
from difflib import unified_diff
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.text import Text

from surecount._util import text_files
from surecount._util.garbage import rare_garbage_collection
from surecount._util.without_pandas import without_pandas
from surecount._util.wording import agreeing, plural
from surecount.cli import schema_options as schemas
from surecount.cli.console import AsJson, PipelineFile, out, print_json
from surecount.cluster.flink.code import check_decode
from surecount.engine.fields import times
from surecount.engine.fields.reasons import RejectedError
from surecount.errors import SurecountError
from surecount.feed.encoders.parsing import MisfitError
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.topic_patterns import matches
from surecount.testing import Outcome, Record, Watermark, run
from surecount.testing.written import writer

RECORDS, EXPECTED = "records.jsonl", "expected.jsonl"
_ENVELOPE = ("timestamp", "key", "headers", "topic", "partition")
_FILTERED, _TOTAL, _OUTPUTS = '{"filtered": ', '{"total": ', ('{"result": ', '{"correction": ')
_REMAINDER = re.compile(r', "remainder": \{"\w+": \{.*?\]\}\}')
_STYLES = {"+": "green", "-": "red", "@": "cyan"}


@dataclass(frozen=True)
class Case:
    """The outcome of a case; ``diff`` is empty if the output is as expected. ``causes`` explain its new rejects."""

    name: str
    diff: list[str]
    causes: tuple[str, ...] = ()


def test(
    pipeline: PipelineFile,
    folder: Annotated[
        Path | None, typer.Argument(help="Read cases from this folder; default: `cases` beside PIPELINE.")
    ] = None,
    update: Annotated[
        bool, typer.Option("--update", help="Write the output to expected.jsonl, and show the changes.")
    ] = False,
    as_json: AsJson = False,
    schema: schemas.SchemaFile = None,
    subject: schemas.Subject = None,
    message: schemas.Message = None,
) -> None:
    """Run test cases without Flink and Kafka; exit 1 on a difference.

    A case is a folder with records.jsonl and expected.jsonl. A line of records.jsonl is the value of a record, or
    {"$record": {"value": ...}} with any of "timestamp", "key", "headers", "topic" and "partition" beside "value",
    {"$record": {"base64": "..."}} for bytes, or {"$watermark": TIME}. Times are in ms since 1970, or RFC 3339. After
    the last line all windows close. Filtered records, and totals of results and corrections, are compared only if
    expected.jsonl names one. If it has totals alone, results and corrections are not compared.

    For Avro, Protobuf and JSON Schema, values are JSON, too, and are written in that format. Bytes stay as they are.
    """
    loaded, writing = schemas.chosen(config.load(pipeline), schema, subject, message)
    written = writer(loaded, writing)
    check_decode(pipeline, loaded)
    where = folder or pipeline.parent / "cases"
    files = sorted(where.glob(f"*/{RECORDS}"))
    if not files:
        raise SurecountError(f"{where} has no cases", f"a case is a subfolder with {RECORDS}")
    with nullcontext() if loaded.source.functions else without_pandas(), rare_garbage_collection():
        cases = [_run(loaded, file, written, update=update) for file in files]
    differ = [case for case in cases if case.diff]
    if as_json:
        print_json([{"case": case.name, "passed": not case.diff, "diff": case.diff} for case in cases])
    else:
        for case in cases:
            _print(case, update=update)
        changed = "updated" if update else agreeing(len(differ), "differ")
        ran = plural(len(cases), "cases")
        out.print(f"{ran}, {len(differ)} {changed}" if differ else f"{ran} passed")
    if differ and not update:
        raise typer.Exit(1)


def _run(pipeline: Pipeline, file: Path, written: Callable[[Record], Record] | None = None, *, update: bool) -> Case:
    written = written or writer(pipeline)
    expected = file.with_name(EXPECTED)
    if not expected.exists() and not update:
        raise SurecountError(f"{expected} does not exist", "write it, or create it with --update")
    wanted = _read_expected(expected) if expected.exists() else []
    outcome = run(pipeline, _read(file, pipeline, written))
    found = _compared(pipeline, outcome, wanted, update=update)
    if not update and sorted(found) == sorted(wanted):
        return Case(file.parent.name, [])
    # Cases of earlier versions have blank lines as empty records, and expect their rejects.
    expects_empty = '"reason": "empty"' in "".join(wanted)
    if expects_empty and _as_wanted(run(pipeline, _read(file, pipeline, written, keep_blank=True)), wanted) == wanted:
        return Case(file.parent.name, [])
    if update and found != wanted:
        expected.write_bytes("".join(line + "\n" for line in found).encode())
    diff = [*unified_diff(wanted, found, "expected", "found", lineterm="", n=1)]
    return Case(file.parent.name, diff, _causes(outcome, wanted))


def _causes(outcome: Outcome, wanted: list[str]) -> tuple[str, ...]:
    """For each reason, the detail of the first reject that a case did not expect."""
    known = set(wanted)
    causes: dict[str, str] = {}
    for reject in outcome.rejects:
        [line] = Outcome(rejects=[reject]).lines()
        if line not in known:
            causes.setdefault(reject.reason, f"record {reject.record} is {reject.reason}: {reject.detail}")
    return tuple(causes.values())


def _compared(pipeline: Pipeline, outcome: Outcome, wanted: list[str], *, update: bool) -> list[str]:
    """Return the output of the kinds that a case expects. An update adds totals unless all measures are sums."""

    def expects(kind: str | tuple[str, ...]) -> bool:
        return any(line.startswith(kind) for line in wanted)

    found = _as_wanted(outcome, wanted)
    if not update and not expects(_FILTERED):
        found = [line for line in found if not line.startswith(_FILTERED)]
    if expects(_TOTAL) and not expects(_OUTPUTS):
        found = [line for line in found if not line.startswith(_OUTPUTS)]
    if expects(_TOTAL) or (update and any(aggregate.others for aggregate in pipeline.spec().aggregates)):
        found += [json.dumps({"total": total}, ensure_ascii=False) for total in outcome.totals()]
    return found


def _as_wanted(outcome: Outcome, wanted: list[str]) -> list[str]:
    """Return the lines of the output. One that a case expects without its remainder is returned without it."""
    lines, known = outcome.lines(), set(wanted)
    shortened = (_REMAINDER.sub("", line) for line in lines)
    return [short if short in known else line for line, short in zip(lines, shortened, strict=True)]


def _print(case: Case, *, update: bool) -> None:
    if not case.diff:
        out.print(Text.assemble(("✓", "green"), f" {case.name}"))
        return
    out.print(Text.assemble(("•", "yellow") if update else ("✗", "red"), f" {case.name}"))
    for line in case.diff[2:]:
        out.print(Text(f"  {line}", style=_STYLES.get(line[:1], "")), soft_wrap=True)
    for cause in case.causes:
        out.print(Text(f"  {cause}", style="yellow"), soft_wrap=True)


def _read_expected(file: Path) -> list[str]:
    """Read expected output, each line formatted as by :meth:`surecount.testing.Outcome.lines`."""
    found = []
    for number, line in enumerate(_lines(file), 1):
        if not line.strip():
            continue
        try:
            found.append(json.dumps(json.loads(line), ensure_ascii=False))
        except ValueError as error:
            raise SurecountError(
                f"{file}:{number}: {error}", "write a JSON object per line, or the whole file with --update"
            ) from error
    return found


def _read(
    file: Path, pipeline: Pipeline, written: Callable[[Record], Record], *, keep_blank: bool = False
) -> Iterator[Record | Watermark]:
    for number, line in enumerate(_lines(file), 1):
        if not keep_blank and not line.strip(" \t\r"):
            continue
        try:
            yield written(parsed) if isinstance(parsed := _parse(line, pipeline), Record) else parsed
        except MisfitError as error:
            hint = 'correct the line; a value that no serializer would write is {"$record": {"base64": "…"}}'
            raise SurecountError(f"{file}:{number} does not fit the schema: {error.message}", hint) from error
        except (ValueError, TypeError, LookupError, RejectedError) as error:
            raise SurecountError(f"{file}:{number}: {error}", "see surecount test --help") from error


def _lines(file: Path) -> list[str]:
    """Split a file at line feeds only: other line ends may be part of a record."""
    try:
        text = text_files.decode(file.read_bytes())
    except UnicodeError as error:
        hint = text_files.SAVE_AS_UTF8 + ', and write other bytes as {"$record": {"base64": "…"}}'
        raise SurecountError(f"{file}: {error}", hint) from error
    return text.removesuffix("\n").split("\n") if text else []


def _parse(line: str, pipeline: Pipeline) -> Record | Watermark:
    if "$" not in line and "\\u0024" not in line:
        return Record(line)
    try:
        parsed: Any = json.loads(line)
    except (ValueError, RecursionError):
        return Record(line)  # tests may send invalid JSON
    if isinstance(parsed, dict) and parsed.keys() == {"$watermark"}:
        return Watermark(_ms(parsed["$watermark"]))
    if not isinstance(parsed, dict) or parsed.keys() != {"$record"}:
        return Record(line)
    return _record(dict(parsed["$record"]), pipeline)


def _record(parts: dict[str, Any], pipeline: Pipeline) -> Record:
    if unknown := parts.keys() - {"value", "base64", *_ENVELOPE}:
        known = ", ".join(_ENVELOPE)
        raise ValueError(f"$record has no {', '.join(sorted(unknown))}: it has value or base64, and {known}")
    if not parts.keys() & {"value", "base64"}:
        raise ValueError("$record needs value or base64")
    content = base64.b64decode(parts["base64"], validate=True) if "base64" in parts else parts["value"]
    headers, topic, partition = parts.get("headers", {}), parts.get("topic"), parts.get("partition", 0)
    if not isinstance(headers, dict):
        raise TypeError('headers is not an object, such as {"tenant": "a"}')
    topics, pattern = [name for pathway in pipeline.pathways for name in pathway.topics], pipeline.source.topic_pattern
    if topic is not None and topic not in topics and not matches(pattern, topic):
        known = ", ".join(filter(None, [*topics, pattern]))
        raise ValueError(f"topic {topic!r} is not one that the pipeline reads: {known}")
    if type(partition) is not int or not 0 <= partition < 1 << 31:
        raise ValueError(f"partition {json.dumps(partition)} is not an integer from 0 to {(1 << 31) - 1:,}")
    return Record(
        content,
        _ms(parts["timestamp"]) if "timestamp" in parts else None,
        key=_bytes("key", parts.get("key")),
        # A name that is no Unicode text raises here, where its line is known.
        headers={name.encode().decode(): _bytes(f"header {name!r}", value) for name, value in headers.items()},
        topic=topic,
        partition=partition,
    )


def _bytes(what: str, given: object) -> bytes | str | None:
    if given is None or isinstance(given, str):
        return given
    if isinstance(given, dict) and given.keys() == {"base64"}:
        return base64.b64decode(given["base64"], validate=True)
    raise TypeError(f'{what} is not a string, null or {{"base64": "…"}}')


def _ms(moment: int | str) -> int:
    if not isinstance(moment, int):
        return times.from_rfc3339(moment)
    if not -(1 << 63) <= moment < 1 << 63:
        raise ValueError(f"{moment} does not fit into 64 bits")
    return moment
