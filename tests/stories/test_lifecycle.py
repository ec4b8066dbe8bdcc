"""A job with a user's function is rescaled, crashes and survives a failed upgrade under load. Its books balance."""

import json

from confluent_kafka import Producer

from surecount._util.waiting import wait_until
from surecount.cluster.kafka import clients, topics
from tests.support.aborted_output import WAIT_S, cancel
from tests.support.by_hand import flink_run, refusal
from tests.support.commands import run_command, run_for, run_json
from tests.support.faults import frozen
from tests.support.pipelines import changed, life_of, recreate

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
out_of_orderness = "1 s"
idle_after = "5 s"

[state]
buckets = 4

[checkpoint]
interval = "2 s"

[[aggregate]]
name = "a"
key = ["customer"]
sum = ["amount"]
window = "5 s"
running = "2 s"
"""
PROMPT_FETCHES = 'properties = { "fetch.min.bytes" = "1" }'
FUNCTION = "import json\n\n\ndef decode(value):\n    return json.loads(value)\n"
DYING_FUNCTION = "import os\n\n\ndef decode(value):\n    os._exit(3)\n"


def test_the_books_balance_after_each_step_of_a_lifecycle(make, load):
    run = make(PIPELINE)
    feeding = load(run.pipeline, rate=50, keys=20, disorder_ms=500, bad=0.01, duplicates=0.05, seed=3)
    module = run.file.with_name("lifecycle_functions.py")
    module.write_text(FUNCTION)
    run = changed(run, run.file.read_text().replace("[source]", f'[source]\ndecode = "{module.stem}:decode"'))
    run = changed(run, run.file.read_text().replace("[kafka]", f"[kafka]\n{PROMPT_FETCHES}"))

    run_for(run, "submit")
    saved = run_json(run, "savepoint")[0]["savepoint"]
    rescaled = rescale(run)
    cancel(run.flink, rescaled)  # like a crash, it leaves retained checkpoints
    prune(run, saved, rescaled)
    try_another_placement(run)
    run = start_without_running_totals(run, rescaled)
    job_id = fail_an_upgrade(run, module)

    sent = feeding.end()
    report, _ = json.JSONDecoder().raw_decode(run_for(run, "audit", "--json"))
    (books,) = report["books"]
    assert report["balanced"]
    assert books["records_in"] == sent.records
    assert books["results"] and books["duplicates"] and books["rejected"]

    recreate_the_source_topic(run, job_id)


def rescale(run):
    job_id = run_json(run, "rescale", "--parallelism", "2")[0]["job"]

    def checkpoints():
        return run.flink.checkpoints(job_id)["counts"]["completed"]

    wait_until(lambda: checkpoints() >= 2, WAIT_S, "checkpoints", seen=lambda: run.failures(job_id))
    assert max(vertex["parallelism"] for vertex in run.flink.vertices(job_id)) == 2
    first, second = life_of(run).ledger(run.job).runs()
    assert (first.parallelism, first.snapshot) == (1, None)
    assert (second.parallelism, second.snapshot) == (2, first.stopped_with)
    restored = run.flink.checkpoints(job_id)["latest"]["restored"]["external_path"]
    assert restored.endswith(first.stopped_with.rpartition("/")[2])
    assert f"{run.job.name}: RUNNING" in run_for(run, "watch", "--for", "1")
    return job_id


def prune(run, saved, crashed):
    """The next start shows that the newest snapshot is still whole."""
    assert crashed in run_command(run.file.parent, "jobs", "--dir", str(run.stack.directory))
    newest = run_json(run, "snapshots")[0]["newest"]
    assert f"/{crashed}/chk-" in newest
    command = ("snapshots", "prune", run.file.name, "--dir", str(run.stack.directory), "--keep", "1", "--json")
    removed = {row["path"] for row in json.loads(run_command(run.file.parent, *command))}
    assert saved in removed
    assert life_of(run).snapshots(run.job).newest.path == newest


def try_another_placement(run):
    """Flink's own command line passes by the checks of `surecount start`. The job would find none of its state."""
    newest = life_of(run).snapshots(run.job).newest.path
    cause = refusal(run, flink_run(run, newest, {}, placement="hashed", parallelism=1))
    assert 'set state.placement = "even"' in cause, "the refusal has another cause"


def start_without_running_totals(run, crashed):
    """The snapshot has the state of a sink that the job no longer has."""
    run = changed(run, run.file.read_text().replace('running = "2 s"', ""))
    printed = run_for(run, "start", "--parallelism", "1")
    last = life_of(run).ledger(run.job).runs()[-1]
    assert f"runs as {last.job_id}" in printed
    assert f"/{crashed}/chk-" in last.snapshot
    return run


def fail_an_upgrade(run, module):
    """The new code kills its Python worker at the first record. Returns the job that runs the old code again."""
    module.write_text(DYING_FUNCTION)
    printed = run_for(run, "upgrade", "--yes", "--accept", "fails_trial", expect=1)
    module.write_text(FUNCTION)
    assert "runs again as it did in run 3" in " ".join(printed.split())
    *_, old, failed, again = life_of(run).ledger(run.job).runs()
    assert failed.snapshot == old.stopped_with
    assert again.code_hash == old.code_hash != failed.code_hash
    return again.job_id


def recreate_the_source_topic(run, job_id):
    """The job sees the new topic only when that has grown beyond the job's offsets."""
    source, kafka = run.pipeline.first_topic, run.pipeline.kafka
    ends = topics.offsets(kafka, [source])
    with frozen(run.stack.processes()["taskmanager-1"]):
        recreate(run, source, partitions=len(ends))
        with Producer(clients.properties(kafka)) as producer:
            for (_, partition), (_, end) in ends.items():
                for _ in range(end + 10):
                    producer.produce(source, b"{}", partition=partition)
    wait_until(lambda: run.flink.state(job_id) == "FAILED", WAIT_S, "the job to end", seen=lambda: run.failures(job_id))
    assert source in run.flink.cause(job_id)
    assert "was deleted and recreated" in run.flink.cause(job_id)
    assert "would be skipped" in " ".join(run_for(run, "start", expect=1).split())
