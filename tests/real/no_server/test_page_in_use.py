"""The page in Chromium over a filled view: its login, its names, new customers, and outages."""

from __future__ import annotations

import sqlite3
import unicodedata
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from surecount._util.http_server import Server, listen
from surecount.history.journal.log import Journal
from surecount.model.config import Pipeline
from tests.support.browsed import cells, picture, section, split_words, tab
from tests.support.chromium import PHONE, cut_off, running_chromium
from tests.support.filled_view import TOKEN, app_of, fill, served, shop, window
from tests.support.installed import needs_chromium

pytestmark = needs_chromium
expect.set_options(timeout=60_000)

TOP = "Top by customer and shard"


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with running_chromium() as browser:
        yield browser


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    with tab(browser) as page:
        yield page


@pytest.fixture
def pipeline(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Pipeline:
    monkeypatch.setattr("surecount.answers.view.periods.read_journal", lambda *_, **__: Journal())
    pipeline = shop({"store": f"sqlite:///{tmp_path}/shop.db", "probe_every": "1 s"})
    add(pipeline, "ada")
    return pipeline


def add(pipeline: Pipeline, *names: str, hour: int = 0) -> None:
    results = [window(name, hour, 1, 700 - rank) for rank, name in enumerate(names)]
    fill(pipeline, pipeline.view, results, behind_s=-3_600)  # current, however slow the browser is


def log_in(page: Page, text: str) -> None:
    page.get_by_label("Token").fill(text)
    page.get_by_role("button", name="Log in").click()


def test_the_login_speaks_plainly_takes_a_pasted_token_and_can_be_ended(page: Page, pipeline: Pipeline) -> None:
    page.set_viewport_size(PHONE)
    with served(pipeline) as url:
        page.goto(url)
        expect(page.get_by_label("Token")).to_be_focused()
        assert page.inner_text("body").split("surecount", 1)[1].strip().startswith("Log in to see the usage.")
        for wrong in ("wrong", "“wrong€"):
            log_in(page, wrong)
            expect(page.get_by_role("status")).to_contain_text("does not accept this token")
        assert "Bearer" not in page.inner_text("body")
        picture(page, "login")
        log_in(page, f" “{TOKEN}”\u200b")
        assert cells(page, TOP)[0][0] == "ada"

        page.get_by_role("link", name="ada").click()
        page.get_by_role("button", name="Log out").click()
        expect(page.get_by_label("Token")).to_be_visible()
        assert "ada" not in page.url + page.text_content("body").replace("Canada", "")
        page.go_back()
        expect(page.get_by_label("Token")).to_be_visible()

        page.goto(f"{url}/?search=x#token=“wrong”")
        expect(page.get_by_role("status")).to_contain_text("does not accept this token")


def test_a_search_and_an_unknown_name_find_a_customer_who_comes_later(page: Page, pipeline: Pipeline) -> None:
    with served(pipeline) as url:
        page.goto(f"{url}/?search=oneil&key.customer=O'Neil+Ltd#token={TOKEN}")
        expect(page.get_by_role("search")).to_contain_text("knows no customer or shard with “oneil”")
        expect(page.get_by_role("main")).to_contain_text("cannot say what was used")
        add(pipeline, "O'Neil Ltd")
        expect(page.get_by_role("search").get_by_role("status")).to_have_text("Found:")
        expect(page.get_by_role("list", name="Found names").get_by_role("link")).to_have_text(["O'Neil Ltd"])
        expect(section(page, "Total")).to_contain_text("700")


def test_different_names_look_different(page: Page, pipeline: Pipeline) -> None:
    branches = [f"Acme International Holdings, {where} Branch, Accounts Payable" for where in ("North", "South")]
    paths = [f"https://shop.example/{'x' * 90}{digit}{'x' * 90}" for digit in "12"]
    alike = ["acme", "acme ", "acme\u00a0", "Müller", unicodedata.normalize("NFD", "Müller")]
    add(pipeline, *branches, *paths, *alike)
    with served(pipeline) as url:
        page.goto(f"{url}/#token={TOKEN}")
        shown = [row[0] for row in cells(page, TOP)]
        assert len({unicodedata.normalize("NFKC", name).strip() for name in shown}) == 10
        assert {*branches, "acme", '"acme␣"', "Müller"} < {*shown}
        assert split_words(page) == []
        picture(page, "names")
        page.set_viewport_size(PHONE)
        page.get_by_role("searchbox").fill("shop.example")
        expect(page.get_by_role("list", name="Found names").get_by_role("link")).to_have_count(2)
        assert cut_off(page, "body *") == []
        page.get_by_role("link", name="acme␣").click()
        expect(page.get_by_role("heading", name='Customer "acme␣"')).to_be_visible()


def test_an_outage_of_the_database_shows_no_numbers_and_ends(page: Page, pipeline: Pipeline, tmp_path: Path) -> None:
    def rename_tables(*, away: bool) -> None:
        with closing(sqlite3.connect(tmp_path / "shop.db")) as database, database:
            for (name,) in database.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
                other = f"away_{name}" if away else name.removeprefix("away_")
                database.execute(f'ALTER TABLE "{name}" RENAME TO "{other}"')

    with served(pipeline) as url:
        page.goto(f"{url}/#token={TOKEN}")
        before = cells(page, TOP), cells(page, "Books")
        rename_tables(away=True)
        for name in (TOP, "Over time", "Books", "Rejects"):
            expect(section(page, name)).to_contain_text("The database ")
            expect(section(page, name).get_by_role("table")).to_have_count(0)
        expect(page.get_by_role("alert")).to_contain_text("The database ")
        picture(page, "no-database")
        rename_tables(away=False)
        assert (cells(page, TOP), cells(page, "Books")) == before
        expect(page.get_by_role("alert", include_hidden=True)).to_be_empty()


def test_the_page_outlives_a_restart_of_the_view(page: Page, pipeline: Pipeline, tmp_path: Path) -> None:
    listener = listen("127.0.0.1", 0)
    url = listener.url

    def restarted(changed: Pipeline) -> Server:
        return Server(app_of(changed), [listen("127.0.0.1", int(url.rpartition(":")[2]))], max_connections=64)

    with Server(app_of(pipeline), [listener], max_connections=64):
        page.goto(f"{url}/?key.customer=ada#token={TOKEN}")
        expect(section(page, "Total")).to_contain_text("700")
    expect(page.get_by_role("alert")).to_have_text("The view does not answer. These numbers are not current.")
    add(pipeline, "ada", hour=1)
    with restarted(pipeline):
        expect(section(page, "Total")).to_contain_text("1,400")
        expect(page.locator("body")).not_to_contain_text("does not answer")

    (file := tmp_path / "token").write_text("neuer-schlüssel", encoding="utf-8")
    with restarted(shop({"store": f"sqlite:///{tmp_path}/shop.db", "token_file": str(file)})):
        expect(page.get_by_role("main")).to_be_hidden()
        log_in(page, "neuer-schlüssel")
        expect(section(page, "Total")).to_contain_text("1,400")
