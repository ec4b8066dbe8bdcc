"""The description of every setting, as parsed from the models."""

from __future__ import annotations

from surecount import config


def test_every_setting_is_described() -> None:
    schema = config.json_schema()
    models = [schema, *schema["$defs"].values()]
    assert all("description" in setting for model in models for setting in model["properties"].values())
