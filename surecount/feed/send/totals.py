"""Notice rows that have the sums of other rows: a last one whatever its label, and others by theirs."""

from __future__ import annotations

import math
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import NamedTuple

_is_number = re.compile(r"[-+]?(\d+(\.\d*)?|\.\d+)([eE][-+]?\d+)?", re.ASCII).fullmatch
LABEL = re.compile(r"(?i)totaa?l(e|s|es)?\b|\bsum(ma|a)?\b|summe\b|gesamt|celkem|razem|итого|合计|总计|合計")
_BATCH_BYTES = 1 << 17
MANY_ROWS = 10
_MANY_DIGITS = 4
_ROUNDING = 1e-3
_MOST_SUBTOTALS = 500
_LONG_SUM = 3
"""So many characters hardly equal a sum by chance."""
_EPOCH_S = 10**9


class Numbers(NamedTuple):
    """Some numbers of a column, none of them 0, with their sum and their largest absolute value."""

    values: Collection[float] = ()
    total: float = 0.0
    largest: float = 0.0

    @classmethod
    def of(cls, cells: Sequence[str | None]) -> Numbers:
        """The numbers among cells."""
        try:
            numbers = [*map(float, filter(None, cells))]
        except ValueError:
            numbers = [*map(float, filter(_is_number, filter(None, cells)))]
        numbers = [*filter(math.isfinite, filter(None, numbers))]
        return cls(numbers, sum(numbers), max(map(abs, numbers), default=0.0))


@dataclass
class _ColumnSum:
    """The sum of a column's numbers other than 0. ``recent`` are those of the last batch."""

    total: float = 0.0
    count: int = 0
    largest: float = 0.0
    recent: Collection[float] = ()
    group_total: float = 0.0
    """Like ``group_count``, of the rows since the last one that may be a subtotal."""
    group_count: int = 0

    def add(self, numbers: Numbers) -> None:
        if count := len(numbers.values):
            self.total += numbers.total
            self.count += count
            self.group_total += numbers.total
            self.group_count += count
            self.largest = max(self.largest, numbers.largest)
            self.recent = numbers.values

    def rows_adding_up_to(self, number: float) -> int:
        """How many rows have this sum: those of the last group, or all. 0 if neither has it."""
        if math.isclose(number, self.group_total):
            return self.group_count
        return self.count if math.isclose(number, self.total) else 0

    def is_in(self, cell: str, *, has_label: bool) -> bool:
        """Whether a cell has this sum, and hardly by chance, as the last of 1, 2, 3 has."""
        number = float(cell)
        if self.count >= MANY_ROWS and abs(number) > 2 * self.largest:
            return math.isclose(number, self.total, rel_tol=_ROUNDING)
        is_rare = len(cell.replace(".", "").strip("+-0")) >= _MANY_DIGITS and number not in self.recent
        return (self.count > 1 if has_label else self.count > 2 and is_rare) and math.isclose(number, self.total)


