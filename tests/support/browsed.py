"""The boxes and tables of the view's page in a browser."""

from __future__ import annotations

import csv
from collections.abc import Iterator
from contextlib import contextmanager

from playwright.sync_api import Browser, Locator, Page, expect

from tests.support.chromium import SCREEN
from tests.support.pipelines import KEPT_LOGS

_ROWS = "one => [...one.tBodies[0].rows].map(row => [...row.cells].map(cell => cell.innerText))"
# Words of letters alone that stand on more than one line. A name without blanks may be wider than the page.
_SPLIT_WORDS = """() => {
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), split = []
    while (texts.nextNode()) {
        if (texts.currentNode.parentElement.closest(".long-name")) continue
        for (const word of texts.currentNode.data.matchAll(/\\p{L}+/gu)) {
            const range = new Range()
            range.setStart(texts.currentNode, word.index)
            range.setEnd(texts.currentNode, word.index + word[0].length)
            if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) split.push(word[0])
        }
    }
    return split
}"""


@contextmanager
def tab(browser: Browser) -> Iterator[Page]:
    """A tab in which no script may fail."""
    with browser.new_context(viewport=SCREEN) as context:
        context.set_default_timeout(60_000)
        page, errors = context.new_page(), list[str]()
        page.on("pageerror", lambda error: errors.append(str(error)))
        yield page
    assert errors == []


def picture(page: Page, name: str) -> None:
    """Keep a screenshot with the logs of tests."""
    page.evaluate("() => document.activeElement.blur()")
    (folder := KEPT_LOGS / "view-page").mkdir(parents=True, exist_ok=True)
    # Playwright would write the file in a thread, which the simulation does not run meanwhile.
    (folder / f"{name}.png").write_bytes(page.screenshot(full_page=True))


def split_words(page: Page) -> list[str]:
    """The words that break in their middle."""
    words: list[str] = page.evaluate(_SPLIT_WORDS)
    return words


def section(page: Page, name: str) -> Locator:
    return page.get_by_role("region", name=name, exact=True)


def cells(page: Page, name: str, table_number: int = 0) -> list[list[str]]:
    """The cells of a section's table."""
    table = section(page, name).get_by_role("table").nth(table_number)
    expect(table).to_be_visible()
    found: list[list[str]] = table.evaluate(_ROWS)
    return found


def saved(button: Locator) -> tuple[str, str]:
    """Click a button, and return the name and the text of its file."""
    with button.page.expect_download() as download:
        button.click()
    return download.value.suggested_filename, download.value.path().read_text(encoding="utf-8")


def downloaded(button: Locator) -> list[dict[str, str]]:
    """Click a button, and return the rows of its CSV file. Excel needs the byte order mark to read umlauts."""
    _, text = saved(button)
    assert text.startswith("\ufeff")
    return [*csv.DictReader(text[1:].splitlines())]
