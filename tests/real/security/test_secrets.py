"""Logins with a password, a certificate and tokens. No secret is in logs, files, command lines, pages or output.

As on separate machines, Flink's processes and commands read the password from different folders. All log at DEBUG.
Tokens come from a real token server, and a real broker validates them.
"""

from __future__ import annotations

import base64
import json
import os
import re
import secrets
import subprocess
import sys
import threading
import time
import tomllib
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from io import BytesIO
from pathlib import Path
from typing import Any
from urllib.parse import quote_plus

import psutil
import pytest
import requests
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from surecount._util.waiting import wait_until
from surecount.cli.step_log import LINE
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.transactions import ask
from surecount.cluster.kafka import clients, consumer_groups, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import LoginError, NoBrokerError
from surecount.cluster.local import secure
from surecount.cluster.local.layout import Layout
from surecount.cluster.local.spec import load_stack
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config import Kafka, Security
from tests.support import oauth
from tests.support.commands import run_for
from tests.support.oauth import TokenServer
from tests.support.pipelines import PIPELINE, Running, running_stack, send
from tests.support.unattended import certificates

pytestmark = pytest.mark.release

LIFETIME_S = 20
MARK = f"mark{secrets.token_hex(8)}"
# Contains characters with a special meaning in JAAS, SQL, JSON, shells or Kafka.
PASSWORD = f"a\\\"'${{env:HOME}}${{surecount:x}} ,;=%ü€😀\t{MARK} "
USER = 'shop ",=b'


