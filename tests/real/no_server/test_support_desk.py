"""A support desk asks the page in Chromium what one customer has used. The simulation has counted the events."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from surecount.cluster.kafka.refusals import NoBrokerError
from tests.support import browsed
from tests.support.browsed import cells, downloaded, saved, section, split_words, tab
from tests.support.chromium import PHONE, cut_off, running_chromium
from tests.support.desk_meter import BUSY_EVENTS, CUSTOMERS, LATE, LOAD_TEST, Desk, running_desk
from tests.support.filled_view import TOKEN
from tests.support.installed import needs_chromium

pytestmark = needs_chromium
expect.set_options(timeout=60_000)

ACME, DAY = "Acme Corp", "2025-12-15"
OF_ACME = "?key.customer=Acme+Corp"
OF_THE_DAY = f"{OF_ACME}&first={DAY}&last={DAY}"
NOVEMBER = "Since 2025-11 was closed"


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with running_chromium() as browser:
        yield browser


@pytest.fixture(scope="module")
def desk(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Desk]:  # noqa: ARG001  # it starts first
    with running_desk(tmp_path_factory.mktemp("desk")) as desk:
        yield desk


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    with tab(browser) as page:
        yield page


def visit(page: Page, desk: Desk, address: str = "") -> None:
    page.goto(f"{desk.url}/{address}#token={TOKEN}")
    loaded(page)


def loaded(page: Page) -> None:
    expect(page.get_by_role("main")).to_contain_text("Closed periods", use_inner_text=True)
    expect(page.get_by_role("main")).not_to_contain_text("…", use_inner_text=True)


def picture(page: Page, name: str) -> None:
    loaded(page)
    browsed.picture(page, name)


def test_a_customers_day_is_found_by_name_month_and_day_and_has_an_address(page: Page, desk: Desk) -> None:
    visit(page, desk)
    picture(page, "overview")
    page.get_by_role("searchbox", name="Find a customer or model").fill("CORP")
    page.get_by_role("list", name="Found names").get_by_role("link", name=ACME).click()
    expect(page.get_by_role("heading", name=f"Customer {ACME}")).to_be_focused()
    assert cells(page, "Months") == [
        ["January 2026 (so far)", *desk.used("2026-01", ACME), "list"],
        ["December 2025", *desk.used("2025-12", ACME), "list"],
        ["November 2025", *desk.used("2025-11", ACME), "list"],
        ["October 2025", *desk.used("2025-10", ACME), "list"],
    ]
    picture(page, "customer")
    section(page, "Months").get_by_role("link", name="December 2025").click()
    assert len(cells(page, "Days")) == 31
    hourly, _, monthly = cells(page, "Total")
    assert monthly == ["monthly", "December 2025", *desk.used("2025-12", ACME), "list"]
    assert hourly[1] == "2025-12-05 18:00 to 2026-01-01 00:00"  # it is kept for 30 days
    section(page, "Days").get_by_role("link", name=DAY).click()
    expect(page).to_have_url(f"{desk.url}/{OF_THE_DAY}")

    def shows_the_day() -> None:
        expect(section(page, "Days")).to_contain_text(f"Covers {DAY} (America/New_York)")
        assert cells(page, "Total") == [[name, DAY, *desk.used(DAY, ACME), "list"] for name in ("hourly", "daily")]
        assert sorted(cells(page, "By model")) == [[one, *desk.used(DAY, ACME, one)] for one in ("large", "small")]
        assert cells(page, "Hours")[-1] == [f"{DAY} 00:00", *desk.used(f"{DAY}T00", ACME), "list"]
        expect(page.get_by_label("Last day")).to_have_value(DAY)

    shows_the_day()
    picture(page, "day")
    page.reload()
    shows_the_day()
    section(page, "By model").get_by_role("link", name="large").click()
    expect(page.get_by_role("heading", name=f"Customer {ACME}, model large")).to_be_visible()
    assert cells(page, "Total") == [["daily", DAY, *desk.used(DAY, ACME, "large"), "list"]]
    page.go_back()
    shows_the_day()
    for _ in range(3):
        page.go_back()
    expect(section(page, "Top customers")).to_be_visible()
    expect(page.get_by_role("searchbox")).to_have_value("CORP")


def test_a_link_survives_the_login(page: Page, desk: Desk) -> None:
    page.goto(f"{desk.url}/{OF_THE_DAY}")
    page.get_by_label("Token").fill(TOKEN)
    page.get_by_role("button", name="Log in").click()
    assert cells(page, "Days") == [[DAY, *desk.used(DAY, ACME), "list"]]


def test_the_search_suggests_and_a_miss_is_no_usage_of_nothing(page: Page, desk: Desk) -> None:
    visit(page, desk)
    box, found = page.get_by_role("searchbox"), page.get_by_role("list", name="Found names").get_by_role("link")
    box.fill("ACME")
    expect(found).to_have_text([ACME, "acme-labs"])
    box.fill("glbex")
    expect(page.get_by_role("search")).to_contain_text("knows no customer or model with “glbex” in its name. Did you")
    expect(found).to_have_text(["globex"])
    box.fill("MÜLL")
    box.press("Enter")
    expect(page.get_by_role("heading", name="Customer Müller GmbH")).to_be_visible()

    visit(page, desk, "?key.customer=acme+corp")
    expect(page.get_by_role("main")).to_contain_text("knows no customer acme corp, so it cannot say what was used")
    expect(section(page, "Total")).to_be_hidden()
    assert [row[3] for row in cells(page, "Closed periods")] == ["no row", "no row"]
    picture(page, "miss")
    page.get_by_role("list", name="Similar names").get_by_role("link", name=ACME).click()
    expect(section(page, "Total")).to_be_visible()

    visit(page, desk, f"{OF_ACME}&first=2025-09-02&last=2025-09-02")
    expect(section(page, "Days")).to_contain_text("No records were counted in this time.")
    expect(section(page, "Total")).to_contain_text("hourly: The view has deleted the windows until 2025-12-05")
    assert [row[2] for row in cells(page, "Total")] == ["", "0"]


def test_a_download_has_at_least_what_its_box_shows(page: Page, desk: Desk) -> None:
    def numbers(row: dict[str, str]) -> list[str]:
        return [f"{int(row[name]):,}" for name in ("count", "tokens")]

    def of_box(name: str) -> list[dict[str, str]]:
        return downloaded(section(page, name).get_by_role("button", name="Download"))

    visit(page, desk)
    assert [[row["customer"], *numbers(row)] for row in of_box("January 2026 so far")] == cells(
        page, "January 2026 so far"
    )
    assert [[row["customer"], *numbers(row)] for row in of_box("Top customers")] == cells(page, "Top customers")
    visit(page, desk, OF_ACME)
    for name in ("Months", "Days", "By model"):
        assert [numbers(row) for row in of_box(name)][:31] == [row[1:3] for row in cells(page, name)]
    assert [row["local_date"] for row in of_box("Days")][-1] == "2025-10-01"
    whole = downloaded(page.get_by_role("form", name="What to show").get_by_role("button"))
    assert {row["customer"] for row in whole} == {ACME}
    assert (whole[-1]["open"], numbers(whole[-1])) == ("true", desk.used("2026-01", ACME))

    november = section(page, "Closed periods").get_by_role("row").filter(has_text="November")
    [stated] = downloaded(november.get_by_role("button", name="statement"))
    [adjusted] = downloaded(november.get_by_role("button", name="adjustments"))
    assert [*stated.keys() - adjusted.keys()] == ["late"]
    for row in (stated, adjusted):
        assert (row["customer"], row["local_start"]) == (ACME, "2025-11-01T00:00:00-04:00")
    assert f"{int(stated['tokens']) + int(adjusted['tokens']):,}" == desk.used("2025-11", ACME)[1]
    assert re.fullmatch(r"2026-01-05T.*-05:00", adjusted["local_at"])


def test_the_forms_download_is_whole_and_says_its_time_and_what_it_lacks(page: Page, desk: Desk) -> None:
    form = page.get_by_role("form", name="What to show")
    visit(page, desk, "?aggregate=daily")
    rows = downloaded(form.get_by_role("button"))
    assert next(iter(rows[0].items())) == ("local_date", "2025-10-01")
    october = [row for row in rows if row["local_date"].startswith("2025-10") and row["customer"] == "Müller GmbH"]
    assert f"{sum(int(row['tokens']) for row in october):,}" == desk.used("2025-10", "Müller GmbH")[1]
    expect(form).to_contain_text("are still open, and left out.")
    name, _ = saved(section(page, "Top by customer and model").get_by_role("button"))
    assert re.fullmatch(r"daily-totals-from_2025-11-\d\d\.csv", name)

    visit(page, desk, "?aggregate=hourly&first=2025-12-01&last=2025-12-31&each=day")
    assert saved(form.get_by_role("button"))[0] == "hourly-December_2025-incomplete.csv"
    expect(form).to_contain_text("are deleted because of `keep`")


def test_a_ranking_is_by_the_chosen_aggregates_key_and_names_no_time_before_the_meter(page: Page, desk: Desk) -> None:
    visit(page, desk)
    expect(section(page, "Top customers")).to_contain_text("Covers all time in the view")
    visit(page, desk, "?first=2025-12-10&last=2025-12-19")
    ranked = cells(page, "Top customers")
    assert len(ranked) == len(CUSTOMERS)
    assert [row[1:] for row in ranked] == [desk.used("2025-12-1", row[0]) for row in ranked]
    rows = downloaded(page.get_by_role("form", name="What to show").get_by_role("button"))
    assert (len(rows), "model" in rows[0]) == (10 * len(CUSTOMERS), False)


def test_records_are_paged_and_downloaded(page: Page, desk: Desk) -> None:
    visit(page, desk, OF_THE_DAY)
    records = section(page, "Records")
    section(page, "Days").get_by_role("link", name="list").click()
    expect(records).to_contain_text(f"Records 1 to 200 of {BUSY_EVENTS}")
    expect(records).to_contain_text(f"Customer {ACME}. Covers {DAY} (America/New_York)")
    expect(records.get_by_role("status")).to_contain_text("They add up.")
    first = cells(page, "Records")
    records.get_by_role("row").last.scroll_into_view_if_needed()
    records.get_by_role("link", name="Next page").click()
    expect(records).to_contain_text(f"Records 201 to {BUSY_EVENTS} of {BUSY_EVENTS}")
    expect(records.get_by_role("row").nth(1)).to_be_in_viewport()
    link = page.url
    page.goto("about:blank")
    page.goto(link)
    loaded(page)
    expect(records.get_by_role("heading")).to_be_focused()
    expect(records.get_by_role("row").nth(1)).to_be_in_viewport()
    of_the_day = [one.id for one in desk.events if one.customer == ACME and one.time.isoformat().startswith(DAY)]
    assert [row[1] for row in (*first, *cells(page, "Records"))] == of_the_day
    listed = downloaded(records.get_by_role("button", name="Download"))
    assert [row["event_id"] for row in listed] == of_the_day
    assert {row["local_date"] for row in listed} == {DAY}
    assert f"{sum(int(row['fields.tokens']) for row in listed):,}" == desk.used(DAY, ACME)[1]
    records.get_by_role("link", name="Previous page").click()
    expect(records).to_contain_text("Records 1 to 200")


def test_an_adjustment_leads_to_its_events(page: Page, desk: Desk) -> None:
    visit(page, desk)
    section(page, "Closed periods").get_by_role("link", name="2025-11").click()
    for cause, event, account in (("our own load test", LOAD_TEST, "voided"), ("late records", LATE, "correction")):
        section(page, NOVEMBER).get_by_role("link", name=cause).click()
        expect(section(page, "Records")).to_contain_text(f"Customer {event.customer}. Covers November 2025")
        [record] = cells(page, "Records")
        assert (record[1], record[2], record[3].partition(":")[0]) == (event.id, str(event.tokens), account)
    picture(page, "adjustment")
    section(page, "Records").get_by_role("link", name="List all").click()
    assert len(cells(page, "Records")) == int(desk.used("2025-11", "globex")[0]) + 1  # and the reject

    section(page, NOVEMBER).get_by_role("link", name="globex").click()
    expect(section(page, "Windows and corrections")).to_contain_text("with a correction, 34 d 23 h late")
    assert cells(page, NOVEMBER)[1:] == [["adjustments", "+1", "+1,250"], ["now", *desk.used("2025-11", "globex")]]


def test_a_period_says_why_it_is_proven_or_not(page: Page, desk: Desk) -> None:
    visit(page, desk)
    assert [row[2] for row in cells(page, "Closed periods")] == ["proven", "not proven, accepted open_rejects"]
    page.get_by_role("link", name="not proven").click()
    expect(page.get_by_role("heading", name="Why 2025-11 is not proven")).to_be_focused()
    expect(section(page, NOVEMBER).locator("dd.warn")).to_contain_text("mistyped_field")
    page.get_by_role("link", name="proven", exact=True).click()
    december = section(page, "Since 2025-12 was closed")
    expect(december.get_by_role("definition")).to_have_count(7)
    expect(december.locator("dd.warn")).to_have_count(0)
    assert not re.findall(r".{0,80}\\u\{.{0,20}", page.content())


def test_each_box_names_its_time_and_the_periods_do_not_follow_the_chooser(page: Page, desk: Desk) -> None:
    visit(page, desk, "?period=2025-11")
    periods, adjustments = section(page, "Closed periods").inner_text(), cells(page, NOVEMBER, 1)
    page.get_by_role("combobox", name="Aggregate").select_option("hourly")
    expect(page.get_by_role("combobox", name="Time zone")).to_have_value("UTC")
    loaded(page)
    assert (section(page, "Closed periods").inner_text(), cells(page, NOVEMBER, 1)) == (periods, adjustments)

    # The monthly aggregate cannot answer for these days, so the daily one does.
    visit(page, desk, "?each=month&first=2025-11-10&last=2025-12-31")
    page.get_by_text("As a table").click()
    assert [row[0] for row in cells(page, "Over time", 1)] == ["December 2025", "2025-11-10 to 2025-11-30"]
    for name in ("Over time", "Top customers"):
        expect(section(page, name)).to_contain_text("Covers 2025-11-10 to 2025-12-31 (America/New_York). From the")
    for name in ("January 2026 so far", "Books", "Rejects"):
        expect(section(page, name)).to_contain_text("Covers ")
    visit(page, desk, f"{OF_ACME}&first=2026-01-01&last=2026-01-31")
    assert [row[1] for row in cells(page, "Total")[1:]] == ["January 2026 so far"] * 2
    visit(page, desk, "?aggregate=daily&each=year")
    page.get_by_text("As a table").click()
    assert [row[0] for row in cells(page, "Over time", 1)] == ["2026 (so far)", "2025"]


def test_impossible_dates_get_an_error_and_no_numbers(page: Page, desk: Desk) -> None:
    def refuses(text: str) -> None:
        expect(page.get_by_role("form", name="What to show")).to_contain_text(text)
        for name in ("Total", "Days", "By model", "Over time"):
            expect(section(page, name)).to_contain_text(text, use_inner_text=True)
            expect(section(page, name).get_by_role("table")).to_have_count(0)
        expect(page.get_by_role("form", name="What to show").get_by_role("button")).to_be_hidden()

    visit(page, desk, f"{OF_ACME}&first=2025-02-31")
    refuses("The first day, 2025-02-31, is no date")
    page.get_by_label("First day").fill(DAY)
    page.get_by_label("Last day").fill("2025-12-01")
    refuses("The last day is before the first day.")
    visit(page, desk, OF_ACME)
    page.get_by_label("Last day").press_sequentially("11312025")
    refuses("The last day is incomplete, or not in the calendar.")


def test_errors_go_when_an_outage_has_ended(page: Page, desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    def no_broker(*_: object, **__: object) -> Any:
        raise NoBrokerError("no Kafka broker answers at the address")

    main, sentence = page.get_by_role("main"), "Kafka does not answer"
    with monkeypatch.context() as outage:
        outage.setattr("surecount.answers.view.periods.read_journal", no_broker)
        outage.setattr("surecount.answers.explain.explain", no_broker)
        visit(page, desk, f"{OF_THE_DAY}&period=2025-11")
        section(page, "Days").get_by_role("link", name="list").click()
        for name in ("Records", NOVEMBER):
            expect(section(page, name)).to_contain_text(sentence)
        page.context.set_offline(True)
        section(page, "Days").get_by_role("button", name="Download").click()
        expect(section(page, "Days")).to_contain_text("The download has failed. The view does not answer.")
        expect(page.get_by_role("alert")).to_contain_text("The view does not answer.")
        picture(page, "outage")
    page.context.set_offline(False)
    expect(section(page, "Records")).to_contain_text("They add up.")
    expect(page.locator("body")).not_to_contain_text("does not answer")
    expect(main).not_to_contain_text("unknown", use_inner_text=True)


def test_nothing_is_cut_off_on_a_phone(page: Page, desk: Desk) -> None:
    page.set_viewport_size(PHONE)
    for name, address in (("overview", "?period=2025-11"), ("day", OF_THE_DAY)):
        visit(page, desk, address)
        assert cut_off(page, "body *") == []
        assert split_words(page) == []
        scrolls = "one => one.scrollHeight > one.clientHeight || one.scrollWidth > one.clientWidth"
        assert not page.locator("#periods").evaluate(scrolls)
        picture(page, f"phone-{name}")


def test_no_word_breaks_in_a_narrow_window(page: Page, desk: Desk) -> None:
    visit(page, desk, "?period=2025-11")
    for width in (1_000, 800, 700, 600, 500):
        page.set_viewport_size({"width": width, "height": 900})
        # A table is fitted a frame after its place has changed.
        page.evaluate("async () => { for (const _ of [1, 2, 3]) await new Promise(requestAnimationFrame) }")
        assert split_words(page) == []
