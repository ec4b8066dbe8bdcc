"""On real servers: two first deploys at once, a killed deploy, a killed removal, and the next pipeline."""

import json
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from surecount.cluster.kafka import clients
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.local.stack import Stack
from surecount.cluster.local.storage import Storage
from tests.simulation.histories.rules import ms_of
from tests.support.postgres import PASSWORD, running_postgres

pytestmark = pytest.mark.release

PIPELINE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
where = [{ field = "env", one_of = ["live"] }]

[checkpoint]
interval = "2 s"

[view]
store = "STORE"
password_env = "VIEW_PASSWORD"

[[aggregate]]
name = "monthly"
key = ["customer"]
sum = ["amount"]
window = "1 month"
publish = "NAME-totals"
"""
CLOSE = ("close", "--from", "2025-01-01", "--to", "2025-02-01", "--name", "jan", "--json")
OF_POSTGRES = "SELECT schemaname, tablename FROM pg_tables WHERE tableowner = 'ada' AND schemaname !~ '^(pg_|info)'"


@pytest.fixture
def postgres(monkeypatch):
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    with running_postgres() as server:
        yield server


@pytest.mark.timeout(2_400)
def test_a_pipeline_is_deployed_and_removed_through_kills_and_its_name_is_used_again(make, postgres, tmp_path):
    run = make(PIPELINE.replace("STORE", postgres.url), partitions=1)
    name, admin, stack = run.pipeline.name, Admin(run.pipeline.kafka), run.stack

    def attempt(command, *arguments, killed_at=None, directory=stack.directory):
        program = ["tests.support.killed", killed_at] if killed_at else ["surecount.cli.main"]
        cluster = [] if command.startswith("periods") else ["--dir", directory]
        line = [sys.executable, "-m", *program, *command.split(), run.file, *arguments, *cluster]
        done = subprocess.run(line, capture_output=True, text=True, check=False)
        print(command, *arguments, "→", done.returncode, done.stdout, done.stderr, flush=True)
        return done

    def succeed(*arguments, **options):
        done = attempt(*arguments, **options)
        assert done.returncode == 0
        return done.stdout

    def send(topic, *events):
        producer = clients.producer(clients.properties(run.pipeline.kafka))
        for day, amount, env in (*events, ("02-03", 0, "live")):
            event = {"ts": ms_of(f"2025-{day}T12:00:00Z"), "customer": "ada", "amount": amount, "env": env}
            producer.produce(topic, json.dumps(event))
        assert producer.flush(60) == 0

    def edit(old, new):
        run.file.write_text(run.file.read_text().replace(old, new))

    def january():
        return json.loads(succeed(*CLOSE))["totals"]["monthly"]["sum"]["amount"]

    def left_in_kafka():
        names = [*admin.metadata().topics, *admin.groups()]
        return {
            own.removeprefix(name) for own in names if own.startswith((f"{name}.", f"{name}-", f"surecount.{name}."))
        }

    # 1. Two first deploys at once. One may be refused, and one job runs.
    send(f"{name}.in", ("01-10", 1, "live"), ("01-11", 20, "eu"), ("01-12", "300", "live"))
    with ThreadPoolExecutor() as pool:
        codes = sorted(done.returncode for done in pool.map(lambda _: attempt("deploy", "--yes"), range(2)))
    assert codes in ([0, 0], [0, 1])
    assert len(run.flink.all_running(run.job.name)) == 1

    # 2. A deploy that upgrades, replays and recounts is killed while no job runs.
    edit('["live"] }]', '["live", "eu"] }]\nlenient = true')
    change = ("deploy", "--yes", "--from", "2025-01-01")
    assert attempt(*change, killed_at="submitting").returncode == -signal.SIGKILL
    succeed(*change)
    assert january() == 321
    succeed("view", "--once")
    statement = succeed("periods export", "jan")

    # 3. The removal respects what others have in the database, and is killed among the topics.
    with postgres.connect() as connection:
        connection.execute(f"CREATE TABLE public.prices (cents int); CREATE TABLE {name}.notes (note text)")
        connection.execute(f"CREATE VIEW public.report AS SELECT * FROM {name}.monthly")
        refused = attempt("remove", "--yes")
        assert (refused.returncode, "view report depends" in " ".join(refused.stderr.split())) == (1, True)
        assert run.flink.running(run.job.name)
        connection.execute("DROP VIEW public.report")
    assert attempt("remove", "--yes", killed_at=f"deleting {name}.rejects").returncode == -signal.SIGKILL
    succeed("remove", "--yes")
    assert left_in_kafka() == {".in", ".journal", ".periods", ".sent-files"}
    assert {*postgres.rows(OF_POSTGRES)} == {("public", "prices"), (name, "notes")}

    # 4. Kafka still knows the job's transactional ids, and the next pipeline needs no --accept.
    edit(f"{name}.in", f"{name}.new")
    succeed("deploy", "--yes")
    send(f"{name}.new", ("01-10", 7, "live"))
    assert succeed("periods export", "jan@1") == statement
    succeed("stop")

    # 5. The Flink of `serve --with-job` is down when its pipeline is removed.
    own_flink = Stack(tmp_path / "own", is_owned=True)
    own_flink.up(kafka=False, storage=Storage.of(str(stack.directory)), flink_port=0)
    own_flink.down()
    job_id = run.flink.jobs()[-1].id
    succeed("remove", "--yes", "--all", directory=own_flink.directory)
    assert left_in_kafka() == {".in", ".new"}
    folders = [path.name for root in (stack.savepoints_dir, stack.checkpoints_dir) for path in root.rglob("*")]
    assert not [folder for folder in folders if folder.startswith((f"{name}.", f"savepoint-{job_id[:6]}", job_id))]