def _needles() -> list[bytes]:
    """Return the mark in UTF-8, UTF-16 and Base64."""
    found = [MARK.encode(coding) for coding in ("utf-8", "utf-16-le", "utf-16-be")]
    for before in range(3):
        # Base64 encodes groups of three bytes, so the mark has three forms. Its first and last group may vary.
        whole = base64.b64encode(b"x" * before + MARK.encode())
        found.append(whole[4 if before else 0 : len(whole) // 4 * 4 - 4])
    return found


NEEDLES = _needles()


def shows(content: bytes) -> bool:
    """Return whether content holds the mark, also encoded or in a zip archive."""
    if any(needle in content for needle in NEEDLES):
        return True
    if content.startswith(b"PK\x03\x04"):
        with suppress(zipfile.BadZipFile), zipfile.ZipFile(BytesIO(content)) as archive:
            return any(shows(archive.read(name)) for name in archive.namelist())
    return False


EXPECTED_FILES = {
    r"^ha/.*submittedExecutionPlan": b"${SHOP_SECRETS}/password",
    r"^savepoints/surecount-ledger/.*-run-": b"${SHOP_SECRETS}/password",
    r"^savepoints/savepoint-.*_metadata": b"",
    r"^checkpoints/.*_metadata": b"",
    r"^zookeeper": b"",
    r"^logs/taskmanager-.*log": b"class = class surecount.security.SaslCredentials",
    r"^logs/jobmanager-.*log": b"DEBUG",
    r"^logs/.*client.*log": b"DEBUG",
    r"^logs/.*python.*log": b"class = class surecount.security.SaslCredentials",
}
"""Patterns for files of the stack that the search must include, each with text that is in one of them."""


def read_files(folder: Path) -> Iterator[tuple[str, bytes]]:
    """Yield the relative path and content of each regular file. A running job deletes files and folders meanwhile."""
    for parent, _, names in os.walk(folder):
        for path in (Path(parent, name) for name in names):
            with suppress(FileNotFoundError):
                if path.is_file():
                    yield str(path.relative_to(folder)), path.read_bytes()


@pytest.fixture(scope="module")
def folders(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """The folders with the password: one for commands, one for Flink."""
    return {whose: tmp_path_factory.mktemp(whose) for whose in ("commands", "flink")}


@pytest.fixture(scope="module")
def tokens(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TokenServer]:
    with oauth.token_server(tmp_path_factory.mktemp("token-server"), LIFETIME_S) as server:
        yield server


@pytest.fixture(scope="module")
def stack(
    tmp_path_factory: pytest.TempPathFactory,
    request: pytest.FixtureRequest,
    folders: dict[str, Path],
    tokens: TokenServer,
) -> Iterator[Stack]:
    """A secured stack with ZooKeeper, in which Flink stores job graphs. Its broker also takes tokens and PLAIN."""
    plain = {
        "sasl.enabled.mechanisms": "SCRAM-SHA-512,OAUTHBEARER,PLAIN",
        "listener.name.clients.plain.sasl.jaas.config": (
            'org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="plain";'
        ),
    }
    stack = Stack(tmp_path_factory.mktemp("secrets"), is_owned=True)
    with pytest.MonkeyPatch.context() as patch, oauth.brokers(tokens, plain) as settings:
        patch.setenv("SHOP_SECRETS", str(folders["flink"]))
        patch.setenv("ROOT_LOG_LEVEL", "DEBUG")
        with running_stack(stack, request, settings, ha=True, secure=True):
            yield stack


class Processes:
    """Searches the arguments and environment variables of all processes repeatedly."""

    def __init__(self) -> None:
        self.seen: set[str] = set()
        self.found: set[str] = set()
        self._arguments: dict[int, str] = {}

    @contextmanager
    def watched(self) -> Iterator[None]:
        end = threading.Event()
        thread = threading.Thread(target=self._watch, args=[end])
        thread.start()
        try:
            yield
        finally:
            end.set()
            thread.join()

    def _watch(self, end: threading.Event) -> None:
        while not end.wait(0.05):
            for process in psutil.process_iter():
                with suppress(psutil.Error):
                    arguments = " ".join(process.cmdline())
                    if self._arguments.get(process.pid) == arguments:
                        continue  # its environment was searched before
                    self._arguments[process.pid] = arguments
                    self.seen.add(arguments)
                    text = " ".join([arguments, *process.environ().values()])
                    if shows(text.encode(errors="surrogateescape")):
                        self.found.add(arguments)


class Commands:
    """Runs commands, and keeps their output."""

    def __init__(self, file: Path, stack: Stack, folder: Path) -> None:
        self._file = file
        self._environment = {
            **os.environ, "SHOP_SECRETS": str(folder), "SURECOUNT_DIR": str(stack.directory),
            "ROOT_LOG_LEVEL": "DEBUG", "COLUMNS": "200",
        }  # fmt: skip
        self.printed: dict[str, bytes] = {}

    def run(self, line: str, expect: int = 0) -> str:
        """Run a command, check its exit code, and return its output. ``PIPELINE`` stands for the pipeline file."""
        words = line.replace("PIPELINE", str(self._file)).split()
        done = subprocess.run(
            [sys.executable, "-m", "surecount.cli.main", *words],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, env=self._environment,
        )  # fmt: skip
        self.printed[f"{len(self.printed)}: {line}"] = done.stdout
        assert done.returncode == expect, f"{line}: exit {done.returncode}\n{done.stdout.decode()}"
        return LINE.sub("", done.stdout.decode())


def rest_answers(url: str, job: str) -> dict[str, bytes]:
    """Return what Flink's REST API serves about the cluster and a job, by path."""
    found: dict[str, bytes] = {}

    def get(path: str) -> Any:
        answer = requests.get(f"{url}/{path}", timeout=30)
        found[path] = answer.content
        return answer.json() if "json" in answer.headers.get("Content-Type", "") else None

    for path in (*_CLUSTER_PATHS, *(f"jobmanager/logs/{log['name']}" for log in get("jobmanager/logs")["logs"])):
        get(path)
    for worker in [f"taskmanagers/{worker['id']}" for worker in get("taskmanagers")["taskmanagers"]]:
        for path in (*_TASKMANAGER_PATHS, *(f"logs/{log['name']}" for log in get(f"{worker}/logs")["logs"])):
            get(f"{worker}/{path}")
    for vertex in get(f"jobs/{job}")["vertices"]:
        get(f"jobs/{job}/vertices/{vertex['id']}")
    for path in _JOB_PATHS:
        get(f"jobs/{job}/{path}")
    return found


_CLUSTER_PATHS = ("config", "overview", "jobs/overview", "jobmanager/config", "jobmanager/environment",
             "jobmanager/metrics", "jobmanager/log", "jobmanager/stdout", "jobmanager/thread-dump")  # fmt: skip
_TASKMANAGER_PATHS = ("metrics", "log", "stdout", "thread-dump")
_JOB_PATHS = ("plan", "config", "exceptions", "checkpoints", "checkpoints/config", "accumulators", "metrics",
             "jobmanager/config", "jobmanager/environment")  # fmt: skip


def create_user(stack: Stack) -> Kafka:
    """Create a user with that password and all rights. Return the cluster as this user connects to it."""
    layout = Layout(stack.directory)
    spec = load_stack(layout.stack_file)
    assert spec is not None
    kafka = secure.as_user(layout, spec, secure.ADMIN)
    assert kafka.security is not None
    admin = AdminClient(clients.properties(kafka))
    credential = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 8192)
    upsert = UserScramCredentialUpsertion(USER, credential, PASSWORD.encode())
    made = [*admin.alter_user_scram_credentials([upsert]).values()]
    resources = dict.fromkeys((ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID), "*")
    resources[ResourceType.BROKER] = "kafka-cluster"
    may = (ResourcePatternType.LITERAL, f"User:{USER}", "*", AclOperation.ALL, AclPermissionType.ALLOW)
    rules = [AclBinding(kind, name, *may) for kind, name in resources.items()]
    for future in (*made, *admin.create_acls(rules).values()):
        future.result(30)
    own = {"username": USER, "password_file": "${SHOP_SECRETS}/password"}
    return kafka.model_copy(update={"security": kafka.security.model_copy(update=own)})


def test_no_file_output_process_or_rest_answer_contains_the_password(
    stack: Stack, folders: dict[str, Path], tmp_path: Path
) -> None:
    kafka = create_user(stack).model_dump(mode="json")
    for folder in folders.values():
        (folder / "password").write_text(PASSWORD + "\n")
        (folder / "password").chmod(0o600)
    file = tmp_path / "shop.json"
    file.write_text(json.dumps({"name": "shop", "kafka": kafka, **tomllib.loads(PIPELINE.replace("NAME", "shop"))}))
    commands, processes = Commands(file, stack, folders["commands"]), Processes()
    flink = Flink(stack.flink_url)
    answers: dict[str, bytes] = {}
    with processes.watched():
        for line in ("check PIPELINE", "generate PIPELINE --events 2000 --keys 10 --bad 0.02", "submit PIPELINE"):
            commands.run(line)
        [job] = [job.id for job in flink.jobs()]
        wait_until(lambda: flink.checkpoints(job)["counts"]["completed"] >= 2, 60, "two checkpoints")
        for line in ("doctor", "audit", "rejects count"):
            commands.run(f"{line} PIPELINE")
        answers |= rest_answers(flink.url, job)
        commands.run("stop PIPELINE")

        # Flink gets an invalid password file, so the job cannot log in.
        (folders["flink"] / "password").write_text(f"{PASSWORD}\n{PASSWORD}\n")
        commands.run("start PIPELINE", expect=1)
        [failed] = [other.id for other in flink.jobs() if other.id != job]
        wait_until(lambda: "security.password_file" in flink.cause(failed), 60, "the cause of the failure")
        answers |= {f"failed/{path}": content for path, content in rest_answers(flink.url, failed).items()}
        (folders["flink"] / "password").write_text(PASSWORD + "\r\n")
        commands.run("start PIPELINE")  # the failed start has cancelled its job; this one leaves a checkpoint to search

        # Commands get an invalid password file.
        (folders["commands"] / "password").write_text(f"{PASSWORD}\n{PASSWORD}\n")
        for line in ("check", "doctor", "audit", "submit"):
            commands.run(f"{line} PIPELINE", expect=2)

    written = dict(read_files(stack.directory))
    found = [
        name for texts in (written, answers, commands.printed) for name, content in texts.items() if shows(content)
    ]
    assert (found, processes.found) == ([], set())
    # The search covered all places where the password could be.
    for pattern, text in EXPECTED_FILES.items():
        assert any(re.search(pattern, name) and text in content for name, content in written.items()), pattern
    assert any("org.apache.flink.client" in arguments for arguments in processes.seen)
    assert b"security.password_file" in answers[f"failed/jobs/{failed}/exceptions"]
    flink.cancel(failed)


def test_python_and_java_clients_log_in_with_a_certificate(stack: Stack) -> None:
    """They connect to the listener for brokers, which requires a certificate. A broker has all rights."""
    with_certificate = certificates.client(stack, Layout(stack.directory).secure)
    trusting = Security(protocol="SSL", ca_file=with_certificate.security.ca_file)
    without_certificate = Kafka(bootstrap_servers=with_certificate.bootstrap_servers, security=trusting)
    assert len(Admin(with_certificate).metadata().brokers) == 1
    assert ask(with_certificate, stack.flink_env()).features
    with pytest.raises(SurecountError):
        Admin(without_certificate).metadata()
    with pytest.raises(SurecountError):
        ask(without_certificate, stack.flink_env())


def test_an_error_names_why_there_is_no_login(stack: Stack, tokens: TokenServer, tmp_path: Path) -> None:
    (tmp_path / "wrong").write_text("wrong")
    wrong = tokens.client(stack, oauth.USER, client_secret_file=str(tmp_path / "wrong"))
    refusal = r"the token server at \S+ refuses the client surecount: HTTP 401 \(invalid_client\)"
    with pytest.raises(LoginError, match=refusal):
        Admin(wrong).metadata()
    with pytest.raises(SurecountError, match=refusal):
        ask(wrong, stack.flink_env())
    with pytest.raises(LoginError, match=r"the token server at \S+ is not trusted"):
        Admin(tokens.client(stack, oauth.USER, token_ca_file=None)).metadata()
    with pytest.raises(LoginError, match=r"refuses the login of User:surecount: .*invalid_token"):
        Admin(tokens.client(stack, oauth.USER, scope="another")).metadata()
    with tokens.down(), pytest.raises(NoBrokerError, match=r"the token server at \S+ does not answer: Connection ref"):
        Admin(tokens.client(stack, oauth.USER)).metadata()


def _wait_for_offset(run: Running, offset: int) -> None:
    partition = (run.job.inputs[0], 0)

    def committed() -> int | None:
        return consumer_groups.committed(run.pipeline.kafka, run.job.group_id, [partition]).get(partition)

    wait_until(lambda: committed() == offset, 240, f"a checkpoint at offset {offset}", poll_s=1, seen=committed)


def _expiry_s(token: str) -> int:
    return int(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["exp"])


def test_a_job_outlives_its_tokens_and_an_outage_of_the_server_and_shows_no_secret(
    stack: Stack, tokens: TokenServer, tmp_path: Path
) -> None:
    file, tables = tmp_path / "tokens.toml", PIPELINE.replace("NAME", "tokens")
    file.write_text(f'name = "tokens"\n{oauth.toml(tokens.client(stack, oauth.USER))}{tables}')
    run = Running(config.load(file), file, stack)
    admin = tokens.client(stack, oauth.ADMIN).model_dump()
    as_admin = config.parse({"name": "tokens", "kafka": admin, **tomllib.loads(tables)}, "admin")
    topics.ensure_source(as_admin, 1)
    topics.ensure_outputs(as_admin)
    oauth.grant(stack, run.pipeline)
    kept = Admin(run.pipeline.kafka)

    printed = [run_for(run, "submit")]
    [job] = [job.id for job in run.flink.jobs() if job.name == run.job.name]
    send(run, 10, int(time.time() * 1000))
    _wait_for_offset(run, 10)
    expired_s = max(map(_expiry_s, tokens.issued))
    wait_until(lambda: time.time() > expired_s, 2 * LIFETIME_S, "all tokens to expire")
    send(run, 10, int(time.time() * 1000))
    _wait_for_offset(run, 20)
    assert run.failures(job) == []
    assert "tokens.in" in kept.metadata().topics  # nobody has polled this client

    with tokens.down():
        cause = f"the token server at {tokens.url} does not answer"

        def causes() -> str:
            return " ".join(failure.cause for failure in run.flink.failures(job, 16))

        wait_until(lambda: cause in causes(), 240, "the job to fail without a token", seen=causes)
    wait_until(lambda: run.flink.state(job) == "RUNNING", 240, "the job to run again")
    send(run, 10, int(time.time() * 1000))
    _wait_for_offset(run, 30)
    pages = rest_answers(run.flink.url, job)
    printed += [run_for(run, "stop"), run_for(run, "audit")]

    places = {**dict(read_files(stack.directory)), **pages, "commands": "".join(printed).encode()}
    basic = base64.b64encode(f"{oauth.USER}:{quote_plus(tokens.secret)}".encode())
    # The end of a JWT is its signature.
    needles = [tokens.secret.rstrip("+/%").encode(), basic, *(token[-40:].encode() for token in tokens.issued)]
    assert [name for name, content in places.items() if any(needle in content for needle in needles)] == []
    assert any(b"Successfully authenticated as surecount" in content for content in places.values())
    assert any(name.startswith("savepoints/") and b"client_secret_file" in places[name] for name in places)


def test_java_clients_log_in_with_plain_and_scram(stack: Stack, tmp_path: Path) -> None:
    (tmp_path / "password").write_text("plain")
    plain = stack.kafka_as_admin.model_dump()
    plain["security"] |= {"mechanism": "PLAIN", "password_file": str(tmp_path / "password")}
    for kafka in (Kafka.model_validate(plain), stack.kafka_as_admin):
        assert ask(kafka, stack.flink_env() | {"ROOT_LOG_LEVEL": "INFO"}).features
