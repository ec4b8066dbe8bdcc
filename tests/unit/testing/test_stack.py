"""The copy of a pipeline file that runs on the stack of a test session."""

from __future__ import annotations

import sys
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace

import pytest

from surecount.cluster.local.layout import EXAMPLES
from surecount.model import config
from surecount.testing.stack import LocalStack, _write


def test_each_run_has_its_own_topics_and_no_address_of_the_users_file(tmp_path: Path) -> None:
    file, text = tmp_path / "shop.toml", (EXAMPLES / "pathways.toml").read_text(encoding="utf-8")
    file.write_text(text.replace('name = "west"', 'name = "west"\nbootstrap_servers = "west:9092"'), encoding="utf-8")
    original = config.load(file)
    first, second = (config.load(_write(original, file, tmp_path, "test:1")) for _ in range(2))
    assert any(map(original.is_relayed, original.pathways))
    assert {first.kafka_of(pathway).bootstrap_servers for pathway in first.pathways} == {"test:1"}
    assert first.spec() == original.spec()
    names = [
        topic
        for one in (original, first, second)
        for topic in {*one.topics.all, one.topics.clean, *(name for pathway in one.pathways for name in pathway.topics)}
    ]
    assert len(names) == len(set(names))


def test_a_pipeline_in_python_is_copied_with_its_function_and_files(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(EXAMPLES / "ads")
    monkeypatch.setattr(LocalStack, "_run", lambda _self, copy, file, _sent: (copy, [*file.parent.iterdir()]))
    try:
        copy, files = LocalStack(SimpleNamespace(bootstrap_servers="test:1")).run(import_module("ads").pipeline, [])
    finally:
        sys.modules.pop("ads", None)
    assert copy.source.transform == "ads:add_campaign"
    assert {file.name for file in files} == {"ads.py", "campaigns.csv", f"{copy.name}.json"}
