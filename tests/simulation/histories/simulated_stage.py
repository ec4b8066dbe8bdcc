"""The stage in the simulation."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from surecount.history.stores import SUBTOTALS
from surecount.model.config import Kafka
from surecount.model.config.generations import default_topic
from tests.simulation import commands, losses
from tests.simulation.flink import Cluster
from tests.simulation.flink.job import Phase
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.rules import HOUR
from tests.simulation.histories.stage import Done, Trimmed, Trouble
from tests.simulation.kafka.log import PartitionLog
from tests.simulation.world import Process, World

_IDLE_MS = 8_000
"""After so long, partitions without records hold no window open, also after a restore."""
_TRANSACTION_MS = 75_000
"""After so long, Kafka has aborted what a killed command has left open."""
_STEP_MS, _MOST_STEPS = 500, 24
"""Within so many steps, a record passes all jobs, also after a restart."""
_A_WHILE_MS = 20_000
_TROUBLE_OF_FOLLOWER = 0.1


class SimulatedStage:
    name = "shop"
    generation = 1

    def __init__(self, world: World, cluster: Cluster) -> None:
        self._world, self._cluster = world, cluster
        self.servers, self.folder = cluster.bootstrap_servers, world.folder
        self._has_failed = False
        world.kafka.late_markers = 0.2

    @property
    def now_ms(self) -> int:
        return self._world.now_ms // HOUR * HOUR

    def begin(self, seed: int) -> None:
        self._world.random.seed(seed)
        self._world.chance.seed(f"{seed} chance")

    def advance_to(self, ms: int) -> None:
        self._world.advance(ms - self._world.now_ms)

    def run(self, command: str, arguments: Sequence[str], trouble: Trouble | None = None) -> Done:
        def prepare(process: Process) -> None:
            if trouble and trouble.meanwhile:
                process.at_write(trouble.at, trouble.meanwhile)
            elif trouble and not trouble.loses_answers:
                process.kill_at = trouble.at

        self._world.kafka.lost_answers = 0.25 if trouble and trouble.loses_answers else 0.0
        try:
            done = self._run(command, arguments, prepare=prepare)
        finally:
            self._world.kafka.lost_answers = 0.0
        self._has_failed |= trouble is not None and done.code != 0
        return done

    def run_for_a_while(self, command: str, arguments: Sequence[str]) -> Done:
        chance = Random(f"{self._world.seed} {self._world.now_ms} {len(self._world.trace)}")
        if "--follow" in arguments and chance.random() < _TROUBLE_OF_FOLLOWER:
            self._trouble_the_follower(chance, command, arguments)
        return self._for_a_while(command, arguments)

    def _trouble_the_follower(self, chance: Random, command: str, arguments: Sequence[str]) -> None:
        """Kill it at a write. While Kafka has all records, some of its files may be lost, too."""

        def prepare(process: Process) -> None:
            process.kill_at = chance.randint(1, 3)

        if not self.trimmed().keys() & {"in", "dropped"}:
            files = sorted(self._cluster.installation.stack.savepoints_dir.glob(f"{SUBTOTALS}/**/*.*"))
            for file in (file for file in files if file.is_file() and chance.random() < 0.5):
                file.unlink()
        self._for_a_while(command, arguments, prepare=prepare)

    def _for_a_while(self, command: str, arguments: Sequence[str], **options: object) -> Done:
        done = self._run(command, arguments, kill_after_ms=_A_WHILE_MS, **options)
        for lock in self.folder.glob("follow/**/*.lock"):  # the system frees those of a real process
            lock.unlink()
        return done

    def _run(self, command: str, arguments: Sequence[str], **options: object) -> Done:
        line = (*command.split(), f"{self.name}.toml", *arguments)
        done = commands.run(self._world, self._cluster, *line, **options)
        return Done(None if done.killed else done.code, done.out, done.err)

    def work_a_little(self) -> None:
        for _ in range(self._world.random.randrange(12)):
            self._cluster.next_phase()

    def settle(self) -> None:
        if self._has_failed:
            self._world.advance(_TRANSACTION_MS)
            self._has_failed = False
        for pause_ms in (0, _IDLE_MS):
            self._world.advance(pause_ms)
            if not self._cluster.settle():
                raise Fault("a job keeps failing", [job.graph.name for job in self._cluster.running])

    def kill_jobs(self) -> None:
        name = self._world.random.choice(["", "", ".ingest", ".aggregate"])
        self._cluster.kill(name if len(self._cluster.running) > 1 else "")

    def hold_next_commit(self, random: Random) -> None:
        chance = Random(random.random())

        def is_wanted(phase: Phase) -> bool:
            return chance.random() < (0.45 if phase.name.startswith("commit") else 0.02)

        name = random.choice(["", ".ingest", ".aggregate", ".aggregate"])
        self._cluster.hold_before(is_wanted, name if len(self._cluster.running) > 1 else "")

    def outlast_timeout(self, kind: str) -> list[str]:
        cluster, jobs = self._cluster, self._cluster.running
        for _ in range(_MOST_STEPS):
            if not any(job.is_held for job in jobs):
                self._world.advance(_STEP_MS)
        cluster.hold()
        if kind == "kill":
            cluster.kill()
        elif kind == "cancel":
            for job in jobs:
                job.end("CANCELED")
        elif kind == "forget":
            cluster.restart()
        self._world.advance(jobs[0].graph.pipeline.sink.transaction_timeout + 1_000)
        return [sink for job in jobs for sink in job.aborted_sinks()]

    def release_jobs(self) -> None:
        self._cluster.release()

    def lose_state(self) -> None:
        losses.lose_state(self._cluster)

    def mirror(self) -> None:
        names = [f"{self.name}.{kind}" for kind in ("in", "replay", "journal", "periods")]
        losses.mirror(self._world, self._cluster, Kafka(bootstrap_servers=self.servers), names)

    def apply_retention(self) -> None:
        self._world.kafka.apply_retention()

    def trimmed(self) -> dict[str, Trimmed]:
        trimmed = {}
        for name, topic in self._world.kafka.topics.items():
            kind = name.rpartition(".")[2]
            is_present = kind == "in" or name == default_topic(self.name, self.generation, kind)
            if is_present and (logs := [log for log in topic.logs if log.start > 0]):
                last_gone_ms = max(log.last_gone_ms for log in logs)
                trimmed[kind] = Trimmed(last_gone_ms, max(map(self._first_ms, logs)))
        return trimmed

    def _first_ms(self, log: PartitionLog) -> int:
        first, _ = log.read(log.start, 1, committed=True)
        return first[0].timestamp()[1] if first else self._world.now_ms
