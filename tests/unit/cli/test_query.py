"""``surecount query`` prints exact numbers as a table, CSV or JSON, and says how current they are."""

from __future__ import annotations

import json
import socket
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from typer.testing import CliRunner

from surecount import Client
from surecount.cli import console
from surecount.cli.main import app
from surecount.errors import SurecountError
from surecount.model import config
from tests.support.filled_view import fill, window

PIPELINE = """
name = "shop"
[source]
topics = ["in"]
event_time = { field = "ts" }
[[aggregate]]
name = "per_customer"
key = ["customer", { field = "count", type = "int" }]
sum = ["amount", { field = "tax", type = "decimal", scale = 2 }, { field = "weight", type = "float" }]
window = "1 h"
"""


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    for shown in (console.out, console.err):
        monkeypatch.setattr(shown, "width", 200)
    monkeypatch.chdir(tmp_path)  # away from any local stack
    monkeypatch.delenv("SURECOUNT_DIR", raising=False)
    found = tmp_path / "shop.toml"
    found.write_text(f'{PIPELINE}\n[view]\nstore = "sqlite:///{tmp_path}/shop.db"\n')
    pipeline = config.load(found)
    values = [window("ada", 0, 1_000, 10**40), window("ada", 0, 2, -1, late=True), window('a,"b"\x1b[31m', 1, 1, 7)]
    fill(pipeline, pipeline.view, [value.replace(b'"shard"', b'"count"') for value in values])
    return str(found)


def query(*arguments: str) -> tuple[str, str]:
    """Standard output, and standard error as one line."""
    done = CliRunner().invoke(app, ["query", *arguments])
    if isinstance(done.exception, SurecountError):
        raise done.exception
    assert done.exit_code == 0, done.output
    return done.stdout, done.stderr


def test_a_table_has_all_digits(file: str) -> None:
    out, note = query(file, "per_customer", "--key", "customer=ada")
    [heads, _, row] = out.splitlines()
    assert heads.split() == ["start", "end", "customer", "key.count", "count", "late", "amount", "tax", "weight"]
    assert row.split()[-5:] == ["1,002", "2", f"{10**40 - 1:,}", "0.20", "1.0"]
    assert note.startswith("windows are closed up to event time 2026-01-05T02:00:00.000Z; results were read at 20")
    assert "complete" not in note and "whether the job runs is unknown" in note


def test_csv_has_heads_and_plain_numbers(file: str) -> None:
    out, _ = query(file, "per_customer", "--group-by", "customer", "--order", "-amount", "--csv")
    assert out.splitlines() == [
        "customer,count,late,amount,tax,weight",
        f"ada,1002,2,{10**40 - 1},0.20,1.0",
        '"a,""b""\x1b[31m",1,0,7,0.10,0.5',
    ]
    assert query(file, "per_customer", "--key", "customer=nobody", "--csv")[0].startswith("start,end,customer")


def test_json_is_the_answer_of_the_api(file: str) -> None:
    out, _ = query(file, "per_customer", "--group-by", "day", "--json", "--limit", "1")
    content = json.loads(out)
    assert content["rows"][0]["sum"]["amount"] == 10**40 + 6 and content["as_of"]["store"] == "primary"


def test_pages_and_old_answers_are_reported(file: str) -> None:
    pipeline = config.load(Path(file))
    fill(pipeline, pipeline.view, [], behind_s=7_200)
    _, note = query(file, "per_customer", "--limit", "1")
    assert ", 2 h ago; " in note and "; more rows: --after " in note
    after = note.split()[-1]
    assert 'a,"b"\\x1b[31m' in query(file, "per_customer", "--limit", "1", "--after", after)[0]


def test_two_formats_are_refused(file: str) -> None:
    with pytest.raises(SurecountError, match="two formats"):
        query(file, "per_customer", "--json", "--csv")


def test_csv_has_all_rows_and_no_formula(file):
    pipeline = config.load(Path(file))
    fill(pipeline, pipeline.view, [window(f"={n}", 2, 1, 1).replace(b'"shard"', b'"count"') for n in range(150)])
    assert query(file, "per_customer", "--csv")[0].count(",'=") == 150
    assert len(query(file, "per_customer")[0].splitlines()) == 2 + 100
    assert len(query(file, "per_customer", "--all")[0].splitlines()) == 2 + 152
    assert len(json.loads(query(file, "per_customer", "--all", "--json")[0])["rows"]) == 152
    assert len(query(file, "per_customer", "--csv", "--limit", "3")[0].splitlines()) == 1 + 3
    with pytest.raises(SurecountError, match="--all and --limit"):
        query(file, "per_customer", "--all", "--limit", "3")


@pytest.mark.parametrize(
    ("listed", "state"), [("RUNNING", "RUNNING"), ("FINISHED", "not running"), ("RESTARTING", "RESTARTING")]
)
def test_a_job_that_does_not_run_is_reported(file, listed, state):
    class Overview(BaseHTTPRequestHandler):
        def do_GET(self):
            names = {"shop.aggregate": listed, "other.aggregate": "RUNNING"}
            jobs = [{"jid": name, "name": name, "state": one, "start-time": 1} for name, one in names.items()]
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps({"jobs": jobs}).encode())

    with HTTPServer(("127.0.0.1", 0), Overview) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        out, note = query(file, "--json", "--flink", f"http://127.0.0.1:{server.server_port}")
        server.shutdown()
    assert json.loads(out)["jobs"] == {"shop.aggregate": state}
    assert note == (
        "" if state == "RUNNING" else f"note: the job shop.aggregate is {state}: newer input is not counted\n"
    )


