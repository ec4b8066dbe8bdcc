"""The README and the guides print what they show. Most begin with the manual's meter, which has counted its history."""

import shlex
import sys

import pytest

from surecount._util.places import PROJECT
from tests.simulation import commands
from tests.simulation.flink.cluster import Cluster
from tests.simulation.histories.rules import ms_of
from tests.simulation.pipelines import forget_modules
from tests.simulation.world import World
from tests.support.pages import BLOCK, DOCS, Done, check, commands_of

ELSEWHERE = {"files", "producers", "pyflink", "applications", "change-data", "one-process"}
"""Guides whose commands need real processes, or that have a test of their own."""
GUIDES = sorted({page.stem for page in DOCS.glob("guides/*.md")} - ELSEWHERE)
MANUAL = "".join((DOCS / "manual" / name).read_text(encoding="utf-8") for name in ("start.md", "pipeline.md"))
OF_THE_STACK = ("surecount up", "surecount down --purge")
"""The manual runs them on a real stack."""


def as_in_a_terminal(_process):
    sys.stderr = sys.stdout  # until the command ends


class Reader:
    """Saves files and types commands, in a simulated world."""

    def __init__(self, world, cluster):
        self.world, self.cluster, self.last_word = world, cluster, ""

    def save(self, name, text):
        file = self.world.folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text.replace("localhost:9092", self.cluster.bootstrap_servers), encoding="utf-8")
        forget_modules(self.world.folder)

    def type(self, command):
        _, *arguments = shlex.split(command)
        if arguments[0] == "query" or arguments[1:2] == ["take"]:  # in place of the reader's `serve`
            file = next(word for word in arguments if word.endswith(".toml"))
            assert commands.run(self.world, self.cluster, "view", file, "--once").code == 0
        arguments = [self.last_word if word == "BATCH" else word for word in arguments]
        done = commands.run(self.world, self.cluster, *arguments, prepare=as_in_a_terminal)
        assert self.cluster.settle()
        printed = done.out.replace(self.cluster.bootstrap_servers, "localhost:9092")
        self.last_word = printed.rstrip().rpartition(" ")[2]  # `outbox take` ends with its batch
        return Done(command, done.code, printed)

    def follow(self, page):
        for language, title, text in BLOCK.findall(page):
            if title:
                self.save(title, text)
            for command, expected in commands_of(text) if language == "console" else ():
                if command not in OF_THE_STACK:
                    check(self.type(command), expected)


@pytest.fixture
def reader(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(sys, "dont_write_bytecode", True)  # Python would miss an edit within a second
    with World(1, tmp_path, ms_of("2026-04-06T09:00:00Z")) as world, Cluster(world) as cluster:
        yield Reader(world, cluster)
    forget_modules(tmp_path)


@pytest.mark.parametrize("guide", GUIDES)
def test_a_guide_prints_what_it_shows(guide, reader):
    for _, title, text in BLOCK.findall(MANUAL):
        if title:
            reader.save(title, text)
    check(reader.type("surecount send meter.toml history.jsonl --key customer --partitions 1"), [])
    check(reader.type("surecount submit meter.toml"), [])
    reader.world.sleep(10)  # running totals may follow a checkpoint later than the offsets
    reader.follow((DOCS / "guides" / f"{guide}.md").read_text(encoding="utf-8"))


@pytest.mark.parametrize("page", [PROJECT / "README.md", DOCS / "guides" / "files.md"], ids=lambda page: page.stem)
def test_a_page_without_the_meter_prints_what_it_shows(page, reader):
    reader.follow(page.read_text(encoding="utf-8"))


@pytest.mark.parametrize("page", sorted(DOCS.glob("guides/*.md")), ids=lambda page: page.stem)
def test_a_guide_opens_with_a_command_and_its_output(page):
    opening, _, _ = page.read_text(encoding="utf-8").partition("\n## ")
    consoles = [text for language, _, text in BLOCK.findall(opening) if language == "console"]
    assert any(expected for text in consoles for _, expected in commands_of(text))
