"""When `serve --with-job` makes an attempt to run its jobs."""

from hypothesis import given
from hypothesis import strategies as st

from surecount.cluster.flink.rest import FlinkJob
from surecount.operate.keeper.schedule import CANCELLED_S, REFUSED, Schedule

PID = 7


def job(state, number=1):
    return FlinkJob(f"id{number}", "meter.aggregate", state, number)


def deployed():
    schedule = Schedule()
    assert schedule.is_due(0, PID, [])
    assert schedule.attempted(0, 0, [job("RUNNING")]) is None
    return schedule


def test_a_stopped_job_stays_so_until_the_jobmanager_is_new():
    schedule = deployed()
    assert not schedule.is_due(10_000, PID, [job("FINISHED")])
    assert not schedule.is_due(20_000, PID, [])  # Flink has forgotten it
    assert schedule.is_due(20_001, PID + 1, [])


def test_a_failed_job_gets_an_attempt_at_once():
    assert deployed().is_due(1, PID, [job("FAILED")])


def test_a_cancelled_job_gets_one_unless_a_command_starts_its_successor():
    alone, followed = deployed(), deployed()
    for schedule in (alone, followed):
        assert not schedule.is_due(1, PID, [job("CANCELED")])
    assert alone.is_due(1 + CANCELLED_S, PID, [job("CANCELED")])
    assert not followed.is_due(1 + CANCELLED_S, PID, [job("RUNNING", 2), job("CANCELED")])


def test_only_a_job_that_counts_allows_long_pauses_between_refusals():
    def last_pause_s(jobs):
        schedule = Schedule()
        return [schedule.attempted(0, REFUSED, jobs) for _ in range(10)][-1]

    assert last_pause_s([job("RUNNING")]) == 3_600
    assert last_pause_s([job("FAILED")]) == last_pause_s([]) == 120


@given(st.lists(st.sampled_from([REFUSED, 2, -9]), min_size=1, max_size=20))
def test_failed_attempts_are_repeated_after_their_pause_and_no_sooner(exit_codes):
    schedule, now_s, jobs = Schedule(), 0.0, []
    for number, code in enumerate(exit_codes):
        assert schedule.is_due(now_s, PID, jobs)
        jobs.append(job("FAILED", number))
        pause_s = schedule.attempted(now_s, code, jobs)
        assert 60 <= pause_s <= 3_600 if code == REFUSED else 1 < pause_s <= 60
        assert not schedule.is_due(now_s + pause_s - 1, PID, jobs)
        now_s += pause_s
