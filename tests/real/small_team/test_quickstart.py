"""The quickstart works as it is written, against a broker with TLS, a login, and only the rights that it names."""

import json
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import NewTopic

from surecount._util.waiting import wait_until
from surecount.cluster.kafka.grants import grant
from surecount.cluster.kafka.rights import AUDIT_GROUP, Right
from surecount.cluster.kafka.security import for_librdkafka
from surecount.cluster.local import secure
from surecount.cluster.local.stack import Stack
from tests.support.logins import admin_of
from tests.support.pages import BLOCK, DOCS, check, edited, matches, run_typed, steps_of
from tests.support.pipelines import running_stack
from tests.support.small_team import PATIENCE_S, Served

pytestmark = [pytest.mark.release, pytest.mark.timeout(900)]

PAGE = (DOCS / "quickstart.md").read_text(encoding="utf-8")
TOPIC, USER = "api.usage", f"User:{secure.USER}"


@pytest.fixture
def company(tmp_path_factory, request):
    """A secured broker with the page's topic. The user has only the rights that the page asks for at first."""
    stack = Stack(tmp_path_factory.mktemp("company"), is_owned=True)
    with running_stack(stack, request, flink=False, secure=True):
        admin = admin_of(stack)
        admin.create_topics([NewTopic(TOPIC, 1, 1)])[TOPIC].result(30)
        producer = Producer(for_librdkafka(stack.kafka_as_admin))
        for record in BLOCK.search(PAGE)[3].splitlines():
            producer.produce(TOPIC, record)
        assert producer.flush(30) == 0
        grant(
            stack.kafka_as_admin, [Right("topic", TOPIC, ("Read",)), Right("group", AUDIT_GROUP, ("Describe",))], USER
        )
        yield stack


def page_for(company):
    secrets = company.client_file.parent
    files = f'"{secure.password_file(secrets, secure.USER)}"\nca_file = "{secure.ca_file(secrets)}"'
    return PAGE.replace("broker.example:9093", company.bootstrap_servers).replace(
        '"/run/secrets/kafka-password"', files
    )


def grant_listed(company, listed):
    rights = []
    for row in json.loads(listed):
        assert row["principal"] == USER
        rights.append(Right(row["resource"], row["name"], tuple(row["operations"]), row["pattern"] == "prefixed"))
    grant(company.kafka_as_admin, rights, USER)


def test_the_quickstart_works_with_a_login(company, tmp_path):
    project = SimpleNamespace(folder=tmp_path, logs=tmp_path, file=tmp_path / "usage.toml")
    typed = []

    def run(command):
        return run_typed(command, tmp_path, Stack(tmp_path / ".surecount"))

    def wait_for(command, expected):
        wait_until(lambda: matches(run(command), expected), PATIENCE_S, command, poll_s=3, seen=lambda: run(command))

    with ExitStack() as terminals:
        for language, title, text in BLOCK.findall(page_for(company)):
            if title:
                (tmp_path / title).write_text(edited(tmp_path / title, text) if language == "diff" else text)
            for command, expected, _ in steps_of(text) if language == "console" else ():
                _, name, _, *options = command.split()
                typed.append(name)
                if name == "serve":
                    served = Served(project, options, {})
                    terminals.callback(served.kill_all)
                    served.wait_for(expected[-1])
                elif name == "query":
                    wait_for(command, expected)
                else:
                    check(run(command), expected)
                if name == "acls":
                    grant_listed(company, run(f"{command} --json").stdout)
        served.terminate()
    assert typed == ["new", "acls", "serve", "query", "audit"]
    assert " lacks " not in served.log.read_text()
