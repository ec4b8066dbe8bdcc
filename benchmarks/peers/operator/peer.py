"""Run surecount's operator in a user's job."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from benchmarks.peers.on_flink import FlinkRun, running
from benchmarks.peers.ours.peer import Ours
from benchmarks.peers.peer import About
from benchmarks.peers.work import Work, to_json
from surecount import __version__


@dataclass(frozen=True)
class Operator(Ours):
    """``surecount.datastream.aggregate`` on the source's strings, or ``after_map`` on tuples that Python has parsed."""

    after_map: bool = False

    @property
    def about(self) -> About:
        """The program's description."""
        name = "operator behind a Python map" if self.after_map else "operator"
        return About(name, __version__, "exactly-once", supports=frozenset({"slots", "event_time"}))

    def start(self, work: Work) -> FlinkRun:
        """Start a run. Raises SurecountError if Flink refuses it."""
        arguments = [to_json(work), *(["after-map"] if self.after_map else [])]
        return running(self.stage, self.stage.run(Path(__file__).with_name("program.py"), arguments))
