"""Late events and rejects reach a closed period while its page is open in Chromium. The simulation counts them."""

from __future__ import annotations

import re
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from typing import NamedTuple

import pytest
from playwright.sync_api import Browser, Page, expect

from surecount._util.http_server import Server, listen
from surecount.answers.view import places
from tests.simulation.owner import INLINE, Owner
from tests.simulation.pipelines import simulated
from tests.support.browsed import cells, saved, section, tab
from tests.support.chromium import running_chromium
from tests.support.desk_meter import OneAtATime
from tests.support.filled_view import TOKEN, app_of
from tests.support.installed import needs_chromium

pytestmark = needs_chromium
expect.set_options(timeout=60_000)

USERS = """
[[aggregate]]
name = "users"
key = ["customer"]
sum = ["amount"]
distinct = [{ field = "user", optional = true }]
window = "1 d"
"""
PERIODS, SINCE = "Closed periods", "Since jan was closed"


class Served(NamedTuple):
    url: str
    owner: Owner
    turn: threading.Lock

    def send(self, amount: object, **fields: object) -> None:
        with self.turn:
            self.owner.send(amount, at="2025-01-02", **fields)
            self.owner.command("view", "--once")

    def visit(self, page: Page, address: str) -> None:
        page.goto(f"{self.url}/?{address}#token={TOKEN}")


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with running_chromium() as browser:
        yield browser


@pytest.fixture(scope="module")
def served(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Served]:  # noqa: ARG001  # it starts first
    listener, gate, folder = listen("127.0.0.1", 0), OneAtATime(), tmp_path_factory.mktemp("periods")
    with Server(gate, [listener], max_connections=64), ExitStack() as stack:
        owner = Owner(lambda text: stack.enter_context(simulated(folder, text)), INLINE, has_past=False, more=USERS)
        for customer in ("ada", "bob", "eve", "kim"):
            owner.send(1, customer=customer, user="ann")
        owner.skip_to("2025-02-03")
        owner.close()
        owner.command("view", "--once")
        gate.app = app_of(places.located(owner.run.pipeline, owner.run.file))
        yield Served(listener.url, owner, gate.turn)


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    with tab(browser) as page:
        yield page


def adjustments_are(page: Page, text: str) -> None:
    expect(section(page, PERIODS).locator("td[data-label=adjustments]")).to_have_text(text)


def test_a_late_event_shows_soon_although_adjustments_are_slow_to_read(page: Page, served: Served) -> None:
    # Each answer takes 6 s by the page's clock. Without news, the next question would come after two minutes.
    page.add_init_script("""const [now, ask] = [Date.now, fetch]; let ahead = 0
        Date.now = () => now() + ahead
        window.fetch = (url, how) => ask(url, how).finally(() => { ahead += /adjustments=true/.test(url) ? 6000 : 0 })
        window.pass = (ms) => { ahead += ms }""")
    served.visit(page, "key.customer=kim")
    adjustments_are(page, "none")
    page.evaluate("pass(15000)")
    expect(section(page, PERIODS)).to_contain_text(re.compile(r"As of \d{4}-"))
    served.send(40, customer="kim")
    expect(section(page, PERIODS)).to_contain_text("+40 amount in 1 row", timeout=30_000)


def test_an_inexact_distinct_count_leaves_the_sums_complete(page: Page, served: Served) -> None:
    served.send(5, customer="eve", user="bo")
    with served.turn:
        listed = served.owner.ask("query", "users", "--period", "jan", "--adjustments", expect=1)
    assert "inexact" in listed["doubts"]
    served.visit(page, "key.customer=eve&statements=users&period=jan")
    adjustments_are(page, "+5 amount in 1 row")
    assert cells(page, SINCE)[-1] == ["now", "2", "6"]
    expect(section(page, SINCE)).not_to_contain_text("not exact")


def test_an_open_reject_shows_for_its_customer_and_in_the_download(page: Page, served: Served) -> None:
    served.send("many", customer="ada")
    served.visit(page, "key.customer=bob")
    adjustments_are(page, "none")
    served.visit(page, "key.customer=ada")
    adjustments_are(page, "none, 1 open reject")
    name, _ = saved(section(page, PERIODS).get_by_role("button", name="adjustments"))
    assert name == "monthly-jan-ada-adjustments-incomplete.csv"
    expect(section(page, PERIODS).get_by_role("status")).to_contain_text("1 reject of these windows, of this key")

    served.send(3, customer=None)  # it may be anybody's
    served.visit(page, "key.customer=bob")
    adjustments_are(page, "none, 1 open reject")
    served.visit(page, "")
    expect(section(page, PERIODS)).to_contain_text("2 open rejects")
