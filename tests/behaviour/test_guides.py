"""The README and the guides print what they show. Most begin with the manual's meter, which has counted its history."""

import re
import sys

import pytest

from surecount._util.places import PROJECT
from tests.simulation.flink.cluster import Cluster
from tests.simulation.histories.rules import ms_of
from tests.simulation.pipelines import forget_modules
from tests.simulation.world import World
from tests.support.pages import BLOCK, DOCS, check, commands_of
from tests.support.reader import Reader, shell_in

ELSEWHERE = {"files", "producers", "pyflink", "applications", "change-data", "one-process"}
"""Guides whose commands need real processes, or that have a test of their own."""
GUIDES = sorted({page.stem for page in DOCS.glob("guides/*.md")} - ELSEWHERE)
MANUAL = "".join((DOCS / f"manual/{name}.md").read_text(encoding="utf-8") for name in ("start", "pipeline", "close"))
TODAY_MS = ms_of("2026-04-06T09:00:00Z")
QUICKSTART = (DOCS / "quickstart.md").read_text(encoding="utf-8")


@pytest.fixture
def reader(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.setattr(sys, "dont_write_bytecode", True)  # Python would miss an edit within a second
    with shell_in(tmp_path) as shell, World(1, tmp_path, TODAY_MS) as world, Cluster(world) as cluster:
        yield Reader(world, cluster, shell)
    forget_modules(tmp_path)


@pytest.mark.parametrize("guide", GUIDES)
def test_a_guide_prints_what_it_shows(guide, reader):
    for _, title, text in BLOCK.findall(MANUAL):
        if title:
            reader.save(title, text)
    check(reader.type("surecount send meter.toml history.jsonl --key customer --partitions 1"), [])
    check(reader.type("surecount deploy meter.toml --yes"), [])
    reader.world.sleep(10)  # running totals may follow a checkpoint later than the offsets
    reader.follow((DOCS / "guides" / f"{guide}.md").read_text(encoding="utf-8"))


@pytest.mark.parametrize("page", [PROJECT / "README.md", DOCS / "guides" / "files.md"], ids=lambda page: page.stem)
def test_a_page_without_the_meter_prints_what_it_shows(page, reader):
    reader.follow(page.read_text(encoding="utf-8"))


@pytest.fixture
def topic(reader, tmp_path):
    """The quickstart's topic has its records, and the password is in place. Returns the page for this world."""
    reader.save("records.jsonl", BLOCK.search(QUICKSTART)[3])
    reader.save("producer.toml", BLOCK.search(MANUAL[MANUAL.index("```toml") :])[3].replace("meter.usage", "api.usage"))
    check(reader.type("surecount send producer.toml records.jsonl --partitions 1"), [])
    reader.save("kafka-password", "secret")
    return QUICKSTART.replace("broker.example:9093", "localhost:9092").replace("/run/secrets", str(tmp_path))


def test_the_quickstart_prints_what_it_shows(reader, topic):
    """`serve --with-job` cannot run here, so its deploy stands in. tests/real/small_team runs the page as it is."""
    page, replaced = re.subn(r"serve usage.toml --with-job .*\n…\njob: ", "deploy usage.toml --yes\n…\n", topic)
    assert replaced == 1
    reader.follow(page)


@pytest.mark.usefixtures("topic")
def test_new_completes_only_a_file_that_has_nothing_but_its_kafka(reader, tmp_path, monkeypatch):
    draft, file = "surecount new usage --from-topic api.usage --event-id id", tmp_path / "usage.toml"
    for text, options, problem in (
        ('[kafka]\nservers = "b:1"\n', "", "usage.toml: kafka.servers is not a setting"),
        ("[kafka\n", "", "not valid TOML"),
        ("[kafka]\n", " --bootstrap-servers b:1", "names the cluster already"),
        ("[kafka]\n[source]\n", "", "exists already"),
    ):
        reader.save(file.name, text)
        check(reader.type(draft + options), [problem], code=2)
        assert file.read_text() == text

    monkeypatch.setenv("KAFKA", reader.cluster.bootstrap_servers)
    reader.save(file.name, connection := '# our brokers\n[kafka]\nbootstrap_servers = "${KAFKA}"\n')
    check(reader.type(draft), ["next: surecount deploy usage.toml"])
    assert connection in file.read_text()
    check(reader.type("surecount check usage.toml"), ["api.usage at localhost:9092"])


@pytest.mark.parametrize("page", sorted(DOCS.glob("guides/*.md")), ids=lambda page: page.stem)
def test_a_guide_opens_with_a_command_and_its_output(page):
    opening, _, _ = page.read_text(encoding="utf-8").partition("\n## ")
    consoles = [text for language, _, text in BLOCK.findall(opening) if language == "console"]
    assert any(expected for text in consoles for _, expected in commands_of(text))


def test_the_source_has_each_message_that_troubleshooting_quotes():
    page = (DOCS / "guides/troubleshooting.md").read_text(encoding="utf-8")
    source = "".join(file.read_text(encoding="utf-8") for file in (PROJECT / "surecount").rglob("*.py"))
    quoted = re.findall(r"`(.+?)`", "".join(re.findall(r"^\| (`.*?) \|", page, re.MULTILINE)))
    assert len(quoted) > 30
    for message in quoted:
        for words in message.removeprefix("--accept ").split("…"):
            assert words.strip() in source, message
