"""Sample chaos runs, and functions that find text and marks in the SVG of a timeline."""

from __future__ import annotations

from dataclasses import replace
from itertools import combinations
from xml.etree import ElementTree

from surecount.audit.books.report import Books, Report
from surecount.operate.chaos.seen import Account, TimelineEvent, Verdict
from surecount.operate.chaos.svg import text_width
from surecount.operate.chaos.timeline import WIDTH, timeline

SVG = "{http://www.w3.org/2000/svg}"
BOOKS = Report("shop", (Books("per_customer", 1_000, 900, 10, 90, 0, 0, 0, {}),), (), 0, {"empty": 90}, (), 1.0)
EMPTY = Account("shop", 7, "", "2026-01-31T23:59:00Z", 0.0, 0, (), (), (), BOOKS, Verdict((), 0, 0, 0, 0))
RUN = replace(
    EMPTY,
    command="surecount chaos shop.toml --seed 7",
    seconds=600.0,
    records=12_000_000,
    happened=(
        TimelineEvent(30.0, "recovered", "results"),
        TimelineEvent(10.0, "fault", "kill -9 taskmanager"),
        TimelineEvent(12.5, "fault", "kill -9 broker 2"),
        TimelineEvent(15.0, "checkpoint", "5"),
        TimelineEvent(16.0, "checkpoint", "6"),
        TimelineEvent(17.0, "checkpoint failed", "expired"),
        TimelineEvent(20.0, "restart", "restarted"),
        TimelineEvent(40.0, "note", "the disk was slow"),
        TimelineEvent(590.0, "fault", "kill -9 zookeeper of three"),
    ),
    sent=tuple((second, 20_000) for second in range(600)),
    results=((0, 100), (5, 300)),
    verdict=Verdict((), 0, 900, 10, 90),
)
Box = tuple[float, float, float, float]


def drawn(account: Account) -> ElementTree.Element:
    """Draw the timeline of a run, and parse the SVG."""
    return ElementTree.fromstring(timeline(account))


def marks(picture: ElementTree.Element, kind: str) -> list[ElementTree.Element]:
    """Return the SVG groups of a class."""
    return [group for group in picture.iter(f"{SVG}g") if group.get("class") == kind]


def box(text: ElementTree.Element) -> Box:
    """Return the bounding box of a text: left, top, right, bottom."""
    size = int(text.attrib["font-size"])
    width = text_width(text.text or "", size)
    left = float(text.attrib["x"]) - width * {"start": 0, "middle": 0.5, "end": 1}[text.attrib["text-anchor"]]
    bottom = float(text.attrib["y"])
    return left, bottom - size, left + width, bottom


def labels(picture: ElementTree.Element) -> list[ElementTree.Element]:
    """Return the texts of all labels."""
    return [text for label in marks(picture, "label") for text in label.iter(f"{SVG}text")]


def overlap(one: Box, other: Box) -> bool:
    return one[0] < other[2] and other[0] < one[2] and one[1] < other[3] and other[1] < one[3]


def assert_readable(picture: ElementTree.Element) -> None:
    """Assert that all text is inside the picture, and that labels do not overlap."""
    height = float(picture.attrib["height"])
    for left, top, right, bottom in (box(text) for text in picture.iter(f"{SVG}text")):
        assert left >= 0 and right <= WIDTH and top >= 0 and bottom <= height
    for one, other in combinations([box(text) for text in labels(picture)], 2):
        assert not overlap(one, other)
