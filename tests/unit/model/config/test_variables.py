"""``${NAME}`` in pipeline files."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

import surecount as sc
from surecount.cluster.flink.launch import settings_for
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config.stored import config_of, pipeline_of

VARIABLES = {"STAGE": "test", "KAFKA": "broker:9092", "DATA": "/data", "SECRET": "hunter2", "NESTED": "${STAGE}"}
AGGREGATE = {"name": "all", "key": [], "window": "1 min"}


@pytest.fixture
def load(tmp_path, monkeypatch):
    for name, value in VARIABLES.items():
        monkeypatch.setenv(name, value)
    monkeypatch.delenv("UNSET", raising=False)

    def loaded(source: Any = (), **settings: Any) -> config.Pipeline:
        content = {"name": "p", "source": {"topics": ["in"], **dict(source)}, "aggregate": [AGGREGATE], **settings}
        (tmp_path / "p.json").write_text(json.dumps(content))
        return config.load(tmp_path / "p.json")

    return loaded


def test_a_job_gets_the_values_and_needs_no_variable(load, monkeypatch, tmp_path: Path):
    security = {"protocol": "SSL", "ca_file": "/etc/${STAGE}/ca.pem"}
    pipeline = load(
        {"topics": ["${STAGE}.in"]},
        name="meter-${STAGE}",
        kafka={"bootstrap_servers": "${KAFKA}", "security": security},
        topics={"rejects": "${STAGE}.bad"},
        view={"store": "sqlite:///${DATA}/${STAGE}.db"},
        audit={"store": "${DATA}/subtotals"},
    )
    assert (pipeline.name, pipeline.kafka.bootstrap_servers) == ("meter-test", "broker:9092")
    assert (pipeline.source.topics, pipeline.kafka.security.ca_file) == (["test.in"], "/etc/test/ca.pem")
    assert (pipeline.topics.results, pipeline.topics.rejects) == ("meter-test.results", "test.bad")
    assert (pipeline.view.store, pipeline.audit.store) == ("sqlite:////data/test.db", "/data/subtotals")

    for name in VARIABLES:
        monkeypatch.delenv(name)
    (tmp_path / "shipped.json").write_text(settings_for(pipeline))
    stored = config_of(pipeline)
    assert config_of(config.load(tmp_path / "shipped.json")) == stored
    assert config_of(pipeline_of(stored, {}, None, "a run")) == stored


def test_the_folder_of_a_credential_stays_for_each_machine(load):
    security = {"protocol": "SSL", "ca_file": "${UNSET}/${STAGE}.pem"}
    assert load(kafka={"security": security}).kafka.security.ca_file == "${UNSET}/test.pem"


def test_a_pipeline_in_python_takes_variables(load):
    written = sc.Pipeline(name="meter-${STAGE}", source=sc.Source(topics=["in"]), aggregate=[AGGREGATE])
    assert config.resolve(written)[0].name == load(name="meter-test").name


def test_other_texts_with_braces_stay(load):
    pipeline = load({"where": [{"field": "route", "equals": "/users/${id}"}]})
    assert pipeline.spec().where[0].allowed == ("/users/${id}",)


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"kafka": {"bootstrap_servers": "${UNSET}"}}, "bootstrap_servers: the environment variable UNSET is not set"),
        ({"kafka": {"bootstrap_servers": "${UNSET:-localhost}"}}, "it has no default"),
        ({"kafka": {"bootstrap_servers": "${NESTED}"}}, "has another variable in its value"),
        ({"source": {"where": [{"field": "env", "equals": "${STAGE}"}]}}, "where[0].equals: ${STAGE} cannot be used"),
        ({"source": {"files": ["${STAGE}.csv"]}}, "files[0]: ${STAGE} cannot be used"),
        ({"aggregate": [AGGREGATE | {"name": "${STAGE}"}]}, "aggregate[0].name: ${STAGE} cannot be used"),
        ({"topics": {"retention": "${STAGE}"}}, "retention: ${STAGE} cannot be used"),
        ({"kafka": {"properties": {"client.id": "${SECRET}"}}}, "${SECRET} cannot be used"),
        ({"view": {"store": "postgresql://me:${SECRET}@db/meter"}}, "holds a password"),
        ({"audit": {"store": "s3://me:${SECRET}@bucket/x"}}, "holds credentials"),
        ({"source": {"format": "avro", "registry": {"url": "https://me:${SECRET}@host"}}}, "without user and password"),
    ],
)
def test_refusals_name_the_setting_and_no_secret(load, settings, message):
    with pytest.raises(SurecountError) as refusal:
        load(**settings)
    assert message in refusal.value.message
    assert "hunter2" not in str(refusal.value)
