"""Links of all pages have a target, and the reference pages agree with the code."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from docs import generate, screens, stored_formats
from surecount._util.places import PROJECT
from tests.support.examples import few_cases, full_suite_only

PAGES = sorted(
    page for pattern in ("*.md", "docs/**/*.md", "deploy/**/*.md", "examples/**/*.md") for page in PROJECT.glob(pattern)
)
SITE = tomllib.loads((PROJECT / "zensical.toml").read_text(encoding="utf-8"))["project"]
_LINK = re.compile(r"\]\(([^)\s]+)\)")
_NAMED = re.compile(r"(?<![\w/])(docs/[\w/-]+\.md)(?:#([\w-]+))?")
_VERSION = re.compile(r"^_?VERSION = \d", re.MULTILINE)
_HEADING = re.compile(r"^#+ +(.+)$", re.MULTILINE)
_CODE = re.compile(r"```.*?```|`[^`\n]*`", re.DOTALL)


def links(page: Path) -> Iterator[str]:
    """The links of a page that stay in the project."""
    for link in _LINK.findall(_CODE.sub("", page.read_text(encoding="utf-8"))):
        if not re.match(r"[a-z]+:", link):
            yield link


def anchors(page: Path) -> set[str]:
    """The anchors of a page's headings, as GitHub makes them."""
    text = page.read_text(encoding="utf-8")
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in _HEADING.findall(text)}


@few_cases(13)
@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(PROJECT)))
def test_every_link_has_a_target(page: Path) -> None:
    for link in links(page):
        path, _, anchor = link.partition("#")
        target = (page.parent / path).resolve() if path else page
        assert target.exists(), f"{link} leads to no file"
        if anchor:
            assert anchor in anchors(target), f"{link} leads to no heading"


@full_suite_only
def test_pages_that_the_source_names_exist() -> None:
    """Messages, alerts and comments name a page by its path, with or without an anchor."""
    folders = ("surecount", "jobs", "benchmarks", "java/src", "deploy", "examples", "flink-conf")
    suffixes = {".py", ".java", ".txt", ".toml", ".yml", ".yaml", ".service", ".sh", ".js", ".html"}
    files = [file for folder in folders for file in (PROJECT / folder).rglob("*") if file.suffix in suffixes]
    files += [PROJECT / "Dockerfile", PROJECT / "docker-compose.yml"]
    named = {name for file in files for name in _NAMED.findall(file.read_text(encoding="utf-8"))}
    assert ("docs/guides/alerts.md", "") in named
    for path, anchor in named:
        assert (PROJECT / path).exists(), path
        assert not anchor or anchor in anchors(PROJECT / path), f"{path}#{anchor}"


@full_suite_only
def test_the_reference_pages_are_up_to_date() -> None:
    """`python -m docs.generate` writes them."""
    made = generate.pages()
    assert {path: path.read_text(encoding="utf-8") for path in made} == made


@few_cases(6)
@pytest.mark.parametrize("columns", [80, 120])
@pytest.mark.parametrize("name", screens.SCREENS)
def test_the_output_of_commands_fits_on_a_terminal(name: str, columns: int) -> None:
    """No text or number is cut. Only `rejects list` cuts values."""
    output = screens.SCREENS[name].on(columns).export_text()
    assert max(map(len, output.splitlines())) <= columns
    assert "…" not in output or name == "rejects"


def test_pictures_have_no_external_references() -> None:
    for picture in PROJECT.glob("docs/**/*.svg"):
        text = picture.read_text(encoding="utf-8")
        assert not re.search(r"url\([^#)]|@import|<(image|script)|href=\"[^#]", text), picture


def test_the_site_has_every_page() -> None:
    """Decisions are listed on their own index page, which is on the site."""
    nav = str(SITE["nav"])
    pages = {str(page.relative_to(PROJECT / "docs")) for page in PROJECT.glob("docs/**/*.md")}
    assert set(re.findall(r"[\w/.-]+\.md", nav)) == {page for page in pages if "decisions/0" not in page}


def test_readme_is_short() -> None:
    assert len((PROJECT / "README.md").read_text(encoding="utf-8").split()) <= 700


def test_the_python_of_the_readme_is_from_the_program_of_the_guide() -> None:
    [code] = re.findall(r"```py\n(.*?)```", (PROJECT / "README.md").read_text(encoding="utf-8"), re.DOTALL)
    guide = (PROJECT / "docs/guides/pyflink.md").read_text(encoding="utf-8")
    [program] = re.findall(r'title="job.py"\n(.*?)```', guide, re.DOTALL)
    assert [line for line in code.splitlines() if line not in program] == []


def test_the_table_of_stored_formats_has_each_module_with_a_version() -> None:
    package = PROJECT / "surecount"
    with_version = {
        ".".join(file.relative_to(package).with_suffix("").parts)
        for file in package.rglob("*.py")
        if _VERSION.search(file.read_text(encoding="utf-8"))
    }
    assert "history.journal.entries" in with_version
    assert with_version <= {stored.module for stored in stored_formats.FORMATS}


def test_the_index_lists_all_pages_of_the_site():
    navigation = str(SITE["nav"])
    index = (PROJECT / "docs/index.md").read_text(encoding="utf-8")
    assert {*re.findall(r"[\w/-]+\.md", navigation)} - {"index.md"} == {*re.findall(r"\]\((\S+\.md)\)", index)}