def test_a_silent_flink_does_not_hold_up_the_answer(file, monkeypatch):
    monkeypatch.setattr("surecount.operate.lifecycle.clusters._FLINK_S", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        out, note = query(file, "--flink", f"http://127.0.0.1:{silent.getsockname()[1]}")
    assert "ada" in out and "Flink does not answer" in note


def test_bounds_that_cut_windows_are_reported(file):
    assert "cut" not in query(file, "--from", "2026-01-05", "--to", "2026-01-05T02:00+01:00")[1]
    note = query(file, "--from", "2026-01-05T00:30", "--to", "2026-01-05T01:30", "--csv")[1]
    assert "covers the time from 2026-01-05T01:00:00.000Z to 2026-01-05T02:00:00.000Z" in note
    assert "no window starts between" in query(file, "--from", "2026-01-05T00:10", "--to", "2026-01-05T00:20")[1]


def test_an_unknown_key_is_told_from_a_key_without_windows_in_this_time(file):
    assert "no window of per_customer has the key customer=adda" in query(file, "--key", "customer=adda")[1]
    note = query(file, "--key", "customer=ada", "--from", "2026-02-01", "--group-by", "day", "--json")[1]
    assert "customer=ada has no window in this time; its first one starts at 2026-01-05T00" in note


def test_the_client_has_the_notes_on_keys_and_former_aggregates(file):
    def notes(**asked):
        found = []
        Client(file, on_note=found.append).query("per_customer", **asked)
        return found

    assert notes(key={"customer": "ada"}) == []
    assert notes(key={"customer": "adda"}) == [
        "no window of per_customer has the key customer=adda; `group_by=['customer']` without key lists the keys"
    ]
    assert "customer=ada has no window in this time" in notes(key={"customer": "ada"}, since="2026-02-01")[0]
    Path(file).write_text(Path(file).read_text().replace("per_customer", "hourly"))
    assert notes() == ["per_customer is no longer in shop.toml: newer input is not counted in it"]


def test_the_aggregate_is_needed_if_there_are_several(file):
    Path(file).write_text(Path(file).read_text() + '[[aggregate]]\nname = "all"\nkey = []\nwindow = "1 h"\n')
    with pytest.raises(SurecountError, match="choose one of per_customer, all"):
        query(file)


def test_a_renamed_aggregate_is_answered_and_partial_rows_are_marked(file):
    Path(file).write_text(Path(file).read_text().replace("per_customer", "hourly"))
    pipeline = config.load(Path(file))
    fill(pipeline, pipeline.view, [window("eve", 2, 120, 1).replace(b'"shard"', b'"count"')[:-1] + b',"partial":true}'])
    asked = (file, "per_customer", "--group-by", "customer", "--order", "count")
    table, note = query(*asked)
    heads, _, _, eve, ada = (line.split()[:3] for line in table.splitlines())
    assert (heads, eve, ada) == (["customer", "partial", "count"], ["eve", "true", "120"], ["ada", "false", "1,002"])
    assert "partial rows: 1" in note and "per_customer is no longer in shop.toml" in note
    marks = [line.rpartition(",")[2] for line in query(*asked, "--csv")[0].splitlines()]
    assert marks == ["partial", "false", "true", "false"]
    assert [row.get("partial") for row in json.loads(query(*asked, "--json")[0])["rows"]] == [None, True, None]


@pytest.mark.usefixtures("file")
@pytest.mark.parametrize("folder", [".", "pipelines"])
def test_the_database_is_found_from_any_folder_and_first_in_the_working_one(folder, tmp_path, monkeypatch):
    for name in ("pipelines", "elsewhere"):
        (tmp_path / name).mkdir()
    moved = tmp_path / folder / "default.toml"
    moved.write_text(PIPELINE)
    monkeypatch.chdir(tmp_path / "elsewhere")
    out, note = query(str(moved))
    assert "ada" in out and (f"reading {tmp_path}/shop.db" in note) == (folder != ".")
    pipeline = config.load(moved)
    fill(pipeline, pipeline.view, [])
    assert "ada" not in query(str(moved))[0]


def test_measures_are_shown_with_local_times_and_notes(file: str) -> None:
    more = 'max = ["amount"]\navg = ["amount"]\ndistinct = ["user"]\nlatest = [{ field = "user", type = "string" }]\n'
    Path(file).write_text(Path(file).read_text().replace("[view]", f"{more}[view]"))
    pipeline = config.load(Path(file))
    members = {"max": {"amount": 1_200}, "avg": {"amount": {"sum": 3_001, "count": 3}}, "distinct": {"user": 2}}
    members |= {"latest": {"user": "1234"}, "latest_time": {"user": "2026-01-07T00:00:00Z"}}
    records = (json.loads(window("eve", hour, 3, 3_001).replace(b"shard", b"count")) | members for hour in (48, 49))
    fill(pipeline, pipeline.view, [json.dumps(record).encode() for record in records])
    question = (file, "--zone", "Asia/Tokyo", "--from", "2026-01-07", "--key", "customer=eve", "--all")
    out, note = query(*question, "--group-by", "week")
    heads, _, row = out.splitlines()
    cells = dict(zip(heads.split(), row.split(), strict=False))
    assert (cells["start"], cells["latest.user"]) == ("2026-01-05T00:00:00+09:00", "1234")
    assert (cells["max.amount"], cells["avg.amount"]) == ("1,200", "1,000.3333333333334")
    assert "distinct.user" in heads and "distinct.user" not in cells and "distinct is null in rows that" in note
    assert json.loads(query(*question, "--json")[0])["rows"][0]["distinct"] == {"user": 2}
    with pytest.raises(SurecountError, match="cannot be added up") as caught:
        query(file, "--group-by", "customer", "--order", "-distinct.user")
    assert caught.value.exit_code == 2
