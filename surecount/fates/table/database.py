"""A temporary DuckDB database, with a limit on its memory."""

from __future__ import annotations

import marshal
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from itertools import chain, pairwise, repeat
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from surecount._util import temporary
from surecount.engine.fields.binary import value_bytes
from surecount.errors import SurecountError

MEMORY_MB = 400
"""What does not fit goes to the temporary folder."""
_MOST_MEMORY_MB = 1_600
"""A statement that cannot go to disk is tried again with twice the memory, up to this."""
_WAITING_ROWS = 20_000
"""A statement costs as much as thousands of rows, and Kafka gives a few hundred at a time."""
_FETCHED_ROWS = 4_096
_WITHOUT_REFERENCES = 2
"""Later versions of marshal write equal values differently if they are the same object."""

Row = tuple[Any, ...]


def packed(values: Iterable[tuple[Any, ...]]) -> list[bytes]:
    """Tuples of exact values as bytes, which are equal if the values and their types are."""
    return [*map(marshal.dumps, values, repeat(_WITHOUT_REFERENCES))]


unpacked = marshal.loads


def unpacked_column(column: pa.BinaryArray) -> list[tuple[Any, ...]]:
    """The tuples of a column without nulls. Its bytes lie one after another, as they do in a list of marshal."""
    tuples: list[tuple[Any, ...]] = marshal.loads(b"[%b%b" % (len(column).to_bytes(4, "little"), value_bytes(column)))
    return tuples


class Database:
    """Its methods raise SurecountError, as on a full disk. A query sees all rows that were added before it."""

    def __init__(self, schema: str) -> None:
        import duckdb  # only here: it would slow down the start of every command

        self._folder = temporary.Folder("fates")
        self.folder = self._folder.path
        self._failures = duckdb.IOException, duckdb.OutOfMemoryException, OSError
        self._out_of_memory, self._memory_mb = duckdb.OutOfMemoryException, MEMORY_MB
        settings: dict[str, Any] = {
            "memory_limit": f"{MEMORY_MB}MB",
            "temp_directory": str(self.folder / "spilled"),
            "threads": 1,  # each needs its own memory, and a job may run on the same cores
            "preserve_insertion_order": False,
            # No extension is downloaded, and no variable of Python is taken for a table.
            "autoinstall_known_extensions": False,
            "autoload_known_extensions": False,
            "python_enable_replacements": False,
        }
        self._connection = duckdb.connect(config=settings)
        self._columns: defaultdict[str, list[pa.Table]] = defaultdict(list)
        self._rows: defaultdict[str, list[Row]] = defaultdict(list)
        self._waiting = 0
        self.run(schema)

    def close(self) -> None:
        """Free the memory and the disk."""
        self._connection.close()
        self._folder.close()

    def insert(self, table: str, size: int, **columns: Any) -> None:
        """Add ``size`` rows by named columns. A single value stands for all rows, and a missing column is null."""
        if not size:
            return
        arrays = {}
        for name, column in columns.items():
            is_column = isinstance(column, list | np.ndarray | pa.Array)
            arrays[name] = pa.array(column) if is_column else pa.repeat(column, size)
        self._columns[table].append(pa.table(arrays))
        self._note(size)

    def append(self, table: str, rows: Iterable[Row]) -> None:
        """Add rows with all columns."""
        for row in rows:
            self._rows[table].append(row)
            self._note(1)

    def replace(self, table: str, rows: Iterable[Row]) -> None:
        """Give a table other rows."""
        self.empty(table)
        self.append(table, rows)

    def empty(self, *tables: str) -> None:
        """Remove all rows. After DELETE, they would keep their memory."""
        self.run("".join(f"CREATE OR REPLACE TABLE {table} AS FROM {table} LIMIT 0;" for table in tables))

    def run(self, statements: str) -> None:
        """Run statements without a result."""
        self._flush()
        with self.guarded():
            for statement in self._connection.extract_statements(statements):
                self._execute(self._connection.execute, statement)

    def rows(self, query: str) -> Iterator[Row]:
        """The rows of a query, which are made as they are read. Other statements may run meanwhile."""
        return chain.from_iterable(self.pages(query))

    def pages(self, query: str, size: int = _FETCHED_ROWS) -> Iterator[Sequence[Row]]:
        """The same in lists of up to ``size`` rows."""
        self._flush()
        with self.guarded(), closing(self._connection.cursor()) as cursor:
            self._execute(cursor.execute, query)
            while page := cursor.fetchmany(size):
                yield page

    def runs(self, query: str, leading: int) -> Iterator[tuple[Row, pa.RecordBatch]]:
        """The rows of a sorted query by columns, for many rows that are added up.

        Each part has equal values in its ``leading`` columns, and follows them. A long run comes in several parts.
        """
        self._flush()
        with self.guarded(), closing(self._connection.cursor()) as cursor:
            for batch in self._execute(lambda query: cursor.sql(query).to_arrow_reader(_WAITING_ROWS), query):
                begins = np.zeros(len(batch), bool)
                begins[:1] = True
                for column in batch.columns[:leading]:
                    begins[1:] |= pc.not_equal(column[1:], column[:-1]).to_numpy(zero_copy_only=False)
                firsts = np.flatnonzero(begins)
                heads = zip(*(column.take(firsts).to_pylist() for column in batch.columns[:leading]), strict=True)
                for head, (first, end) in zip(heads, pairwise([*firsts.tolist(), len(batch)]), strict=True):
                    yield head, batch[first:end]

    def row(self, query: str) -> Row:
        """The only row of a query."""
        [only] = self.rows(query)
        return only

    def has(self, query: str) -> bool:
        """Whether a query has a row."""
        return bool([*self.rows(f"FROM ({query}) LIMIT 1")])

    @contextmanager
    def guarded(self) -> Iterator[None]:
        """Raise the failures of the disk as SurecountError."""
        try:
            yield
        except self._failures as error:
            raise SurecountError(
                f"the records cannot be stored in a temporary file: {str(error).splitlines()[0]}",
                "set TMPDIR to a folder with more room, and run the same command again",
            ) from error
        except RuntimeError as error:
            if "Query interrupted" in str(error):  # DuckDB has dropped what the handler of the signal has raised
                raise KeyboardInterrupt from None
            raise

    def _execute[Result](self, execute: Callable[[Any], Result], statement: object) -> Result:
        while True:
            try:
                return execute(statement)
            except self._out_of_memory as error:
                if self._memory_mb >= _MOST_MEMORY_MB or "failed to offload" in str(error):  # the disk is full
                    raise
            self._memory_mb *= 2
            self._connection.execute(f"SET memory_limit = '{self._memory_mb}MB'")

    def _note(self, rows: int) -> None:
        self._waiting += rows
        if self._waiting >= _WAITING_ROWS:
            self._flush()

    def _flush(self) -> None:
        while self._columns:
            table, parts = self._columns.popitem()
            self._store(f"INSERT INTO {table} BY NAME", pa.concat_tables(parts, promote_options="permissive"))
        while self._rows:
            table, rows = self._rows.popitem()
            columns = {str(number): pa.array(column) for number, column in enumerate(zip(*rows, strict=True))}
            self._store(f"INSERT INTO {table}", pa.table(columns))
        self._waiting = 0

    def _store(self, statement: str, rows: pa.Table) -> None:
        with self.guarded():
            self._connection.register("arrived", rows.combine_chunks())
            self._connection.execute(f"{statement} FROM arrived")
            self._connection.unregister("arrived")
