"""A function gets its packages from ``source.requirements``. The TaskManager has none of them by itself."""

from __future__ import annotations

import sys
from importlib import import_module

import pytest

from surecount._util import clock
from surecount.testing import Record
from surecount.testing.stack import LocalStack
from tests.support.wheels import install

pytestmark = pytest.mark.release

METER = """
import pyarrow.compute as pc
import surecount as sc


def add_cents(records):
    import rate_card

    return records.append_column("cents", pc.multiply_checked(records["tokens"], rate_card.CENTS))


source = sc.Source(
    topics=["usage"],
    event_time={"field": "ts"},
    transform=add_cents,
    fields=[{"field": "tokens", "type": "int", "aliases": ["usage.input"]}],
    requirements="requirements.txt",
)
monthly = sc.Aggregate(name="monthly", key=[], sum=["cents"], window="1 month")
pipeline = sc.Pipeline(name="rated-${STAGE}", source=source, aggregate=[monthly])
"""


@pytest.fixture
def project(tmp_path, monkeypatch):
    install(tmp_path / "site", "rate_card", "1.0", "CENTS = 3\n")
    folder = tmp_path / "project"
    folder.mkdir()
    (folder / "requirements.txt").write_text(f"--no-index\n--find-links {tmp_path}\nrate_card==1.0\n")
    (folder / "rated_meter.py").write_text(METER)
    monkeypatch.syspath_prepend(tmp_path / "site")
    monkeypatch.syspath_prepend(folder)
    monkeypatch.setenv("STAGE", "test")
    yield folder
    for module in ("rated_meter", "rate_card"):
        sys.modules.pop(module, None)


@pytest.mark.usefixtures("project", "no_jobs_left")
def test_the_jobs_of_a_pipeline_in_python_install_its_packages(stack):
    now = clock.now_ms()
    records = [Record({"ts": now, "tokens": 100}), Record({"ts": now, "usage": {"input": 1}})]
    outcome = LocalStack(stack).run(import_module("rated_meter").pipeline, records)
    assert outcome.rejects == []
    assert outcome.totals()[0]["sum"] == {"cents": 303}
