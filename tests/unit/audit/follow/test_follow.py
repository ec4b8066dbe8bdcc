"""The continuous audit of a small job: it accepts correct outputs and finds each fault, even if it is killed."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from surecount.audit.books.differences import Difference
from surecount.audit.count import reading
from surecount.audit.count.residual_table import CHECKPOINTS
from surecount.audit.count.share import ALL, Share
from surecount.audit.count.state import Status, Store
from surecount.audit.follow import follow as following
from surecount.audit.follow.follow import Follower, Progress
from surecount.errors import SurecountError
from surecount.history.cuts.consistent_cut import Cut
from surecount.history.versions import NO_PAST, ConfigVersion, LostAtStart, Past
from surecount.model.config import Pipeline
from tests.support.examples import examples, few_cases, full_suite_only
from tests.support.shop_topics import (
    AFTER,
    BEFORE,
    EVENTS,
    MUTATIONS,
    PIPELINE,
    PLAIN_EVENTS,
    SOME_EVENTS,
    Event,
    Shop,
    ShopJob,
    first_result,
    give_up,
    run_job,
    run_upgraded_job,
)
from tests.support.topics_in_memory import MINUTE, T0, MemoryReader, dump, rfc3339


class Audit:
    """A follower of topics in memory, which can be killed at any time."""

    def __init__(self, topics: Shop, folder: Path, *, share: Share = ALL, past: Past = NO_PAST, seed: int = 0) -> None:
        self.topics, self.past, self.progress = topics, past, list[Progress]()
        self._folder, self._share, self._seed = folder, share, seed
        self.pipeline: Pipeline = PIPELINE
        self.start()

    def start(self) -> None:
        """Begin with the state on disk."""
        self._store = Store(self._folder, "shop", self._share)
        self.follower = Follower(
            self.pipeline,
            self._store,
            self._share,
            past=lambda: self.past,
            on_progress=self.progress.append,
            open_reader=lambda ranges: MemoryReader(self.topics, ranges, self._seed),
        )

    def kill(self) -> None:
        """Stop it like `kill -9`: nothing is saved, and the lock is released."""
        self._store.close()

    @property
    def differences(self) -> list[Difference]:
        return [difference for one in self.progress for difference in one.findings.differences]

    @property
    def notes(self) -> list[str]:
        return [note for one in self.progress for note in one.findings.notes]

    @property
    def status(self) -> Status:
        return self.progress[-1].status


IN_MEMORY = "/dev/shm" if Path("/dev/shm").is_dir() else None
"""An audit waits until its state is on disk, which takes most of the time of these tests."""


@contextmanager
def audits(topics: Shop, number: int = 1, **options: Any) -> Iterator[list[Audit]]:
    with TemporaryDirectory(dir=IN_MEMORY) as folder:
        found = [Audit(topics, Path(folder) / str(index), **options) for index in range(number)]
        yield found
        for one in found:
            one.kill()


STEPS = st.lists(
    st.tuples(EVENTS.map(lambda events: events[:8]), st.integers(0, 7), st.booleans()), min_size=1, max_size=5
)


@full_suite_only
@settings(max_examples=examples(200), deadline=None)
@given(STEPS, st.integers(0, 99))
def test_a_correct_job_has_no_differences_even_if_the_audit_is_killed(steps: list[Any], seed: int) -> None:
    job = ShopJob()
    with audits(job.topics, 2, seed=seed) as (steady, killed):
        for events, through, quiet in steps:
            cut = replace(job.checkpoint(events, through), quiet=quiet)
            for one in (steady, killed):
                one.follower.step(cut)
            killed.kill()
            killed.start()
        assert steady.differences == killed.differences == []
        assert steady.status == killed.status
        results = sum(len(log) for (topic, _), log in job.topics.messages.items() if topic == "results")
        assert steady.status == Status(results, 0, 0, 0, T0 + 10 * MINUTE)


@full_suite_only
@settings(max_examples=examples(200), deadline=None)
@given(STEPS, st.data())
def test_a_lost_or_doubled_output_is_found_if_the_full_audit_finds_it(steps: list[Any], data: st.DataObject) -> None:
    job = ShopJob()
    cuts = [job.checkpoint(events, through) for events, through, _ in steps]
    outputs = [
        (one, offset) for one, log in job.topics.messages.items() if one[0] != "in" for offset in range(len(log))
    ]
    if not outputs:
        return
    topic_partition, offset = data.draw(st.sampled_from(outputs))
    log = job.topics.messages[topic_partition]
    if data.draw(st.booleans()):
        log.remove(log[offset])
    else:
        again = log[offset]
        job.topics.put(topic_partition[0], again.value(), again.key(), topic_partition[1], headers=again.headers())
        cuts[-1] = job.topics.cut()
    expected = job.topics.audit().difference_count
    with audits(job.topics) as (audit,):
        for cut in cuts:
            audit.follower.step(cut)
            audit.kill()
            audit.start()
        assert bool(audit.status.differences) == bool(expected)
        assert audit.status.differences == len(audit.differences)


@few_cases(2)
@pytest.mark.parametrize("name", sorted({*MUTATIONS} - {"results out of order"}))
@pytest.mark.parametrize("seed", range(2))
def test_every_mutation_is_found(name: str, seed: int) -> None:
    kind, mutate = MUTATIONS[name]
    topics = run_job(SOME_EVENTS, through=4)
    with audits(topics, 2, seed=seed) as (right, wrong):
        right.follower.step(topics.cut())
        assert right.status.differences == 0
        mutate(topics)
        wrong.follower.step(topics.cut())
        # A second result is a window with too many records.
        wanted = {"doubled": "uneven", "reject_changed": "reject_changed"}.get(kind, kind)
        assert wanted in {difference.kind for difference in wrong.differences}
        assert wrong.status.differences >= len(wrong.differences) >= 1


def moving(cut: Cut) -> Cut:
    return replace(cut, quiet=False)


def test_outputs_committed_before_their_input_offsets_are_no_difference() -> None:
    """Kafka may show a checkpoint's outputs while the group still has the input offsets of the one before."""
    job = ShopJob()
    with audits(job.topics) as (audit,):
        before = job.checkpoint([Event(0)], 1)
        audit.follower.step(moving(before))
        for minute in range(1, 10):
            after = job.checkpoint([Event(0), Event(minute)], minute + 1)
            is_between = minute % CHECKPOINTS
            audit.follower.step(moving(replace(before, outputs=after.outputs) if is_between else after))
            before = after
        audit.follower.step(before)
        assert audit.differences == []


