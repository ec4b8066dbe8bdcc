"""No client outlives its password. The broker asks for a new login every two seconds."""

import os
import secrets
from contextlib import closing
from itertools import chain
from pathlib import Path

import pytest

from surecount._util.garbage import rare_garbage_collection
from surecount._util.waiting import wait_until
from surecount.answers.view.database import Database
from surecount.answers.view.fill import Session
from surecount.cluster.kafka import clients, kept, topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.kafka.refusals import is_refused_login
from surecount.cluster.local import secure
from surecount.cluster.local.stack import Stack
from surecount.history.log import KafkaLog
from surecount.model import config
from tests.support.commands import run_command
from tests.support.logins import kafka_threads, set_password
from tests.support.pipelines import running_stack
from tests.support.unattended.rotation import replace_file

pytestmark = pytest.mark.release

BROKER = {"listener.name.clients.scram-sha-512.connections.max.reauth.ms": "2000"}
PIPELINE = """
name = "shop"
source = { topics = ["shop.in"] }
view = { store = "sqlite:///FOLDER/shop.db" }
aggregate = [{ name = "all", key = ["customer"], window = "1 h" }]
"""
RECORDS = 60_000
"""Of 1 KB each: more than a reader fetches ahead."""
RANGES = {("shop.in", 0): (0, RECORDS)}


@pytest.fixture(scope="module")
def stack(tmp_path_factory, request):
    running = Stack(tmp_path_factory.mktemp("rotating"), is_owned=True)
    with running_stack(running, request, BROKER, flink=False, secure=True):
        yield running


@pytest.fixture(scope="module")
def pipeline(stack, tmp_path_factory):
    file = tmp_path_factory.mktemp("pipeline") / "shop.toml"
    file.write_text(PIPELINE.replace("FOLDER", str(file.parent)) + stack.client_file.read_text())
    loaded = config.load(file)
    as_admin = loaded.model_copy(update={"kafka": stack.kafka_as_admin})
    topics.ensure_source(as_admin, 1)
    topics.ensure_outputs(as_admin)
    run_command(file.parent, "acls", file.name, "--grant", "--dir", str(stack.directory))
    producer = clients.producer(clients.properties(as_admin.kafka) | {"enable.idempotence": True})
    for _ in range(RECORDS):
        producer.produce("shop.in", os.urandom(1_000))
    assert producer.flush(120) == 0
    return loaded


def rotate(stack):
    """Returns once the broker has refused a client that was connected with the old password."""
    errors = []
    witness = clients.admin(clients.properties(stack.kafka) | {"error_cb": errors.append})
    witness.list_topics(timeout=30)
    secret = secrets.token_hex(16)
    set_password(stack, secure.USER, secret)
    replace_file(Path(stack.kafka.security.password_file), secret)

    def is_refused():
        witness.poll(0)
        return any(map(is_refused_login, errors))

    wait_until(is_refused, 60, "the old password to be refused")


@pytest.mark.parametrize("way", ["scan", "read"])
def test_a_reading_continues_with_the_new_password(stack, pipeline, way):
    with closing(KafkaLog(pipeline.kafka, timeout_s=30)) as log:
        runs = log.read(RANGES) if way == "read" else chain.from_iterable(log.scan(RANGES))
        first = next(runs)
        rotate(stack)
        assert [message.offset() for run in chain([first], runs) for message in run.messages] == [*range(RECORDS)]


def test_a_service_ends_its_old_clients_at_its_next_question(stack, pipeline):
    others = kafka_threads()
    with rare_garbage_collection(), kept.keeping():
        with closing(KafkaLog(pipeline.kafka)) as log:
            log.ends(RANGES)
            log.committed("shop.view.primary", RANGES)
            with Session(pipeline, Database("shop", pipeline.view)) as session:
                session.step()
        old = kafka_threads() - others
        assert old
        rotate(stack)

        def are_ended():
            assert Admin(pipeline.kafka).brokers()
            return not old & kafka_threads()

        wait_until(are_ended, 20, "the end of the old clients")
