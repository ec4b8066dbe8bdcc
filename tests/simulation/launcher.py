"""A launcher of applications in the simulation. It does with the admission's answer what a job's ``main()`` does."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

from surecount.cluster.flink import launch
from surecount.cluster.flink.client import client_environment
from surecount.model import config
from surecount.operate.lifecycle.admission import OwnCluster, Request, admit
from tests.simulation.flink import Cluster, graph
from tests.simulation.pipelines import Simulated
from tests.simulation.world import World


class RefusedError(Exception):
    """The job's ``main()`` has failed."""


def deployable(world: World, cluster: Cluster, file: Path) -> Simulated:
    """What a :class:`Launcher` needs, for a pipeline file that no fixture has made."""
    return Simulated(config.load(file), file, cluster.installation.stack, world, cluster)


class Launcher:
    """Deploys one job of a pipeline. The simulated cluster becomes that of an application.

    With a ``uid_prefix``, it stays a session cluster, and the job stands for a user's own job of ``flink run``.
    """

    _ids = count(1)

    def __init__(self, run: Simulated, job: str = "aggregate", file: Path | None = None, uid_prefix: str = "") -> None:
        self._run, self._job, self._file, self._uid_prefix = run, job, file or run.file, uid_prefix
        self.settings = run.cluster.installation.settings
        if not uid_prefix:
            self.settings["execution.target"] = "embedded"
        self.own_settings: dict[str, str] = {}
        """Those that the job's ``main()`` sees, and the simulated cluster does not."""
        self.job_id = ""
        self.notes: list[str] = []

    def deploy(
        self,
        savepoint: str | None = None,
        *,
        keeps_id: bool = False,
        accept: Sequence[str] = (),
        parallelism: int = 1,
    ) -> None:
        """Replace the job, which is killed if it runs. Raises RefusedError."""
        self._replace(keeps_id=keeps_id)
        settings = self.settings | self.own_settings | {launch.JOB_ID: self.job_id}
        with TemporaryDirectory() as folder:
            request = Request(
                str(self._file),
                self._job,
                parallelism,
                settings,
                folder,
                savepoint,
                accept,
                uid_prefix=self._uid_prefix,
            )
            answer = admit(request, OwnCluster(settings), client_environment(), self.notes.append)
            if answer.refusal:
                raise RefusedError(answer.refusal)
            origin = answer.settings.get("execution.state-recovery.path", savepoint)
            self._submit(["--parallelism", str(parallelism), *answer.arguments], answer.variables, origin)

    def deploy_without_ledger(self, savepoint: str | None = None) -> None:
        """Like :meth:`deploy`, as 0.4.0 did."""
        self._replace(keeps_id=False)
        self._submit(["--parallelism", "1"], {}, savepoint)

    def suspend(self) -> str:
        """Stop the job with a savepoint, and return its path."""
        savepoint = self._run.flink.savepoint(self.job_id, 60, stop=True)
        self._run.cluster.settle()
        return savepoint

    def delete(self) -> None:
        """End the job without a savepoint."""
        for job in self._run.cluster.running:
            if job.id == self.job_id:
                job.end("CANCELED")

    def hide(self) -> None:
        """Let commands see the job as one on another cluster."""
        if self.job_id in self._run.cluster.listed:
            self._run.cluster.unlist(self.job_id)

    def show(self) -> None:
        """Let commands see the job again, if it runs."""
        for job in self._run.cluster.running:
            if job.id == self.job_id:
                self._run.cluster._submitted[job.id] = job

    def _replace(self, *, keeps_id: bool) -> None:
        self.delete()
        self.hide()
        if not keeps_id:
            self.job_id = f"{next(self._ids):06x}".ljust(32, "a")

    def _submit(self, arguments: Sequence[str], variables, origin: str | None) -> None:
        name = config.load(self._file).job(self._job).name
        built = graph.build(self._job, ["--pipeline", str(self._file), "--name", name, *arguments], variables)
        assert self._run.cluster.submit(self.job_id, built, origin)
        self._run.cluster.settle()
