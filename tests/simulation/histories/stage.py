"""Where a history takes place: in the simulation, or on a real stack."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import NamedTuple, Protocol


@dataclass(frozen=True)
class Done:
    """The end of a command. ``code`` is None if it was killed."""

    code: int | None
    out: str
    err: str

    def __str__(self) -> str:
        return f"exit code {self.code}: {self.err.strip()[-1500:]} {self.out.strip()[-1500:]}"


@dataclass(frozen=True)
class Trouble:
    """What befalls a command at its write number ``at``. Without anything else, it is killed."""

    at: int
    meanwhile: Callable[[], object] | None = None
    loses_answers: bool = False


class Trimmed(NamedTuple):
    """Kafka timestamps of a topic that has lost records: the latest of its partitions.

    An emptied partition has the present time for ``first_kept_ms``.
    """

    last_gone_ms: int
    first_kept_ms: int


class Stage(Protocol):
    name: str
    servers: str
    folder: Path
    """Commands run here."""
    generation: int
    """The current one. :meth:`trimmed` is about its topics."""

    @property
    def now_ms(self) -> int:
        """The time of new events: a full hour, however long commands have taken."""

    def begin(self, seed: int) -> None:
        """Begin a step. What happens by chance in it depends on this seed, and hardly on earlier steps."""

    def advance_to(self, ms: int) -> None:
        """Let time pass until a full hour."""

    def run(self, command: str, arguments: Sequence[str], trouble: Trouble | None = None) -> Done:
        """Run a command for the pipeline file."""

    def run_for_a_while(self, command: str, arguments: Sequence[str]) -> Done:
        """Run a command that never ends, until it has nothing left to do. Then kill it."""

    def work_a_little(self) -> None:
        """Let the jobs get somewhere in the middle of their work."""

    def settle(self) -> None:
        """Wait until the jobs have committed all that they can, and killed commands hide nothing."""

    def kill_jobs(self) -> None:
        """Flink restores them."""

    def hold_next_commit(self, random: Random) -> None:
        """Let jobs stand still at a coming checkpoint, most likely between its completion and its last commit."""

    def outlast_timeout(self, kind: str) -> list[str]:
        """Let the jobs come to that checkpoint, and stay there until Kafka has aborted their transactions.

        ``kind`` is stall, kill, cancel, or forget for a new Flink. Returns the sinks that have to copy records.
        """

    def release_jobs(self) -> None:
        """The jobs that have not ended continue."""

    def lose_state(self) -> None:
        """Flink's jobs, snapshots and run ledger are gone."""

    def mirror(self) -> None:
        """That, and Kafka is replaced by a copy of the topics that nothing can make again."""

    def apply_retention(self) -> None:
        """Let Kafka delete all that it may."""

    def trimmed(self) -> dict[str, Trimmed]:
        """The topics that have lost records, by the ends of their names."""
