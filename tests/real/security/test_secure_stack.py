"""A stack with TLS, logins and ACLs: the listed rights are sufficient, and errors name missing ones."""

from __future__ import annotations

import json
import os
import signal
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AclBindingFilter,
    AclPermissionType,
)

from surecount._util.waiting import wait_until
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.transactions import ask
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.grants import bindings, grant
from surecount.cluster.kafka.rights import Right, Role, needed
from surecount.cluster.kafka.security import password
from surecount.cluster.local import secure
from surecount.cluster.local.stack import Stack
from surecount.errors import SurecountError
from surecount.history.journal.reading import read_journal
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.operate.doctor import health
from surecount.operate.doctor.ask_rights import lacking, transactional_ids
from surecount.operate.doctor.facts import Unknown
from tests.support.commands import run_command
from tests.support.logins import admin_of, kafka_threads, set_password
from tests.support.pipelines import read_committed, running_stack
from tests.support.published import published
from tests.support.terminal import refusal

pytestmark = pytest.mark.release

PIPELINE = """
name = "shop"

[source]
event_id = "id"
deduplicate = "ingest"
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "2 s"

[[source.pathway]]
name = "east"
topics = ["shop.orders"]

[[aggregate]]
name = "per_customer"
key = ["customer"]
sum = ["amount"]
window = "2 s"
publish = "shop.totals"

[checkpoint]
interval = "2 s"

"""
WHO = "User:surecount"
JOBS = {"shop.ingest", "shop.aggregate"}


@pytest.fixture(scope="module")
def stack(tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Stack]:
    """A secured stack, which SURECOUNT_DIR names for commands."""
    running = Stack(tmp_path_factory.mktemp("secured"), is_owned=True)
    with running_stack(running, request, slots=4, secure=True), pytest.MonkeyPatch.context() as patch:
        patch.setenv("SURECOUNT_DIR", str(running.directory))
        yield running


