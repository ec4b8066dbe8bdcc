"""Each option or setting that `new`, `send` or `run` suggests for a file leads to the right number."""

import ast
import json
import re
import shlex
from collections import Counter
from decimal import Decimal
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from typer.testing import CliRunner

import surecount.feed.send
from surecount import testing
from surecount.cli.main import app
from surecount.cli.run import _check_file
from surecount.cluster.kafka.line_records import key_of
from surecount.errors import SurecountError
from surecount.feed.draft import sample
from surecount.feed.send.forms import Expected
from surecount.feed.send.lines import opened
from surecount.feed.send.reading import Reading
from surecount.feed.send.sources import form_of
from surecount.model import config
from tests.support.examples import few_cases, full_suite_only

MARCH = "2022-03-01T00:00:00Z"
SENT_MS, MONTH_OF_SENDING = 1_767_312_000_000, "2026-01-01T00:00:00Z"
OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]+")


class Outcome(NamedTuple):
    """What `new` has said, the options of the `run` that it prints, and the sums of that by window and key."""

    said: str
    options: list[str]
    sums: dict[str, Decimal]
    by_key: dict[tuple, Decimal]


def billed(folder, content, name, *options):
    """Draft a pipeline for a file, and count the file as `run` reads it. A refusal has no sums."""
    (file := folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    (draft := folder / "t.toml").unlink(missing_ok=True)
    samples, of_file = [], sample.of_file
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        patch.setattr(sample, "of_file", lambda *given: samples.append(of_file(*given)) or samples[0])
        done = CliRunner().invoke(app, ["new", "t", "--from", name, "--bootstrap-servers", "b:1", *options])
    if isinstance(done.exception, SurecountError):
        return Outcome(str(done.exception), [], {}, {})
    assert done.exit_code == 0, done.exception
    printed = shlex.split(done.stdout.rpartition("next: surecount run")[2])[2:]
    return counted(draft, file, samples[0].reading)._replace(said=done.stdout, options=printed)


def lines_of(file, reading, expected):
    with opened(file) as raw, form_of(raw, reading, expected) as (form, _):
        return [line.strip() for line in form.lines() if line.strip()]


def counted(pipeline, file, reading):
    lines = lines_of(file, reading, Expected.of(config.load(pipeline)))
    outcome = testing.run(pipeline, [testing.Record(line, SENT_MS) for line in lines])
    sums, by_key = Counter(), Counter()
    for row in (*outcome.results, *outcome.corrections):
        amount = sum(Decimal(str(total)) for total in row["sum"].values())
        sums[row["start"]] += amount
        by_key[*row["key"].values()] += amount
    return Outcome("", [], sums, by_key)


def table(*rows, header="day,customer,amount"):
    return "\n".join([header, "2022-03-01,ada,100", "2022-03-02,bob,20", *rows]) + "\n"


class Case(NamedTuple):
    """A file, its hints in their order, and the right sums. ``mistake`` has options that the first hint replaces."""

    content: str | bytes
    hints: list
    total: int | Decimal | dict
    options: str = "--sum amount"
    mistake: str = ""


ROWS = table().split("\n", 1)[1]
OBJECTS = '{"day":"2022-03-01","amount":100},{"day":"2022-03-02","amount":20}'
ACCENTED = OBJECTS.replace("},", "}\n") + '\n{"day":"2022-03-03","amount":3,"by":"zoë"}\n'
CHANGES = "".join(
    json.dumps({"op": "c", "ts_ms": 1_650_000_000_000, "after": {"placed": placed, "amount": amount}}) + "\n"
    for placed, amount in ((1_646_200_000_000, 100), (1_646_300_000_000, 20))
)
IN_NEW_YORK = "--sum amount --zone America/New_York"
# The members of a Case. A hint is an option, or what is suggested and what the user makes of it.
HINTS = {
    "blanks": (table().replace(",", " "), ["--delimiter ' '"], 120),
    "two delimiters": ("day;amount;a|b\n2022-03-01;100;1|1\n", ["--delimiter ';'"], 100),
    "a marker": (
        f"# exported\n# day customer amount\n{ROWS.replace(',', ' ')}",
        ["--delimiter ' '", "--columns day,customer,amount --skip-lines 1-2"],
        120,
    ),
    "no header": (ROWS, [("--columns a,b,c", "--columns day,customer,amount")], 120),
    "a header with a number": (table(header="day,2022,amount"), ["--header-line 1"], 120),
    "a repeated name": ("day,amount,amount\n2022-03-01,100,1\n", ["--header-line 1"], 100),
    "an empty name": ("day,amount,\n2022-03-01,100,x\n", ["--format csv", "--header-line 1"], 100),
    "rows in the title": ("when,n\n2022-02-01,1\n2022-02-02,1\n" + table(), ["--header-line 4"], 120),
    "short rows": (table("2022-03-03,eve,3,x", header="day,k,amount,note"), ["--format csv", "--short-rows"], 123),
    "a remark": (table("Exported by ada", "2022-03-03,eve,3"), ["--skip-lines 4"], 123),
    "totals": (table("Total,,120"), ["--skip-lines 4"], 120),
    "totals with a date": (table("2022-03-31,Summe,120"), ["--skip-lines 4"], 120),
    "a customer like totals": (table("2022-03-31,Summe,120"), ["--keep-lines 4"], 240),
    "a renamed column": (table("day,customer,cents", "2022-03-03,eve,3"), ["--skip-lines 4"], 123),
    "another table": (table("since,account,balance", "2022-03-03,main,9000"), ["--skip-lines 4-"], 120),
    "blanks after quotes": (table('2022-03-03,"eve" ,3'), ["--trim"], 123),
    "a backslash before a quote": (table('2022-03-03,"\\"eve\\"",3'), ["--backslash-quotes"], 123),
    "another encoding": (table("2022-03-03,zoë,3").encode("cp1252"), ["--encoding cp1252"], 123),
    "UTF-16 without a mark": (table().encode("utf-16-le"), ["--encoding utf-16-le"], 120),
    "lines in another encoding": (ACCENTED.encode("cp1252"), ["--encoding cp1252"], 123),
    "a line to reject": (ACCENTED.encode("cp1252"), ["--encoding utf-8"], 120),
    "thousands": ("day;amount\n2022-03-01;1,500\n", ["--number amount"], 1500),
    "decimals": ("day;amount\n2022-03-01;1,500\n", ["--comma-number amount"], Decimal("1.5")),
    "points between thousands": ("day;amount\n2022-03-01;1.500\n2022-03-02;20\n", ["--comma-number amount"], 1520),
    "three decimals": ("day;amount\n2022-03-01;1.500\n", ["--number amount"], Decimal("1.5")),
    "the day first": ("day,amount\n01/03/2022,100\n02/03/2022,20\n", ["--time-format '%d/%m/%Y'"], 120),
    "the month first": ("day,amount\n03/01/2022,100\n03/02/2022,20\n", ["--time-format '%m/%d/%Y'"], 120),
    "two arrays": (f'{{"rows":[{OBJECTS}],"next":[{OBJECTS},{OBJECTS}]}}', ["--each rows"], 120),
    "a broken first line": ("[\n" + OBJECTS.replace("},", "}\n") + "\n", ["--format lines"], 120),
    "a cut log": ("#Fields: date amount\n2022-03-01 100\n2022-03-02 20\n2022-03\n", ["--skip-lines 4"], 120),
    "no such array": (f"[{OBJECTS}]", [("leave out --each", "")], 120, "--sum amount", "--each rows"),
    "records among other lines": ("a\n" * 1_001 + OBJECTS.replace("},", "}\n") + "\n", ["--format lines"], 120),
    "an unknown encoding": (table("2022-03-03,ア、,3").encode("sjis"), [("--encoding", "--encoding sjis")], 123),
    "a row like a header": (table("amount,day,other", "2022-03-03,eve,3"), ["--keep-lines 4"], 123),
    "subtotals": (
        table("2022-03-02,Subtotal,120", "2022-03-03,al,1", "2022-03-03,Subtotal,1"), ["--skip-lines 4,6"], 121,
    ),
    "a row like totals": (table("Total,,120"), ["--keep-lines 4"], 120),
    "a header further down": (
        "a,b,c,d\nx,y\n" + "".join(f"a{n},b,c,d\n" for n in range(9)) + table(),
        [("--header-line names", "--header-line 12")],
        120,
    ),
    "a short row that is right": (
        table("2022-03-03,al,1,x", "2022-03-03,3,x", header="day,k,amount,note"),
        ["--keep-lines 5"], 121, "--sum amount --short-rows",
    ),
    "a word for null": ("day,amount\n2022-03-01,100\n2022-03-02,nil\n", [("--null", "--null nil")], 100),
    "a spreadsheet's dates": ("day,amount\n44621,100\n44622,20\n", ["--time kafka"], {MONTH_OF_SENDING: 120}),
    "an unknown layout": (
        "day,amount\n01_03_2022,100\n",
        [("--time names the field, and --time-format", "--time day --time-format %d_%m_%Y")],
        100, "--sum amount", "--time day",
    ),
    "the year first": ("day,amount\n22.03.01,100\n", ["--time-format '%y.%m.%d'"], 100),
    "a zone in a column": (
        "time,timezone,amount\n2022-03-31 23:00,Pacific,100\n",
        ["--time-zone America/Los_Angeles"], {"2022-04-01T00:00:00Z": 100},
    ),
    "an abbreviation": ("time,amount\n2022-02-28 23:00 EST,100\n", ["--time-zone America/New_York"], 100),
    "a needless zone": (
        "time,amount\n2022-03-01T10:00+01:00,100\n", [("leave out --time-zone", "")], 100, "", "--time-zone Asia/Tokyo",
    ),
    "a zone for no time": (
        "k,amount\na,100\n", [("leave out --time-zone", "")], {MONTH_OF_SENDING: 100}, "", "--time-zone Asia/Tokyo",
    ),
    "an assumed zone": ("time,amount\n2022-04-01 01:00,100\n", [("give --time-zone", "--time-zone Asia/Tokyo")], 100),
    "an assumed year": ("day,amount\n22.03.22,100\n", [("give --time-format", "--time-format %y.%m.%d")], 100),
    "a month": ("date,amount\n2022-03,100\n", ["--time kafka"], {MONTH_OF_SENDING: 100}),
    "two times": ("ordered,paid,amount\n2022-02-27,2022-03-02,100\n", ["--time paid"], 100),
    "a rounded key": (table("2022-03-03,1.2E+15,3"), ["--accept rewritten_values"], 123),
    "an id that is too short": (
        "day,id,amount\n2022-03-01,a,100\n2022-03-02,a,20\n",
        [("give --event-id for", "--event-id id --event-id day")], 120, "", "--event-id id",
    ),
    "dates that end in Z": (
        "day,amount\n2022-03-01T00:00:00.000Z,100\n2022-03-31T00:00:00.000Z,20\n",
        ["--time-zone America/New_York"], {"2022-03-01T05:00:00Z": 120}, IN_NEW_YORK,
    ),
    "the time of a change": (CHANGES, [("give it with --time", "--time after.placed")], 120, "--sum after.amount"),
    "equal rows": (table("2022-03-02,bob,20"), [("give --event-id for", "--event-id day --event-id customer")], 120),
    "a repeated id": (
        "day,order_id,amount\n2022-03-01,a,100\n2022-03-01,b,20\n2022-03-02,b,20\n", ["--event-id order_id"], 120,
    ),
    "an id of several events": (
        "day,order_id,amount\n2022-03-01,a,100\n2022-03-01,b,20\n2022-03-02,b,20\n",
        [("--accept repeated_ids", "--accept repeated_ids")], 140,
    ),
    "an id of copies that differ": (
        "day,event_id,amount\n2022-03-01,a,100\n2022-03-01,b,20\n2022-03-01,b,21\n",
        ["--accept differing_copies"], 120,
    ),
    # `new` adds these options itself.
    "null words": (table("2022-03-03,eve,NULL"), ["--null NULL"], 120),
    "a decimal comma": ("day;amount\n2022-03-01;1,5\n", ["--decimal-comma"], Decimal("1.5")),
    "a time of day": ("day,clock,amount\n2022-03-01,10:00,100\n", ["--join day,clock"], 100),
    "periods": ("period,amount\n2022-03-31 to 2022-04-01,100\n", ["--first-date period"], 100),
}  # fmt: skip


@cache
def followed(name):
    """Follow the hints of a case. Return each message with the options that were taken from it, and the outcome."""
    case, steps = Case(*HINTS[name]), []
    options, mistake = [*shlex.split(case.options), "--window", "1 month"], shlex.split(case.mistake)
    with TemporaryDirectory() as folder:
        for hint in case.hints:
            suggested, given = hint if isinstance(hint, tuple) else (hint, hint)
            said = billed(Path(folder), case.content, "export.txt", *options, *mistake).said
            assert suggested in said
            steps.append((said, OPTION.findall(f"{suggested} {given}")))
            options, mistake = options + shlex.split(given), []
        return steps, billed(Path(folder), case.content, "export.txt", *options)


@few_cases(2)
@pytest.mark.parametrize("name", HINTS)
def test_following_the_hints_gives_the_right_sum(name):
    total, outcome = Case(*HINTS[name]).total, followed(name)[1]
    assert outcome.sums == (total if isinstance(total, dict) else {MARCH: total}), outcome.said
    assert "warning:" not in outcome.said.lower()


def texts_with_options():
    """The texts of the readers and of the draft that name an option, without the conflicts between options.

    Those about resuming are left out. The tests of sent files and those with a broker follow them.
    """
    folders = (Path(surecount.feed.send.__file__).parent, Path(sample.__file__).parent)
    sources = [file for folder in folders for file in folder.glob("*.py")]
    for source in sources:
        if source.name in ("send.py", "lines.py", "recognition.py", "sent_files.py", "reading.py"):
            continue
        for node in ast.walk(ast.parse(source.read_text())):
            if isinstance(node, ast.Constant) and isinstance(node.value, str) and "``" not in node.value:
                yield from ((node.value, option) for option in OPTION.findall(node.value))


# The beginnings of texts that no case above can follow, with the reason.
ELSEWHERE = {
    "add --registry URL": "it is for a topic",
    "give --format ": "it needs a decode function, and has its own test",
    "it has carriage returns": "it needs a decode function, and has its own test",
    "a number has digits": "`new` adds --number and --decimal-comma itself wherever they fit",
}


@full_suite_only
def test_each_option_in_each_hint_is_followed():
    steps = [step for name in HINTS for step in followed(name)[0]]
    hints = [(text, option) for text, option in texts_with_options() if not text.startswith((*ELSEWHERE,))]
    # A text such as "--sum " alone repeats what the user gave, or is the end of a hint with a field's name.
    sentences = [(text, option) for text, option in hints if text.strip(": ") != option]
    assert len(sentences) > 35
    assert [
        (text, option)
        for text, option in sentences
        if not any(text in said and option in taken for said, taken in steps)
    ] == []
    taken = {option for _, options in steps for option in options}
    assert {option for _, option in hints} - taken == {"--sum", "--window", "--key", "--no-key"}  # followed elsewhere


@few_cases(1)
@pytest.mark.parametrize(
    ("column", "usual", "other"),
    [("currency", "EUR", "JPY"), ("kind", "sale", "refund"), ("side", "DR", "CR"), ("change_type", "insert", "delete")],
)
def test_the_key_of_a_hint_keeps_amounts_apart(tmp_path, column, usual, other):
    rows = [f"2022-03-01,ada,{usual},100", f"2022-03-02,ada,{other},7", f"2022-03-03,ada,{usual},20"]
    content = "\n".join([f"day,customer,{column},amount", *rows])
    said = billed(tmp_path, content, "export.csv", "--key", "customer").said
    hint = re.search(r"To keep them apart, (?:add|give) (.*?)\.", said)[1].removeprefix("--key customer")
    outcome = billed(tmp_path, content, "export.csv", "--key", "customer", *shlex.split(hint))
    assert outcome.by_key == {("ada", usual): 120, ("ada", other): 7}


MARCH_IN_NEW_YORK = "2022-03-01T05:00:00Z"
IN_MS, IN_RFC_3339 = '{ field = "t", unit = "ms" }', '{ field = "t", unit = "rfc3339" }'
# The event time of a pipeline file, a record, what `run` says about it, and the settings that follow from that.
SETTINGS = {
    "a number in quotes": (IN_MS, {"t": 1646200000000, "amount": "5"}, "lenient = true", f"{IN_MS}\nlenient = true"),
    "another offset": (
        IN_RFC_3339, {"t": "2022-03-02T00:00:00+0100"}, 'unit = "iso8601"', '{ field = "t", unit = "iso8601" }',
    ),
    "no offset": (
        IN_RFC_3339, {"t": "2022-03-01 00:30"}, 'unit = "iso8601" with a zone',
        '{ field = "t", unit = "iso8601", zone = "America/New_York" }',
    ),
    "seconds": (IN_MS, {"t": 1646200000}, 'unit = "s"', '{ field = "t", unit = "s" }'),
}  # fmt: skip


def pipeline_with(folder, event_time, key="[]"):
    aggregate = f'name = "a"\nkey = {key}\nsum = ["amount"]\nwindow = "1 month"\nzone = "America/New_York"'
    source = f'topics = ["in"]\nevent_time = {event_time}'
    (file := folder / "t.toml").write_text(f'name = "t"\n[source]\n{source}\n[[aggregate]]\n{aggregate}\n')
    return file


def warnings_of_run(file, records, capsys, key=None):
    """What `run` says about a file before it starts a stack."""
    _check_file(config.load(file), records, Reading(), key)
    return capsys.readouterr().err


@pytest.mark.parametrize(("before", "record", "hint", "after"), SETTINGS.values(), ids=SETTINGS)
def test_the_setting_that_run_names_gives_the_right_sum(tmp_path, capsys, before, record, hint, after):
    (records := tmp_path / "a.jsonl").write_text(json.dumps({"amount": 5} | record) + "\n")
    assert hint in warnings_of_run(pipeline_with(tmp_path, before), records, capsys)
    file = pipeline_with(tmp_path, after)
    assert warnings_of_run(file, records, capsys) == ""
    assert counted(file, records, Reading()).sums == {MARCH_IN_NEW_YORK: 5}


def test_the_key_that_run_asks_for_ends_the_rejects(tmp_path, capsys):
    (records := tmp_path / "a.jsonl").write_text(line := '{"t": 1646200000000, "customer": "ada", "amount": 5}\n')
    file = pipeline_with(tmp_path, '{ field = "t", unit = "ms" }', '[{ kafka = "key" }]')
    assert "--key FIELD sets it" in warnings_of_run(file, records, capsys)
    assert warnings_of_run(file, records, capsys, key="customer") == ""
    [row] = testing.run(file, [testing.Record(line, key=key_of(line.encode(), ("customer",)))]).results
    assert ([*row["key"].values()], row["sum"]) == (["ada"], {"amount": 5})


def test_the_zone_that_the_draft_asks_for_puts_dates_into_their_month(tmp_path):
    content = '{"day": 1646092800000, "amount": 100}\n{"day": 1648684800000, "amount": 20}\n'
    said = billed(tmp_path, content, "a.jsonl", "--window", "1 month", "--zone", "America/New_York").said
    answer = re.search("--time-zone UTC or (.*)", said)[1].split()
    outcome = billed(tmp_path, content, "a.jsonl", "--window", "1 month", "--zone", "America/New_York", *answer)
    assert outcome.sums == {MARCH_IN_NEW_YORK: 120}


def test_the_format_for_a_decode_function_gives_it_the_rows(tmp_path):
    pq.write_table(pa.table({"amount": [100, 20]}), file := tmp_path / "a.parquet")
    with pytest.raises(SurecountError, match="give --format parquet"):
        lines_of(file, Reading(), Expected(has_decode=True))
    lines = lines_of(file, Reading(format="parquet"), Expected(has_decode=True))
    assert sum(json.loads(line)["amount"] for line in lines) == 120


MISLEADING = {
    "a cell is missing in the middle": (table("2022-03-03,3"), "--short-rows"),
    "a later row lacks one": (table("2022-03-03,al,1,x", "2022-03-03,3,x", header="day,k,n,note"), "--short-rows"),
    "no row has the first cell": (table(header="id,day,customer,amount"), "--short-rows"),
    "a marker": (table(header="#,day,customer,amount"), "--short-rows"),
    "a comma in a name": (table("2022-03-03,eve, 7,3"), "--header-line"),
    "a quote within a cell": (table('2022-03-03,"eve"s,3'), "--trim"),
}  # fmt: skip


@few_cases(1)
@pytest.mark.parametrize(("content", "option"), MISLEADING.values(), ids=MISLEADING)
def test_an_option_that_would_misread_the_sample_is_not_suggested(tmp_path, content, option):
    refusal = billed(tmp_path, content, "export.csv")
    assert "export.csv: line" in refusal.said
    assert option not in refusal.said
    if option == "--short-rows":
        said = billed(tmp_path, content, "export.csv", option).said
        assert "seems to lack a cell" in said or "warning: each row lacks one cell" in said


def test_a_line_without_values_is_no_short_row(tmp_path):
    refusal = billed(tmp_path, table("-----"), "export.csv")
    assert "--skip-lines 4" in refusal.said
    assert "--short-rows" not in refusal.said


def test_no_delimiter_is_suggested_for_lines_that_it_splits_unevenly(tmp_path):
    refusal = billed(tmp_path, "day customer amount\n2022-03-01 ada 1\n2022-03-01 7 eleven 1\n", "export.txt")
    assert "it is not JSON, CSV or Parquet" in refusal.said
    assert "--delimiter" not in refusal.said
