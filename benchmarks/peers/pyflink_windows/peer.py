"""Run PyFlink's DataStream API."""

from __future__ import annotations

from importlib import metadata
from pathlib import Path

from benchmarks.peers.on_flink import FlinkPeer, FlinkRun, running
from benchmarks.peers.peer import About
from benchmarks.peers.work import Work, to_json


class PyFlinkWindows(FlinkPeer):
    """Windows of PyFlink's DataStream API, on the Flink of a stage."""

    @property
    def about(self) -> About:
        """The program's description."""
        return About("PyFlink windows", metadata.version("apache-flink"), "exactly-once")

    def start(self, work: Work) -> FlinkRun:
        """Start a run. Raises SurecountError if Flink refuses it."""
        return running(self.stage, self.stage.run(Path(__file__).with_name("program.py"), [to_json(work)]))
