"""Measure ``surecount explain`` of one key and hour, from the start of the command to its end."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path
from statistics import median
from typing import Any

from benchmarks.events import Events, fill, key_name
from benchmarks.stage import PARTITIONS, Stage, stage
from benchmarks.tables import MarkdownTable
from surecount.audit.records.times import format_rfc3339
from surecount.cli.console import err, out
from surecount.errors import SurecountError

_HOUR_MS = 3_600_000
_KEYS = 1_000
_PIPELINE = """
[source]
topics = ["{topic}"]
event_time = {{ field = "time", unit = "rfc3339" }}
out_of_orderness = "5 s"
{event_id}

[[aggregate]]
name = "totals"
key = ["subject"]
sum = ["data.tokens"]
window = "1 h"
"""


def run(records: int, hours: int, rounds: int, limit: int) -> None:
    """Print a row for each kind of timestamps and of pipeline. Raises SurecountError if records do not add up."""
    per_window = -(-records // (_KEYS * hours))
    events = Events(records, keys=_KEYS, per_window=per_window, window_ms=_HOUR_MS, shape="usage")
    table = MarkdownTable(
        "records", "hours", "Kafka timestamps", "event ids", "listed", "offsets read", "s", "slowest s"
    )
    with stage() as on:
        for is_bulk in (False, True):
            topic = f"events-{'bulk' if is_bulk else 'live'}"
            with err.status(f"generating {records:,} events"):
                filled = fill(
                    on.stack.bootstrap_servers, topic, PARTITIONS, events, sentinels=False, stamped=not is_bulk
                )
            for has_ids in (False, True):
                ids = 'event_id = "id"\ndeduplicate = "ingest"' if has_ids else ""
                toml = _PIPELINE.format(topic=topic, event_id=ids)
                pipeline, file = on.pipeline(f"{topic}-{int(has_ids)}", toml)
                for job in pipeline.jobs:
                    with err.status(f"running {job.name}"):
                        on.elapsed(on.start(pipeline, file, job, bounded=True), limit)
                # Each round asks for another key and hour.
                asked = [(7 * (n + 1), events.windows * (n + 1) // (rounds + 1)) for n in range(rounds)]
                runs = [_explain(on, file, key, filled.start_ms + hour * _HOUR_MS, per_window) for key, hour in asked]
                table.add_row(
                    f"{records:,}", str(events.windows), "time of loading" if is_bulk else "event times",
                    "yes" if has_ids else "no", f"{per_window:,}",
                    f"{max(answer['read']['offsets'] for _, answer in runs):,}",
                    f"{median(seconds for seconds, _ in runs):.1f}", f"{max(seconds for seconds, _ in runs):.1f}",
                )  # fmt: skip
                on.delete(pipeline.written)
            on.delete([topic])
    out.print(table)


def _explain(on: Stage, file: Path, key: int, start_ms: int, expected: int) -> tuple[float, dict[str, Any]]:
    """Run the command. Returns its seconds and its answer."""
    command = [
        sys.executable, "-m", "surecount.cli.main", "explain", str(file), "totals", "--key", f"subject={key_name(key)}",
        "--from", format_rfc3339(start_ms), "--to", format_rfc3339(start_ms + _HOUR_MS), "--json",
        "--dir", str(on.stack.directory),
    ]  # fmt: skip
    began = time.monotonic()
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    seconds = time.monotonic() - began
    answer = json.loads(done.stdout or "{}")
    if done.returncode or answer["accounts"] != {"result": expected}:
        found = done.stderr or answer.get("accounts")
        raise SurecountError(f"explain does not list {expected:,} records in the result: {found}", exit_code=1)
    return seconds, answer