@pytest.fixture(scope="module")
def folder(stack: Stack, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The folder with the pipeline file."""
    made = tmp_path_factory.mktemp("pipeline")
    (made / "shop.toml").write_text(PIPELINE + stack.client_file.read_text())
    return made


def _revoke(stack: Stack, right: Right, who: str) -> None:
    """Delete the ACL rules that grant a right."""
    filters = [
        AclBindingFilter(
            one.restype, one.name, one.resource_pattern_type, who, None, one.operation, AclPermissionType.ALLOW
        )
        for one in bindings(right, who)
    ]
    admin = admin_of(stack)
    for deleted in admin.delete_acls(filters).values():
        assert len(deleted.result(10)) == 1


def _running(stack: Stack) -> set[str]:
    """Return the names of the running jobs."""
    return {job.name for job in Flink(stack.flink_url).jobs() if job.state == "RUNNING"}


def test_the_rights_that_acls_lists_are_sufficient(folder: Path) -> None:
    """The test of `status` kills these jobs, sees them recover with the same rights, and audits them."""
    surecount = partial(run_command, folder)
    refused = surecount("generate", "shop.toml", "--events", "10", expect=2)
    assert f"{WHO} lacks Describe on topic shop.orders" in refused
    assert f"--allow-principal {WHO} --operation Describe --topic shop.orders" in refused
    surecount("acls", "shop.toml", "--grant")

    surecount("generate", "shop.toml", "--events", "2000", "--keys", "10", "--bad", "0.01", "--duplicates", "0.01")
    surecount("submit", "shop.toml")
    found = {row["id"]: row for row in json.loads(surecount("doctor", "shop.toml", "--json"))}
    assert found["rights"]["state"] == "ok", found["rights"]

    events = [{"id": f"x{i}", "ts": int(time.time() * 1000), "customer": "bob", "amount": 1} for i in range(5)]
    (folder / "more.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))
    surecount("send", "shop.toml", "more.jsonl", "--key", "customer")

    surecount("stop", "shop.toml")
    surecount("start", "shop.toml")
    assert "invalid_utf8" in surecount("rejects", "count", "shop.toml")
    assert "replayed" in surecount("rejects", "replay", "shop.toml")
    assert "shop.aggregate: RUNNING" in surecount("watch", "shop.toml", "--for", "1")


def test_the_rights_are_sufficient_to_answer_for_a_number(stack: Stack, folder: Path) -> None:
    """Uses the jobs that the test before has started, and its five events of bob."""
    surecount, pipeline = partial(run_command, folder), config.load(folder / "shop.toml")

    def of_bob() -> list[dict[str, Any]]:
        outputs = (one for topic in pipeline.topics.all[:2] for one in read_committed(pipeline, topic))
        found = [row for one in outputs if (row := json.loads(one.value()))["key"] == {"customer": "bob"}]
        return found if sum(row["count"] for row in found) == 5 else []

    rows = wait_until(of_bob, 180, "the windows of bob", poll_s=1)
    times = ("--from", min(row["start"] for row in rows), "--to", max(row["end"] for row in rows))
    surecount("void", "shop.toml", "--id", "x0", "--reason", "a test", "--yes")
    surecount("recount", "shop.toml", *times, "--reason", "a test", "--yes")
    surecount("close", "shop.toml", *times, "--name", "first", "--accept", "open_rejects")  # of `generate --bad`
    assert "closed first" in surecount("journal", "shop.toml")
    assert 'surecount_voided_records{pipeline="shop"} 1.0' in surecount("monitor", "shop.toml", "--once")

    asked: dict[Role, tuple[str, ...]] = {
        "reader": ("query", "reader.json", "--period", "first", "--key", "customer=bob"),
        "explain": ("explain", "explain.json", "--key", "customer=bob", *times),
    }
    for role, command in asked.items():
        user = _user(stack, folder, role)
        (folder / f"{role}.json").write_text(user.model_dump_json(exclude_defaults=True))
        grant(stack.kafka_as_admin, [one.right for one in needed(pipeline, [role])], f"User:{role}")
        wait_until(partial(_reads_journal, user), 120, f"the rights of {role}")
        assert ("voided" if role == "explain" else "bob") in surecount(*command)
    surecount("view", "reader.json", "--once", "--accept", "unchecked")  # a reader may not list transactions
    assert "bob" in {row["customer"] for row in published(pipeline, "per_customer")}

    reader = ("reader.json", "per_customer", "--reader", "billing")
    take = ("outbox", "take", *reader, "--from", times[1], "--json")
    assert "User:reader lacks Describe on topic shop.outboxes" in surecount(*take, expect=2)
    grant(stack.kafka_as_admin, [one.right for one in needed(pipeline, ["outbox"])], "User:reader")
    admin, topic = Admin(config.load(folder / "reader.json").kafka), pipeline.outbox_topic
    wait_until(lambda: admin.topic_operations([topic])[topic] != set(), 120, "the rights of outbox")
    batch = json.JSONDecoder().raw_decode(surecount(*take))[0]  # notes follow it
    assert sum(item["count"] for item in batch["items"] if item["key"] == {"customer": "bob"}) == 4
    surecount("outbox", "ack", *reader, batch["batch"])
    assert "billing" in surecount("outbox", "list", "shop.toml")


def _reads_journal(pipeline: Pipeline) -> bool:
    with suppress(SurecountError):  # the broker may not know the user yet
        return bool(read_journal(pipeline).entries)
    return False


def _user(stack: Stack, folder: Path, name: str) -> Pipeline:
    """The pipeline with the login of a new user, who has no rights."""
    (file := folder / f"{name}.password").write_text(f"{name}'s")
    set_password(stack, name, f"{name}'s")
    pipeline = config.load(folder / "shop.toml")
    assert pipeline.kafka.security is not None
    security = pipeline.kafka.security.model_copy(update={"username": name, "password_file": str(file)})
    return pipeline.model_copy(update={"kafka": pipeline.kafka.model_copy(update={"security": security})})


def test_status_reports_a_changed_password_and_a_revoked_right(stack: Stack, folder: Path) -> None:
    """Uses the jobs that the first test has started."""
    surecount = partial(run_command, folder)
    pipeline = config.load(folder / "shop.toml")
    assert pipeline.kafka.security is not None
    ids = Right("transactional-id", pipeline.job("ingest").transactional_id_prefix("clean"), ("Write",), prefixed=True)
    _revoke(stack, ids, WHO)
    set_password(stack, "surecount", "another")
    os.kill(stack.taskmanagers()["taskmanager-1"], signal.SIGKILL)

    def problems() -> str:
        """Return the problems and notes of all jobs."""
        return " ".join(" ".join((*job.problems, *job.notes)) for job in health.of_jobs(Flink(stack.flink_url)))

    def reported(*texts: str) -> bool:
        found = problems()
        return all(text in found for text in texts)

    wrong_password = ("SaslAuthenticationException", "correct kafka.security")
    wait_until(lambda: reported(*wrong_password), 90, "status to report the password", poll_s=1, seen=problems)
    set_password(stack, "surecount", password(pipeline.kafka.security))
    missing_right = ("TransactionalIdAuthorizationException", "surecount acls")
    wait_until(lambda: reported(*missing_right), 90, "status to report the missing right", poll_s=1, seen=problems)
    assert "shop.ingest" in surecount("status", expect=1)
    surecount("acls", "shop.toml", "--grant")
    wait_until(lambda: _running(stack) == JOBS, 90, "both jobs to recover")
    assert "aggregate: books balance" in surecount("audit", "shop.toml")


FAILED_LOGINS = {
    "password_file": f"refuses the login of {WHO}: SASL authentication error",
    "ca_file": "is not trusted: unable to get local issuer certificate",
}


# Each command waits for seconds, and passes on either reason in the same way.
@pytest.mark.parametrize(
    ("setting", "most"),
    [("password_file", None), ("ca_file", 2), pytest.param("ca_file", None, marks=pytest.mark.soak)],
)
def test_every_command_reports_a_failed_login(
    stack: Stack, folder: Path, setting: str, most: int | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`backup` needs the runs that the first test has started."""
    message, wrong = FAILED_LOGINS[setting], tmp_path / "ca.pem"
    security = stack.kafka.security
    assert security is not None
    if setting == "ca_file":
        secure.make_authority(tmp_path)
    else:
        (wrong := tmp_path / "password").write_text("wrong")
    text = (folder / "shop.toml").read_text()
    (folder / "wrong.toml").write_text(text.replace(getattr(security, setting), str(wrong)))
    (folder / "one.jsonl").write_text("{}\n")
    commands = [
        ("generate", "wrong.toml", "--events", "10"),
        ("submit", "wrong.toml"),
        ("start", "wrong.toml"),
        ("doctor", "wrong.toml"),
        ("audit", "wrong.toml"),
        ("watch", "wrong.toml", "--for", "1"),
        ("rejects", "count", "wrong.toml"),
        ("rejects", "replay", "wrong.toml"),
        ("send", "wrong.toml", "one.jsonl"),
        ("backup", "wrong.toml", "backup"),
    ]
    assert message in run_command(folder, *commands[0], expect=2).replace("\n", " ")
    monkeypatch.chdir(folder)
    before = kafka_threads()
    for command in commands[1:most]:
        assert message in refusal(*command).replace("\n", " "), command
        assert kafka_threads() <= before, f"a client of {command} still tries to log in"


@pytest.fixture(scope="module")
def worker(stack: Stack, folder: Path) -> Pipeline:
    """The pipeline with the login of a user who has only the rights that jobs need."""
    pipeline = _user(stack, folder, "worker")
    topics.ensure_source(pipeline.model_copy(update={"kafka": stack.kafka_as_admin}), 1)
    grant(stack.kafka_as_admin, [one.right for one in needed(pipeline, ["jobs"])], "User:worker")
    return pipeline


def _lacking(pipeline: Pipeline) -> set[Right]:
    """Return the rights that jobs need and this user lacks."""
    found = lacking(pipeline)
    assert found is not None
    assert not isinstance(found, Unknown), found
    return {one.needed.right for one in found if one.needed.role == "jobs"}


def test_each_revoked_right_is_reported(stack: Stack, worker: Pipeline) -> None:
    wait_until(lambda: not _lacking(worker), 20, "the worker to have the rights of jobs")
    of_jobs = needed(worker, ["jobs"], journal=False)
    rights = [one for one in of_jobs if one.right.kind != "transactional-id"]  # see the next test
    # Each check waits for hidden groups. So the user may see the operator's groups, until groups are tested themselves.
    visible = [one.right for one in needed(worker, ["operator"]) if one.right.kind == "group"]
    grant(stack.kafka_as_admin, visible, "User:worker")
    for one in sorted(rights, key=lambda one: one.right.kind == "group"):
        if one.right.kind == "group":
            while visible:
                _revoke(stack, visible.pop(), "User:worker")
        _revoke(stack, one.right, "User:worker")
        # The right that was granted last is back by then, too.
        wait_until(lambda right=one.right: _lacking(worker) == {right}, 30, f"{one.right} alone to be reported")
        grant(stack.kafka_as_admin, [one.right], "User:worker")
    wait_until(lambda: not _lacking(worker), 20, "all rights to be back")


def test_hidden_transactional_ids_are_reported(stack: Stack, worker: Pipeline) -> None:
    (revoked, *_) = [one.right for one in needed(worker, ["jobs"]) if one.right.kind == "transactional-id"]
    _revoke(stack, revoked, "User:worker")
    ids = transactional_ids(worker, worker.kafka)
    # Hidden are the operator's ids, for which this user has no right, and the revoked one.
    hidden = wait_until(
        lambda: (found := ask(worker.kafka, stack.flink_env(), about=ids).hidden) and revoked.name in found and found,
        30, "the transactional id to be hidden",
    )  # fmt: skip
    assert set(hidden) == {revoked.name, worker.group_id(""), worker.group_id("replay")}
    missing = lacking(worker, hidden)
    assert missing is not None
    assert not isinstance(missing, Unknown)
    assert revoked in {one.needed.right for one in missing}
