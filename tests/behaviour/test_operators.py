"""Commands that start and stop jobs are killed at each write, or overtaken there by a second operator."""

from __future__ import annotations

from itertools import count

import pytest

from surecount._util import clock
from surecount.errors import SurecountError
from tests.support.examples import cases_in_ci
from tests.support.interleavings import PIPELINE, WINDOW_MS, check_each_result_once
from tests.support.pipelines import changed, life_of, send, wait_for_checkpoint

COMMANDS = {"start": (), "stop": (), "rescale": ("--parallelism", "2"), "upgrade": ("--yes",)}


def start_somehow(run):
    """`start` works, or names the parallelism with which it does."""
    if (done := run.attempt("start", "--parallelism", "1")).code:
        assert "--parallelism 2`" in done.err
        run.command("start", "--parallelism", "2")
        run.command("rescale", "--parallelism", "1")
    assert len(run.cluster.running) == 1


@cases_in_ci(4)
@pytest.mark.parametrize("trouble", ["killed", "start", "stop"])
@pytest.mark.parametrize("command", COMMANDS)
def test_no_window_is_lost_or_doubled(simulate, command, trouble):
    run, at_ms = simulate(PIPELINE), clock.now_ms() - 1_000 * WINDOW_MS
    run.command("submit")
    for write in count(1):
        send(run, 10, at_ms + write * WINDOW_MS, keys=5)
        if command == "start":
            run.command("stop")
        elif command == "upgrade":
            run.file.write_text(run.file.read_text().replace(f'"{599 + write} s"', f'"{600 + write} s"'))

        def prepare(process, write=write):
            if trouble == "killed":
                process.kill_at = write
            else:
                process.at_write(write, lambda: run.attempt(trouble))

        done = run.attempt(command, *COMMANDS[command], prepare=prepare)
        assert len(run.cluster.running) <= 1
        if run.cluster.running:
            run.attempt("stop")
        start_somehow(run)
        if done.writes < write:
            break
    assert (done.code, write > 2) == (0, True), done
    check_each_result_once(run, 10 * write, at_ms + write * WINDOW_MS)


def test_a_job_is_stopped_only_for_a_successor_that_fits(simulate):
    run = simulate(PIPELINE)
    life, now = life_of(run), clock.now_ms()
    send(run, 10, now)
    first = life.start([run.job])[run.job]
    wait_for_checkpoint(run, 10)

    text = run.file.read_text()
    other_key = changed(run, text.replace('["customer"]', '["country"]'))
    with pytest.raises(SurecountError, match=r"country(?s:.*)aggregate was not stopped"):
        life_of(other_key).rescale([other_key.job], 2)
    assert run.flink.state(first) == "RUNNING"

    run.file.write_text(text)
    with life.successor(run.job, 2) as unfit:
        life.stop([run.job])
        life.start([run.job], parallelism=1, waiting=unfit)
    assert [job.graph.parallelism for job in run.cluster.running] == [1]
    check_each_result_once(run, 10, now)
