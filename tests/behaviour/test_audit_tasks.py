"""The audit's tasks: here or on Flink, they give the verdict of one process, and repeat only what is missing."""

import json
import shutil
from collections import Counter
from contextlib import contextmanager

import pytest

from surecount.audit.follow import delegation
from surecount.audit.proofs.adjustments.stored_voids import StoredVoids
from surecount.audit.proofs.inline.proof import ListProof
from surecount.audit.subtotals import collector, days, id_table, upkeep
from surecount.audit.subtotals.archive import Archive
from surecount.audit.subtotals.manifest import Manifest
from surecount.audit.tasks import judging, planner
from surecount.audit.tasks import kinds as tasks
from surecount.audit.tasks.work import Work
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.reader import TopicReader
from surecount.fates.records.events import Event
from surecount.history.log import KafkaLog
from surecount.history.outputs.totals import Total
from surecount.history.stores import SUBTOTALS, Folder
from surecount.operate.amend import void_measures
from tests.behaviour.test_inline_audit import kinds, misjudge
from tests.behaviour.test_subtotals import REASON, follow_until, make, numbers, raw_reads
from tests.simulation.flink.operators import JobFailureError
from tests.simulation.histories.rules import DAY
from tests.simulation.meter import JANUARY
from tests.support.examples import cases_in_ci, full_suite_only

pytestmark = full_suite_only

FEBRUARY = ("--from", "2025-02-01", "--to", "2025-03-01")
ON_FLINK = ("--parallelism", "3")
COMMAND = "command"


@pytest.fixture(autouse=True)
def small_files(monkeypatch):
    monkeypatch.setattr(planner, "LEAST_OFFSETS", 1)
    monkeypatch.setattr(planner, "LEAST_MERGES", 0)
    monkeypatch.setattr(collector, "MOST_RECORDS", 4)
    monkeypatch.setattr(days, "STRETCH_FILES", 2)


@pytest.fixture(params=[False, True], ids=["small days", "large days"])
def has_large_days(request, monkeypatch):
    """The ids of large days are sorted first."""
    if request.param:
        monkeypatch.setattr(judging, "UNSORTED_PARTS", 0)
        monkeypatch.setattr(collector, "MOST_RECORDS", 2)
    return request.param


