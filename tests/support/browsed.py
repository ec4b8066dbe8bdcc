"""The boxes and tables of the view's page in a browser."""

from __future__ import annotations

import csv

from playwright.sync_api import Locator, Page, expect

_ROWS = "one => [...one.tBodies[0].rows].map(row => [...row.cells].map(cell => cell.innerText))"


def section(page: Page, name: str) -> Locator:
    return page.get_by_role("region", name=name, exact=True)


def cells(page: Page, name: str, table_number: int = 0) -> list[list[str]]:
    """The cells of a section's table."""
    table = section(page, name).get_by_role("table").nth(table_number)
    expect(table).to_be_visible()
    found: list[list[str]] = table.evaluate(_ROWS)
    return found


def downloaded(button: Locator) -> list[dict[str, str]]:
    """Click a button, and return the rows of its CSV file."""
    with button.page.expect_download() as download:
        button.click()
    return [*csv.DictReader(download.value.path().read_text().splitlines())]
