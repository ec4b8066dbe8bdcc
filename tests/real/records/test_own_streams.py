"""``surecount.datastream.aggregate`` on a user's own streams, on Flink's mini-cluster."""

from __future__ import annotations

import csv
import json
from collections import Counter
from datetime import datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from pyflink.table import DataTypes

from surecount.cluster.local.layout import EXAMPLES
from tests.support.mini_cluster import run_python

pytestmark = pytest.mark.release

JOB = Path(__file__).parents[2] / "support" / "streams_job.py"
ROWS_JOB = JOB.with_name("rows_job.py")
ODD = 'b"\\\né😀'


@pytest.fixture(scope="module")
def printed(tmp_path_factory: pytest.TempPathFactory) -> Any:
    """One job, with eight calls of ``aggregate``."""
    return json.loads(run_python(tmp_path_factory.mktemp("streams"), JOB, is_activated=True).splitlines()[-1])


def outputs(printed: Any, uid: str, member: str) -> list[Any]:
    return [output for of, output in printed["outputs"] if of == uid and member in output]


@pytest.mark.parametrize(
    ("uid", "reason"),
    [
        *((uid, "null_field") for uid in ("strings", "rows", "tuples", "dicts", "objects")),
        *(("bytes", "decode_failed"), ("nested", "missing_field")),
    ],
)
def test_each_kind_of_element_is_counted_and_a_bad_one_is_rejected(printed: Any, uid: str, reason: str) -> None:
    totals = [
        (*result["key"].values(), result["start"], result["count"], *map(Decimal, result["sum"].values()))
        for result in outputs(printed, uid, "count")
    ]
    assert sorted(totals) == [("ada", "2026-01-01T00:00:00Z", 2, 5), (ODD, "2026-01-01T00:00:00Z", 1, 2)]
    [reject] = outputs(printed, uid, "reason")
    assert (reject["reason"], sorted(reject)) == (reason, ["detail", "reason", "value"])
    assert "cyd" in reject["value"]


def test_without_a_field_the_event_time_is_the_timestamp_of_the_element(printed: Any) -> None:
    counts = Counter[str]()
    for result in outputs(printed, "stamped", "count"):
        counts[result["start"]] += result["count"]
    assert counts == {"2026-01-01T00:00:00Z": 2, "2026-01-01T00:01:00Z": 1}


def test_only_jars_code_and_the_place_of_rocksdbs_logs_are_added_to_the_configuration(printed: Any) -> None:
    assert printed["changed"] == ["pipeline.jars", "python.files", "state.backend.rocksdb.options-factory"]


def test_what_cannot_work_is_refused_before_the_job_starts(printed: Any) -> None:
    expected = ("uid strings.decode already", "only the ingest job", "reads Kafka's key", "type Integer")
    assert all(part in message for part, message in zip(expected, printed["refused"], strict=True))


def test_the_example_runs_as_a_script(tmp_path: Path) -> None:
    lines = run_python(tmp_path, EXAMPLES / "own_job" / "job.py").splitlines()
    found = [json.loads(line) for line in lines if line.startswith("{")]
    assert sorted(str(output.get("reason") or output["sum"]["bytes"]) for output in found) == [
        "100",
        "520",
        "null_field",
    ]


def test_the_example_runs_in_pytest(tmp_path: Path) -> None:
    tests = EXAMPLES / "own_job" / "tests"
    assert "1 passed" in run_python(tmp_path, "-m", "pytest", "-p", "no:cacheprovider", tests)


def test_the_table_api_adds_up_typed_rows_and_their_examples_run(tmp_path: Path) -> None:
    lines = run_python(tmp_path, ROWS_JOB).splitlines()
    seen = json.loads((tmp_path / "seen.json").read_text())

    time, price = DataTypes.TIMESTAMP(3), DataTypes.DECIMAL(38, 20)
    columns = {
        "customer": DataTypes.STRING(),
        "window_start": time,
        "window_end": time,
        "count": DataTypes.BIGINT(),
        "late": DataTypes.BIGINT(),
        "usage_units": DataTypes.DECIMAL(38, 0),
        "price": price,
        "max_price": price,
        "partial": DataTypes.BOOLEAN(),
    }
    types = {name: repr(data_type) for name, data_type in columns.items()}
    assert seen["types"] == seen["types_after_a_filter"] == types
    assert seen["refused"] == ["meter has no aggregate 'usages'", "usage_of_all has no running totals"]

    first_window = [row for row in seen["sums"] if row["window_start"] == "2026-01-01T00:00:00.000"]
    totals = {row["customer"]: (row["n"], row["late"], row["units"], row["price"]) for row in first_window}
    assert totals == {
        "ada": (3, 1, str(2**64), "0.30000000000000000001"),
        None: (1, 0, "1", "7.00000000000000000000"),
    }
    assert totals["ada"][-1] in [row["price"] for row in seen["reduced"]]

    text, row = (next(total for total in seen[tag] if total["count"] == 2) for tag in ("running", "running_rows"))
    assert (text["open"], text["sum"]["price"], row["price"]) == (True, *["0.10000000000000000001"] * 2)
    assert datetime.fromisoformat(text["as_of"]) == datetime.fromisoformat(row["as_of"] + "Z")

    written = [line for file in tmp_path.glob("out/*/part-*") for line in csv.reader(file.read_text().splitlines())]
    assert sorted((line[0], line[1], Decimal(line[5])) for line in written) == [
        ("ada", "2026-01-01 00:00:00", Decimal("0.31")),
        ("ada", "2026-01-02 00:00:00", 100),
        ("bob", "2026-01-01 00:00:00", Decimal("99.90")),
    ]
    assert [line for line in lines if line.endswith("tokens")] == ["ada in 2026-01: 1100 of 1000 tokens"]
