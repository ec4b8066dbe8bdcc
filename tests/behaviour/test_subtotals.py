"""The audit keeps what it has counted. Commands read only what is missing, and a stored count hides no fault."""

import io
import json
import shutil
import zipfile
from collections import Counter
from contextlib import contextmanager
from datetime import UTC, datetime

import pytest

from surecount.answers.explain.search import Steps
from surecount.answers.explain.trail import Trail
from surecount.audit.follow import delegation
from surecount.audit.records.truth import Truth
from surecount.audit.subtotals import rules, upkeep
from surecount.audit.subtotals.id_search import IdSearch
from surecount.cluster.kafka import consumer_groups, topics
from surecount.cluster.kafka.reader import TopicReader
from surecount.cluster.kafka.spool_positions import HEADER, SpoolPosition, group_of
from surecount.fates.records.events import Event
from surecount.history.evidence.input import landmarks
from surecount.history.log import KafkaLog
from surecount.history.outputs.totals import Total
from surecount.history.stores import SUBTOTALS
from surecount.operate.amend import void_measures
from tests.behaviour.test_bills import KEPT
from tests.behaviour.test_inline_audit import kinds, misjudge
from tests.simulation.histories.rules import DAY, ms_of
from tests.simulation.meter import JANUARY, Meter
from tests.support.examples import cases_in_ci, full_suite_only

pytestmark = full_suite_only

REASON = ("--reason", "a test", "--yes")
INLINE = '[source]\ndeduplicate = "inline"\nremember = "400 d"'
FORGETFUL = '[source]\ndeduplicate = "inline"\nremember = "3 d"'
WITH_SETS = 'max = ["amount"]\ndistinct = ["amount"]'
JUNK = ("--accept", "open_rejects")
"""The meter's January has a reject."""
DISMISS = ("rejects dismiss", "--note", "junk", "--yes")


def make(simulate, more=KEPT, source=INLINE):
    def edited(toml):
        return simulate(toml.replace("[source]", source).replace('max = ["amount"]', WITH_SETS))

    return Meter(edited, more)


