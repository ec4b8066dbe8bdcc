"""Defaults and derived names of a pipeline."""

from __future__ import annotations

import tomllib
from pathlib import Path

from surecount.model import config

SHOP = tomllib.loads(Path("examples/shop.toml").read_text(encoding="utf-8"))


def test_missing_settings_have_defaults() -> None:
    pipeline = config.parse(SHOP, "shop.toml")
    assert pipeline.topics.all == ("shop.results", "shop.corrections", "shop.rejects")
    assert pipeline.source.max_ahead == 3_600_000
    assert [f.path for f in pipeline.spec().fields] == ["ts", "customer", "amount", "country", "tax"]


def test_transactional_id_prefixes_never_begin_with_one_another() -> None:
    names = ["shop", "shop2", "shop-2", "shop_"]
    pipelines = [config.parse({**SHOP, "name": name}, "x") for name in names]
    prefixes = [
        p.job("aggregate").transactional_id_prefix(kind)
        for p in pipelines
        for kind in ("results", "corrections", "rejects")
    ]
    assert not [(a, b) for a in prefixes for b in prefixes if a != b and b.startswith(a)]
