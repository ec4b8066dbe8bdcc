"""Wrong readings that the audit would share: times in 1970, framed keys, and a schema of another context."""

import json

import pytest

from surecount.history.log import first_records
from tests.simulation.meter import PIPELINE
from tests.support.small_registry import framed, small_registry

WITH_SCHEMAS = """
[source]
topics = ["NAME.in", "NAME.linked"]
format = "avro"
registry = { url = "URL" }
event_time = "kafka"
event_id = { header = "id" }
deduplicate = "ingest"

[[aggregate]]
name = "a"
key = [{ kafka = "key" }]
sum = ["n"]
window = "1 min"
"""


def longs(*names):
    return json.dumps({"type": "record", "name": "R", "fields": [{"name": name, "type": "long"} for name in names]})


@pytest.fixture
def registry():
    """Name it before ``simulate``: it must end after the simulated jobs."""
    with small_registry() as running:
        running.add(1, "AVRO", longs("n", "other"))
        yield running


def state_of_records(run):
    done = run.attempt("doctor", "--json")
    return next(row["state"] for row in json.loads(done.out) if row["id"] == "records")


@pytest.mark.parametrize(("options", "state"), [((), "warn"), (("--accept", "times_in_1970"), "ok")])
def test_the_doctor_finds_times_in_1970_that_came_after_the_start(simulate, options, state):
    run = simulate(PIPELINE)
    run.command("submit", *options)
    assert state_of_records(run) == "ok"
    run.produce(run.pipeline.first_topic, '{"id":"a","ts":1600000000,"customer":"ada","env":"live","amount":1}')
    assert state_of_records(run) == state


def test_the_doctor_finds_a_key_that_its_schema_ids_split(registry, simulate):
    run = simulate(WITH_SCHEMAS.replace("URL", registry.url))
    run.command("submit")
    for key, state in ((framed(8, b"\2a"), "ok"), (framed(8, b"\x0e"), "warn"), (framed(9, b"\x0e"), "fail")):
        run.produce("shop.in", framed(1, b"\2\2"), key=key, headers=[("id", state.encode())])
        assert state_of_records(run) == state


def test_the_doctor_names_a_field_that_a_subject_of_any_name_lacks(registry, simulate):
    run = simulate(WITH_SCHEMAS.replace("URL", registry.url).replace('["n"]', '[{ field = "others", default = 0 }]'))
    run.command("submit")
    run.produce("shop.in", framed(1, b"\2\2"), key=b"ada", headers=[("id", b"1")])
    assert "has no field 'others'; did you mean 'other'?" in run.attempt("doctor", "--json").out
    registry.add(2, "AVRO", longs("others"))
    registry.hold("sales", 1, 2)
    assert "has no field" not in run.attempt("doctor", "--json").out


def test_a_reject_behind_ingest_is_replayed_with_the_context_of_its_topic(registry, simulate):
    answer, linked = registry.answer, (200, {"schema": longs("other", "n")})
    # Ingest gets the schema, and the aggregate job does not, also at the first replay.
    answers = iter([linked, *[(404, {"error_code": 40403})] * 2])
    registry.answer = lambda target, login: (
        next(answers, linked) if "/1?subject=shop.linked" in target else answer(target, login)
    )
    run = simulate(WITH_SCHEMAS.replace("URL", registry.url))
    run.command("submit")
    run.produce("shop.linked", framed(1, b"\x0e\x12"), key=b"ada", headers=[("id", b"1")])
    for _ in range(2):
        assert run.cluster.settle()
        assert "1 unknown_schema to shop.clean" in run.command("rejects replay")
    assert run.cluster.settle()
    run.world.advance(600_000)
    assert run.cluster.settle()
    outputs = run.pipeline.topics.results, run.pipeline.topics.corrections
    messages = first_records(run.pipeline.kafka, outputs, most_bytes=1 << 20, patience_s=3)
    assert [json.loads(message.value())["sum"] for message in messages] == [{"n": 9}]
    run.command("audit")


