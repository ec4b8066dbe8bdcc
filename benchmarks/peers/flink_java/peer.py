"""Run a Java program with Flink's DataStream API."""

from __future__ import annotations

from importlib import metadata
from pathlib import Path

from benchmarks.peers.maven import package
from benchmarks.peers.on_flink import FlinkPeer, FlinkRun, running
from benchmarks.peers.peer import About
from benchmarks.peers.work import Work, to_json

_PROJECT = Path(__file__).parent


class FlinkJava(FlinkPeer):
    """Windows of the DataStream API in Java, on the Flink of a stage."""

    @property
    def about(self) -> About:
        """The program's description."""
        return About("Flink Java", metadata.version("apache-flink"), "exactly-once")

    def prepare(self) -> None:
        """Build it."""
        package(_PROJECT)

    def start(self, work: Work) -> FlinkRun:
        """Start a run. Raises SurecountError if Flink refuses it."""
        jar = _PROJECT / "target" / "flink-java.jar"
        return running(self.stage, self.stage.run(jar, [to_json(work)], "peer.Windows"))
