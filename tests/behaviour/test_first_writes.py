"""What `send`, `new` and `generate` can know before their first write, they refuse or settle."""

import json
import tomllib

import pytest

from surecount import testing
from tests.simulation import commands

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "time", unit = "rfc3339" }
lenient = true

[[aggregate]]
name = "daily"
key = ["customer"]
sum = ["tokens"]
window = "1 d"
"""
ROWS = "time,customer,tokens\n" + "".join(f"2024-09-{day:02}T12:00:00Z,acme,{100 + day}\n" for day in range(1, 11))


@pytest.fixture
def run(simulate):
    return simulate(PIPELINE, partitions=2)


def surecount(run, *words):
    return commands.run(run.world, run.cluster, *words)


def sent(run):
    return len(run.world.kafka.records("shop.in"))


@pytest.mark.parametrize(("option", "records"), [("--skip-lines", 10), ("--keep-lines", 11)])
def test_a_dated_total_is_refused_until_an_option_says_what_it_is(run, option, records):
    (run.world.folder / "usage.csv").write_text(ROWS + "2024-09-30T12:00:00Z,Total,1055\n")
    for words in (("send", "shop.toml"), ("run", "shop.toml"), ("new", "draft", "--from")):
        done = surecount(run, *words, "usage.csv")
        assert (done.code, f"{option} 12" in done.err) == (1, True), done.err
    assert (sent(run), (run.world.folder / "draft.toml").exists()) == (0, False)
    run.command("send", "usage.csv", option, 12)
    assert sent(run) == records


@pytest.mark.parametrize(("options", "code"), [((), 1), (("--accept", "open_rejects"), 0)])
def test_run_fails_if_its_numbers_lack_a_reject(run, options, code):
    (run.world.folder / "usage.csv").write_text(ROWS + "2024-09-11T12:00:00Z,acme,1 000\n")
    assert "1 rejected" in run.command("run", "usage.csv", *options, expect=code)


def test_another_encoding_is_found_anywhere_in_json_lines(run):
    content = '{"customer": "acme"}\n' * 60_000 + '{"customer": "Zoë"}\n'
    (run.world.folder / "usage.jsonl").write_bytes(content.encode("cp1252"))
    assert "line 60,001 is not UTF-8" in run.command("send", "usage.jsonl", expect=2)
    assert not sent(run)


def event(number, tokens=5, **more):
    return {"id": f"e{number}", "time": f"2024-09-0{number}T12:00:00Z", "customer": "acme", "tokens": tokens} | more


def drafted(run, events, *options):
    (run.world.folder / "sample.jsonl").write_text("".join(json.dumps(one) + "\n" for one in events))
    return surecount(run, "new", "draft", "--from", "sample.jsonl", "--window", "1 month", *options)


def total(run, events):
    outcome = testing.run(run.world.folder / "draft.toml", [testing.Record(one) for one in events])
    return sum(float(row["sum"]["tokens"]) for row in (*outcome.results, *outcome.corrections))


def test_new_takes_an_id_whose_repeats_are_equal_records(run):
    events = [event(1, 400), event(2, 250), event(2, 250), event(3, 9_000)]
    assert drafted(run, events).code == 0
    assert tomllib.loads((run.world.folder / "draft.toml").read_text())["source"]["event_id"] == ["id"]
    assert total(run, events) == 9_650


@pytest.mark.parametrize(("answer", "tokens"), [("--event-id id", 9_650), ("--accept repeated_ids", 9_900)])
def test_new_asks_if_the_repeats_of_an_id_differ_a_little(run, answer, tokens):
    events = [event(1, 400), event(2, 250), event(2, 250, attempt="second"), event(3, 9_000)]
    asked = drafted(run, events)
    assert (asked.code, f"`{answer}`" in " ".join(asked.err.split())) == (1, True), asked.err
    assert drafted(run, events, *answer.split()).code == 0
    assert total(run, events) == tokens


def test_a_draft_counts_more_decimals_than_its_sample_has(run):
    assert drafted(run, [event(1, 1.5), event(2, 2.0)]).code == 0
    assert total(run, [event(1, 1.5), event(2, 0.015625)]) == 1.515625


def test_generate_fills_only_topics_without_real_records(run):
    run.command("generate", "--events", 100, "--bad", 0.1)
    run.world.advance(9 * 86_400_000)
    run.command("generate", "--events", 100, "--seed", 1)
    run.produce("shop.in", json.dumps(event(1)), partition=1)
    run.command("generate", "--events", 100, "--accept", "real_records")
    before = sent(run)
    assert "`--accept real_records`" in " ".join(run.command("generate", "--events", 100, expect=1).split())
    assert sent(run) == before
