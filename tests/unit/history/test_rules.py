"""The digests of rules change with all that decides a number, and with nothing else."""

import io
import random
import zipfile

import pytest

from surecount._util import code_digests
from surecount.history.evidence.rules import Rules, compare
from surecount.model.config import parse

AVRO = '{"type": "record", "name": "Use", "fields": [{"name": "%s", "type": "long"}]}'
SOURCE_CHANGES = {
    "source": {"lenient": True},
    "event time": {"event_time": {"field": "at", "unit": "s"}},
    "horizon": {"horizon": "5 h"},
}
AGGREGATE_CHANGES = {
    "key": {"key": ["region"]},
    "window": {"window": "2 h"},
    "where": {"where": [{"field": "env", "equals": "live"}]},
    "max bytes": {"max": ["bytes"]},
}


def rules_of(source=None, aggregate=None, code="", **tables):
    hours = {"name": "hours", "key": ["customer"], "sum": ["bytes"], "window": "1 h"} | (aggregate or {})
    content = {"name": "shop", "source": {"topics": ["in"]} | (source or {}), "aggregate": [hours], **tables}
    return Rules.of(parse(content, "test"), code)


def changed(earlier, later):
    return {*compare(earlier.parts["hours"], later.parts["hours"]).names}


@pytest.mark.parametrize("seed", range(20))
def test_the_parts_that_differ_are_those_that_were_changed(seed):
    chance = random.Random(seed)
    chosen = {part for part in (*SOURCE_CHANGES, *AGGREGATE_CHANGES, "code") if chance.random() < 0.4}
    source, aggregate = (
        {name: value for part in chosen & table.keys() for name, value in table[part].items()}
        for table in (SOURCE_CHANGES, AGGREGATE_CHANGES)
    )
    assert changed(rules_of(), rules_of(source, aggregate, "new" if "code" in chosen else "")) == chosen


def test_topics_state_and_the_address_of_a_registry_are_no_rules():
    first = rules_of({"format": "avro", "registry": {"url": "http://127.0.0.1:1"}})
    source = {"format": "avro", "registry": {"url": "http://127.0.0.1:2"}, "topics": ["moved"], "idle_after": "5 min"}
    assert not changed(first, rules_of(source, state={"buckets": 512}, generation=2))


def test_another_schema_file_mixes_windows_but_another_horizon_does_not():
    first, second = (rules_of({"format": "avro", "schema_text": AVRO % name}) for name in ("bytes", "bits"))
    assert second.since_upgrade(first, "hours").changed == ("schema",)
    assert not rules_of({"horizon": "5 h"}).since_upgrade(rules_of(), "hours").names


def test_the_digests_that_journals_keep_never_change():
    assert rules_of({"horizon": "1 h", "max_ahead": "1 min"}).parts["hours"] == {
        "source": "9d7431248c96f2d6",
        "event time": "e10808d43975dc40",
        "schema": "6d9695b0f6f0de8c",
        "format": "eda10207ffe39ce4",
        "code": "",
        "horizon": "bc282b89c01d08c5",
        "key": "e78f16d7ac9814f3",
        "window": "8b9bc15a89c0623f",
        "where": "cf1cbb66a638b486",
        "zone rules": "cf1cbb66a638b486",
        "fields of other aggregates": "cf1cbb66a638b486",
        "sum bytes": "c10c8c18002bc8aa",
    }


def archive(files):
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as packed:
        for name, text in files.items():
            packed.writestr(name, text)
    return content.getvalue()


@pytest.mark.parametrize(
    "ours",
    [
        {"surecount/jobs/aggregate.py": "new", "udfs/__init__.py": ""},
        {"surecount/__init__.py": "old", "jobs/aggregate.py": "old", "udfs/decode.py": "old"},
    ],
    ids=["this release", "an early release"],
)
def test_our_own_code_is_not_in_the_digest_of_an_archive(ours, tmp_path):
    (tmp_path / "price.py").write_text("FACTOR = 1")
    beside = code_digests.of_files({"price.py": tmp_path / "price.py"})
    assert code_digests.of_archive(archive(ours | {"price.py": "FACTOR = 1"})).digest == beside.digest
    assert code_digests.of_archive(archive(ours | {"price.py": "FACTOR = 2"})).digest != beside.digest