@pytest.fixture
def meter(simulate):
    """On January 1, it has counted e0 and e1, dropped a copy, and filtered and rejected a record."""
    meter = make(simulate)
    meter.run.world.advance(DAY // 2)
    meter.send(5, at="2025-01-01")
    meter.send(7)
    meter.send(5, at="2025-01-01", id="e0")
    meter.send(1, env="test")
    meter.send("many")
    return meter


def files(meter):
    return sorted((meter.run.stack.savepoints_dir / SUBTOTALS).glob("**/*.zip"))


@contextmanager
def raw_reads(monkeypatch):
    """Count the raw records that a block reads, by their month. A sample counts as one.

    The look-up of a landmark is left out: it reads one record of each partition, whatever the command is asked for.
    """
    read, poll, runs_of = Counter(), TopicReader.poll, KafkaLog._runs

    def counted(run, is_sample=False):
        raw = run.messages[: 1 if is_sample else None] if run.topic_partition[0] == "shop.in" else ()
        read.update(f"{datetime.fromtimestamp(one.timestamp()[1] / 1000, UTC):%Y-%m}" for one in raw)
        return run

    def look_up_uncounted(*arguments, look_up=landmarks._look_up):
        before = read.copy()
        missed = look_up(*arguments)
        read.clear()
        read.update(before)
        return missed

    with monkeypatch.context() as patch:
        patch.setattr(landmarks, "_look_up", look_up_uncounted)
        patch.setattr(TopicReader, "poll", lambda *arguments: [*map(counted, poll(*arguments))])
        patch.setattr(
            KafkaLog, "_runs", lambda *arguments, **how: (counted(run, **how) for run in runs_of(*arguments, **how))
        )
        yield read


def follow_until(meter, *dates):
    for date in dates:
        meter.live_until(date)
        assert meter.follow() == []


def numbers(report):
    return {name: value for name, value in report.items() if name not in ("seconds", "subtotals")}


def test_a_second_audit_reads_only_what_is_new_and_has_the_same_books(meter, monkeypatch):
    assert "subtotals" not in meter.ask("audit")
    meter.live_until("2025-01-03")
    with raw_reads(monkeypatch) as read:
        second = meter.ask("audit")

    assert (second["subtotals"], read.total()) == ({"stored": 5, "read": 1}, 1)
    assert numbers(second) == numbers(fresh := meter.ask("audit", "--fresh"))
    assert "subtotals" not in fresh


def test_the_follower_reads_each_record_once(meter, monkeypatch):
    with raw_reads(monkeypatch) as read:
        assert meter.follow() == []
    assert read.total() == 5
    assert meter.ask("audit")["subtotals"] == {"stored": 5, "read": 0}


@cases_in_ci(1)
@pytest.mark.parametrize("amendments", ["", "void", "void recount"])
def test_a_followed_close_reads_no_raw_record_of_its_month(meter, monkeypatch, amendments):
    meter.command(*DISMISS)
    follow_until(meter, "2025-01-20", "2025-02-01")
    if "void" in amendments:
        meter.command("void", "--id", "e1", *REASON)
        assert meter.follow() == []
    if "recount" in amendments:
        meter.upgrade('["live"]', '["live", "test"]')
        meter.command("recount", *JANUARY, *REASON)
    follow_until(meter, "2025-02-20")

    with raw_reads(monkeypatch) as read:
        closed = meter.close()

    assert read["2025-01"] == 0
    assert (closed["audit"]["proof"], closed["audit"]["unproven"]) == ("subtotals", [])
    assert closed["audit"]["copies"]["dropped"] == 1
    assert closed["totals"]["monthly"]["sum"] == {"amount": {"": 12, "void": 5, "void recount": 6}[amendments]}
    ranged = [meter.ask("audit", *JANUARY, *fresh)["books"] for fresh in ((), ("--fresh",))]
    assert ranged[0] == ranged[1]


def spool(meter, numbers):
    """Send events as a spool does, which then stops."""
    for number in numbers:
        event = {"id": f"s{number}", "ts": meter.run.world.now_ms, "customer": "bob", "env": "live", "amount": 1}
        meter.run.produce("shop.in", json.dumps(event), headers=[(HEADER, f"edge {number}".encode())])
    assert meter.run.cluster.settle()
    end = max(numbers) + 1
    stored = SpoolPosition("edge", "run", end, end, 0, 0, meter.run.world.now_ms, "stopped").offset_and_metadata
    consumer_groups.commit(meter.kafka, group_of(meter.run.pipeline, "edge"), {("shop.in", 0): end}, stored.metadata)


def test_a_followed_close_takes_the_numbers_of_a_spool_from_subtotals(meter, monkeypatch):
    meter.command(*DISMISS)
    spool(meter, [0, 1, 2])
    follow_until(meter, "2025-01-20")
    spool(meter, [3, 4])
    follow_until(meter, "2025-02-20")
    spool(meter, [5])

    with raw_reads(monkeypatch) as read:
        meter.close()

    assert read["2025-01"] == 0
    assert meter.ask("audit")["spools"] == meter.ask("audit", "--fresh")["spools"]
    assert meter.ask("audit")["spools"][0]["in_kafka"] == 6


@pytest.mark.parametrize(("later", "kind"), [([3], "spool_missing"), ([3, 2], "spool_out_of_order")])
def test_the_fault_of_a_spool_is_found_in_subtotals(meter, later, kind):
    for numbers in ([0, 1], later):
        spool(meter, numbers)
        assert meter.follow() == []
    assert kinds(meter.ask("audit", expect=1)["differences"]) == {kind}


@pytest.mark.release
def test_a_void_and_its_proof_read_as_much_after_a_year_as_after_a_month(meter, monkeypatch):
    monkeypatch.setitem(Trail.__init__.__kwdefaults__, "steps", Steps(leaf=2, whole=4))  # as for a large topic
    meter.send(6)
    totals = []
    for event, months in (("e0", ["2025-02"]), ("e1", ["2025-05", "2025-08", "2025-11", "2026-02"])):
        follow_until(meter, *(f"{month}-05" for month in months))
        with raw_reads(monkeypatch) as read:
            meter.command("void", "--id", event, *REASON)
        with raw_reads(monkeypatch) as proof:
            assert meter.follow() == []
        totals.append((read, proof))
    assert totals[1][1].total() <= 2 * totals[0][1].total()
    assert totals[1][0].total() <= 2 * totals[0][0].total()


@cases_in_ci(1)
@pytest.mark.parametrize(
    "source", [INLINE, '[source]\ndeduplicate = "ingest"\nremember = "3 d"'], ids=["inline", "ingest"]
)
def test_the_proof_of_a_recount_reads_its_range_once(simulate, monkeypatch, source):
    meter = make(simulate, source=source)
    follow_until(meter, "2025-02-10", "2025-03-05")
    meter.send(1, env="test")
    follow_until(meter, "2025-04-10")
    meter.upgrade('["live"]', '["live", "test"]')
    meter.command("recount", "--from", "2025-03-01", "--to", "2025-04-01", *REASON)
    records = meter.run.read("shop.in")
    of_march = sum(datetime.fromtimestamp(one.timestamp()[1] / 1000, UTC).month == 3 for one in records)

    with raw_reads(monkeypatch) as read:
        assert meter.follow() == []

    assert (read["2025-01"], read["2025-03"]) == (0, of_march)
    assert meter.ask("audit", "--fresh")["books"][1]["adjusted"] == 1


@pytest.mark.parametrize("member", ["head.json", "windows-1.parquet", "rejects.parquet", "ids-0", "rows-0"])
def test_a_file_with_a_changed_byte_is_counted_again(meter, member):
    first = meter.ask("audit")
    (file,) = files(meter)
    right = file.read_bytes()
    content = zipfile.ZipFile(io.BytesIO(right)).read(member)
    at = right.index(content) + len(content) // 2
    file.write_bytes(right[:at] + bytes([right[at] ^ 1]) + right[at + 1 :])

    again = meter.ask("audit")

    assert "subtotals" not in again
    assert numbers(again) == numbers(first)
    assert meter.ask("audit")["subtotals"]["stored"] == 5


def test_files_of_another_version_of_the_count_are_not_used(meter, monkeypatch):
    meter.ask("audit")
    monkeypatch.setattr(rules, "COUNT_VERSION", rules.COUNT_VERSION + 1)
    assert "subtotals" not in meter.ask("audit")


def test_records_before_and_after_an_upgrade_keep_their_rules(meter):
    meter.ask("audit")
    meter.upgrade('["live"]', '["live", "test"]')
    meter.send(2, env="test")
    meter.ask("audit")
    stored = meter.ask("audit")
    assert stored["subtotals"] == {"stored": 6, "read": 0}
    assert numbers(stored) == numbers(meter.ask("audit", "--fresh"))


def test_a_difference_that_fresh_finds_is_found_by_the_next_audit_too(meter, monkeypatch):
    meter.live_until("2025-01-03")
    meter.command("void", "--id", "e1", *REASON)
    meter.ask("audit")
    proofs = meter.run.stack.savepoints_dir / SUBTOTALS / "shop.aggregate" / "entries"
    assert files(meter) and [*proofs.iterdir()]
    monkeypatch.setattr(Truth, "judge_columns", with_other_amount(Truth.judge_columns))
    assert meter.ask("audit")["balanced"]

    assert any("are deleted" in note for note in meter.ask("audit", "--fresh", expect=1)["notes"])

    assert not files(meter) and not [*proofs.iterdir()]
    assert not meter.ask("audit", expect=1)["balanced"]


def with_other_amount(judge):
    """Read the first record in another way, as after a change that no digest knows of."""

    def changed(truth, values, *others):
        return judge(truth, [value.replace(b'"amount": 5', b'"amount": 6') for value in values], *others)

    return changed


def test_a_wrong_stored_count_is_no_difference_and_is_replaced(meter, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("surecount.audit.subtotals.subtotal.ints", lambda column: column.fill_null(0).to_numpy() * 2)
        meter.ask("audit")
    meter.live_until("2025-01-03")

    assert any("did not agree" in note for note in meter.ask("audit")["notes"])
    meter.ask("audit")
    assert meter.ask("audit")["subtotals"] == {"stored": 6, "read": 0}


def test_an_output_that_comes_after_its_window_was_followed_is_found(meter):
    follow_until(meter, "2025-02-02")
    results = KafkaLog(meter.kafka).messages(topics.offsets(meter.kafka, ["shop.results"]))
    result, *_ = results
    meter.run.produce("shop.results", result.value(), key=result.key())

    assert "the audit finds a difference" in meter.refusal("close", *JANUARY, "--name", "jan", *JUNK)


def test_a_stored_wrong_verdict_of_deduplication_is_found_each_time(meter, monkeypatch):
    meter.ask("audit")
    misjudge(monkeypatch, duplicate=False)
    meter.send(7, id="e1")
    for _ in range(2):
        assert "clean_doubled" in kinds(meter.ask("audit", expect=1)["differences"])


def test_a_copy_that_differs_is_found_in_subtotals_and_shown_from_kafka(meter):
    meter.send(70, id="e1")
    follow_until(meter, "2025-02-02")
    refusal = meter.refusal("close", *JANUARY, "--name", "jan", *JUNK)
    assert "1 dropped copy differs in a key or an amount" in refusal
    assert "70" in refusal


def test_a_copy_that_counts_after_its_void_was_proven_is_found(meter, monkeypatch):
    meter.command("void", "--id", "e1", *REASON)
    meter.ask("audit")
    meter.ask("audit")
    misjudge(monkeypatch, duplicate=False)
    meter.send(7, id="e1")
    assert "void_counts" in kinds(meter.ask("audit", expect=1)["differences"])


def with_a_wrong_max(change):
    def wrong(void, others, written):
        parts = [*(others or ())]
        right = change(void, None if others is None else parts, written)
        if sum(len(part.times) for part in parts) == 2:
            values = {name: column[0] for name, column in parts[0].values.items()}
            first = Event("", parts[0].plan, (), 0, 0, parts[0].times[0], values)
            right.total.parts.update(Total.of_events([first] * sum(len(part.times) for part in parts)).parts)
        return right

    return wrong


@pytest.mark.parametrize("is_wrong", [False, True])
def test_the_proof_of_a_void_takes_the_other_values_from_subtotals(meter, monkeypatch, is_wrong):
    assert meter.follow() == []
    meter.send(6)
    follow_until(meter, "2025-02-02")
    if is_wrong:
        monkeypatch.setattr(void_measures, "change", with_a_wrong_max(void_measures.change))
    meter.command("void", "--id", "e1", *REASON)

    with raw_reads(monkeypatch) as read:
        report = meter.ask("audit", expect=int(is_wrong))

    assert kinds(report["differences"]) == ({"void_differs"} if is_wrong else set())
    assert is_wrong or read.total() == 5


@pytest.mark.parametrize("is_lost", [False, True])
def test_the_follower_finds_a_copy_that_passes_by_the_ids_in_subtotals(meter, monkeypatch, is_lost):
    follow_until(meter, "2025-01-01", "2025-01-20")
    if is_lost:
        shutil.rmtree(meter.run.stack.savepoints_dir / SUBTOTALS)
    misjudge(monkeypatch, duplicate=False)
    meter.send(7, id="e1", at="2025-01-01")
    assert "clean_doubled" in kinds(meter.follow())


def test_the_follower_does_not_excuse_a_stored_replay_of_another_generation(simulate, monkeypatch):
    meter = make(simulate, source=FORGETFUL)
    meter.run.world.advance(DAY)
    meter.send(1)
    event = {"id": "twice", "ts": ms_of("2025-01-01T12:00:00Z"), "customer": "ada", "env": "live", "amount": 1}
    origin = {"pathway": "main", "topic": "shop.in", "partition": "0", "offset": "9", "replayed": "0@0/g2"}
    meter.run.produce("shop.replay", json.dumps(event), headers={f"surecount.{n}": v for n, v in origin.items()})
    assert meter.run.cluster.settle()
    assert meter.follow() == []
    misjudge(monkeypatch, duplicate=False)
    meter.send(1, id="twice", at="2025-01-01")
    assert "clean_doubled" in kinds(meter.follow())


def test_ids_that_are_lost_with_their_records_are_named(meter):
    follow_until(meter, "2025-01-02")
    shutil.rmtree(meter.run.stack.savepoints_dir / SUBTOTALS)
    meter.run.delete_before("shop.in", 6)
    meter.send(3, at="2025-01-01")
    done = meter.run.attempt("audit", "--follow", "--json", "--state", "follow", kill_after_ms=30_000)
    notes = [note for line in done.out.splitlines() for note in json.loads(line)["notes"]]
    assert "1 kept record is not proven: subtotals with earlier ids are lost" in notes


def test_a_store_that_cannot_be_written_costs_only_time(simulate, tmp_path, monkeypatch):
    (tmp_path / "file").touch()
    meter = make(simulate, f'{KEPT}[audit]\nstore = "{tmp_path}/file/below"\n')
    meter.send(5)
    assert any("subtotals are not kept" in note for note in meter.ask("audit")["notes"])
    assert meter.follow() == []
    misjudge(monkeypatch, duplicate=False)
    meter.send(5, id="e0")
    assert "clean_doubled" in kinds(meter.follow())


def test_small_files_are_merged_and_old_ones_removed(simulate, monkeypatch):
    monkeypatch.setattr(upkeep, "AT_ONCE", 3)
    monkeypatch.setattr(upkeep, "RETRY_MS", 0)
    meter = make(simulate, "", FORGETFUL)
    for _ in range(3):
        meter.send(1)
        meter.ask("audit")
    (merged,) = files(meter)
    assert meter.ask("audit")["subtotals"] == {"stored": 3, "read": 0}

    meter.keep(1, "in")
    meter._is_followed = True
    meter.live_until("2025-01-25")

    assert merged not in files(meter)
    assert 1 <= len(files(meter)) <= 4


def test_a_gap_in_march_leaves_january_proven(simulate):
    meter = make(simulate)
    meter.send(5)
    follow_until(meter, "2025-01-15", "2025-02-10", "2025-02-20")
    meter.keep(1, "in")
    meter.live_until("2025-03-10")
    follow_until(meter, "2025-03-11", "2025-04-02")

    assert meter.close("--audit", "follow")["audit"]["unproven"] == []
    march = ("--from", "2025-03-01", "--to", "2025-04-01", "--name", "mar", "--audit", "follow")
    assert "--accept unaudited" in meter.refusal("close", *march, "--accept", "gap")


@cases_in_ci(1)
@pytest.mark.parametrize("known", ["nothing", "all times are valid", "a time is invalid"])
def test_a_recount_under_new_rules_skips_the_months_whose_subtotals_have_only_valid_timestamps(simulate, known):
    meter = make(simulate)
    meter.live_until("2025-01-10")
    is_untimed = known == "a time is invalid"
    if is_untimed:
        event = {"id": "x", "ts": meter.run.world.now_ms, "customer": "ada", "env": "live", "amount": 1}
        meter.run.produce("shop.in", json.dumps(event), timestamp=5)
    meter.live_until("2025-03-05")
    meter.send(4)
    meter.send(2, env="test")
    meter.live_until("2025-04-10")
    if known != "nothing":
        assert meter.follow() == []
    meter.upgrade('["live"]', '["test"]')

    done = meter.ask("recount", "--from", "2025-03-01", "--to", "2025-04-01", *REASON, "--accept", "takes_out")

    is_whole = done["offsets"]["shop.in"] == len(meter.run.read("shop.in"))
    assert is_whole == (known != "all times are valid")
    assert meter.ask("audit", "--fresh")["books"][1]["sums"]["adjusted"] == {"amount": -2}


def follow_shard(meter, shard, for_ms=90_000):
    line = "audit", "--follow", "--json", "--state", f"host{shard}", "--shard", f"{shard}/2"
    done = meter.run.attempt(*line, kill_after_ms=for_ms)
    for lock in meter.run.world.folder.glob("host*/*.lock"):
        lock.unlink()
    assert done.killed, done.err
    return [*map(json.loads, done.out.splitlines())]


def test_shards_count_each_record_once_between_them_and_find_a_wrong_output(meter, monkeypatch):
    monkeypatch.setattr(delegation, "SHARED_OFFSETS", 4)
    meter.live_until("2025-02-02")
    result, *_ = KafkaLog(meter.kafka).messages(topics.offsets(meter.kafka, ["shop.results"]))
    meter.run.produce("shop.results", result.value(), key=result.key())

    with raw_reads(monkeypatch) as read:
        lasts = [follow_shard(meter, shard)[-1] for shard in (2, 1)]

    assert read.total() == len(meter.run.read("shop.in"))
    assert sorted(last["difference_count"] for last in lasts) == [0, 1]
    assert sum(last["windows_judged"] for last in lasts) == len(meter.run.read("shop.results"))


@pytest.mark.parametrize("has_first", [True, False])
def test_a_shard_waits_for_the_first_one_to_count_a_backlog_but_not_forever(meter, monkeypatch, has_first):
    monkeypatch.setattr(delegation, "SHARED_OFFSETS", 4)
    monkeypatch.setattr(delegation, "BACKLOG_OFFSETS", 4)
    meter.live_until("2025-02-02")

    with raw_reads(monkeypatch) as read:
        assert not any(line["verdict_ms"] for line in follow_shard(meter, 2, for_ms=100_000))
        assert read.total() == 0
        if has_first:
            follow_shard(meter, 1)
        last = follow_shard(meter, 2, for_ms=30_000 if has_first else 200_000)[-1]

    assert read.total() == len(meter.run.read("shop.in"))
    assert last["verdict_ms"] and not last["difference_count"]


@contextmanager
def searches(monkeypatch):
    """Collect the searches for some ids that a block makes in subtotals."""
    made, run = [], IdSearch.run

    def noted(search, *arguments):
        made.extend([search] if len(search.ids) else [])
        return run(search, *arguments)

    with monkeypatch.context() as patch:
        patch.setattr(IdSearch, "run", noted)
        yield made


def test_a_record_that_is_too_old_is_not_sought_in_all_files(simulate, monkeypatch):
    meter = make(simulate, source=FORGETFUL)
    follow_until(meter, "2025-01-20")
    meter.send(1, at="2025-01-02")
    assert len(meter.run.read("shop.rejects")) == 1
    with searches(monkeypatch) as made:
        assert meter.follow() == []
    assert made == []
