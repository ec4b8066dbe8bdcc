"""An export counts rightly with the options that its draft chooses, or is refused with an option that helps."""

import re
from collections import Counter
from decimal import Decimal

import pytest

from surecount import testing
from surecount.errors import SurecountError
from surecount.feed.draft import sample, text
from surecount.feed.draft.guess import Wishes, guess
from surecount.feed.send.reading import Reading


@pytest.fixture
def totals(tmp_path):
    """The sum of ``amount`` by the start of windows."""

    def count(content, reading=None, **wishes):
        (file := tmp_path / "export.csv").write_text(content)
        read = sample.of_file(file, reading or Reading())
        (draft := tmp_path / "t.toml").write_text(
            text.pipeline_file("t", "b:1", read, guess(read, Wishes(**wishes), "in"))
        )
        outcome, sums = testing.run(draft, map(testing.Record, read.records)), Counter()
        assert outcome.rejects == []
        for row in (*outcome.results, *outcome.corrections):
            sums[row["start"]] += Decimal(str(row["sum"]["amount"]))
        return sums

    return count


def table(**columns):
    rows = zip(*columns.values(), strict=True)
    return "\n".join([";".join(["time", *columns]), *(";".join(["2024-03-01T08:00:00Z", *row]) for row in rows)])


@pytest.mark.parametrize(
    ("columns", "total"),
    [
        ({"amount": ["10.25", "2,500.50", "1,000"]}, "3510.75"),
        ({"amount": ["$1,200.00", "($200.50)", " $ -   ", "-$1", "$(2)"]}, "996.50"),
        ({"amount": ["1.200,50 €", "3,00-", "1.000"]}, "2197.50"),
        ({"amount": ["1'200.50", "12,34,567", "−1"]}, "1235766.50"),
        ({"amount": ["1,500", "2"], "price": ["0.25", "1"]}, "1502"),
        ({"amount": ["1.500", "2"], "price": ["0,25", "1"]}, "1502"),
        ({"amount": ["1.250", "2.375", "0.500"], "phases": ["1", "2,3", "3"]}, "4.125"),
        ({"amount": ["1.250", "0.500"], "price": ["2,30", "1"]}, "1.75"),
        ({"amount": ["1", "1", "4"], "EventId": ["a", "a", "b"]}, "5"),
    ],
)
def test_a_guess_is_checked_against_the_data(totals, columns, total):
    assert totals(table(**columns)).total() == Decimal(total)


@pytest.mark.parametrize(
    "columns", [{"amount": ["1,500", "2", "0"]}, {"amount": ["1.500", "2", "0"], "phases": ["1", "2,3", "3"]}]
)
def test_an_unclear_decimal_point_is_a_question(totals, columns):
    with pytest.raises(SurecountError, match=r"--number amount for .* --comma-number amount for"):
        totals(table(**columns))
    answers = Reading(numbers=("amount",)), Reading(comma_numbers=("amount",))
    assert {totals(table(**columns), answer).total() for answer in answers} == {1502, Decimal("3.5")}


def test_three_digits_after_a_point_are_decimals_unless_the_table_has_semicolons(totals):
    content = table(amount=["1.250", "2.375"])
    assert totals(content.replace(";", ",")).total() == Decimal("3.625")
    with pytest.raises(SurecountError, match="--comma-number amount for 1250"):
        totals(content)


def test_two_currencies_are_not_added_up(totals):
    with pytest.raises(SurecountError, match=r"line 3 has € in amount, and earlier lines have \$"):
        totals(table(amount=["$1", "€2"]))


def test_a_date_gets_its_time_of_day(totals):
    found = totals("Date,Time,amount\n2024-03-02,08:15:00,1\n2024-03-02,17:40:00,2\n", windows=("1 h",))
    assert found == {"2024-03-02T08:00:00Z": 1, "2024-03-02T17:00:00Z": 2}


