"""Python's and Java's clients log in over TLS, with the rights that `surecount acls` grants."""

import pytest

from surecount.cluster.flink.transactions import ask
from surecount.cluster.kafka.security import password
from surecount.cluster.local.stack import Stack
from surecount.model import config
from tests.support.commands import run_command
from tests.support.pipelines import PIPELINE, read_committed, running_stack


@pytest.fixture(scope="module")
def secured(tmp_path_factory, request):
    running = Stack(tmp_path_factory.mktemp("secured"), is_owned=True)
    with running_stack(running, request, flink=False, secure=True):
        yield running


def test_clients_log_in_with_a_password_that_nothing_shows(secured, stack, tmp_path, monkeypatch):
    """The shared stack only lends its Java client."""
    monkeypatch.setenv("SURECOUNT_DIR", str(secured.directory))
    file = tmp_path / "shop.toml"
    file.write_text(f'name = "shop"\n{PIPELINE.replace("NAME", "shop")}{secured.client_file.read_text()}')
    pipeline, generate = config.load(file), ("generate", file.name, "--events", "10")

    printed = run_command(tmp_path, *generate, expect=2)
    assert "User:surecount lacks Describe on topic shop.in" in printed
    printed += run_command(tmp_path, "acls", file.name, "--grant")
    printed += run_command(tmp_path, *generate)

    assert len(read_committed(pipeline, "shop.in")) == 10
    assert pipeline.kafka.security.protocol == "SASL_SSL"
    assert ask(pipeline.kafka, stack.flink_env()).features
    assert password(pipeline.kafka.security) not in printed