@pytest.fixture
def meter(simulate):
    """Its events are on two days of January, with a near and an old copy, a filtered and a rejected record."""
    meter = make(simulate)
    meter.run.world.advance(DAY // 2)
    for amount in range(5):
        meter.send(amount, at="2025-01-01")
    meter.send(0, at="2025-01-01", id="e0")
    meter.send(1, env="test")
    meter.send("many")
    meter.live_until("2025-01-07")
    meter.send(1, at="2025-01-01", id="e1")
    meter.send(9)
    return meter


def store_of(meter):
    return meter.run.stack.savepoints_dir / SUBTOTALS / "shop.aggregate"


def alone(meter, *arguments, expect=0):
    """The answer of one process, which reads all from Kafka. On one core, `--fresh` has no tasks."""
    with work_done(pytest.MonkeyPatch()) as done:
        answer = meter.ask(*arguments, "--fresh", expect=expect)
    assert not done.tasks
    return answer


class Done:
    """The ``tasks`` that have ended, by kind. The bytes of ``raw`` records, of ``ids`` and of ``all``, by reader."""

    def __init__(self):
        self.tasks, self.raw, self.ids, self.all = Counter(), Counter(), Counter(), Counter()
        self.reader = COMMAND
        self.proven_rows = 0


@contextmanager
def work_done(monkeypatch):
    """A reader is the command, or the number of a subtask."""
    done = Done()
    poll, read, run_shipped, take_ids = TopicReader.poll, Archive.read, Work.run_shipped, ListProof._take_ids

    def polled(reader):
        runs = poll(reader)
        size = sum(len(one.value()) for run in runs if run.topic_partition[0] == "shop.in" for one in run.messages)
        done.raw[done.reader] += size
        done.all[done.reader] += size
        return runs

    def read_member(archive, name):
        content = read(archive, name)
        done.ids[done.reader] += len(content) * name.startswith(("ids-", "rows-"))
        done.all[done.reader] += len(content) * (name != "head.json")
        return content

    def as_subtask(work, number):
        done.reader = number
        try:
            run_shipped(work, number)
        finally:
            done.reader = COMMAND

    def taken(proof, ids, version):
        done.proven_rows += len(ids.rows)
        take_ids(proof, ids, version)

    def counted(run):
        def to_its_end(task, store):
            yield from run(task, store)
            done.tasks[type(task).__name__] += 1

        return to_its_end

    with monkeypatch.context() as patch:
        patch.setattr(TopicReader, "poll", polled)
        patch.setattr(Archive, "read", read_member)
        patch.setattr(Work, "run_shipped", as_subtask)
        patch.setattr(ListProof, "_take_ids", taken)
        for kind in (tasks.CountRange, tasks.MergeStretch, tasks.SortIds, tasks.JudgeIds, tasks.SeekIds):
            patch.setattr(kind, "run", counted(kind.run))
        yield done


@cases_in_ci(1)
@pytest.mark.parametrize("where", [(), ON_FLINK], ids=["here", "on Flink"])
def test_tasks_give_the_books_of_one_process_and_are_not_repeated(meter, monkeypatch, where, has_large_days):
    expected = numbers(alone(meter, "audit"))

    with work_done(monkeypatch) as first:
        report = meter.ask("audit", *where)
    with work_done(monkeypatch) as second:
        again = meter.ask("audit", *where)

    assert numbers(report) == numbers(again) == expected
    assert ("subtotals" in report, again["subtotals"]) == (False, {"stored": 12, "read": 0})
    assert first.tasks.keys() - {"SortIds"} == {"CountRange", "MergeStretch", "JudgeIds"}
    assert bool(first.tasks["SortIds"]) == has_large_days
    assert (first.proven_rows, second.tasks, second.raw.total(), second.ids.total()) == (0, {}, 0, 0)


@pytest.mark.release
@pytest.mark.parametrize("subtasks", [4, 16])
def test_subtasks_read_equal_shares_and_the_command_no_record_and_no_id(simulate, monkeypatch, subtasks):
    monkeypatch.setattr(collector, "MOST_RECORDS", 1_000)
    monkeypatch.setattr(id_table, "_PART_ROWS", 4)
    monkeypatch.setattr(planner, "LEAST_MERGES", 4)
    meter = make(simulate)
    for day in range(3):
        meter.run.world.advance(DAY)
        for number in range(400):
            event = {"id": f"{day}-{number % 380}", "ts": meter.run.world.now_ms // DAY * DAY, "env": "live"}
            meter.run.produce("shop.in", json.dumps(event | {"customer": "ada" * (1 + day), "amount": 1}))
        assert meter.run.cluster.settle()

    with work_done(monkeypatch) as done:
        report = meter.ask("audit", "--fresh", "--parallelism", subtasks)

    assert numbers(report) == numbers(alone(meter, "audit"))
    assert (done.raw[COMMAND], done.ids[COMMAND]) == (0, 0)
    shares = [done.all[subtask] for subtask in range(subtasks)]
    assert max(shares) <= 1.25 * sum(shares) / subtasks
    assert done.raw.total() == sum(len(record.value()) for record in meter.run.read("shop.in"))
    assert not [path for path in store_of(meter).rglob("*") if path.is_file()]


def kill_at(monkeypatch, meter, kind, numbers):
    """Kill the TaskManager when it begins the tasks of a kind with these numbers."""
    run, begun = kind.run, []

    def killed(task, store):
        begun.append(task)
        if len(begun) in numbers and meter.run.world.is_acting:
            raise JobFailureError("org.apache.flink.util.FlinkException: The TaskExecutor was killed.")
        return run(task, store)

    monkeypatch.setattr(kind, "run", killed)


@pytest.mark.parametrize("kind", [tasks.CountRange, tasks.JudgeIds])
def test_after_a_killed_taskmanager_only_the_missing_tasks_run(meter, monkeypatch, kind):
    kill_at(monkeypatch, meter, kind, {3})
    # The missing task is cut into small ones, whose files the command may merge afterwards.
    monkeypatch.setattr(upkeep, "compact", lambda _: None)

    with work_done(monkeypatch) as done:
        said = meter.run.attempt("audit", *ON_FLINK, "--json")

    assert "The TaskExecutor was killed" in " ".join(said.err.split())
    assert numbers(json.loads(said.out)) == numbers(alone(meter, "audit"))
    assert done.raw.total() == sum(len(record.value()) for record in meter.run.read("shop.in"))
    assert done.tasks["JudgeIds"] == len([*store_of(meter).glob("days/*.ids")])
    assert (done.raw[COMMAND], done.ids[COMMAND]) == (0, 0)


def test_a_job_that_keeps_failing_gives_no_verdict(meter, monkeypatch):
    kill_at(monkeypatch, meter, tasks.CountRange, range(100))
    assert "the audit's job keeps failing" in meter.refusal("audit", *ON_FLINK)


def test_a_command_may_be_killed_at_any_write(meter):
    expected = numbers(alone(meter, "audit"))
    kills = 0
    while meter.run.attempt("audit", kill_at=2 + kills % 2).killed:  # a count writes a landmark, and then its file
        kills += 1
        assert kills < 40
    assert kills >= 3  # chance decides whether the write at a kill takes effect
    assert numbers(meter.ask("audit")) == expected


def keep_a_copy(meter, monkeypatch):
    misjudge(monkeypatch, duplicate=False)
    meter.send(2, at="2025-01-01", id="e2")


def drop_an_event(meter, monkeypatch):
    misjudge(monkeypatch, duplicate=True)
    meter.send(2)


def reject_a_new_event(meter, monkeypatch):
    misjudge(monkeypatch, too_old=True)
    meter.send(2)


def let_a_void_event_pass(meter, monkeypatch):
    meter.command("void", "--id", "e2", *REASON)
    meter.command("void", "--id", "e3", *REASON)
    keep_a_copy(meter, monkeypatch)


def repeat_a_result(meter, _monkeypatch):
    result, *_ = KafkaLog(meter.kafka).messages(topics.offsets(meter.kafka, ["shop.results"]))
    meter.run.produce("shop.results", result.value(), key=result.key())


@pytest.mark.parametrize(
    "plant", [keep_a_copy, drop_an_event, reject_a_new_event, let_a_void_event_pass, repeat_a_result]
)
@pytest.mark.usefixtures("has_large_days")
def test_a_planted_fault_is_found_both_ways(meter, monkeypatch, plant):
    meter.ask("audit")
    plant(meter, monkeypatch)

    stored = meter.ask("audit", expect=1)
    on_flink = meter.ask("audit", "--fresh", *ON_FLINK, expect=1)

    expected = alone(meter, "audit", expect=1)
    assert kinds(expected["differences"])
    for report in (stored, on_flink):
        assert (report["differences"], report["books"]) == (expected["differences"], expected["books"])
    assert not [*store_of(meter).glob("days/*"), *store_of(meter).glob("sorted-ids/*")]


@cases_in_ci(1)
@pytest.mark.parametrize(("copy", "said"), [({"amount": 70, "at": "2025-01-01"}, "differ"), ({"amount": 2}, "twice")])
@pytest.mark.parametrize("where", [(), ON_FLINK], ids=["here", "on Flink"])
def test_close_refuses_a_copy_that_differs_or_counts_twice(meter, copy, said, where):
    follow_until(meter, "2025-01-20")
    meter.send(**copy, id="e2")
    follow_until(meter, "2025-02-05")
    assert said in meter.refusal("close", *JANUARY, "--name", "jan", "--accept", "open_rejects", *where)


@cases_in_ci(1)
@pytest.mark.parametrize("is_followed", [True, False])
@pytest.mark.usefixtures("has_large_days")
def test_close_refuses_an_id_that_has_counted_in_the_month_before(meter, monkeypatch, is_followed):
    meter.live_until("2025-02-10")
    meter.send(2, id="e2")
    meter.live_until("2025-03-05")
    if is_followed:
        follow_until(meter, "2025-03-06")
    with work_done(monkeypatch) as done:
        assert "twice" in meter.refusal("close", *FEBRUARY, "--name", "feb", *ON_FLINK)
    assert done.proven_rows == 1


@cases_in_ci(1)
@pytest.mark.parametrize("how", [(), ON_FLINK, ("--fresh", *ON_FLINK)], ids=["here", "on Flink", "fresh on Flink"])
def test_close_refuses_an_id_whose_first_record_only_subtotals_still_have(meter, how):
    follow_until(meter, "2025-01-20")
    meter.run.delete_before("shop.in", 8)
    meter.live_until("2025-02-10")
    meter.send(2, id="e2")
    follow_until(meter, "2025-03-05")
    assert "twice" in meter.refusal("close", *FEBRUARY, "--name", "feb", *how)


@cases_in_ci(1)
@pytest.mark.parametrize("has_void", [False, True])
def test_a_followed_close_adds_up_days(meter, monkeypatch, has_void):
    follow_until(meter, "2025-01-20", "2025-02-03")
    meter.send(3, at="2025-02-03", id="again")
    meter.send(3, at="2025-02-03", id="again")
    follow_until(meter, "2025-02-07", "2025-02-10", "2025-02-13", "2025-02-16", "2025-02-28", "2025-03-03")
    if has_void:
        meter.command("void", "--id", "again", *REASON)
        assert meter.follow() == []
    close = "close", *FEBRUARY, "--name", "feb", "--dry-run"

    with work_done(monkeypatch) as done, raw_reads(monkeypatch) as read:
        closed = meter.ask(*close)

    assert done.tasks["JudgeIds"] <= 2  # the first day and the last
    assert (done.tasks["CountRange"], read["2025-02"], done.proven_rows) == (0, 0, 2 * has_void)
    expected = alone(meter, *close)
    assert (closed["totals"], closed["audit"]["copies"]) == (expected["totals"], expected["audit"]["copies"])
    assert (closed["audit"]["unproven"], closed["audit"]["copies"]["dropped"]) == ([], 1 - has_void)


@cases_in_ci(1)
@pytest.mark.parametrize("is_wrong", [False, True])
def test_the_proof_of_a_void_takes_the_other_days_merged(meter, monkeypatch, is_wrong):
    meter.live_until("2025-01-20")
    meter.send(20, id="largest")
    meter.live_until("2025-02-05")
    meter.ask("audit")
    if is_wrong:
        monkeypatch.setattr(void_measures, "change", without_other_values(void_measures.change))
    meter.command("void", "--id", "largest", *REASON)
    count_merged_rest, merged = StoredVoids.count_merged_rest, []

    def noted(*arguments):
        merged.append(count_merged_rest(*arguments))
        return merged[-1]

    monkeypatch.setattr(StoredVoids, "count_merged_rest", noted)
    report = meter.ask("audit", expect=int(is_wrong))

    assert any(merged)
    assert kinds(report["differences"]) == ({"void_differs"} if is_wrong else set())
    assert is_wrong or report["subtotals"]["stored"]  # it was not confirmed from Kafka


def without_other_values(change):
    def wrong(void, others, written):
        parts = [*(others or ())]
        right = change(void, None if others is None else parts, written)
        if parts:
            values = {name: column[0] for name, column in parts[0].values.items()}
            first = Event("", parts[0].plan, (), 0, 0, parts[0].times[0], values)
            right.total.parts.update(Total.of_events([first] * sum(len(part.times) for part in parts)).parts)
        return right

    return wrong


def test_a_verdict_does_not_outlive_the_record_that_it_relies_on(meter):
    meter.ask("audit")
    meter.run.delete_before("shop.in", 4)
    expected = alone(meter, "audit")
    assert any("duplicates are not proven" in note for note in expected["notes"])
    assert numbers(meter.ask("audit")) == numbers(expected)


def test_a_close_that_cannot_use_the_verdicts_leaves_them(meter):
    meter.live_until("2025-03-05")
    meter.ask("audit")
    verdicts = {*store_of(meter).glob("days/*.ids")}
    heads = Manifest(Folder(store_of(meter).as_uri()))
    heads.refresh()
    heads.remove([min(heads.heads().values(), key=lambda file: file.ranges["shop.in", 0]).name])
    meter.ask("close", *FEBRUARY, "--name", "feb", "--dry-run")
    assert verdicts <= {*store_of(meter).glob("days/*.ids")}


def test_days_are_judged_again_by_new_rules(meter):
    meter.ask("audit")
    before = {*store_of(meter).glob("days/*.ids")}
    meter.upgrade('["live"]', '["live", "test"]')
    assert numbers(meter.ask("audit")) == numbers(alone(meter, "audit"))
    assert len({*store_of(meter).glob("days/*.ids")} - before) >= len(before)


@cases_in_ci(1)
@pytest.mark.parametrize("loss", ["damaged", "exchanged", "subtotals"])
def test_a_lost_result_is_made_again(meter, loss):
    expected = numbers(meter.ask("audit"))
    first, *others = sorted(store_of(meter).glob("days/*"))
    for file in others:
        if loss == "damaged":
            file.write_bytes(file.read_bytes()[:-30])
        elif loss == "exchanged":
            shutil.copy(first, file)
    if loss == "subtotals":
        min(store_of(meter).glob("*.zip")).write_bytes(b"")
    assert numbers(meter.ask("audit")) == expected


def test_a_worker_with_other_rules_stores_nothing(meter, monkeypatch):
    decode = Work.decode
    monkeypatch.setattr(Work, "decode", lambda content: Work(**vars(decode(content)) | {"digests": ["other"]}))
    assert "has other rules than its command" in meter.refusal("audit", *ON_FLINK)
    assert not [*store_of(meter).glob("*.zip")]


def test_a_follower_has_its_backlog_counted_on_flink(meter, monkeypatch):
    monkeypatch.setattr(delegation, "BACKLOG_OFFSETS", 5)
    repeat_a_result(meter, monkeypatch)

    with work_done(monkeypatch) as done:
        said = meter.run.attempt("audit", "--follow", "--json", *ON_FLINK, kill_after_ms=90_000)

    last = json.loads(said.out.splitlines()[-1])
    assert (last["difference_count"], last["notes"]) == (1, [])
    assert (done.raw[COMMAND], len(+done.raw)) == (0, 3)
    assert done.tasks["JudgeIds"]


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_follower_judges_ids_by_what_its_tasks_have_found(meter, monkeypatch, is_killed):
    follow_until(meter, "2025-01-20")
    monkeypatch.setattr(delegation, "SEARCHED_RECORDS", 1)
    kill_at(monkeypatch, meter, tasks.SeekIds, range(100) if is_killed else ())
    meter.send(1)
    meter.send(3, id="e3", at="2025-01-01")
    keep_a_copy(meter, monkeypatch)

    with work_done(monkeypatch) as done:
        said = meter.run.attempt("audit", "--follow", "--json", "--state", "follow", *ON_FLINK, kill_after_ms=90_000)

    lines = [*map(json.loads, said.out.splitlines())]
    assert [one["kind"] for line in lines for one in line["new_differences"]] == ["clean_doubled"]
    assert any("continues without them" in note for line in lines for note in line["notes"]) == is_killed
    assert done.tasks["SeekIds"] == (0 if is_killed else 3)
    assert not [*store_of(meter).glob("searches/*")]
