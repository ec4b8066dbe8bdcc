"""Fill a meter's topic, and measure the real commands on it."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import numpy as np

from benchmarks.events import SLICE, producing
from benchmarks.live import reference
from benchmarks.meter.records import Records, draw, uuids
from benchmarks.stage import Stage
from surecount.errors import SurecountError
from tests.support import reference_meter

_LIMIT_S = 7_200
_MEASURED = """
import atexit, os, re, runpy, sys, time
began = time.monotonic()
def own(file, name):
    return re.findall(name + r":\\s+(\\d+)", open("/proc/self/" + file).read())[0]
def report():
    cpu_s, wall_s = sum(os.times()[:4]), time.monotonic() - began
    print(cpu_s, own("status", "VmHWM"), own("io", "write_bytes"), wall_s, file=sys.stderr)
atexit.register(report)
runpy.run_module("surecount.cli.main", run_name="__main__")
"""


class Cost(NamedTuple):
    """What a process has taken."""

    cpu_s: float
    peak_bytes: int = 0
    written_bytes: int = 0
    wall_s: float = 0.0


def pipeline_file(on: Stage, name: str) -> Path:
    """Write the file of a pipeline that reads the topic of its name."""
    file = on.folder / f"{name}.toml"
    file.write_text(
        f'name = "{name}"\n{reference_meter.toml(name)}\n[kafka]\nbootstrap_servers = "{on.stack.bootstrap_servers}"\n'
    )
    return file


def fill(on: Stage, topic: str, records: Records, begin_ms: int, end_ms: int) -> tuple[str, int]:
    """Send records, and a later event. Returns the id of an event of an hourly aggregate, and all tokens."""
    drawn = draw(records, end_ms - begin_ms)
    times = drawn.ms + begin_ms
    with producing(on.stack.bootstrap_servers, topic, reference_meter.PARTITIONS) as send:
        for first in range(0, len(drawn.event), SLICE):
            values = reference.values(drawn, drawn.event[first : first + SLICE], times)
            stamps = (drawn.arrival_ms[first : first + SLICE] + begin_ms).tolist()
            for partition in range(reference_meter.PARTITIONS):
                send(
                    partition,
                    stamps[partition :: reference_meter.PARTITIONS],
                    values[partition :: reference_meter.PARTITIONS],
                )
        later = draw(Records(reference_meter.PARTITIONS, seed=2))
        later_times = np.full(reference_meter.PARTITIONS, end_ms + 600_000)
        for partition, value in enumerate(reference.values(later, np.arange(reference_meter.PARTITIONS), later_times)):
            send(partition, [end_ms + 600_000], [value])
    middle = records.events // 2
    row = middle + int(np.argmax(drawn.type[middle:] % 2))
    return json.dumps(["api-gateway", uuids(drawn.ids[[row]])[0].as_py()]), int(drawn.tokens.sum())


def follow(on: Stage, file: Path, *arguments: str, is_done: Callable[[int], bool] | None = None) -> Cost:
    """Follow until it ``is_done`` after a verdict at some time, in ms. By default, prove a job that has stopped."""
    line = _line(on, "audit", file, "--follow", "--json", *arguments)
    with subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        verdicts = set()
        for progress in map(json.loads, process.stdout):
            if progress["difference_count"]:
                process.kill()
                raise SurecountError(f"{file.stem} differs: {progress}", exit_code=1)
            verdicts.add(progress["verdict_ms"])
            has_had_turn = len(verdicts - {0}) > 1  # a step begins after the turn before it
            if is_done(progress["verdict_ms"]) if is_done else has_had_turn:
                break
        process.send_signal(signal.SIGINT)
        return _cost_in(process.communicate(timeout=_LIMIT_S)[1])


def command(on: Stage, name: str, file: Path, *arguments: str) -> tuple[str, Cost]:
    """Run a command, and return its output. Raises SurecountError if it fails."""
    line = _line(on, name, file, *arguments)
    done = subprocess.run(line, capture_output=True, text=True, check=False, timeout=_LIMIT_S)
    if done.returncode:
        raise SurecountError(f"surecount {name} has failed: {done.stdout[-2_000:]}{done.stderr[-2_000:]}", exit_code=1)
    return done.stdout, _cost_in(done.stderr)


def _line(on: Stage, name: str, file: Path, *arguments: str) -> list[str]:
    return [sys.executable, "-c", _MEASURED, name, str(file), "--dir", str(on.stack.directory), *arguments]


def _cost_in(errors: str) -> Cost:
    cpu_s, peak_kib, written, wall_s = errors.split()[-4:]
    return Cost(float(cpu_s), int(peak_kib) << 10, int(written), float(wall_s))
