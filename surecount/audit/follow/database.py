"""The SQLite files of a continuous audit. Each has a head, which changes in one transaction with its rows."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from surecount.errors import SurecountError
from surecount.versions import version_of

VERSION = 2
_BUSY_S = 60.0


class Database:
    """A file with some ``tables``, which are created if they are missing. Without them, it is only read."""

    def __init__(self, file: Path, tables: str = "") -> None:
        self._file = file
        with self.errors():
            uri = f"{file.absolute().as_uri()}?mode={'rwc' if tables else 'rw'}"  # a reader may have to roll back
            self.connection = sqlite3.connect(uri, _BUSY_S, uri=True)
            if tables:
                self.connection.executescript(f"BEGIN; CREATE TABLE IF NOT EXISTS head (content); {tables}; COMMIT")

    def close(self) -> None:
        """Close it, without a commit."""
        self.connection.close()

    def head(self) -> dict[str, Any]:
        """The head; empty before the first commit. Raises NewerFormatError."""
        row = self.connection.execute("SELECT content FROM head").fetchone()
        content: dict[str, Any] = json.loads(row[0]) if row else {}
        version_of(content, VERSION, str(self._file))
        content.pop("version", None)
        return content

    def commit(self, head: dict[str, Any]) -> None:
        """Replace the head, and commit."""
        self.connection.execute("DELETE FROM head")
        self.connection.execute("INSERT INTO head VALUES (?)", (json.dumps({"version": VERSION, **head}),))
        self.connection.commit()

    @contextmanager
    def errors(self) -> Iterator[None]:
        """Raise the errors of a block as SurecountError."""
        try:
            yield
        except sqlite3.Error as error:
            hint = "make room on its disk; if it is damaged, delete it, and the audit reads again what Kafka still has"
            raise SurecountError(f"{self._file}: {error}", hint) from error
