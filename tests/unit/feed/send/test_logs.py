"""W3C, IIS, CloudFront and Zeek logs are read without options."""

import pytest

from surecount.errors import SurecountError
from surecount.feed.send.forms import Expected
from surecount.feed.send.lines import opened
from surecount.feed.send.reading import Reading
from surecount.feed.send.sources import checked
from tests.support.examples import few_cases
from tests.unit.feed.send.test_hints import billed
from tests.unit.feed.send.test_whole_files import read

IIS = """#Software: Microsoft Internet Information Services 10.0
#Version: 1.0
#Date: 2022-03-05 00:00:13
#Fields: date time cs-uri-stem cs(User-Agent) sc-status sc-bytes cs-bytes\x20
2022-03-05 00:10:00 /a,b Mozilla/5.0+(X11;+"x) 200 500 11
2022-03-05 01:10:00 /b - 404 - 14
#Software: Microsoft Internet Information Services 10.0
#Fields: date time cs-bytes sc-bytes sc-status
2022-03-05 01:20:00 12 7000 200
""".replace("\n", "\r\n")
CLOUDFRONT = """#Version: 1.0
#Fields: date time x-edge-location sc-bytes cs(User-Agent) sc-status
2022-03-05\t00:10:00\tFRA2\t500\tcurl 8\t200
2022-03-05\t01:10:00\tFRA2\t7000\t-\t200
"""
QUOTED = """#Fields: date time cs(User-Agent) sc-bytes
2022-03-05 00:10:00 "a ""b"" 9" 500
2022-03-05  01:10:00  -  7000
"""
ZEEK = """#separator \\x09
#set_separator\t,
#empty_field\t(empty)
#unset_field\t-
#path\tconn
#fields\tts\tuid\tid.orig_h\tsc-bytes\ttunnel_parents
#types\ttime\tstring\taddr\tcount\tset[string]
1646439000.250000\tC1\t10.0.0.1\t500\t(empty)
1646442600.000000\tC2\t10.0.0.2\t-\ta,b
1646442601.000000\tC3\t10.0.0.1\t7000\t-
#close\t2022-03-05-02-00-00
"""


@few_cases(1)
@pytest.mark.parametrize("log", [IIS, CLOUDFRONT, QUOTED, ZEEK, ZEEK.replace("\t", "|").replace("x09", "x7c")])
@pytest.mark.parametrize("options", [(), ("--delimiter", " ", "--short-rows")])
def test_a_log_is_drafted_and_counted(tmp_path, log, options):
    outcome = billed(tmp_path, log, "access.log", "--sum", "sc-bytes", "--no-key", "--window", "1 h", *options)
    assert outcome.sums == {"2022-03-05T00:00:00Z": 500, "2022-03-05T01:00:00Z": 7000}
    assert outcome.options == [*options]
    assert "arning" not in outcome.said


def test_every_line_of_joined_logs_is_accounted_for():
    rows, tally = read(f"\ufeff{IIS}\n\ufeff{CLOUDFRONT}{QUOTED}\0\0\0", "a.log")
    assert tally == {"record": 7, "header": 9, "title": 0, "blank": 2}
    assert [row.get("cs(User-Agent)") for row in rows] == [
        *('Mozilla/5.0+(X11;+"x)', None, None),
        *("curl 8", None, 'a "b" 9', None),
    ]
    assert read(ZEEK, "conn.log")[0][0]["tunnel_parents"] is None


@pytest.mark.parametrize("row", ["2022-03-05\t02:00:00\tFRA2\t70", "2022-03-05\t02:00:00\tFRA2\t7\ta b"])
def test_a_row_that_is_cut_off_is_refused_also_with_short_rows(row):
    with pytest.raises(SurecountError, match=r"(?s)line 5 has . cells.*--skip-lines 5"):
        read(CLOUDFRONT + row, "a.log", short_rows=True)
    assert read(CLOUDFRONT + row, "a.log", skip_lines="5")[1]["record"] == 2


def test_a_table_that_only_looks_like_a_log_is_read_as_before():
    assert read("#Fields: day and amount\nday,n\n2022-03-05,1\n")[0] == [{"day": "2022-03-05", "n": "1"}]
    for delimiter in ",\t":
        rows, _ = read("#Fields: day,n\n2022-03-05,1\n".replace(",", delimiter))
        assert rows == [{"#Fields: day": "2022-03-05", "n": "1"}]
    named = read(QUOTED, "a.log", columns=("a", "b", "c", "d"), delimiter=" ", skip_lines="1,3")
    assert named[0][0]["d"] == "500"


@pytest.mark.parametrize(("directive", "february"), [("", 500), ("#Time Format: Local\n", 0)])
def test_the_times_of_a_w3c_log_are_in_utc_whatever_zone_the_windows_have(tmp_path, directive, february):
    log = f"{directive}#Fields: date time sc-bytes\n2022-03-01 00:10:00 500\n2022-03-31 23:10:00 7000\n"
    outcome = billed(tmp_path, log, "access.log", "--window", "1 month", "--zone", "America/New_York")
    assert (outcome.sums["2022-02-01T05:00:00Z"], outcome.sums["2022-03-01T05:00:00Z"]) == (february, 7500 - february)


@pytest.mark.parametrize("end", [b"\r", b"\r\n", b"\n"])
def test_a_log_for_a_decode_function_is_not_sent_as_one_record_in_silence(tmp_path, end):
    (file := tmp_path / "access.log").write_bytes(b"192.0.2.1 500" + end + b"192.0.2.2 7000" + end)

    def records(**options):
        with opened(file) as raw, checked(raw, Reading(**options), Expected(has_decode=True)) as source:
            return source.content.records

    if end == b"\r":
        with pytest.raises(SurecountError, match=r"(?s)all of it is one record.*--format lines"):
            records()
        assert records(format="lines") == 1
    else:
        assert records() == 2


@pytest.mark.parametrize(
    ("written", "cells"),
    [
        (b'"+or+1=1 /?q="', ['"+or+1=1', '/?q="']),
        (b"/..\xc0\xaf../boot.ini -", ["/..\\xc0\\xaf../boot.ini", None]),
        (b"/a\tb -", ["/a\tb", None]),
    ],
)
def test_the_request_of_a_scanner_is_a_row(written, cells):
    rows, _ = read(b"#Fields: date uri referer bytes\n2022-03-05 / - 5\n2022-03-05 %s 7\n" % written, "a.log")
    assert [*rows[1].values()] == ["2022-03-05", *cells, "7"]


def test_a_log_that_quotes_its_texts_has_no_cell_in_half_of_one():
    with pytest.raises(SurecountError, match="line 4 has 3 cells"):
        read(QUOTED + '2022-03-05 02:00:00 "curl 8"', "a.log")
