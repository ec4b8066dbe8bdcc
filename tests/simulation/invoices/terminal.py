"""The place where somebody edits the pipeline's files, and runs commands."""

from __future__ import annotations

import shutil
import time
from collections import Counter

from tests.simulation import commands
from tests.simulation.commands import Done
from tests.simulation.flink import Cluster
from tests.simulation.invoices.rules import Rules
from tests.simulation.pipelines import forget_modules
from tests.simulation.world import World


class Terminal:
    """``story`` has all commands with their messages. ``counts`` are for the summary of many histories."""

    def __init__(self, world: World, cluster: Cluster, rules: Rules) -> None:
        self._world, self._cluster, self.rules = world, cluster, rules
        self.generation = 1
        self.states_generation = True
        self.has_accepted, self.has_proven_all = False, True
        self.story: list[str] = []
        self.counts = Counter[str]()

    def write_files(self) -> None:
        folder = self._world.folder
        generation = self.generation if self.states_generation else None
        for name, text in self.rules.files(self._cluster.bootstrap_servers, generation).items():
            (folder / name).write_text(text)
        shutil.rmtree(folder / "__pycache__", ignore_errors=True)  # Python would miss an edit within a second

    def _set_generation(self, number: int) -> None:
        self.story.append(f"  generation = {number}")
        self.generation = number
        self.write_files()

    def run(self, *words: str) -> Done:
        """Run a command once."""
        forget_modules(self._world.folder)
        self.story.append(f"  $ {' '.join(words)}")
        began = time.process_time()
        done = commands.run(self._world, self._cluster, *words)
        self.story[-1] += f"  # exit code {done.code}, {time.process_time() - began:.2f} s"
        said = done.err if "--json" in words else done.out + done.err
        self.story += [f"      {line}" for line in said.splitlines()]
        return done

    def wait_for_jobs(self) -> None:
        """Let the jobs read and commit what there is, unless they keep failing."""
        restarts = sum(job.restarts for job in self._cluster.running)
        for _ in range(40):
            self._world.advance(3_000)
            jobs = self._cluster.running
            if all(job.is_settled for job in jobs) or sum(job.restarts for job in jobs) > restarts + 2:
                return
