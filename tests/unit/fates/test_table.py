"""The temporary database, and totals that are added up part by part."""

from __future__ import annotations

import random
import signal
import subprocess
import sys
from contextlib import closing

import pytest

from surecount.errors import SurecountError
from surecount.fates.records import event_totals
from surecount.fates.records.event_totals import EventColumns, EventTotal
from surecount.fates.table import database as module
from surecount.fates.table.database import Database, packed, unpacked_column
from surecount.history.outputs.totals import Total
from tests.unit.operate.amend.test_void_measures import EARLIER, PLAN, drawn, event


@pytest.fixture
def database():
    made = Database("CREATE TABLE numbers (even BOOL, number BIGINT, amounts BLOB)")
    yield made
    made.close()
    assert not made.folder.exists()


@pytest.mark.parametrize("seed", range(3))
def test_a_total_by_parts_is_that_of_all_events(seed, monkeypatch):
    monkeypatch.setattr(event_totals, "_MOST_VALUES", 2)
    rng = random.Random(seed)
    for _ in range(60):
        events = [drawn(rng) if rng.random() < 0.8 else event(plan=EARLIER, n=7) for _ in range(rng.randrange(9))]
        total = EventTotal([PLAN])
        for one in events:
            total.add(EventColumns.of(one))
        assert total.total().members() == Total.of_events(events, [PLAN]).members()


def test_exact_values_come_back_in_runs_of_equal_rows(database, monkeypatch):
    monkeypatch.setattr(module, "_WAITING_ROWS", 4)
    values = [(10**30 + n, -0.0, None, True, f"é\0{n}") for n in range(11)]
    database.insert("numbers", 11, even=[n % 2 == 0 for n in range(11)], number=[*range(11)], amounts=packed(values))
    runs = [*database.runs("FROM numbers ORDER BY even, number", 1)]
    assert all(set(rows["even"].to_pylist()) == {even} and len(rows) <= 4 for (even,), rows in runs)
    read = [one for _, rows in runs for one in unpacked_column(rows["amounts"])]
    assert repr(read) == repr([*values[1::2], *values[::2]])


def test_equal_values_are_equal_bytes_also_if_one_is_shared():
    text = "a customer"
    assert packed([(text, text)]) == packed([(text, "".join(["a ", "customer"]))])


def test_a_full_disk_is_a_clear_error(database):
    database.run("SET max_temp_directory_size = '1MB'; SET memory_limit = '20MB'")
    with pytest.raises(SurecountError, match=r"temporary file(.|\n)*set TMPDIR"):
        database.run("INSERT INTO numbers SELECT true, range, md5(range::TEXT)::BLOB FROM range(10000000)")


def test_ctrl_c_ends_a_query(database):
    def interrupt(*_):
        raise KeyboardInterrupt

    before = signal.signal(signal.SIGVTALRM, interrupt)
    try:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0.05)
        with pytest.raises(KeyboardInterrupt):
            database.row("SELECT sum(hash(range)) FROM range(100000000000)")
    finally:
        signal.signal(signal.SIGVTALRM, before)


def test_a_command_does_not_import_duckdb_before_it_has_records():
    program = "import sys, surecount.cli.rejects, surecount.cli.void; assert 'duckdb' not in sys.modules"
    subprocess.run([sys.executable, "-c", program], check=True)


def test_a_statement_that_cannot_go_to_disk_gets_more_memory(monkeypatch):
    monkeypatch.setattr(module, "MEMORY_MB", 10)
    one_list = "SELECT len(list(n)) FROM range(2_000_000) numbers(n)"
    with closing(Database("CREATE TABLE sizes (size INT)")) as database:
        database.run(f"INSERT INTO sizes VALUES (1); INSERT INTO sizes {one_list}")
        assert [*database.rows("FROM sizes ORDER BY size")] == [(1,), (2_000_000,)]
    monkeypatch.setattr(module, "_MOST_MEMORY_MB", 10)
    with closing(Database("")) as database, pytest.raises(SurecountError, match="Out of Memory"):
        database.row(one_list)
