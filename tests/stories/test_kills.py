"""`send`, a spool and a view are killed in the middle of their work. Each event is there once after their restart."""

import json
import signal
import subprocess
from contextlib import ExitStack, closing

from surecount._util.waiting import wait_until
from surecount.audit.proofs.spools import audit_spools
from surecount.cluster.kafka import topics
from tests.support.clients import clients
from tests.support.commands import COMMAND, run_command
from tests.support.journals import judge
from tests.support.results import committed, held, keep_writing, pipeline_of, totals
from tests.support.sends import check_each_once, feed, lines_of, pipeline_on, sending, wait_for_end, wait_until_sent
from tests.support.spool_processes import TIMEOUT_S, At, Spools, kill
from tests.support.spools import append, entry, open_log
from tests.support.threads import running_thread


def test_a_killed_send_is_resumed(stack, tmp_path):
    run, lines = pipeline_on(stack, tmp_path), lines_of(range(60_000))
    (tmp_path / "lines.jsonl").write_bytes(b"".join(lines))
    first_part = sum(map(len, lines[:20_000]))
    with sending(tmp_path, run.file.name, "-", "--id", "x") as process:
        feed(process, lines[:20_000])
        wait_until_sent(run.pipeline, process, first_part)
        feed(process, lines[20_000:50_000])  # it returns when `send` has read nearly all, so the kill finds it busy
        process.kill()
        assert wait_for_end(process)[0] == -signal.SIGKILL

    printed = run_command(tmp_path, "send", run.file.name, "lines.jsonl", "--id", "x", "--resume", "--json")
    assert json.loads(printed)["resumed_from"] >= first_part
    check_each_once(run.pipeline, lines)


def test_a_killed_spool_keeps_what_it_has_acknowledged(stack, tmp_path):
    spools = Spools(stack, tmp_path, "killed-spool")
    spools.create_topics()

    def command(*arguments):
        return run_command(tmp_path, "spool", *arguments, "--dir", "spool")

    with ExitStack() as running, clients(spools.client) as senders:
        running.callback(spools.kill)
        spool = spools.start(at=At("produced", 4, kill))  # before the commit of these events
        spool.join(TIMEOUT_S)
        assert spool.exitcode == -signal.SIGKILL, spools.log
    with closing(open_log(spools.folder)) as log:
        assert append(log, entry(b"too large for Kafka" * 500_000)) == ["accepted"]

    waiting = json.loads(command("status", "--json"))["waiting"]
    assert len(command("export", "--json").splitlines()) == waiting > 1
    assert "all events are sent" in command("drain", spools.file.name)
    assert "1 event is dismissed" in command("dismiss")
    verdict = judge([sender.journal for sender in senders], spools.records())
    assert verdict.passed and verdict.acknowledged, f"{verdict}\n{spools.log}"
    assert audit_spools(spools.pipeline, timeout_s=TIMEOUT_S).balanced


def test_a_killed_view_adds_nothing_twice(stack, tmp_path):
    store = f'[view]\nstore = "sqlite:///{tmp_path}/shop.db"\n'
    pipeline, text = pipeline_of("killed-view", stack.bootstrap_servers, store)
    (tmp_path / "shop.toml").write_text(text)
    topics.ensure_source(pipeline, 3)
    topics.ensure_outputs(pipeline)

    def counted():
        done = subprocess.run([*COMMAND, "query", "shop.toml", "--json"], cwd=tmp_path, capture_output=True)
        return len(json.loads(done.stdout or "{}").get("rows", ()))

    with running_thread(keep_writing, pipeline, 400, 1, []):
        with subprocess.Popen([*COMMAND, "view", "shop.toml"], cwd=tmp_path) as view:
            try:
                wait_until(counted, TIMEOUT_S, "the view's first rows")
            finally:
                view.kill()
        at_the_kill = len(committed(pipeline))
        wait_until(lambda: len(committed(pipeline)) > at_the_kill, TIMEOUT_S, "further results")

    assert "is complete" in run_command(tmp_path, "view", "shop.toml", "--once")
    assert held(pipeline, pipeline.view) == totals(committed(pipeline))
