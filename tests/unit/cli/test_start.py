"""Commands start without the heavy libraries that they do not use."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.examples import full_suite_only

NEVER = {"pandas", "pyflink", "apache_beam"}
DATABASES = {"sqlalchemy", "psycopg"}
OF_SCHEMAS = {"fastavro", "google.protobuf"}

UNUSED = {
    # Without Kafka, `send` gets as far as its refusal of this table.
    "send a.toml uneven.csv": NEVER | DATABASES | OF_SCHEMAS | {"numpy", "pyarrow", "requests", "psutil", "yaml"},
    "run a.toml cases/one/records.jsonl": NEVER | DATABASES | OF_SCHEMAS | {"requests"},
    "test a.toml --update": NEVER | DATABASES | OF_SCHEMAS | {"requests", "confluent_kafka"},
    "new b --from cases/one/records.jsonl": NEVER | DATABASES | {"requests", "psutil"},
    "check a.toml": NEVER | DATABASES,
    "query --help": NEVER | OF_SCHEMAS,
}
PIPELINE = """
name = "a"
source = { topics = ["a"], event_time = { field = "time", unit = "rfc3339" } }
aggregate = [{ name = "a", key = ["customer"], sum = ["tokens"], window = "1 day" }]
"""
PROGRAM = """
import atexit, pathlib, sys
atexit.register(lambda: pathlib.Path("modules").write_text(" ".join(sys.modules)))
from surecount.cli.main import main
main()
"""


@full_suite_only
@pytest.mark.parametrize("command", UNUSED)
def test_a_command_imports_no_heavy_library_that_it_does_not_use(tmp_path: Path, command: str) -> None:
    (tmp_path / "a.toml").write_text(PIPELINE)
    (tmp_path / "uneven.csv").write_text("time,customer,tokens\n1,a,2\n2,b,3\n3,c,4,5\n")
    (case := tmp_path / "cases" / "one").mkdir(parents=True)
    (case / "records.jsonl").write_text('{"time": "2026-02-10T11:00:00Z", "customer": "acme", "tokens": 300}\n')

    words = [sys.executable, "-c", PROGRAM, *command.split()]
    without_java = os.environ | {"PATH": "", "JAVA_HOME": str(tmp_path)}
    done = subprocess.run(words, cwd=tmp_path, env=without_java, capture_output=True, text=True, check=False)

    assert "line 4 has 4 cells" in done.stderr if command.startswith("send") else done.returncode == 0, done.stderr
    assert UNUSED[command] & {*(tmp_path / "modules").read_text().split()} == set()
