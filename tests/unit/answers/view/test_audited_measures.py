"""``audit --view`` agrees with a right view, and finds a fault in each column of each measure, in each table."""

from __future__ import annotations

import random
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from sqlalchemy import func, literal, select, update

from surecount.answers.view.contents import read_contents
from surecount.answers.view.database import Database
from surecount.answers.view.shown import shown_columns
from surecount.answers.view.store import Store
from surecount.answers.view.tables import Exact, exact_column
from surecount.audit.books.report import Report
from surecount.audit.proofs.view import merged_rows
from surecount.audit.proofs.view.tables import TableAudit
from surecount.errors import SurecountError
from surecount.history.deletions.retention import NO_EVIDENCE
from surecount.history.outputs.measures import ROLES
from surecount.model.config import Pipeline
from tests.support.examples import full_suite_only
from tests.support.filled_view import fill, shop
from tests.support.measured_view import encoded, event, events, measured, output, outputs


def audit(pipeline: Pipeline, values: list[bytes]) -> Report:
    """Compare the view with ``values`` in place of the topics. tests/real/broker/test_view.py has a broker."""

    class OfValues(TableAudit):
        def _kept(self) -> Any:
            return {}, ""

        def _check_books(self, _reading: Any) -> list[Any]:
            return []

        def _records(self, _starts: Any, _contents: Any) -> Iterator[Any]:
            for is_late in (False, True):
                for offset, value in enumerate(one for one in values if (b"late_by_ms" in one) == is_late):
                    yield ("shop", 0), SimpleNamespace(offset=lambda at=offset: at, value=lambda one=value: one)

    return OfValues(pipeline, NO_EVIDENCE, timeout_s=1).report(partial(read_contents, "shop", "primary", pipeline.view))


@full_suite_only
@pytest.mark.parametrize("is_file_new", [True, False])
def test_a_right_view_has_no_difference(view: dict[str, str], is_file_new: bool, monkeypatch: Any) -> None:
    monkeypatch.setattr(merged_rows, "_IN_MEMORY", 100)
    chance, pipeline = random.Random(1), measured(view) if is_file_new else shop(view, sum=["n"])
    values = outputs(chance, events(chance, 60))
    before = {name: value for name, value in output([event(n=1)]).items() if name not in ("max", "latest", "avg")}
    values += encoded(before | {"sum": {"n": 1}})
    for first in range(0, len(values), 20):
        fill(pipeline, pipeline.view, values[first : first + 20])
    report = audit(pipeline, values)
    assert report.balanced and report.views[0].rows > 30, report.differences
    assert not audit(pipeline, values[:-1]).balanced


def test_an_added_sum_is_null_where_an_output_lacks_it(view: dict[str, str]) -> None:
    pipeline, record = shop(view, sum=["n", "m"]), output([event()])
    base = {name: record[name] for name in ("aggregate", "key", "start", "end", "count")}
    values = encoded(base | {"sum": {"n": 1}}, base | {"sum": {"n": 1, "m": 2}, "late_by_ms": 1})
    fill(pipeline, pipeline.view, values)
    assert audit(pipeline, values).balanced
    [first, *_] = audit(pipeline, [values[0].replace(b'"n": 1', b'"n": 1, "m": 0'), values[1]]).differences
    assert "has no sum.m in" in first.detail and "sum.m 2" in first.detail


@full_suite_only
def test_a_fault_in_any_column_is_found(tmp_path: Any) -> None:
    pipeline = measured({"store": f"sqlite:///{tmp_path}/shop.db"}, sum=["n"], min=["n"], max=["n"], avg=["n"])
    marks = {"partial": True, "partial_measures": {"max": ["n"], "sum": ["n"]}, "lower_bound": {"distinct": ["word"]}}
    values = encoded(output([event(n=10**37, word="a", on=False)], [], **marks))
    fill(pipeline, pipeline.view, values)
    database = Database("shop", pipeline.view)
    store = Store(database, "shop", {})
    store.close()
    changes = {"number": lambda n: int(n) + 1, "text": str.upper, "flag": lambda flag: not flag}
    changes["time"] = lambda time: time.replace(".000", ".001")
    tables = store.tables.of(*store.entries.values())
    columns = [column for table in tables for column in shown_columns(table) if column.info]
    parts = {column.info["part"] for column in columns if column.info["part"][1] in ("n", "word", "on")}
    with database.connect() as connection:

        def write(column: Any, value: Any) -> None:
            exact = exact_column(column.table, column.name)
            plain = {} if exact == column.name else {column.name: func.nearest_number(literal(value, Exact()))}
            connection.execute(update(column.table).values({exact: value, **plain}))
            connection.commit()

        for role, field in parts:
            of_part = [column for column in columns if column.info["part"] == (role, field)]
            right = connection.scalar(select(of_part[0].table.c[exact_column(of_part[0].table, of_part[0].name)]))
            for column in of_part:
                write(column, None if column.table.name.endswith("corrections") else changes[ROLES[role].holds](right))
            details = [difference.detail for difference in audit(pipeline, values).differences]
            assert len(details) == len(of_part) >= 2 and all(f"{role}.{field}" in detail for detail in details)
            for column in of_part:
                write(column, right)
    planted = {role for role, _ in parts}
    assert {role for role in ROLES if not ROLES[role].is_mark} | {"partial_max", "partial_sum"} == planted
    assert audit(pipeline, values).balanced


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs Linux")
def test_a_full_disk_is_named(monkeypatch):
    monkeypatch.setattr(merged_rows, "_IN_MEMORY", 0)
    with pytest.raises(SurecountError, match="No space left"), Path("/dev/full").open("r+b") as file:
        rows = merged_rows.MergedRows(file)
        for _ in range(2):
            rows.add_deleted(("windows", "usage"))
