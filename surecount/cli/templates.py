"""The files that ``surecount new`` writes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path

from surecount.errors import SurecountError

PIPELINE = """#:schema ./pipeline.schema.json
# A surecount pipeline. `surecount check {name}.toml` validates it and prints its plan.
name = "{name}"

[kafka]
bootstrap_servers = "localhost:9092"
# properties = {{ "client.id" = "{name}" }}   # must be known to the Java client and to librdkafka

# [kafka.security]           # docs/guides/security.md
# protocol = "SASL_SSL"
# mechanism = "SCRAM-SHA-512"
# username = "{name}"
# password_file = "/run/secrets/kafka-password"
# ca_file = "/run/secrets/kafka-ca.pem"

[source]
topics = ["{name}.events"]
event_time = {{ field = "ts", unit = "ms" }}   # s, ms, us, ns, rfc3339; or "kafka" for Kafka's own
out_of_orderness = "5 s"     # how far an event time may be behind the newest one without being late
idle_after = "30 s"          # a partition without records for this time does not hold windows open
# event_id = "id"            # count each event once, however often it is sent
# decode = "udfs.{module}:decode"   # your own function instead of JSON; see udfs/{module}.py

[[aggregate]]
name = "per_customer"
key = ["customer"]           # dots reach into nested objects; {{ field = "shop", type = "int" }}
sum = ["amount"]             # int; or {{ field = "tax", type = "decimal", scale = 2 }}, type = "float"
window = "1 min"             # records are always counted
# close = false              # beside an aggregate for the bill: leave this one out of periods
# keep = "14 d"              # and let the view delete its old windows

[checkpoint]
interval = "10 s"            # results become readable at checkpoints

# [topics]
# retention = "400 d"        # for so long, you can explain and correct a number; by default, as long as the source
"""

UDF = '''"""Decode records that are not JSON. Name a function in the pipeline file: decode = "udfs.{module}:decode".

It runs in Flink's Python workers. Do not call print(..., flush=True) in it: PyFlink replaces print.
"""

import csv
from typing import Any

import pyarrow as pa
import pyarrow.csv as pa_csv

from surecount import batchwise

COLUMNS = ["ts", "customer", "amount"]


def decode(value: bytes) -> dict[str, Any]:
    """Return the fields of one record, as the pipeline file names them. An exception rejects the record."""
    ts, customer, amount = next(csv.reader([value.decode()]))
    return {{"ts": int(ts), "customer": customer, "amount": int(amount)}}


@batchwise
def decode_fast(values: pa.Array) -> pa.Table:
    """Decode a batch: take a binary array, and return a table with one row per record, in the same order.

    After an exception it is called again with each record alone, so that only bad records are rejected.
    """
    lines = pa.py_buffer(b"\\n".join(values.to_pylist()) + b"\\n")
    types = {{"ts": pa.int64(), "customer": pa.string(), "amount": pa.int64()}}
    return pa_csv.read_csv(
        pa.BufferReader(lines),
        read_options=pa_csv.ReadOptions(column_names=COLUMNS, block_size=max(lines.size, 1)),
        convert_options=pa_csv.ConvertOptions(column_types=types, null_values=[]),
    )
'''


def write(folder: Path, name: str) -> list[Path]:
    """Write ``name.toml`` and ``udfs/name.py`` to a folder; raise SurecountError if one exists."""
    module = name.replace("-", "_")
    files = {
        folder / f"{name}.toml": PIPELINE.format(name=name, module=module),
        folder / "udfs" / f"{module}.py": UDF.format(module=module),
    }
    write_all(files)
    init = folder / "udfs" / "__init__.py"
    if not init.exists():
        init.write_text("")
    return list(files)


def refuse_existing(paths: Iterable[Path]) -> None:
    """Raise SurecountError if one of the files exists."""
    if taken := next((path for path in paths if path.exists()), None):
        raise SurecountError(f"{taken} exists already", "choose another name, or remove it first")


def write_all(files: Mapping[Path, str]) -> list[Path]:
    """Write new files; raise SurecountError if one exists or cannot be written."""
    refuse_existing(files)
    for path, text in files.items():
        write_file(path, text)
    return list(files)


def write_file(path: Path, text: str) -> None:
    """Write or replace a file; raise SurecountError if it cannot be written."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        raise SurecountError(f"{path}: {error.strerror}", "choose another --folder") from error
