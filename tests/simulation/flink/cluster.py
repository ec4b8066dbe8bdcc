"""A Flink cluster in a simulated world. The real commands find it as their local stack."""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, partial
from importlib import metadata
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

import pytest
from rich import live

from surecount.cluster.flink import code, launch, rest, snapshots, storage, transactions
from surecount.cluster.flink.client import client_environment
from surecount.cluster.local.stack import Stack
from surecount.model.config import loading, stored
from surecount.operate.lifecycle import trial
from tests.simulation.flink import trial_process
from tests.simulation.flink.graph import Graph
from tests.simulation.flink.installation import SLOTS, Installation, version_of
from tests.simulation.flink.job import Job, Phase
from tests.simulation.flink.programs import JVM_START_S, Programs
from tests.simulation.flink.rest import Rest
from tests.simulation.flink.snapshots import SnapshotStore

if TYPE_CHECKING:
    from tests.simulation.world import World

_LISTED_MS = 3_600_000
"""Flink forgets an ended job after so long, but still refuses its id."""
_MARKERS_MS = 50
_MOST_ROUNDS = 50


class Cluster:
    """A context manager, inside that of its world, and an actor there.

    ``lost_last_offsets`` is the share of stopped and bounded runs that end before a source has committed its last
    offsets to its group, as real ones may. It holds for jobs that are submitted afterwards.
    """

    def __init__(self, world: World) -> None:
        self.world = world
        self.installation = Installation(world.folder)
        stack = self.installation.stack
        self.url, self.bootstrap_servers = stack.flink_url, stack.bootstrap_servers
        self.arguments = ["--dir", str(stack.directory)]
        """What names the cluster on a command line. Commands find it without these, too."""
        self.lost_last_offsets = 0.0
        self._store = SnapshotStore(stack.checkpoints_dir, stack.savepoints_dir)
        self._submitted: dict[str, Job] = {}
        self._running: list[Job] = []

    def __enter__(self) -> Self:
        self._patch = patch = pytest.MonkeyPatch()
        self._replace_flink(patch)
        self._replace_stack(patch)
        self._replace_storage(patch)
        self._save_time(patch)
        self.world.actors.append(self)
        return self

    def __exit__(self, *_: object) -> None:
        self.restart()
        self.world.actors.remove(self)
        self._patch.undo()

    def _replace_flink(self, patch: pytest.MonkeyPatch) -> None:
        patch.setattr(rest, "_request", Rest(self).request)
        patch.setattr(launch, "subprocess", Programs(self))
        patch.setattr(launch, "FlinkRun", Programs(self).flink_run)
        patch.setattr(transactions, "_answer", Programs(self).answer)
        patch.setattr(snapshots, "_reader", self._snapshot_reader)
        patch.setattr(trial, "_ask", partial(trial_process.ask, self.world.folder))

    def _replace_stack(self, patch: pytest.MonkeyPatch) -> None:
        for name in ("FLINK_CONF_DIR", "FLINK_LIB_DIR"):
            patch.delenv(name, raising=False)
        patch.setenv("FLINK_HOME", str(self.installation.home))
        patch.setenv("SURECOUNT_DIR", str(self.installation.stack.directory))
        patch.setattr(Stack, "flink_env", lambda _: client_environment())
        patch.setattr(Stack, "status", lambda _: self.installation.status())

    def _replace_storage(self, patch: pytest.MonkeyPatch) -> None:
        put, remove, write = storage._put_locally, storage.Folder.remove, self.world.write

        def counted_put(folder: Path, draft: str, name: str, content: bytes, *, only_new: bool) -> bool:
            return write(f"write {folder / name}", partial(put, folder, draft, name, content, only_new=only_new))

        patch.setattr(storage, "_put_locally", counted_put)
        patch.setattr(storage.Folder, "remove", lambda folder: write(f"remove {folder.uri}", partial(remove, folder)))

    def _save_time(self, patch: pytest.MonkeyPatch) -> None:
        # Jobs run the code of this process. To copy, hash and zip it would take longer than all else in a command.
        looked_for = ("surecount/__init__.py", "surecount/engine/state/placement.py")
        patch.setattr(code, "_our_files", lambda: {name: code.PROJECT / name for name in looked_for})
        patch.setattr(code, "_SHIPPED_FOR_AUDITS", ())
        patch.setattr(metadata, "version", version_of)
        patch.setattr(os, "fsync", lambda _: None)
        # A command parses the pipeline of each run in the ledger many times.
        parse = cache(lambda text, origin, **options: loading.parse(json.loads(text), origin, **options))
        patch.setattr(stored, "parse", lambda data, *rest, **options: parse(json.dumps(data), *rest, **options))
        patch.setattr(live._RefreshThread, "start", lambda _: None)  # it would redraw progress bars that nobody sees

    @contextmanager
    def _snapshot_reader(self, _environment: object) -> Iterator[Callable[[list[str]], list[dict[str, Any]]]]:
        self.world.sleep(JVM_START_S)
        yield self._store.describe

    @property
    def running(self) -> list[Job]:
        """The jobs that have not ended."""
        return [job for job in self._running if not job.has_ended]

    @property
    def listed(self) -> dict[str, Job]:
        """The jobs that Flink lists, by id."""
        since_ms = self.world.now_ms - _LISTED_MS
        jobs = self._submitted.values()
        return {job.id: job for job in jobs if not job.has_ended or job.timestamps[job.state] > since_ms}

    @property
    def free_slots(self) -> int:
        """No job waits for one."""
        return max(0, SLOTS - sum(job.graph.parallelism for job in self.running))

    def submit(self, job_id: str, graph: Graph, origin: str | None) -> bool:
        """Start a job from the snapshot at ``origin``, unless its id is taken. Returns whether it was free."""
        if job_id in self._submitted:
            return False
        job = self._submitted[job_id] = Job(self.world, self._store, job_id, graph, origin, self.lost_last_offsets)
        # Ingest first: then a long step brings a record through both jobs.
        self._running = sorted([*self.running, job], key=lambda one: not one.graph.name.endswith(".ingest"))
        return True

    def unlist(self, job_id: str) -> Job:
        """Forget a job and its id. If it runs, it continues, like one on another cluster."""
        return self._submitted.pop(job_id)

    def step(self) -> None:
        for job in self._running:
            job.step()

    def kill(self, name: str = "") -> None:
        """Kill the tasks of all jobs, or of those whose names end with ``name``. Flink restarts them within seconds."""
        for job in self.running:
            if job.graph.name.endswith(name) and job.state == "RUNNING":
                job.fail("org.apache.flink.util.FlinkException: The TaskExecutor was killed.")

    def hold(self, name: str = "") -> None:
        """Let these jobs do nothing until :meth:`release`. That is a stall, or after :meth:`kill` an outage."""
        for job in self.running:
            job.is_held |= job.graph.name.endswith(name)

    def hold_before(self, is_wanted: Callable[[Phase], bool], name: str = "") -> None:
        """Hold each of these jobs when it comes to such a phase of a checkpoint."""
        for job in self.running:
            if job.graph.name.endswith(name):
                job.holds_before = is_wanted

    def release(self) -> None:
        """Let all jobs continue."""
        for job in self.running:
            job.release()

    def restart(self) -> None:
        """Kill Flink and start it again. It forgets its jobs. Their snapshots and open transactions stay."""
        for job in self.running:
            job.end("CANCELED")
        self._submitted, self._running = {}, []

    def next_phase(self) -> None:
        """Let time pass until a job has started, or has done the next phase of a checkpoint.

        These are the snapshot, its completion, the commit of each sink, and that of each source's offsets.
        """
        due_ms = min((job.next_event_ms for job in self.running if job.graph.checkpoint_ms), default=0)
        self.world.advance(max(1, due_ms - self.world.now_ms))

    def settle(self) -> bool:
        """Let time pass until all jobs have read and committed what there is. Returns False if one keeps failing.

        It takes up to a checkpoint interval for each job, and does not wait for partitions to become idle.
        """
        for _ in range(_MOST_ROUNDS):
            self.world.advance(_MARKERS_MS)
            if not (busy := [job for job in self.running if not job.is_settled]):
                return True
            due_ms = min(self.world.now_ms if job.graph.is_bounded else job.next_event_ms for job in busy)
            self.world.advance(max(0, due_ms - self.world.now_ms) + 1_000)
        return False
