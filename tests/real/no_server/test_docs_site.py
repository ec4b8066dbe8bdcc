"""The docs site in Chromium: pages load nothing from other servers, and fit on a phone."""

from __future__ import annotations

import random
import re
import shutil
import subprocess
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import Browser, Page, Request

from surecount._util.places import PROJECT
from tests.support import seeds
from tests.support.chromium import PHONE, SCREEN, TIMEOUT_MS, cut_off, is_light, running_chromium
from tests.support.installed import needs_chromium
from tests.support.pipelines import KEPT_LOGS

pytestmark = [needs_chromium]

SCREENSHOTS = ("", "reference/checks/", "manual/close/", "manual/time/")
"""Pages whose screenshots are kept in test-logs/docs-site."""

WIDE = (".", "reference/checks", "reference/settings", "about/results")
"""Pages with wide tables and pictures, which are in each sample."""

_EMBEDDED = re.compile(
    r"""<(?:link(?=[^>]*rel="(?:stylesheet|icon|preload|preconnect)")[^>]* href|\w+[^>]* src)="([^"]+)"""
)
_REDIRECT = 'http-equiv="refresh"'
_NOT_LOADED = "() => [...document.images].filter(one => !one.complete || !one.naturalWidth).map(one => one.src)"


class Files(SimpleHTTPRequestHandler):
    """Serves a folder, and logs nothing."""

    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The site, built in a temporary folder."""
    folder = tmp_path_factory.mktemp("docs")
    subprocess.run(["make", ".venv-docs/.installed"], cwd=PROJECT, check=True)
    shutil.copytree(PROJECT / "docs", folder / "docs")
    shutil.copy(PROJECT / "zensical.toml", folder)
    subprocess.run([PROJECT / ".venv-docs/bin/zensical", "build", "--strict"], cwd=folder, check=True)
    return folder / "build" / "site"


@pytest.fixture(scope="module")
def address(site: Path) -> Iterator[str]:
    """The address at which the site is served."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Files, directory=site)) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()
        thread.join()


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with running_chromium() as browser:
        yield browser


def test_each_page_embeds_only_files_of_the_site(site: Path) -> None:
    embedded = {
        (page, address)
        for page in site.rglob("index.html")
        for address in _EMBEDDED.findall(page.read_text(encoding="utf-8"))
        if not address.startswith("data:")
    }
    assert {".css", ".js", ".png", ".svg"} <= {Path(address).suffix for _, address in embedded}
    assert [(page, address) for page, address in embedded if not (page.parent / urlsplit(address).path).is_file()] == []
    assert [(page, address) for page, address in embedded if urlsplit(address).netloc] == []


@pytest.mark.parametrize("sample", [6, pytest.param(None, marks=pytest.mark.soak, id="all")])
def test_pages_load_completely_and_fit_phones_and_screens(
    browser: Browser, site: Path, address: str, sample: int | None
) -> None:
    pages = [file for file in site.rglob("index.html") if _REDIRECT not in file.read_text(encoding="utf-8")]
    names = sorted(file.parent.relative_to(site).as_posix() for file in pages)
    assert {*WIDE} <= {*names}
    if sample:
        names = sorted({*WIDE, *random.Random(seeds.SEED).sample(names, sample)})
    with browser.new_context() as context:
        context.set_default_timeout(TIMEOUT_MS)
        faults = {}
        for name in names:
            with context.new_page() as page:  # a new tab, so that no request of the previous page is counted
                faults[name] = [*_faults(page, address, f"{address}{name}/")]
    assert {name: found for name, found in faults.items() if found} == {}


def _faults(page: Page, address: str, url: str) -> Iterator[str]:
    """Load a page, and yield what is wrong with it."""
    requests: list[Request] = []
    page.on("request", requests.append)
    page.set_viewport_size(SCREEN)
    page.goto(url, wait_until="networkidle")
    page.remove_listener("request", requests.append)
    yield from (f"picture not loaded: {picture}" for picture in page.evaluate(_NOT_LOADED))
    for size in (SCREEN, PHONE):
        page.set_viewport_size(size)
        yield from (f"cut off at {size['width']} px: {part}" for part in cut_off(page, ".md-content *"))
    for request in requests:
        if not request.url.startswith((address, "data:", "blob:")):
            yield f"loads {request.url}"
        elif request.failure or ((response := request.response()) and response.status >= 400):
            yield f"cannot load {request.url}: {request.failure or 'HTTP error'}"


@pytest.mark.parametrize(
    ("name", "size", "scheme"), [("light", SCREEN, "light"), ("dark", SCREEN, "dark"), ("phone", PHONE, "light")]
)
def test_pages_follow_the_system_s_colour_scheme(
    browser: Browser, address: str, name: str, size: Any, scheme: Any
) -> None:
    with browser.new_context(viewport=size, color_scheme=scheme) as context:
        context.set_default_timeout(TIMEOUT_MS)
        page = context.new_page()
        for path in SCREENSHOTS:
            page.goto(f"{address}{path}", wait_until="networkidle")
            picture = f"{path.strip('/').replace('/', '-') or 'index'}-{name}.png"
            page.screenshot(path=KEPT_LOGS / "docs-site" / picture, full_page=True)
            assert is_light(page) == (scheme == "light")