def test_while_the_job_runs_only_a_lasting_difference_is_reported() -> None:
    job = ShopJob()
    with audits(job.topics) as (audit,):
        cut = moving(job.checkpoint([Event(0, n=5)], 1))
        job.topics.remove(first_result(job.topics), 0)
        for minute in range(1, CHECKPOINTS + 1):
            # The job is down while producers go on: seeing the same checkpoint again proves nothing new.
            for _ in range(CHECKPOINTS):
                audit.follower.step(cut)
            assert audit.differences == []
            cut = moving(job.checkpoint([Event(minute)], minute + 1))
        audit.follower.step(cut)
        lost = audit.differences[0]
        assert lost.kind == "uneven"
        assert lost.detail.startswith("input less outputs is 1 (")


def test_shards_divide_keys_and_differences() -> None:
    topics = run_job(SOME_EVENTS, through=4)
    for name in ("a lost result", "a missing reject", "a sum off by one"):
        MUTATIONS[name][1](topics)
    with audits(topics) as (whole,):
        whole.follower.step(topics.cut())
    found = []
    for shard in (1, 2, 3):
        with audits(topics, share=Share(1, shard, 3)) as (part,):
            part.follower.step(topics.cut())
            found.append(part)
    assert sorted(str(one) for part in found for one in part.differences) == sorted(map(str, whole.differences))
    assert sum(part.status.windows for part in found) == whole.status.windows
    assert max(part.status.windows for part in found) < whole.status.windows


@settings(max_examples=examples(50), deadline=None)
@given(PLAIN_EVENTS, st.integers(0, 8), st.integers(0, 8), st.integers(0, 30))
def test_an_upgrade_during_the_audit_causes_no_differences(
    events: list[Event], first: int, second: int, halt: int
) -> None:
    topics = run_upgraded_job({0: first, 1: second}, events)
    begin = {("in", 0): first, ("in", 1): second}
    whole = topics.cut()
    # No window is closed before the upgrade.
    early = {one: (0, min(end, begin[one], halt)) for one, (_, end) in whole.sources.items()}
    with audits(topics) as (audit,):
        audit.follower.step(moving(replace(whole, sources=early, outputs=dict.fromkeys(whole.outputs, (0, 0)))))
        audit.past = Past([ConfigVersion(BEFORE), ConfigVersion(AFTER, begin)])
        audit.follower.step(whole)
        assert audit.differences == []
        results = sum(len(log) for (topic, _), log in topics.messages.items() if topic == "results")
        assert audit.status.windows == results


