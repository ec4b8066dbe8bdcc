"""Jobs log in with tokens: on a stock Flink, and from a command. ``test_secrets.py`` has the other tests of tokens."""

from __future__ import annotations

import re
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from surecount._util.waiting import wait_until
from surecount.cluster.flink.transactions import ask
from surecount.cluster.kafka import consumer_groups, token_command, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import LoginError
from surecount.cluster.local.prerequisites import find_java
from surecount.cluster.local.stack import Stack
from surecount.model import config
from surecount.model.config import Kafka
from surecount.operate.lifecycle.clusters import find_cluster
from surecount.operate.lifecycle.submit import submit
from tests.real.security.test_secrets import read_files, rest_answers
from tests.support import msk, oauth
from tests.support.class_loaders import remove_socket
from tests.support.commands import run_for
from tests.support.oauth import TokenServer
from tests.support.pipelines import PIPELINE, Running, running_stack, send
from tests.support.stock_flink import JOBMANAGER, TASKMANAGER, stock_flink

pytestmark = pytest.mark.release

LIFETIME_S = 20


@pytest.fixture(scope="module")
def tokens(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TokenServer]:
    with oauth.token_server(tmp_path_factory.mktemp("token-server"), LIFETIME_S) as server:
        yield server


@pytest.fixture(scope="module")
def stack(
    tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest, tokens: TokenServer
) -> Iterator[Stack]:
    """A stack whose broker validates JWTs and the tokens of MSK, and has a user with PLAIN. Flink logs at DEBUG."""
    plain = {
        "sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER,PLAIN",
        "listener.name.clients.plain.sasl.jaas.config": (
            'org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="plain";'
        ),
    }
    stack = Stack(tmp_path_factory.mktemp("oauth"), is_owned=True)
    with (
        pytest.MonkeyPatch.context() as patch,
        msk.brokers(tmp_path_factory.mktemp("validator")) as validator,
        oauth.brokers(tokens, plain | validator) as settings,
    ):
        patch.setenv("ROOT_LOG_LEVEL", "DEBUG")
        with running_stack(stack, request, settings, secure=True):
            yield stack


def _wait_for_offset(run: Running, offset: int) -> None:
    partition = (run.job.inputs[0], 0)

    def committed() -> int | None:
        return consumer_groups.committed(run.pipeline.kafka, run.job.group_id, [partition]).get(partition)

    wait_until(lambda: committed() == offset, 240, f"a checkpoint at offset {offset}", poll_s=1, seen=committed)


def test_jobs_with_their_own_class_loaders_log_in_side_by_side_and_leave_no_login(
    stack: Stack, tokens: TokenServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ROOT_LOG_LEVEL", "INFO")
    (tmp_path / "password").write_text("plain")
    plain = stack.kafka_as_admin.model_dump()
    plain["security"] |= {"mechanism": "PLAIN", "password_file": str(tmp_path / "password")}
    for kafka in (Kafka.model_validate(plain), stack.kafka_as_admin):
        assert ask(kafka, stack.flink_env()).features
    with stock_flink(tmp_path / "flink") as cluster:
        flink, environment = find_cluster(tmp_path, cluster.url)
        runs = {}
        for name in ("one", "two"):
            file, login = tmp_path / f"{name}.toml", oauth.toml(tokens.client(stack, oauth.ADMIN))
            file.write_text(f'name = "{name}"\n{login}{PIPELINE.replace("NAME", name)}')
            run = Running(config.load(file), file, stack)
            topics.ensure_source(run.pipeline, 1)
            topics.ensure_outputs(run.pipeline)
            send(run, 10, int(time.time() * 1000))
            runs[submit(run.pipeline, file, flink, environment)] = run
        for run in runs.values():
            _wait_for_offset(run, 10)
        pids = [cluster.pid(role) for role in (JOBMANAGER, TASKMANAGER)]
        try:
            assert all(map(_providers, pids))
            for job in runs:
                flink.cancel(job)
            wait_until(lambda: not any(map(_providers, pids)), 240, "the jobs' providers to be freed", poll_s=5)
        finally:
            for pid in pids:
                remove_socket(pid)


def test_a_job_and_commands_log_in_with_the_msk_example_and_outlive_a_broken_command(
    stack: Stack, tmp_path: Path
) -> None:
    def pipeline_in(region: str) -> Running:
        file = tmp_path / f"{region}.toml"
        file.write_text(
            f'name = "msk"\n[kafka]\nbootstrap_servers = "{stack.bootstrap_servers}"\n[kafka.security]\n'
            f'protocol = "SASL_SSL"\nmechanism = "OAUTHBEARER"\nca_file = "{stack.kafka.security.ca_file}"\n'
            f'token_command = ["python", "token_of_admin.py", "{region}"]\n{PIPELINE.replace("NAME", "msk")}'
        )
        return Running(config.load(file), file, stack)

    msk.write_script(tmp_path)
    with pytest.raises(LoginError, match=r"refuses the login of .*invalid_token"):
        Admin(pipeline_in("us-east-1").pipeline.kafka).metadata()
    run = pipeline_in(msk.REGION)
    kept = Admin(run.pipeline.kafka)
    topics.ensure_source(run.pipeline, 1)
    topics.ensure_outputs(run.pipeline)
    assert "msk.in" in kept.metadata().topics
    send(run, 10, int(time.time() * 1000))
    job = run.submit()
    _wait_for_offset(run, 10)
    assert run.failures(job) == []

    def causes() -> str:
        return " ".join(failure.cause for failure in run.flink.failures(job, 16))

    (tmp_path / "broken").touch()
    send(run, 10, int(time.time() * 1000), kafka=stack.kafka_as_admin)
    wait_until(lambda: "prints no JSON object" in causes(), 240, "the job to fail without a token", seen=causes)
    send(run, 10, int(time.time() * 1000), kafka=stack.kafka_as_admin)
    (tmp_path / "broken").unlink()
    wait_until(lambda: run.flink.state(job) == "RUNNING", 240, "the job to run again")
    wait_until(lambda: token_command.problem_of(run.pipeline.kafka.security.token_command) is None, 60, "a token")
    _wait_for_offset(run, 30)
    assert "msk.in" in kept.metadata().topics  # its first token has expired

    pages = rest_answers(run.flink.url, job)
    audited = run_for(run, "audit")
    run.flink.cancel(job)
    assert "books balance" in audited and re.search(r"\b30\b", audited), audited
    places = {**dict(read_files(stack.directory)), **pages, "audit": audited.encode()}
    needles = [token.encode() for token in msk.issued(tmp_path)]
    assert [name for name, content in places.items() if any(needle in content for needle in needles)] == []
    assert any("-run-" in name and b"token_of_admin.py" in content for name, content in places.items())


def _providers(pid: int) -> list[str]:
    """Return the classes of the SASL providers that are alive in a JVM: ours, and those of Kafka's login modules."""
    command = [find_java().resolve().with_name("jcmd"), str(pid), "GC.class_histogram"]
    names = subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()
    return [name for name in names if name.endswith(("SaslLogin$Mechanisms", "SaslClientProvider"))]
