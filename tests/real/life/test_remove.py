"""On real servers: two first deploys at once, a killed deploy, a killed removal, and the next pipeline."""

import json
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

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


@pytest.fixture
def team(make, postgres):
    """A pipeline that is not deployed yet, and what its team does with it."""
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

    doings = (attempt, succeed, send, edit, january, left_in_kafka)
    return SimpleNamespace(run=run, **{doing.__name__: doing for doing in doings})


@pytest.mark.timeout(1_800)
def test_two_first_deploys_at_once_and_a_killed_one_give_the_true_bill(team):
    run, name = team.run, team.run.pipeline.name

    # 1. Two first deploys at once. One may be refused, and one job runs.
    team.send(f"{name}.in", ("01-10", 1, "live"), ("01-11", 20, "eu"), ("01-12", "300", "live"))
    with ThreadPoolExecutor() as pool:
        codes = sorted(done.returncode for done in pool.map(lambda _: team.attempt("deploy", "--yes"), range(2)))
    assert codes in ([0, 0], [0, 1])
    assert len(run.flink.all_running(run.job.name)) == 1

    # 2. A deploy that upgrades, replays and recounts is killed while no job runs.
    team.edit('["live"] }]', '["live", "eu"] }]\nlenient = true')
    change = ("deploy", "--yes", "--from", "2025-01-01")
    assert team.attempt(*change, killed_at="submitting").returncode == -signal.SIGKILL
    team.succeed(*change)
    team.send(f"{name}.in")  # the restored job has read only the replay, so its watermark is in January
    assert team.january() == 321


@pytest.mark.timeout(1_800)
def test_a_killed_removal_continues_and_the_name_is_used_again(team, postgres, tmp_path):
    run, name, stack = team.run, team.run.pipeline.name, team.run.stack
    team.send(f"{name}.in", ("01-10", 1, "live"))
    team.succeed("deploy", "--yes")
    assert team.january() == 1
    team.succeed("view", "--once")
    statement = team.succeed("periods export", "jan")

    # 1. The removal respects what others have in the database, and is killed among the topics.
    with postgres.connect() as connection:
        connection.execute(f"CREATE TABLE public.prices (cents int); CREATE TABLE {name}.notes (note text)")
        connection.execute(f"CREATE VIEW public.report AS SELECT * FROM {name}.monthly")
        refused = team.attempt("remove", "--yes")
        assert (refused.returncode, "view report depends" in " ".join(refused.stderr.split())) == (1, True)
        assert run.flink.running(run.job.name)
        connection.execute("DROP VIEW public.report")
    assert team.attempt("remove", "--yes", killed_at=f"deleting {name}.rejects").returncode == -signal.SIGKILL
    team.succeed("remove", "--yes")
    assert team.left_in_kafka() == {".in", ".journal", ".periods", ".sent-files"}
    assert {*postgres.rows(OF_POSTGRES)} == {("public", "prices"), (name, "notes")}

    # 2. Kafka still knows the job's transactional ids, and the next pipeline needs no --accept.
    team.edit(f"{name}.in", f"{name}.new")
    team.succeed("deploy", "--yes")
    team.send(f"{name}.new", ("01-10", 7, "live"))
    assert team.succeed("periods export", "jan@1") == statement
    job_id = run.flink.running(run.job.name).id
    team.succeed("stop")

    # 3. The Flink of `serve --with-job` is down when its pipeline is removed.
    own_flink = Stack(tmp_path / "own", is_owned=True)
    own_flink.up(kafka=False, storage=Storage.of(str(stack.directory)), flink_port=0)
    own_flink.down()
    team.succeed("remove", "--yes", "--all", directory=own_flink.directory)
    assert team.left_in_kafka() == {".in", ".new"}
    folders = [path.name for root in (stack.savepoints_dir, stack.checkpoints_dir) for path in root.rglob("*")]
    assert not [folder for folder in folders if folder.startswith((f"{name}.", f"savepoint-{job_id[:6]}", job_id))]
