"""No input holds a command: beyond a limit, it is refused early and for its true fault."""

import gzip

import pytest

from surecount.errors import SurecountError
from surecount.feed.send import unpack
from tests.support.examples import few_cases, full_suite_only
from tests.unit.feed.send.test_whole_files import read


@few_cases(1)
@pytest.mark.parametrize(
    ("start", "empty"),
    [("", "\n"), ('{"n":1}\n', " \r\n"), ("[\n", "\n"), ("k,n\na,1\n", ",\r"), ("#Fields: k n\na 1\n", "\n")],
)
def test_a_billion_empty_lines_are_refused_early(monkeypatch, start, empty):
    monkeypatch.setattr(unpack, "_MOST_EMPTY_LINES", 100_000)
    content = gzip.compress(start.encode()) + gzip.compress(empty.encode() * 10**6) * 1_000
    with pytest.raises(SurecountError, match="it has over 100,000 empty lines"):
        read(content, "a.csv.gz" if "," in start else "a.gz")


def test_empty_lines_between_many_records_are_no_flood(monkeypatch):
    monkeypatch.setattr(unpack, "_MOST_EMPTY_LINES", 100)
    assert len(read(gzip.compress(b'{"n":1}\n\n\n' * 1_000), "a.gz")[0]) == 1_000


@few_cases(1)
@pytest.mark.parametrize(("title", "name"), [("", "a.csv"), ("Usage\n\n", "a.csv"), ("", "export")])
def test_a_header_over_a_mebibyte_is_refused_as_such(title, name):
    names = [f"c{number}" for number in range(300_000)]
    with pytest.raises(SurecountError, match="its header does not end within its first 1 MiB"):
        read(f"{title}{','.join(names)}\n{','.join('1' * len(names))}\n", name)


@full_suite_only
def test_a_first_row_over_a_mebibyte_is_read():
    long = "x" * (2 << 20)
    assert read(f"k,n\n{long},1\n")[0] == read(f"{long},1\n", columns=("k", "n"))[0] == [{"k": long, "n": "1"}]
