"""Find the values of key fields by a part of their text, in any letter case, and with or without their punctuation.

Python compares the texts: neither SQLite nor PostgreSQL's collation "C" knows the cases of letters beyond ASCII.
"""

from __future__ import annotations

import re
import unicodedata
from bisect import insort
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from difflib import SequenceMatcher
from typing import Any

from sqlalchemy import Select, func, select

from surecount.answers.view.entries import shape_of
from surecount.answers.view.key_types import KeyValue
from surecount.answers.view.records import shown_key
from surecount.answers.view.snapshots import Answer, Snapshot
from surecount.answers.view.tables import END, START
from surecount.model.config.describe import condition_text
from surecount.model.spec import Aggregate

MATCHES = ("equal", "begins", "contains", "similar")
"""How a value fits a text, the best way first."""
MOST_FOUND = 10
LONGEST_TEXT = 200

_LEAST_SIMILARITY = 0.7
_MOST_COMPARED = 50_000
"""Only so many values are checked for similarity, which takes far longer than the search for a part."""
_ROWS_AT_ONCE = 5_000
_PUNCTUATION = re.compile(r"[\W_ʼ]+")

FieldValue = tuple[str, KeyValue]


@dataclass(frozen=True)
class _Found:
    """A value that fits. The lowest ``rank`` is the best."""

    rank: tuple[int, float, str, str]
    field: str
    value: KeyValue


def search_keys(snapshot: Snapshot, aggregates: Iterable[Aggregate], text: str) -> Answer:
    """Answer with the values that fit a text best, of all key fields, in closed and open windows."""
    return Answer(best_matches(_stored_values(snapshot, aggregates), text), snapshot.as_of)


def best_matches(values: Iterable[FieldValue], text: str) -> list[dict[str, Any]]:
    """The best few values, each once, with ``field``, ``value`` and ``match``.

    Similar values are only suggested if none contains the text.
    """
    wanted = _folded(text)
    wanted_letters = _PUNCTUATION.sub("", wanted)
    matcher = SequenceMatcher(b=wanted)
    containing: list[_Found] = []
    similar: list[_Found] = []
    for number, (field, value) in enumerate(values):
        written = _text_of(value)
        folded = _folded(written)
        match = _match(wanted, folded)
        if match is None and wanted_letters:  # a caller says "oneil" for "O'Neil"
            match = _match(wanted_letters, _PUNCTUATION.sub("", folded))
        if match is not None:
            # Of several spellings, the one that was asked for comes first.
            length = 0 if written == text else len(written)
            _keep_best(containing, _Found((MATCHES.index(match), length, written, field), field, value))
        elif not containing and number < _MOST_COMPARED and (similarity := _similarity(matcher, folded)):
            _keep_best(similar, _Found((MATCHES.index("similar"), -similarity, written, field), field, value))
    return [{"field": one.field, "value": one.value, "match": MATCHES[one.rank[0]]} for one in containing or similar]


def _match(wanted: str, text: str) -> str | None:
    if wanted not in text:
        return None
    return "equal" if text == wanted else "begins" if text.startswith(wanted) else "contains"


def _keep_best(best: list[_Found], found: _Found) -> None:
    is_worse_than_all = len(best) == MOST_FOUND and found.rank > best[-1].rank
    if not is_worse_than_all and found not in best:
        insort(best, found, key=lambda one: one.rank)
        del best[MOST_FOUND:]


def _similarity(matcher: SequenceMatcher[str], text: str) -> float:
    """From 0 to 1, and 0 for all that is too different. The two quick ratios are upper bounds."""
    matcher.set_seq1(text)
    if matcher.real_quick_ratio() < _LEAST_SIMILARITY or matcher.quick_ratio() < _LEAST_SIMILARITY:
        return 0
    ratio = matcher.ratio()
    return ratio if ratio >= _LEAST_SIMILARITY else 0


def _text_of(value: KeyValue) -> str:
    if value is None:
        return "null"
    return str(value).lower() if isinstance(value, bool) else str(value)


def _folded(text: str) -> str:
    """A text without letter case and accents."""
    if text.isascii():
        return text.lower()
    decomposed = unicodedata.normalize("NFKD", text).casefold()
    return "".join(character for character in decomposed if not unicodedata.combining(character))


def _stored_values(snapshot: Snapshot, aggregates: Iterable[Aggregate]) -> Iterator[FieldValue]:
    """Each value of each key field. One may come several times."""
    for field, statement in _statements(snapshot, aggregates):
        with snapshot.connection.execute(statement, execution_options={"yield_per": _ROWS_AT_ONCE}) as rows:
            for value in rows.scalars():
                yield field, shown_key(value)


def _statements(snapshot: Snapshot, aggregates: Iterable[Aggregate]) -> Iterator[tuple[str, Select[Any]]]:
    """The fields with the SQL of their values.

    Long windows have the fewest rows. So shorter ones of the same records are only read for the time that those lack.
    """
    tables = snapshot.tables
    searched: dict[tuple[str, frozenset[str]], tuple[str, str]] = {}
    for aggregate in sorted(aggregates, key=lambda one: one.window_ms, reverse=True):
        if (entry := snapshot.entries.get(shape_of(aggregate))) is None:
            continue
        windows, all_keys = tables.windows(entry), tables.all_keys(entry)
        # The first and the last window may be partial, or have only corrections.
        bounds = select(func.min(all_keys.c[END]), func.max(all_keys.c[START]))
        first_end, last_start = snapshot.connection.execute(bounds).one()
        for (field, _), column in zip(entry.shape.key, entry.key, strict=True):
            if entry.running:
                yield field, select(tables.running(entry).c[column]).distinct()
            values = select(windows.c[column]).distinct()
            records = field, frozenset(map(condition_text, aggregate.where))
            if records in searched:
                since, until = searched[records]
                yield field, values.where(windows.c[START] < since)
                yield field, values.where(windows.c[START] >= until)
                continue
            yield field, values
            if first_end is not None and first_end < last_start:
                searched[records] = first_end, last_start