@pytest.fixture
def clocks_agree(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(following, "max_ahead_of_append_ms", lambda *_: 0)


def delete(cut: Cut, **begins: int) -> Cut:
    """The cut after Kafka deleted the first records in partition 0 of some topics."""

    def after(ranges: Any) -> Any:
        return {one: (begins.get(one[0], 0) if one[1] == 0 else 0, end) for one, (_, end) in ranges.items()}

    return replace(cut, sources=after(cut.sources), outputs=after(cut.outputs))


@pytest.mark.usefixtures("clocks_agree")
def test_records_that_the_audit_has_read_may_be_deleted() -> None:
    job = ShopJob()
    with audits(job.topics) as (audit,):
        first = job.checkpoint(SOME_EVENTS, 4)
        audit.follower.step(first)
        begins = {
            topic: end
            for (topic, partition), (_, end) in (*first.sources.items(), *first.outputs.items())
            if not partition
        }
        audit.kill()
        audit.start()
        audit.follower.step(delete(job.checkpoint([Event(0), Event(5)], 6), **begins))
        assert (audit.differences, audit.notes, audit.status.unjudged) == ([], [], 0)


@pytest.mark.usefixtures("clocks_agree")
@pytest.mark.parametrize("topic", ["in", "results", "corrections", "rejects"])
def test_records_deleted_before_the_audit_read_them_cause_a_note(topic: str) -> None:
    job = ShopJob()
    with audits(job.topics) as (audit,):
        job.checkpoint([replace(event, late=False) for event in SOME_EVENTS], 4)
        cut = job.checkpoint([Event(0, who="bob"), Event(1), Event(0, bad=True)], 4)
        audit.follower.step(delete(cut, **{topic: 1}))
        assert audit.differences == []
        assert [note for note in audit.notes if "deleted before the audit read them" in note] == audit.notes != []
        # Windows without deleted records are still judged.
        later = [Event(minute) for minute in range(15, 18)]
        cut = replace(job.checkpoint(later, 18), at_ms=T0 + 30 * MINUTE)
        lost = rfc3339(T0 + 15 * MINUTE).encode()
        for log in job.topics.messages.values():
            log[:] = [one for one in log if b"by_who" not in (one.key() or b"") or lost not in (one.key() or b"")]
        audit.follower.step(delete(cut, **{topic: 1}))
        assert [one.kind for one in audit.differences] == ["uneven"]


def test_records_that_the_job_lost_are_reported_once() -> None:
    job = ShopJob()
    with audits(job.topics) as (audit,):
        audit.past = Past(
            unread=[LostAtStart(2, "in", 0, 0, 1, accepted=False), LostAtStart(3, "in", 1, 0, 1, accepted=True)]
        )
        for minute in range(3):
            audit.follower.step(job.checkpoint([Event(minute), Event(minute, partition=1)], minute + 1))
            audit.kill()
            audit.start()
        assert [(one.kind, one.where) for one in audit.differences] == [("deleted_unread", "in-0@0")]
        assert [note.endswith("(accepted)") for note in audit.notes] == [True]


def test_a_recreated_topic_stops_the_audit(tmp_path: Path) -> None:
    audit = Audit(ShopJob().topics, tmp_path)
    audit.follower.check_topics({"in": "1", "results": "2"})
    audit.follower.check_topics({"in": "1", "results": "2", "new": "3"})
    audit.follower.check_topics({"in": "1"})
    with pytest.raises(SurecountError, match="in was deleted and recreated while the job read it") as raised:
        audit.follower.check_topics({"in": "9", "results": "2", "new": "3"})
    assert raised.value.exit_code == 1


def test_a_job_that_restored_an_old_checkpoint_is_judged_once_it_has_caught_up() -> None:
    job = ShopJob()
    with audits(job.topics) as (audit,):
        early = job.checkpoint([Event(0)], 1)
        late = replace(job.checkpoint([Event(1), Event(2)], 2), at_ms=T0 + 11 * MINUTE)
        audit.follower.step(late)
        audit.follower.step(replace(early, outputs=late.outputs, at_ms=T0 + 12 * MINUTE))
        assert audit.status.verdict_ms == T0 + 11 * MINUTE
        audit.follower.step(replace(late, at_ms=T0 + 13 * MINUTE))
        assert (audit.status.verdict_ms, audit.differences) == (T0 + 13 * MINUTE, [])


def read_in_parts(monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    monkeypatch.setattr(following, "_SAVE_EVERY_S", seconds)
    monkeypatch.setattr(reading, "_BATCH", 1)


@full_suite_only
@pytest.mark.parametrize("name", ["a lost result", "a missing reject", "a result that is no JSON"])
def test_a_kill_in_the_middle_of_a_step_does_not_change_the_verdict(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The audit saves its state while it reads. A restart from any saved state leads to the same verdict."""
    read_in_parts(monkeypatch, -1.0)
    topics = run_job(SOME_EVENTS, through=4)
    MUTATIONS[name][1](topics)
    with audits(topics) as (steady,):
        steady.follower.step(topics.cut())
    saves = len(steady.progress)
    assert saves > 10

    class KilledError(Exception):
        pass

    for last in range(1, saves, 2):
        with audits(topics) as (audit,):
            save, saved = Store.save, 0

            def save_and_die(store: Store, *state: Any, last: int = last, save: Callable[..., None] = save) -> None:
                nonlocal saved
                save(store, *state)
                saved += 1
                if saved == last:
                    raise KilledError

            with monkeypatch.context() as patch:
                patch.setattr(Store, "save", save_and_die)
                with pytest.raises(KilledError):
                    audit.follower.step(topics.cut())
            audit.kill()
            audit.start()
            audit.follower.step(topics.cut())
            assert audit.status == steady.status
            assert sorted(map(str, audit.differences)) == sorted(map(str, steady.differences))


VALID = {"ts": T0, "who": "ada", "shard": 1, "n": 7, "weight": 1.5, "price": "1"}


@few_cases(1)
@pytest.mark.parametrize("who", ["ada", "bob", "eve", "joe"])
def test_a_record_that_the_job_failed_on_is_accepted_in_the_shard_of_its_key(who):
    topics = run_job(SOME_EVENTS, through=4)
    origin = give_up(topics, b"internal_error", dump({**VALID, "who": who}))
    notes = []
    for shard in (1, 2, 3):
        with audits(topics, share=Share(shard=shard, shards=3)) as (audit,):
            audit.follower.step(topics.cut())
            assert audit.differences == []
            notes += audit.notes
    [note] = notes
    assert f"{origin} (audit: valid)" in note


@pytest.mark.usefixtures("clocks_agree")
@pytest.mark.parametrize("case", ["reject first", "record first", "record deleted"])
def test_a_record_that_the_job_failed_on_and_its_reject_may_be_in_different_checkpoints(case):
    topics = run_job(SOME_EVENTS, through=4)
    give_up(topics, b"internal_error", dump(VALID))
    cut = topics.cut()
    lagging = "sources" if case == "reject first" else "outputs"
    with audits(topics) as (audit,):
        audit.follower.step(moving(replace(cut, **{lagging: dict.fromkeys(getattr(cut, lagging), (0, 0))})))
        audit.kill()
        audit.start()
        audit.follower.step(delete(cut, **{"in": 5}) if case == "record deleted" else cut)
        assert audit.differences == []
        [note] = audit.notes
        assert ("are deleted" if case == "record deleted" else "audit: valid") in note


@pytest.mark.parametrize("value", [b"{", dump(VALID)])
def test_a_second_reject_of_a_record_that_the_job_failed_on_is_found(value):
    topics = run_job(SOME_EVENTS, through=4)
    give_up(topics, b"internal_error", value)
    with audits(topics) as (audit,):
        audit.follower.step(topics.cut())
        MUTATIONS["a reject that is written twice"][1](topics)
        audit.follower.step(topics.cut())
        assert audit.differences


@pytest.mark.parametrize("is_right", [True, False])
def test_a_state_of_version_2_is_continued(is_right, tmp_path):
    """The released code wrote the sample: it had read the outputs of two checkpoints, and the input of the first."""
    shutil.copytree(Path(__file__).parent / "version_2", tmp_path, dirs_exist_ok=True)
    job = ShopJob()
    job.checkpoint([*SOME_EVENTS, Event(4, "eve", n=10**30, cents=-7, weight=1e16), Event(4, "eve", weight=0.3)], 2)
    job.checkpoint([Event(0, n=9), Event(3, weight=0.7), Event(0, bad=True)], 4)
    cut = job.checkpoint([], 6)
    if not is_right:
        for log in job.topics.messages.values():
            log[:] = [one for one in log if b'"by_who","key":{"who":"eve"' not in (one.key() or b"")]
    audit = Audit(job.topics, tmp_path)
    audit.follower.step(cut)
    lost = f"input less outputs is 2 (n {10**30 + 1}), and should be 0"
    assert [one.detail for one in audit.differences] == ([] if is_right else [lost])
    audit.kill()
    state = Store(tmp_path, "shop").load()
    assert not state.rejects and not any(map(len, state.tables.values()))
