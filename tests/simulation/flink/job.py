"""A job: its states, its restarts, and the phases of its checkpoints."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from itertools import cycle
from typing import TYPE_CHECKING, NamedTuple

from surecount.cluster.flink.rest import RUNNING_STATES
from tests.simulation.flink.graph import Graph
from tests.simulation.flink.operators import END_OF_TIME, Attempt, FinalFailureError, JobFailureError, Operator
from tests.simulation.flink.sinks import TransactionalSink
from tests.simulation.flink.snapshots import PRODUCER_ID, Snapshot, SnapshotStore
from tests.simulation.flink.sources import Source, Splits, TopicSource

if TYPE_CHECKING:
    from tests.simulation.world import World

# Ranges of times, in ms. Commits count from the completion of a checkpoint, and the groups' from the last commit.
_START_MS, _RESTART_MS, _COMPLETION_MS, _COMMIT_MS, _GROUP_MS = (100, 900), (1_000, 5_000), (5, 300), (1, 30), (1, 60)
_CATCH_UP_MS = 1_000
"""Within so long, a job reads all that there is, and ends a checkpoint."""
_TICK_MS = 200
_RETAINED = 3


class Phase(NamedTuple):
    """A step of a checkpoint after its snapshot."""

    due_ms: int
    name: str
    run: Callable[[], None]


def _never(_: Phase) -> bool:
    return False


@dataclass
class SavepointRequest:
    """It gets a ``location`` or a ``failure``."""

    stops: bool
    location: str | None = None
    failure: str | None = None


class Job:
    """``origin`` is the URI of the snapshot that it starts from. ``lost_last_offsets`` is that of the cluster."""

    def __init__(
        self,
        world: World,
        store: SnapshotStore,
        job_id: str,
        graph: Graph,
        origin: str | None,
        lost_last_offsets: float,
    ) -> None:
        self._world, self._store, self.id, self.graph = world, store, job_id, graph
        self._origin, self._lost_last_offsets = origin, lost_last_offsets
        self.started_ms = self._stepped_ms = self._next_tick_ms = world.now_ms
        self.timestamps: dict[str, int] = {}
        self.failures: list[tuple[int, str]] = []
        self.checkpoints: list[Snapshot] = []
        """Those that are retained, the oldest first."""
        self.completed = self.restored = self.restarts = 0
        self.requests: list[SavepointRequest] = []
        self.attempts: list[Attempt] = []
        """One for each subtask."""
        self.phases: list[Phase] = []
        self.is_held = False
        """While it is held, it does nothing, and keeps its state: RUNNING in a stall, or RESTARTING in an outage."""
        self.holds_before: Callable[[Phase], bool] = _never
        """It is held before the first phase for which this is true."""
        self._operators: list[Operator] = []
        self._sources: list[Source] = []
        self._sinks: list[TransactionalSink] = []
        self._committed: dict[Source, Splits] = {}
        self._last_id, self._is_ending = 0, False
        self._enter("CREATED")
        self._due_ms = world.now_ms + world.chance.randint(*_START_MS)
        """When it starts, or takes its next checkpoint."""

    @property
    def has_ended(self) -> bool:
        return self.state not in RUNNING_STATES

    @property
    def next_event_ms(self) -> int:
        """When it starts, or the next phase of a checkpoint is due."""
        return self.phases[0].due_ms if self.phases else self._due_ms

    @property
    def is_settled(self) -> bool:
        """Whether it has ended, or has read and committed all that there is."""
        if self.state != "RUNNING" or self.graph.is_bounded:
            return self.has_ended
        has_read = all(
            not one.unread() and one.splits | one.retired == self._committed.get(one) for one in self._sources
        )
        return has_read and not self._is_ending and not any(sink.has_uncommitted for sink in self._sinks)

    def step(self) -> None:
        passed_ms, self._stepped_ms = self._world.now_ms - self._stepped_ms, self._world.now_ms
        if self.is_held:
            return
        try:
            if self.state != "RUNNING":
                if self.has_ended or self._world.now_ms < self._due_ms:
                    return
                self._start()
            elif self._has_nothing_to_do():
                return
            self._next_tick_ms = self._world.now_ms + _TICK_MS
            self._run_due_phases()
            if not (self._is_ending or self.has_ended or self.is_held):
                self._read(everything=passed_ms >= _CATCH_UP_MS)
                if not self.phases:
                    self._checkpoint_if_due()
        except JobFailureError as failure:
            self.fail(str(failure), is_final=isinstance(failure, FinalFailureError))

    def _has_nothing_to_do(self) -> bool:
        is_early = self._world.now_ms < min(self._next_tick_ms, self.next_event_ms)
        return is_early and not any(map(Source.unread, self._sources))

    def trigger_checkpoint(self) -> None:
        """Let the next checkpoint be due now."""
        if self.state == "RUNNING":
            self._due_ms = min(self._due_ms, self._world.now_ms)

    def fail(self, cause: str, *, is_final: bool = False) -> None:
        """Lose all since the last complete checkpoint. A recount and a job that stops are not restarted."""
        self.failures.append((self._world.now_ms, cause))
        is_stopping = any(request.stops and request.location for request in self.requests)
        if is_final or is_stopping or self.graph.checkpoint_ms is None:
            self.end("FAILED")
        else:
            self.restarts += 1
            self._due_ms = self._world.now_ms + self._world.chance.randint(*_RESTART_MS)
            self.end("RESTARTING")

    def end(self, state: str) -> None:
        """End the tasks at once. Their transactions stay open."""
        for operator in self._operators:
            operator.close()
        self._operators, self._sources, self._sinks, self.phases, self._is_ending = [], [], [], [], False
        for request in self._open_requests():
            request.failure = "CheckpointException: Checkpoint Coordinator is suspending."
        self._enter(state)

    def _enter(self, state: str) -> None:
        self.state, self.timestamps[state] = state, self._world.now_ms
        self._world.note(f"{self.graph.name} is {state}")

    def _newest_snapshot(self) -> Snapshot | None:
        if self.checkpoints:
            return self.checkpoints[-1]
        return self._store.load(self._origin) if self._origin else None

    def _start(self) -> None:
        snapshot = self._newest_snapshot()
        if snapshot:
            self.restored, self._last_id = self.restored + 1, max(self._last_id, snapshot.id)
        parallelism, key_groups = self.graph.parallelism, self.graph.pipeline.state.max_parallelism
        restored = {"restored_id": snapshot.id, "is_from_origin": not self.checkpoints} if snapshot else {}
        self.attempts = [
            Attempt(self._world, subtask, parallelism, key_groups, **restored) for subtask in range(parallelism)
        ]
        self._committed = {}
        operators = self.graph.operators()
        for operator, attempt in zip(operators, cycle(self.attempts)):
            states = snapshot.state.get(operator.uid) if snapshot else None
            operator.open(attempt, operator.share_of(states, attempt) if states else None)
        self._operators = operators
        self._sources = [operator for operator in operators if isinstance(operator, Source)]
        self._sinks = [operator for operator in operators if isinstance(operator, TransactionalSink)]
        self._enter("RUNNING")
        interval_ms = self.graph.checkpoint_ms
        self._due_ms = self._due_ms + self._world.chance.randint(0, interval_ms) if interval_ms else END_OF_TIME

    def _read(self, *, everything: bool) -> None:
        if everything and any(source.unread() for source in self._sources) and self._world.chance.random() < 0.5:
            self._read(everything=False)
        for source in self._sources:
            source.read(everything=everything)
        for operator in self._operators:
            operator.tick()

    def _open_requests(self) -> list[SavepointRequest]:
        return [request for request in self.requests if not (request.location or request.failure)]

    def _checkpoint_if_due(self) -> None:
        now_ms, interval_ms = self._world.now_ms, self.graph.checkpoint_ms
        self._is_ending = all(source.has_ended for source in self._sources)
        if interval_ms is None:
            if self._is_ending:
                self.end("FINISHED")
        elif self.requests and (requests := self._open_requests()):
            self._is_ending |= requests[0].stops
            self._take_snapshot(now_ms, None if self._is_ending and not requests[0].stops else requests[0])
        elif now_ms >= self._due_ms or self._is_ending:
            # One checkpoint stands for all that a leap of time has skipped.
            triggered_ms = min(now_ms, max(self._due_ms, now_ms - _CATCH_UP_MS))
            self._due_ms = max(now_ms + 1, triggered_ms + interval_ms)
            self._take_snapshot(triggered_ms, None)

    def _take_snapshot(self, triggered_ms: int, request: SavepointRequest | None) -> None:
        taken = {operator: operator.snapshot() for operator in self._operators}
        state = {operator.uid: [taken[subtask] for subtask in operator.subtasks] for operator in self._operators}
        splits = [item for source in self._sources for item in taken[source].items()]
        self._last_id += 1
        snapshot = Snapshot(
            id=self._last_id,
            is_savepoint=request is not None,
            triggered_ms=triggered_ms,
            state=state,
            offsets=[(*partition, split.offset) for partition, split in splits if not split.is_finished],
            committables=[(name, PRODUCER_ID, epoch) for sink in self._sinks for name, epoch in taken[sink]],
            max_parallelism=self.graph.pipeline.state.max_parallelism,
            completed_ms=triggered_ms + self._world.chance.randint(*_COMPLETION_MS),
            is_final=request is not None and request.stops,
            is_even=self.graph.pipeline.state.placement == "even",
        )
        self.phases = [Phase(snapshot.completed_ms, "completion", partial(self._complete, snapshot, request))]
        self._run_due_phases()

    def _run_due_phases(self) -> None:
        while self.phases and self.phases[0].due_ms <= self._world.now_ms:
            if self.holds_before(self.phases[0]):
                self.is_held = True
                return
            self.phases.pop(0).run()

    def release(self) -> None:
        """Continue after it was held."""
        self.is_held, self.holds_before = False, _never

    def aborted_sinks(self) -> list[str]:
        """The names of the sinks with an aborted transaction in the snapshot that it would be restored from."""
        snapshot, transactions = self._newest_snapshot(), self._world.kafka.transactions.by_epoch
        committables = snapshot.committables if snapshot else []
        aborted = (name for name, _, epoch in committables if transactions[name, epoch].state == "aborted")
        return sorted({name.rsplit("-", 2)[0] for name in aborted})

    def _complete(self, snapshot: Snapshot, request: SavepointRequest | None) -> None:
        is_full = request is None and len(self.checkpoints) == _RETAINED
        self._store.write(self.id, snapshot, replaced=self.checkpoints.pop(0) if is_full else None)
        self.completed += 1
        if request is None:
            self.checkpoints.append(snapshot)
        else:
            request.location = f"file:{snapshot.path}"
            if not request.stops:
                return  # such a savepoint commits nothing, and no failure goes back to it
        self._plan_commits(snapshot)

    def _plan_commits(self, snapshot: Snapshot) -> None:
        def plan(within_ms: tuple[int, int], name: str, run: Callable[..., None], *arguments: object) -> None:
            due_ms = since_ms + self._world.chance.randint(*within_ms)
            self.phases.append(Phase(due_ms, name, partial(run, *arguments)))

        since_ms = snapshot.completed_ms
        for sink in self._sinks:
            if committables := snapshot.state[sink.uid][sink.attempt.subtask]:
                plan(_COMMIT_MS, f"commit of {sink.name}", sink.commit, committables)
            else:
                sink.commit(())
        since_ms = max([since_ms, *(phase.due_ms for phase in self.phases)])
        for source in self._sources:
            if not (self._is_ending and self._world.chance.random() < self._lost_last_offsets):
                splits = snapshot.state[source.uid][source.attempt.subtask]
                plan(_GROUP_MS, f"offsets of {source.name}", self._commit_offsets, source, splits)
        if self._is_ending:
            plan((_GROUP_MS[1] + 1, 2 * _GROUP_MS[1]), "end", self._finish)
        self.phases.sort(key=lambda phase: phase.due_ms)

    def _commit_offsets(self, source: TopicSource, splits: Splits) -> None:
        source.commit_offsets(splits)
        self._committed[source] = splits

    def _finish(self) -> None:
        while self.checkpoints:
            self._store.remove(self.checkpoints.pop())
        self.end("FINISHED")
