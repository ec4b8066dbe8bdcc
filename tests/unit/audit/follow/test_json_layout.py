"""Records of one layout are read at once, and all others are left to the complete rules."""

from __future__ import annotations

import numpy as np
import pytest

from surecount.audit.follow.json_layout import Block, FieldFormat, Layout, Texts


def record(name: str = "ada", tax: str = "1.25") -> bytes:
    return f'{{"who":{{"name":"{name}"}},"list":[1,"x"],"tax":{tax}}}'.encode()


def read(*values: bytes) -> list[tuple[bytes, int] | None]:
    """Name and tax of each record that has the layout of ``record()``."""
    layout = Layout.of(record(), {("who", "name"): FieldFormat("text"), ("tax",): FieldFormat("decimal", 2)})
    assert layout is not None
    block = Block(values)
    valid, fields = layout.read(block, np.arange(len(values)))
    names = block.texts(Texts(*(column * valid for column in fields["who", "name"]))).to_pylist()
    return [
        (name, tax) if is_valid else None
        for is_valid, name, tax in zip(valid, names, fields["tax",].tolist(), strict=True)
    ]


def test_texts_and_numbers_of_any_length_are_read() -> None:
    found = read(record("", "0"), record("ç" * 40, "-0.5"), record("a,b:}", "1234567890123456.78"))
    assert found == [(b"", 0), ("ç".encode() * 40, -50), (b"a,b:}", 123456789012345678)]


@pytest.mark.parametrize(
    "odd",
    [
        *(record(tax=tax) for tax in ("01", "1.", ".5", "-", "-0", "1e2", "1.255", "9" * 17, "null")),
        *(record(name) for name in ('a\\"b', "a\nb", 'a"b')),
        record().replace(b"ada", b"\xff"),
        record().replace(b"tax", b"tip"),
        record() + b"}",
        record()[:-1],
        record()[:18],
        b"",
    ],
)
def test_an_odd_record_is_left_out_and_does_not_affect_its_neighbours(odd: bytes) -> None:
    assert read(record(), odd, record(), odd) == [(b"ada", 125), None] * 2


def test_a_record_with_an_escape_or_a_long_fixed_text_gives_no_layout() -> None:
    assert Layout.of(record("\\u0061"), {}) is None
    assert Layout.of(record() + b" " * 5_000, {}) is None
