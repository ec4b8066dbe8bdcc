"""Names of tables and columns are unique and short, whatever fields are called."""

from __future__ import annotations

import json

from hypothesis import given
from hypothesis import strategies as st

from surecount.answers.view.records import Shape
from surecount.answers.view.tables import Entry, Namespace, names_of, new_entry

NAMES = st.text(min_size=1, max_size=90).filter(lambda text: text.isprintable()) | st.sampled_from(
    ["count", "Count", "late", "window_start", "partition", "x" * 70, "x" * 71, "X" * 70, "count_2"]
)


def is_unique(names: list[str]) -> bool:
    """Whether SQLite and PostgreSQL take the names for different ones."""
    return len({name.lower() for name in names}) == len(names) and all(len(name.encode()) <= 63 for name in names)


@given(st.lists(NAMES, min_size=1, max_size=8, unique=True), st.lists(NAMES, max_size=8, unique=True))
def test_columns_are_unique(keys: list[str], sums: list[str]) -> None:
    entry = new_entry(Shape("a", tuple((name, str) for name in keys)), sums[:4], []).with_sums(sums)
    own = ["window_start", "window_end", "count", "late", "partition", "kafka_offset", "late_by_ms"]
    assert is_unique([*entry.key, *entry.sums.values(), *own])
    assert Entry.of_json(entry.name, json.loads(entry.to_json())) == entry


@given(st.lists(st.from_regex(r"[a-b](_2|_corrections|_all_keys|_3){0,3}|c{62,63}", fullmatch=True), max_size=12))
def test_tables_are_unique(aggregates: list[str]) -> None:
    taken: list[str] = []
    for number, aggregate in enumerate(aggregates):
        taken.append(new_entry(Shape(aggregate, ((f"k{number}", int),)), [], taken).name)
    assert is_unique([name for table in taken for name in names_of(table)])


def test_schemas_that_postgres_reserves_get_another_name() -> None:
    schemas = [Namespace.of(name, in_postgres=True).schema for name in ("shop", "public", "pg_x", "a" * 63)]
    assert schemas == ["shop", "view_public", "view_pg_x", "a" * 63]
    spare = Namespace.of("a" * 63, in_postgres=True, is_spare=True).schema
    assert spare is not None and len(spare) <= 63 and spare.endswith("~new")
