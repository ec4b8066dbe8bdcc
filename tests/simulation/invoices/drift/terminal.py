"""The terminal of the owner. It counts what the summary shows, and checks what holds for each command."""

from __future__ import annotations

from tests.simulation import commands
from tests.simulation.commands import Done
from tests.simulation.flink import Cluster
from tests.simulation.histories.faults import Fault
from tests.simulation.invoices.advice import FILE
from tests.simulation.invoices.drift.files import Setup, rules_of
from tests.simulation.invoices.drift.messages import Refusal, values_of
from tests.simulation.invoices.rules import NAME
from tests.simulation.invoices.terminal import Terminal
from tests.simulation.pipelines import forget_modules
from tests.simulation.world import World

_FOLLOW_MS = 20_000
"""Two checkpoints by default. The continuous audit proves only what a checkpoint has committed."""


class CheckingTerminal(Terminal):
    def __init__(self, world: World, cluster: Cluster, setup: Setup) -> None:
        super().__init__(world, cluster, rules_of(setup))
        self._setup = setup
        self.states_generation = False
        self.write_files()

    def run(self, *words: str) -> Done:
        """Run a command once. Raises Fault if it neither succeeds nor refuses, or if a refused deploy has an effect."""
        command = " ".join(words[: words.index(FILE)])
        if command == "close" and self._setup.week:
            self.follow()
        before = self._jobs_and_journal()
        done = super().run(*words)
        if done.code == 0:
            self._count_success(command, words)
            return done
        refusal = Refusal.of(done)
        if done.code != 1:
            raise Fault(f"{command} exits with {done.code}", refusal.text)
        self.counts[f"refusals of {command}: {refusal.kind}"] += 1
        if self._setup.honest:
            raise Fault(f"{command} refuses without a cause", refusal.text)
        if command == "deploy" and self._jobs_and_journal() != before:
            raise Fault("a refused deploy has changed the jobs or the journal", refusal.text)
        return done

    def achieve(self, *words: str) -> Done:
        """Run a command that has no reason to refuse. Raises Fault."""
        done = self.run(*words)
        if done.code:
            raise dead_end(" ".join(words[: words.index(FILE)]), Refusal.of(done))
        return done

    def follow(self) -> None:
        """Let the continuous audit catch up, as it does all the time under ``serve``. Raises Fault if it ends."""
        forget_modules(self._world.folder)
        self.story.append("  $ audit --follow")
        done = commands.run(self._world, self._cluster, "audit", FILE, "--follow", kill_after_ms=_FOLLOW_MS)
        if not done.killed:
            raise Fault("the continuous audit ends", done.out + done.err)
        for lock in self._world.folder.rglob("audit/*.lock"):  # the system frees those of a real process
            lock.unlink()

    def _count_success(self, command: str, words: tuple[str, ...]) -> None:
        for code in values_of("--accept", words):
            self.counts[f"accepted by {command}: {code}"] += 1
            self.has_accepted = True
        if command == "rejects dismiss":
            self.counts["dismissals"] += 1

    def _jobs_and_journal(self) -> tuple[set[str], list[bytes]]:
        kafka, journal = self._world.kafka, f"{NAME}.journal"
        entries = [record.value() for record in kafka.records(journal)] if journal in kafka.topics else []
        return {job.id for job in self._cluster.running}, entries


def dead_end(command: str, refusal: Refusal) -> Fault:
    """The fault of a refusal that names no way to the true bill."""
    return Fault(f"dead end in {command}: {refusal.kind}", refusal.text)