class TotalsCheck:
    """Adds up the columns of one table, in batches."""

    def __init__(self) -> None:
        self._sums = defaultdict[int, _ColumnSum](_ColumnSum)
        self._rows: list[dict[str, str | None]] = []
        self._lines: list[int] = []
        self._size = 0
        self._first: tuple[int, list[str | None]] | None = None
        """The line and the cells of the first row, if it has a label."""
        self._labelled: list[int] = []
        """The lines of rows with a word such as Total. A customer may have that name."""
        self._subtotals = 0
        self._last_subtotal = 0
        self._has_sum_of_several = False
        self.begins_group = False
        """Whether the next row is the first after one that may be a subtotal."""

    @property
    def looks_for_labels(self) -> bool:
        """Whether a word such as Total may still mark a subtotal. After many rows without a sum, it is a name."""
        return len(self._labelled) < min(2 * self._subtotals + MANY_ROWS, _MOST_SUBTOTALS)

    def has_numbers(self, column: int) -> bool:
        """Whether a column's sum has any number so far."""
        return self._sums[column].count > 0

    def add_columns(self, numbers: list[Numbers]) -> None:
        """Take the numbers of each column, of rows without a label. Not while ``begins_group``."""
        self._add_all_but_the_last()
        for row in self._rows:
            for column, cell in enumerate(row.values()):
                self._sums[column].add(Numbers.of([cell]))
        del self._rows[:], self._lines[:]
        for column, of_column in enumerate(numbers):
            self._sums[column].add(of_column)

    def add(self, line: int, row: dict[str, str | None], text: str, *, is_kept: bool) -> None:
        """Take the next row, with the number and the text of its line. ``is_kept`` if the user says it is a record."""
        if self._subtotals and self._lines[-1:] == [self._last_subtotal] and _has_numbers(row.values()):
            del self._rows[-1], self._lines[-1]  # later totals do not include it
        self._rows.append(row)
        self._lines.append(line)
        self._size += len(text)
        if self.begins_group:
            self._add_all_but_the_last()
            for column_sum in self._sums.values():
                column_sum.group_total, column_sum.group_count = 0.0, 0
            self.begins_group = False
        if self.looks_for_labels and not is_kept and LABEL.search(text) and _has_numbers(row.values()):
            self._check_subtotal(line, row)
        elif self._size > _BATCH_BYTES:
            self._add_all_but_the_last()

    def skip(self) -> None:
        """Take a line that the user leaves out. It may be a subtotal, so the next one covers the rows after it."""
        self.begins_group = True

    def labelled_totals(self) -> list[int]:
        """The lines of rows with a label, if most of them have the sum of rows above, or the first that of all."""
        if self._has_sum_of_several and 2 * self._subtotals > len(self._labelled):
            return self._labelled
        return [self._first[0]] if self._first and self._has_sum_of_the_rest(self._first[1]) else []

    def has_label_as_name(self, line: int) -> bool:
        """Whether a row before this line has such a word and no sum, as a customer of that name has."""
        labelled = len(self._labelled) - (line in self._labelled)
        return labelled > self._subtotals - (line == self._last_subtotal)

    def _has_sum_of_the_rest(self, first: list[str | None]) -> bool:
        self._add_all_but_the_last()
        last = [*self._rows[-1].values()] if self._rows else []
        for column, (cell, last_cell) in enumerate(zip(first, last, strict=False)):
            if cell and _is_number(cell) and self._sums[column].count > 1:
                total = self._sums[column].total + (float(last_cell) if last_cell and _is_number(last_cell) else 0)
                if total and math.isclose(2 * float(cell), total):
                    return True
        return False

    def _check_subtotal(self, line: int, row: dict[str, str | None]) -> None:
        self._add_all_but_the_last()
        if not any(column_sum.count for column_sum in self._sums.values()):
            self._first = line, [*row.values()]
        rows_in_sum = self._rows_in_sum(row)
        self.begins_group = True
        self._labelled.append(line)
        if rows_in_sum:
            self._subtotals, self._last_subtotal = self._subtotals + 1, line
            self._has_sum_of_several |= rows_in_sum > 1

    def _rows_in_sum(self, row: dict[str, str | None]) -> int:
        """How many rows add up to a row. A small sum beside numbers that are no sums is chance, and gives 0."""
        rows_by_cell, other_numbers = {}, 0
        for column, cell in enumerate(row.values()):
            if not cell or not _is_number(cell) or not float(cell):
                continue
            if rows := self._sums[column].rows_adding_up_to(float(cell)):
                rows_by_cell[cell] = rows
            elif float(cell) < _EPOCH_S:
                other_numbers += 1
        has_long_sum = any(len(cell) >= _LONG_SUM for cell in rows_by_cell)
        return max(rows_by_cell.values(), default=0) if has_long_sum or not other_numbers else 0

    def totals(self) -> tuple[int, str] | None:
        """The line and a column of the last row with numbers, if it has totals."""
        self._add_all_but_the_last()
        for line, row in zip(self._lines, self._rows, strict=True):
            has_label = any(map(LABEL.search, filter(None, row.values()))) and not self.has_label_as_name(line)
            for column, (name, cell) in enumerate(row.items()):
                if cell and _is_number(cell) and self._sums[column].is_in(cell, has_label=has_label):
                    return line, name
        return None

    def _add_all_but_the_last(self) -> None:
        while self._rows and not _has_numbers(self._rows[-1].values()):
            del self._rows[-1], self._lines[-1]
        for column, cells in enumerate(zip(*map(dict.values, self._rows[:-1]), strict=True)):
            if self.has_numbers(column) or begins_with_numbers(cells):
                self._sums[column].add(Numbers.of(cells))
        del self._rows[:-1], self._lines[:-1]
        self._size = 0


def begins_with_numbers(cells: Iterable[str | None]) -> bool:
    """Whether a few cells show that a column has numbers. Texts would be slow to try one by one."""
    return _has_numbers(islice(filter(None, cells), MANY_ROWS))


def _has_numbers(cells: Iterable[str | None]) -> bool:
    return any(map(_is_number, filter(None, cells)))
