"""Files are written by columns and in constant memory, and have what the rows of an answer have."""

from __future__ import annotations

import json
import random
import tracemalloc
from contextlib import closing
from dataclasses import replace

import pytest

from surecount._util.spreadsheet import csv_cells, csv_line
from surecount.answers.view import snapshots
from surecount.answers.view.answers import Answers
from surecount.answers.view.queries import parse
from surecount.answers.view.row_files import CsvFile, JsonFile
from surecount.answers.view.sheets import cells_of, columns_of
from surecount.answers.view.statements import Selection
from surecount.operate.lifecycle.query_notes import warnings
from tests.support import measured_view
from tests.support.examples import full_suite_only
from tests.support.filled_view import fill, shop, window
from tests.unit.history.periods.test_statements import marked

QUESTIONS = [
    {},
    {"limit": 6},
    {"limit": 1},
    {"key": ["customer=nobody"]},
    {"zone": "Asia/Tokyo", "order": "-price"},
    {"group_by": ["customer"]},
    {"group_by": ["day"]},
    {"group_by": ["window", "customer", "shard"]},
]


def csv_of(answers, query, **how):
    with closing(CsvFile(query, **how)) as file:
        answer = answers.ask(query, file.write)
        return "".join(file.text()), answer


@full_suite_only
def test_files_and_notes_are_those_of_the_rows(view, monkeypatch):
    monkeypatch.setattr(snapshots, "_ROWS_AT_ONCE", 3)  # so that some batches have a mark, and others lack it
    chance, pipeline = random.Random(1), measured_view.measured(view)
    outputs = measured_view.outputs(chance, measured_view.events(chance, 120))
    fill(pipeline, pipeline.view, [marked(chance, value) for value in outputs])
    answers, all_heads = Answers(pipeline), set()
    for question in QUESTIONS:
        query = parse(pipeline, None, **question)
        if not question:  # all rows, for which PostgreSQL has a cursor
            query = replace(query, limit=1 << 62)
        whole = answers.ask(query)
        columns = columns_of(query, whole.rows)
        all_heads.update(columns)

        text, streamed = csv_of(answers, query)
        assert text == "".join(map(csv_line, [columns, *cells_of(whole.rows, columns, query.zone_name)])), question
        assert (streamed.next, [*warnings(query, streamed, None)]) == (whole.next, [*warnings(query, whole, None)])

        with closing(JsonFile()) as file:
            answer = replace(answers.ask(query, file.write), as_of=whole.as_of)
            assert "".join(file.text(answer.to_dict())) == json.dumps(whole.to_dict(), indent=2) + "\n"
    assert {"partial", "partial_measures", "lower_bound"} <= all_heads


@pytest.mark.parametrize("verbatim", [False, True])
def test_a_column_is_written_as_its_cells_are(verbatim):
    chance = random.Random(2)
    letters = ["a", "a", "7", "7", "-", ".", "=", "'", " ", "\xa0", "\n", "\r", "\t", ",", ";", '"', "＝", "é", "\x1c"]
    for _ in range(5_000):
        texts = ["".join(chance.choices(letters, k=chance.randrange(4))) for _ in range(2)]
        column = chance.choice([texts, texts, [*texts, None], [1, True], [-5, 1e22, 0.1, 10**30]])
        expected = [csv_line([cell], verbatim=verbatim).removesuffix("\n") for cell in column]
        assert [*csv_cells(column, verbatim=verbatim)] == expected


def test_the_alternate_database_begins_the_file_again(tmp_path):
    pipeline = shop({"store": f"sqlite:///{tmp_path}/shop.db"})
    fill(pipeline, pipeline.view, [window("ada", 0, 1, 1), window("bob", 0, 1, 1)])
    answers, query = Answers(pipeline), parse(pipeline, None, key=["customer=bob"])
    with closing(CsvFile(query)) as file:
        answers.ask(parse(pipeline, None), file.write)
        answers.ask(query, file.write)
        assert "".join(file.text()) == csv_of(answers, query)[0]


@full_suite_only
@pytest.mark.parametrize("form", ["csv", "json"])
def test_memory_does_not_grow_with_the_rows(form, tmp_path, monkeypatch):
    monkeypatch.setattr(snapshots, "_ROWS_AT_ONCE", 100)
    pipeline = shop({"store": f"sqlite:///{tmp_path}/shop.db"})
    fill(pipeline, pipeline.view, [window(f"c{number}", 0, 1, number) for number in range(3_000)])
    answers = Answers(pipeline)

    def peak(rows):
        query = parse(pipeline, None, limit=rows)
        tracemalloc.start()
        with closing(CsvFile(query) if form == "csv" else JsonFile()) as file:
            answer = answers.ask(query, file.write)
            lines = sum(piece.count("\n") for piece in (file.text() if form == "csv" else file.text(answer.to_dict())))
        _, most = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert lines > rows
        return most

    peak(1)  # caches
    assert peak(3_000) < 1.5 * peak(300)


def test_csv_makes_no_object_of_a_row_without_marks(tmp_path, monkeypatch):
    pipeline = shop({"store": f"sqlite:///{tmp_path}/shop.db"})
    fill(pipeline, pipeline.view, [window("=ada", 0, 1, 10**40)])
    monkeypatch.delattr(Selection, "to_dict")
    text, _ = csv_of(Answers(pipeline), parse(pipeline, None))
    assert text.endswith(f",'=ada,1,1,0,{10**40},0.10,0.5\n")
