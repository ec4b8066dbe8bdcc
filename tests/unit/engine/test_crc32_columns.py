"""A key's checksum decides its bucket, so both ways to compute it must give zlib's."""

from __future__ import annotations

import random
from zlib import crc32

import pyarrow as pa
import pytest

from surecount.engine.fields.crc32_columns import MAX_WIDTH, ROWS_PER_BYTE
from surecount.engine.windowing.families import checksums
from tests.support.examples import few_cases

ROWS = MAX_WIDTH * ROWS_PER_BYTE + 3
COLUMNS = {
    "one byte": lambda chance: chance.choice("ab\0"),
    "the widest": lambda chance: chance.randbytes(MAX_WIDTH // 2).hex(),
    "too wide": lambda chance: chance.randbytes(MAX_WIDTH).hex(),
    "one width in bytes": lambda chance: chance.choice(["äö", "€a", "abcd", "😀"]),
    "varying": lambda chance: "x" * chance.randrange(5),
    "with nulls": lambda chance: chance.choice(["abc", None]),
    "empty": lambda _: "",
    "numbers": lambda chance: chance.randrange(100, 1_000),
}


@few_cases(11)
@pytest.mark.parametrize("first", COLUMNS)
@pytest.mark.parametrize("rows", [0, 5, ROWS - 3])
def test_checksums_are_those_of_zlib(first, rows):
    chance = random.Random(1)
    for others in ([], ["one width in bytes"], ["varying", "numbers"]):
        columns = [[COLUMNS[name](chance) for _ in range(ROWS)] for name in (first, *others)]
        texts = ["".join(str(value) for value in key if value is not None) for key in zip(*columns, strict=True)]
        found = checksums([pa.array(column).slice(3, rows) for column in columns], rows)
        assert found.tolist() == [crc32(text.encode()) for text in texts[3 : 3 + rows]]