@pytest.mark.parametrize(
    "cell", [" 2024-03-13 08:00:00\t", " 2024-03-13 23:00 to 2024-03-14 00:00", "03/13/2024 as of 03/12/2024"]
)
def test_padded_dates_and_periods_do_not_count_as_today(totals, cell):
    assert totals(f"date,amount\n{cell},1\n", windows=("1 d",)) == {"2024-03-13T00:00:00Z": 1}


@pytest.mark.parametrize(
    ("content", "options"),
    [
        ("period,day\n2024-03-01/2024-04-01,2024-03-13\n", ""),
        ("day,at\n2024-03-13,08:00\n2024-03-13,09:00\nThank you,\n", " --join day,at"),
    ],
)
def test_the_options_for_times(tmp_path, content, options):
    (file := tmp_path / "export.csv").write_text(content)
    assert str(sample.of_file(file, Reading()).reading) == options


def test_a_long_id_is_no_sum(tmp_path):
    (file := tmp_path / "export.csv").write_text(table(Betrag="123", Beleg=["4" * 28, "17", "/"]))
    assert guess(sample.of_file(file, Reading()), Wishes(), "in").aggregate.settings["sum"] == ["Betrag"]


def test_the_zone_reaches_the_window(totals):
    found = totals("date,amount\n2024-02-29,1\n2024-03-01,10\n", windows=("1 month",), zone="Europe/Berlin")
    assert found == {"2024-01-31T23:00:00Z": 1, "2024-02-29T23:00:00Z": 10}


def test_a_year_that_may_come_first_is_a_question(totals):
    with pytest.raises(SurecountError, match=r"'%d-%m-%y' or --time-format '%y-%m-%d'"):
        totals("date,amount\n17-06-09,1\n")
    assert totals("date,amount\n17/06/09,1\n", time_format="%d/%m/%y") == {"2009-06-17T00:00:00Z": 1}
    assert totals("date,amount\n17/06/09,1\n", time_format="%y/%m/%d") == {"2017-06-09T00:00:00Z": 1}


@pytest.mark.parametrize("dates", [("13/03/24", "14/03/24"), ("13.03.24", "14.03.24"), ("03/13/24", "03/14/24")])
def test_close_days_show_that_the_year_is_last(totals, dates):
    found = totals("date,amount\n{},1\n{},2\n".format(*dates), windows=("1 d",))
    assert found == {"2024-03-13T00:00:00Z": 1, "2024-03-14T00:00:00Z": 2}


@pytest.mark.parametrize("dates", [("17/06/09", "17/06/10"), ("17/01/01", "18/01/01"), ("17.06.09", "17.06.10")])
def test_days_and_years_with_the_year_first_are_a_question(totals, dates):
    with pytest.raises(SurecountError, match=r"--time-format '%y.%m.%d'"):
        totals("date,amount\n{},1\n{},2\n".format(*dates))


def test_a_spreadsheets_numbers_for_dates_do_not_count_as_today(totals):
    content = "date,amount\n45364.34375,1\n45365,2\n"
    with pytest.raises(SurecountError, match=r"(?s)spreadsheet's number.*--time kafka"):
        totals(content)
    assert totals(content, time="kafka").total() == 3


def test_one_date_with_dots_has_its_day_first(totals):
    assert totals("date,amount\n22.02.18,1\n") == {"2018-02-22T00:00:00Z": 1}


@pytest.mark.parametrize(
    ("columns", "said"),
    [
        (
            {"id": "abca", "amount": "1231", "user": "xxyx", "try_no": "1112"},
            r"1 of 4 records repeats .* --event-id id\.",
        ),
        ({"user_id": "aaaa", "amount": "1231"}, "1 of 4 records equals an earlier one.* --event-id for each .*"),
        ({"user_id": "abca", "amount": "1234"}, ""),
    ],
)
def test_copies_count_and_the_draft_says_so(tmp_path, columns, said):
    (file := tmp_path / "export.csv").write_text(table(**columns))
    source = guess(sample.of_file(file, Reading()), Wishes(accepted=("repeated_ids",)), "in").source
    assert "event_id" not in source.settings
    assert re.fullmatch(said, "".join(source.remarks.get("topics", ())))
