"""Java's scanner reads other people's files. tests/behaviour/test_real_files.py has their totals."""

from __future__ import annotations

import os
import time
from pathlib import Path
from unittest.mock import patch

import pytest

from surecount.cluster.kafka.line_records import value_of
from surecount.engine.decoding import verdicts
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.fields.record_batches import read_batch, read_records
from surecount.feed.send.forms import Expected
from surecount.feed.send.lines import opened
from surecount.feed.send.reading import LONGEST, Reading
from surecount.feed.send.sources import checked
from surecount.model import config
from tests.support.scanner import KafkaRecord, Scanner
from tests.support.terminal import invoke

DATA = Path(os.environ.get("SURECOUNT_REAL_DATA", "")).resolve()
BY_REGION = '[[aggregate]]\nname = "regions"\nkey = [{ field = "RegionId", optional = true }]\nwindow = "1 d"\n'
pytestmark = [
    pytest.mark.release,
    pytest.mark.skipif(
        not os.environ.get("SURECOUNT_REAL_DATA"), reason="SURECOUNT_REAL_DATA does not name the folder of real files"
    ),
]


def check_fast_path(pipeline, files, records):
    """The job's scanner and columns accept each record. None is left to the reference, which reads one by one."""
    values = []
    for file in files:
        with opened(file) as raw, checked(raw, Reading(), Expected.of(pipeline)) as source:
            values += [value_of(line) for line in source.input.lines(LONGEST) if line and line.strip()]
    with Scanner() as scanner, patch.object(verdicts, "verdict", side_effect=AssertionError("read alone")):
        scanned = scanner.batch(pipeline.spec(), [KafkaRecord(value, int(time.time() * 1000)) for value in values])
        read = read_records(*read_batch(scanned).columns)
        columns, _ = Decoder(pipeline.spec())(Batch(read.values, read.kafka_ms, read.size, read.tokens))
    assert len(columns.rows) == records


@pytest.mark.parametrize(
    ("names", "records"),
    [
        (["usgs/earthquakes.json"], 1_707),
        ([f"azure-llm/AzureLLMInferenceTrace_{name}.csv" for name in ("code", "conv")], 8_819 + 19_366),
        (["bts/flights-20k.json"], 20_000),
        (["arroyo/cars.json"], 7_932),
    ],
    ids=["earthquakes", "tokens", "flights", "cars"],
)
def test_a_drafted_pipeline_reads_each_record_on_the_fast_path(tmp_path, names, records):
    files = [DATA / name for name in names]
    invoke("new", "drafted", "--from", files[0], "--folder", tmp_path)
    check_fast_path(config.load(tmp_path / "drafted.toml"), files, records)


def test_the_cloud_bill_is_read_on_the_fast_path_with_an_optional_key(tmp_path):
    bill, file = DATA / "focus/focus_sample.csv", tmp_path / "focus.toml"
    invoke("new", file.stem, "--from", bill, "--folder", tmp_path)
    with file.open("a", encoding="utf-8") as pipeline:
        pipeline.write(BY_REGION)
    check_fast_path(config.load(file), [bill], 1_000)