def test_a_schema_that_was_hidden_is_named_and_its_record_replayed(registry, simulate, monkeypatch):
    monkeypatch.setenv("TOKEN", "t0ken")
    registry.routes = {"/schemas/ids/1?": (404, {"error_code": 40403})}
    run = simulate(WITH_SCHEMAS.replace('"URL"', f'"{registry.url}", token_env = "TOKEN"'))
    run.command("submit")
    run.produce("shop.in", framed(1, b"\x0e\x12"), key=b"ada", headers=[("id", b"1")])
    assert run.cluster.settle()
    assert "hides it from this user; if so, grant the right" in run.command("rejects list", "--json")
    registry.routes = {}
    run.command("rejects replay")
    assert run.cluster.settle()
    assert len([*first_records(run.pipeline.kafka, ["shop.clean"], most_bytes=1 << 20, patience_s=3)]) == 1
    run.command("audit")


def test_send_refuses_a_doubtful_line_until_an_option_says_what_it_is(simulate, tmp_path):
    (file := tmp_path / "a.csv").write_text("k,n\na,1\nproduct,stock\nb,500\n")
    meter, words = simulate(PIPELINE), ("send", str(file), "--json", "--partitions", "1")
    assert "a.csv: line 3 looks like the header" in meter.command(*words, expect=1)
    assert not meter.world.kafka.records("shop.in")
    summary = json.loads(meter.attempt(*words, "--skip-lines", "3-").out)
    assert "warnings" not in summary
    assert (summary["records"], summary["lines"]["skipped"]) == (1, 2)


DATED = """
[source]
topics = ["NAME.in"]
event_time = { field = "on", unit = "UNIT" }

[[aggregate]]
name = "a"
key = [{ kafka = "key" }]
sum = ["n"]
window = "1 month"
zone = "America/New_York"
"""


@pytest.mark.parametrize(("unit", "per_day"), [("d", 1), ("ms", 86_400_000)])
def test_days_count_in_the_zone_of_the_windows_and_the_doctor_finds_midnights_in_utc(simulate, unit, per_day):
    run = simulate(DATED.replace("UNIT", unit))
    for day, amount in ((20_027, 5), (20_028, 700)):  # 31 October and 1 November 2024
        run.produce("shop.in", json.dumps({"on": day * per_day, "n": amount}), key=b"ada")
    if unit == "ms":
        cure = 'zone = "America/New_York"'
        assert f"set {cure} in source.event_time" in " ".join(run.attempt("doctor").out.split())
        run.file.write_text(run.file.read_text().replace('field = "on"', f'field = "on", {cure}'))
    assert "read as UTC" not in run.attempt("doctor", "--json").out
    run.command("submit")
    run.produce("shop.in", json.dumps({"on": 20_080 * per_day, "n": 1}), key=b"ada")
    assert run.cluster.settle()
    results = first_records(run.pipeline.kafka, ["shop.results"], most_bytes=10_000, patience_s=1)
    rows = [json.loads(result.value()) for result in results]
    assert {row["start"][:7]: row["sum"]["n"] for row in rows} == {"2024-10": 5, "2024-11": 700}
    run.command("audit")


def test_a_key_that_is_a_binary_number_is_named_by_submit_the_doctor_and_its_reject(simulate):
    run = simulate(DATED.replace("UNIT", "ms"))
    for number in (42, 7, 200):
        run.produce("shop.in", json.dumps({"on": run.world.now_ms, "n": 1}), key=number.to_bytes(8))
    assert "the binary number 42 of Kafka's LongSerializer" in " ".join(run.command("submit").split())
    assert state_of_records(run) == "warn"
    assert run.cluster.settle()
    [reject] = first_records(run.pipeline.kafka, ["shop.rejects"], most_bytes=10_000, patience_s=1)
    assert b"the binary number 200" in dict(reject.headers())["surecount.detail"]
