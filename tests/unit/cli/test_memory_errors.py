"""A command that runs out of memory exits with 2, without a traceback: code 1 would say that the books are wrong."""

import errno
import json
import signal
import subprocess
import sys

import pyarrow as pa
import pytest

from surecount.audit.subtotals import manifest
from surecount.cli.memory_errors import is_out_of_memory
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError
from tests.support.commands import COMMAND
from tests.support.examples import full_suite_only

PIPELINE = """
name = "meter"

[source]
topics = ["meter.usage"]
event_time = { field = "time", unit = "ms" }

[[aggregate]]
name = "monthly"
key = ["customer"]
window = "1 month"
"""


def raised_from(cause):
    error = SurecountError("the file cannot be read", exit_code=1)
    error.__cause__ = cause
    return error


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (MemoryError(), True),
        (pa.ArrowMemoryError("realloc of size 64 failed"), True),
        (OSError(errno.ENOMEM, "in another language"), True),
        (RuntimeError("can't start new thread"), True),
        (ImportError("libarrow.so: failed to map segment from shared object"), True),
        (raised_from(MemoryError()), True),
        (raised_from(ValueError()), False),
        (SurecountError("the job has failed: Cannot allocate memory"), False),
    ],
    ids=repr,
)
def test_a_lack_of_memory_is_told_from_other_errors(error, expected):
    assert is_out_of_memory(error) == expected


@full_suite_only
@pytest.mark.parametrize(("limit", "megabytes"), [("-d", 100), ("-v", 180), ("-v", 300), ("-v", 450)])
def test_a_run_without_enough_memory_exits_with_2(tmp_path, limit, megabytes):
    (tmp_path / "meter.toml").write_text(PIPELINE)
    events = ({"time": 1_700_000_000_000, "customer": f"c{number}"} for number in range(200_000))
    (tmp_path / "usage.jsonl").write_text("\n".join(map(json.dumps, events)))
    limited = ["sh", "-c", f'ulimit -c 0; ulimit {limit} {megabytes * 1024}; exec "$@"', "sh"]
    command = [*limited, *COMMAND, "run", "meter.toml", "usage.jsonl", "--csv"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 2, done.stderr
    assert "error: the command has run out of memory" in done.stderr
    assert "Traceback" not in done.stderr


@full_suite_only
@pytest.mark.parametrize(
    ("call", "exit_code"),
    [('ctypes.CDLL("libstdc++.so.6")._Znwm(ctypes.c_size_t(1 << 40))', 2), ("os.abort()", -signal.SIGABRT)],
    ids=["C++'s new fails", "another abort"],
)
def test_an_abort_of_a_library_exits_with_2_only_if_memory_has_run_out(call, exit_code):
    program = f"""
import ctypes, os, resource, typer
from surecount.cli.console import run
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
resource.setrlimit(resource.RLIMIT_AS, (1 << 32, 1 << 32))
app = typer.Typer()
app.command("abort")(lambda: {call})
run(app)
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert (done.returncode, "run out of memory" in done.stderr) == (exit_code, exit_code == 2), done.stderr


def test_a_subtotal_that_does_not_fit_into_memory_is_not_called_damaged(tmp_path):
    (tmp_path / "subtotal").write_bytes(b"whole")
    with pytest.raises(MemoryError), manifest.reading(Folder(tmp_path.as_uri()), "subtotal"):
        raise pa.ArrowMemoryError("malloc of size 64 failed")
