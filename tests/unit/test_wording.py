"""Messages for people: no "1 rows", no "row(s)" and no "+ -1"."""

import ast
import re
from decimal import Decimal
from pathlib import Path

import pytest

import surecount
from surecount._util.wording import amount, plural, term
from tests.support.examples import full_suite_only

ROOT = Path(surecount.__file__).parent
# A number with separators or a length, then a noun in the plural, with up to two adjectives before it.
_LINKS = "of|the|and|in|to|with|is|are|has|for|by|from|as|but|that|bytes|characters|digits"
_NO_NOUNS = "has|was|its|this|less|plus|bytes|characters|digits"
_NOUN = re.compile(rf" (?:(?!(?:{_LINKS}) )[a-z]+ ){{0,2}}?(?!(?:{_NO_NOUNS})\b)[a-z]{{2,}}s\b(?![/_])")
_BY_HAND = re.compile(r"""\} [a-z]+\(s\)|\{['"]s['"] \*|\{'' if [^{}]+ else 's'\}""")


def counts_without_agreement(source):
    """The places of f-strings in which a count that may be 1 stands before a plural."""
    for text in (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.JoinedStr)):
        parts = [ast.Constant(""), *text.values]
        for before, value, after in zip(parts, parts[1:], parts[2:], strict=False):
            if not (isinstance(value, ast.FormattedValue) and isinstance(after, ast.Constant)):
                continue
            number, style = ast.unparse(value.value), ast.unparse(value.format_spec) if value.format_spec else ""
            is_a_count = style == "f','" or re.fullmatch(r"len\([^:]+\)", number)
            is_a_limit = re.fullmatch(r"(\w+\.)?_?[A-Z_]+", number)
            is_a_place = isinstance(before, ast.Constant) and before.value.endswith(("line ", "byte "))
            if is_a_count and not (is_a_limit or is_a_place) and (noun := _NOUN.match(after.value)):
                yield f"{text.lineno}: {{{number}}}{noun[0]}"


@full_suite_only
def test_each_count_before_a_noun_is_written_by_plural():
    sources = {file: file.read_text() for file in ROOT.rglob("*.py")}
    with_counts = {file: source for file, source in sources.items() if ":,}" in source or "{len(" in source}
    assert len(with_counts) > 50
    wrong = [f"{file}:{place}" for file, source in with_counts.items() for place in counts_without_agreement(source)]
    assert wrong == [], "write {plural(number, 'rows')}, of surecount._util.wording"


def test_no_message_makes_its_own_plural():
    sources = {file.relative_to(ROOT).as_posix(): file.read_text() for file in ROOT.rglob("*.py")}
    by_hand = {name for name, source in sources.items() if _BY_HAND.search(source)}
    # These write a setting's value, a list of ids and a unit, and no count.
    assert by_hand <= {"model/config/windows.py", "feed/draft/schemas.py", "feed/encoders/values.py"}


def test_the_search_finds_such_counts():
    source = """f"{n:,} rows, {len(ids)} void ids, {MOST:,} keys, line {n:,} names it, {n:,} rejected" """
    assert [*counts_without_agreement(source)] == ["1: {n} rows", "1: {len(ids)} void ids"]


@pytest.mark.parametrize(
    ("number", "words", "of", "written"),
    [
        (0, "rows", None, "0 rows"),
        (1, "rows differ", None, "1 row differs"),
        (1_200, "rows differ", None, "1,200 rows differ"),
        (1, "dropped copies are", None, "1 dropped copy is"),
        (1, "prefixes", None, "1 prefix"),
        (1, "events that were", None, "1 event that was"),
        (1, "rows differ", 3_000, "1 of 3,000 rows differs"),
        (0, "rows differ", 1, "0 of 1 row differ"),
    ],
)
def test_nouns_and_verbs_agree(number, words, of, written):
    assert plural(number, words, of=of) == written


def test_an_amount_has_separators_and_all_its_digits():
    assert amount(10**40 + 1) == "10" + ",000" * 12 + ",001"
    assert [amount("1234.500"), amount(Decimal("-1E+3")), amount(1234.5)] == ["1,234.500", "-1,000", "1,234.5"]
    assert [amount("90000", signed=True), amount("-0.10", signed=True)] == ["+90,000", "-0.10"]
    assert [term(1_000), term(0), term(-1)] == ["+ 1,000", "+ 0", "- 1"]
