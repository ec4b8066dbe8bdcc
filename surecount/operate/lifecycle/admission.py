"""Do for a job that ``surecount submit`` has not prepared what ``submit`` would: check its start, and record its run.

The job's ``main()`` runs this module as a process (``datastream/own_start.py``), since the code that travels with
a job has no commands. It reads a :class:`Request` as JSON, and writes an :class:`Answer` into the request's folder.
"""

from __future__ import annotations

import json
import os
import re
import sys
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from importlib.machinery import PathFinder
from pathlib import Path
from typing import Any

from surecount._util.waiting import wait_until
from surecount.cluster.flink import launch, outages, rest_tls
from surecount.cluster.flink.code import check_decode, copy_users_files
from surecount.cluster.flink.job_jars import JobJars
from surecount.cluster.flink.launchers import APPLICATION, CLUSTER, FLINK_RUN, LAUNCHER, SESSION_JOB, is_application
from surecount.cluster.flink.rest import Flink, FlinkJob, with_present_keys
from surecount.cluster.flink.run_ledger import LEDGER, Ledger, Run, TakenError
from surecount.cluster.flink.snapshots import (
    CHECKPOINT_DIR,
    UID_PREFIX,
    Folders,
    is_complete,
    job_id_in,
    made_by,
    read,
)
from surecount.cluster.flink.storage import Folder, uri_of
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.cluster.local.job_settings import RESTART
from surecount.cluster.local.own_client import environment_for
from surecount.errors import DeniedError, SurecountError
from surecount.history.defaults import continuing, note_of_defaults
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.refusals import Spelling, refuse
from surecount.model.spec import EVEN, HASHED
from surecount.operate.doctor import Row, check_start, refuse_failed
from surecount.operate.lifecycle import launcher_rules, submit
from surecount.operate.lifecycle.control import check_pipeline, note_of, refuse_lost_input
from surecount.operate.lifecycle.launcher_rules import LAST_STATE
from surecount.operate.lifecycle.life import OnNote
from surecount.operate.lifecycle.opening import check_mode_on
from surecount.operate.lifecycle.predecessor import refuse_beside_predecessor
from surecount.operate.lifecycle.restore import LATEST
from surecount.operate.lifecycle.restore_rules import statement
from surecount.operate.lifecycle.start_plan import Start, StartPlan, plan_start

ANSWER = "answer.json"

_OUTAGE_S = 900.0
"""How long a start waits for the storage, and an application for Kafka. Nothing repeats a failed main()."""
_EXACT = {"execution.checkpointing.mode": "EXACTLY_ONCE"}
"""surecount/datastream/own_start.py sets this."""
_RETAINED = {"execution.checkpointing.externalized-checkpoint-retention": "RETAIN_ON_CANCELLATION"}
"""By default, Flink removes the checkpoints of a job that ends. The next run needs the newest."""
_SAME_START = ("job_id", "snapshot", "config_hash", "code_hash", "parallelism", "bounded", "accepted")


@dataclass(frozen=True)
class Request:
    """A start as the job's ``main()`` sees it.

    - ``job``: its short name. ``accept``: the values of its ``--accept``.
    - ``settings``: Flink's, with the target ``embedded`` on a JobManager.
    - ``snapshot``: the savepoint path in them, if any.
    - ``folder``: an empty one, for the files that the job is built with.
    - ``search_path``: more folders with modules of the user.
    - ``uid_prefix``: in a user's own job, what the uids of surecount's operators begin with.
    - ``python_path``: the entries of PYTHONPATH, to which Flink has added those of ``-pyfs``.
    - ``cluster``: the URL of the session cluster that Flink's client has found for its target.
    - ``is_session_job``: whether a session cluster runs ``main()`` for a request to its REST API.
    """

    file: str
    job: str
    parallelism: int
    settings: Mapping[str, str]
    folder: str
    snapshot: str | None = None
    accept: Sequence[str] = ()
    bounded: bool = False
    recovery_number: int = 0
    search_path: Sequence[str] = ()
    uid_prefix: str = ""
    python_path: Sequence[str] = ()
    cluster: str | None = None
    is_session_job: bool = False

    @property
    def launcher(self) -> str:
        if self.is_session_job:
            return SESSION_JOB
        return APPLICATION if is_application(self.settings) else FLINK_RUN

    @property
    def is_local(self) -> bool:
        """Whether the job is to run on a mini-cluster in this JVM."""
        return self.settings.get("execution.target") == "local"

    @property
    def job_id(self) -> str | None:
        """The id that the launcher has chosen."""
        return self.settings.get(launch.JOB_ID, "").lower() or None

    @property
    def marks(self) -> dict[str, str]:
        """What the ``versions`` of its run say about who has started it."""
        # Commands cannot see a mini-cluster, and must not submit its run. In that, it is like an application.
        marks = {LAUNCHER: APPLICATION if self.is_local else self.launcher}
        if self.uid_prefix:
            marks[UID_PREFIX] = self.uid_prefix
        url = self.cluster or _url_of(self.settings, _service_of(self.settings))
        if url and not self.is_local:
            marks[CLUSTER] = url
        return marks


@dataclass(frozen=True)
class Answer:
    """A ``refusal``, or else what the job is built with: more ``arguments``, ``variables`` and Flink ``settings``.

    ``users_code`` is a folder for the workers, with the user's files as the run has recorded them.
    """

    refusal: str | None = None
    arguments: Sequence[str] = ()
    variables: Mapping[str, str] = field(default_factory=dict)
    settings: Mapping[str, str] = field(default_factory=dict)
    users_code: str | None = None


class OwnCluster(Flink):
    """The cluster in the JVM of a ``main()``, which knows it without a login: it has these settings, and no job."""

    def __init__(self, settings: Mapping[str, str]) -> None:
        super().__init__("this JobManager")
        self._settings = with_present_keys(settings)

    def settings(self) -> dict[str, str]:
        return self._settings

    def jobs(self) -> list[FlinkJob]:
        return []

    def get(self, path: str) -> Any:
        raise SurecountError(f"a job cannot ask its own JobManager for {path}")


def admit(request: Request, flink: Flink, environment: Mapping[str, str], on_note: OnNote) -> Answer:
    """Check a start, and record its run. ``environment`` is that of Flink's command line."""
    try:
        pipeline = config.load(Path(request.file))
        launcher_rules.acceptance(request.accept, ())  # a mistyped code must not wait for an outage to end
    except SurecountError as error:
        return Answer(refusal=str(error))
    try:
        with outages.waited_for(_OUTAGE_S, on_note):
            return _Admission(request, pipeline, flink, environment, on_note).answer()
    except SurecountError as error:
        return Answer(refusal=f"{error}\n  → {launcher_rules.where_options_go(request.launcher)}")


class _Admission:
    def __init__(
        self, request: Request, pipeline: Pipeline, flink: Flink, environment: Mapping[str, str], on_note: OnNote
    ) -> None:
        self._request, self._flink, self._environment, self._on_note = request, flink, environment, on_note
        self._settings = with_present_keys(request.settings)
        self._file, self._pipeline = Path(request.file), pipeline
        self._jars = JobJars(dict(environment), {})  # the launcher brings them

    def answer(self) -> Answer:
        if self._request.launcher == APPLICATION:
            _await_kafka(self._pipeline)
        check_mode_on(self._pipeline, self._flink)  # first, since the file may lack this job for that reason
        self._job = self._pipeline.job(self._request.job)
        return self._with_ledger(self._folders())

    def _check_first_run(self, accepted: Collection[str]) -> None:
        """Refuse what ``surecount submit`` refuses, and create the output topics."""
        from surecount.operate.lifecycle import rejected  # it loads the decoder, which only a first run needs

        rows = self._checks_not_ok(accepted)
        refuse_failed(rows)
        for row in rows:
            if row.state == "warn":  # an application cannot make the checks that ask its JobManager
                self._on_note(note_of(row))
        topics.ensure_outputs(self._pipeline)
        if warning := rejected.warning_of_topics(self._pipeline, self._file, accepted):
            self._on_note(warning)

    def _note_failed_checks(self, accepted: Collection[str]) -> None:
        """Log what would refuse a first run, and create missing output topics.

        A job that has run before stays up: nobody may be there to fix a refusal at night. If one of these hazards costs
        records, the audit finds that, or the evidence has a doubt.
        """
        try:
            rows = self._checks_not_ok(accepted)
        except SurecountError as error:
            self._on_note(f"warning: the doctor's checks did not run: {error}")
            rows = []
        for row in rows:
            if row.state == "fail":
                self._on_note(f"warning: {note_of(row)}")
        try:
            topics.ensure_outputs(self._pipeline)
        except SurecountError as error:
            self._on_note(str(error))

    def _checks_not_ok(self, accepted: Collection[str]) -> list[Row]:
        return check_start(
            self._pipeline, self._flink, self._environment, [self._job], self._request.parallelism,
            accepted, self._settings_in_effect(),
        )  # fmt: skip

    def _settings_in_effect(self) -> dict[str, str]:
        """Flink's settings for this job. Unlike one of ``submit``, it does not bring those of flink-conf/."""
        settings = self._flink.settings() | self._settings | _EXACT | _RETAINED
        if not self._request.uid_prefix:  # only a user's own job takes the restart strategy that it finds
            settings.pop(RESTART, None)
        return settings

    def _folders(self) -> Folders:
        """The cluster's folders. Raises SurecountError unless this process can write the ledger."""
        try:
            return self._proven_folders()
        except SurecountError as error:
            raise error.saying(f"{self._job.name} cannot keep its run ledger: {error.message}") from error

    def _proven_folders(self) -> Folders:
        try:
            of_cluster = self._flink.settings()
        except SurecountError as error:
            raise SurecountError(
                error.message,
                f"let this machine reach Flink's REST API; for TLS, name PEM files in {rest_tls.CA}, {rest_tls.CERT} "
                f"and {rest_tls.KEY}; behind a proxy's login, use `surecount submit`",
            ) from error
        folders = Folders.of(self._flink)
        own_folder = self._settings.get(CHECKPOINT_DIR)
        if own_folder and uri_of(own_folder) != uri_of(of_cluster[CHECKPOINT_DIR]):
            raise SurecountError(
                f"its {CHECKPOINT_DIR} is not the cluster's, where commands look for checkpoints",
                f"remove that setting from the job, or set it to {of_cluster[CHECKPOINT_DIR]}",
            )
        local = folders.savepoints.uri.removeprefix("file://")
        is_client = self._request.launcher == FLINK_RUN and not self._request.is_local
        if is_client and local.startswith("/") and not Path(local).is_dir():
            raise SurecountError(
                f"this machine does not have the cluster's folder {local}",
                "mount it at the same path, or start the job on a machine that has it; on a new cluster, create it",
            )
        folders.savepoints.folder(LEDGER).folder(self._job.name).prove_writable()
        return folders

    def _with_ledger(self, folders: Folders) -> Answer:
        request, job = self._request, self._job
        runs = Ledger(folders.savepoints, job.name).runs()
        pipeline = continuing(self._pipeline, runs)
        earlier = self._before_this_start(folders, runs)
        accepting = launcher_rules.acceptance(request.accept, earlier)
        accepted, spelling = accepting.codes, launcher_rules.spelling_of(request.launcher, accepting)

        # 1. Apply the start policy.
        if running := self._flink.running(job.name):
            raise TakenError(f"{job.name} runs already, as job {running.id}", "stop it with a savepoint first")
        check_decode(self._file, pipeline)
        check_pipeline(pipeline, self._on_note)
        refuse_beside_predecessor(job.name, folders.begun(earlier), self._flink, folders, self._environment)
        wanted = self._wanted(folders, runs, spelling)
        if wanted is None and not folders.begun(runs):
            self._check_first_run(accepted)
        else:
            self._note_failed_checks(accepted)

        start = Start(
            pipeline, job, request.parallelism, request.bounded, wanted, accepted,
            is_own=True, uid_prefix=request.uid_prefix,
        )  # fmt: skip
        with submit.shipped_code(pipeline, self._file, None) as code:
            # 2. Plan the start from the snapshot that Flink is going to restore.
            adopted = []
            if wanted not in (None, LATEST) and made_by(wanted, runs) is None:
                adopted = [self._unrecorded_run(StartPlan(start, folders, runs), wanted, code, spelling)]
            else:  # the journal of a job without a ledger would look like a trace of a lost one
                refuse_lost_input(pipeline, self._flink, accepted, self._on_note, spelling)
            plan = plan_start(start, folders, [*runs, *adopted], self._environment)
            is_from_nothing = plan.origin is None and all(refusal.is_acceptable for refusal in plan.refusals)
            if is_from_nothing and request.snapshot == LAST_STATE:
                raise _no_last_state(folders, request.job_id, spelling)
            plan.check(spelling)

            # 3. Record the run, unless an earlier attempt of this start has.
            run = self._next_run(plan, code)
            if self._is_repeated(run, folders, runs):
                run = runs[-1]
            else:
                for new in (*adopted, run):
                    submit.record(plan, new, code, self._jars)
            users_code = self._users_code(code)
        if note := note_of_defaults(pipeline, job.name, earlier):
            self._on_note(note)
        submit.commit_offsets(plan, run)
        self._on_note(f"{job.name} is run {run.number} in the run ledger, and starts from {run.snapshot or 'nothing'}")
        return replace(self._built_with(plan, run), users_code=users_code)

    def _users_code(self, code: Path) -> str | None:
        """A folder with the user's part of the recorded ``code``, unless the launcher provides the functions.

        A copy would hide the launcher's modules, which may read files beside them that ``source.files`` does not name.
        """
        packages = (re.split(r"[.:]", function)[0] for function in self._pipeline.source.functions.values())
        if any(PathFinder.find_spec(package, self._request.python_path) for package in packages):
            return None
        target = Path(self._request.folder, "users_code")
        return str(target) if copy_users_files(code, target) else None

    def _before_this_start(self, folders: Folders, runs: Sequence[Run]) -> Sequence[Run]:
        """The runs without the attempts of this start whose JobManager has died before the first checkpoint."""
        while runs and runs[-1].job_id == self._request.job_id and not folders.paths(runs[-1:]):
            runs = runs[:-1]
        return runs

    def _wanted(self, folders: Folders, runs: Sequence[Run], spelling: Spelling) -> str | None:
        given, job_id = self._request.snapshot, self._request.job_id
        if given is not None and given != LAST_STATE:
            given = folders.uri_of(given.removesuffix("/_metadata"))
        checkpoint = folders.newest_checkpoint(job_id) if job_id else None
        wanted = launcher_rules.wanted_snapshot(
            given, job_id, folders.begun(runs), checkpoint.uri if checkpoint else None
        )
        if wanted == LAST_STATE:
            raise _no_last_state(folders, job_id, spelling)
        if wanted is not None and wanted != LATEST and not is_complete(Folder(wanted)):
            raise SurecountError(
                f"this machine finds no snapshot at {wanted}",
                "correct the path, or let this machine read it; `surecount snapshots PIPELINE` lists all snapshots",
            )
        return wanted

    def _unrecorded_run(self, plan: StartPlan, path: str, code: Path, spelling: Spelling) -> Run:
        """A run that stands for the job which has made a snapshot without a ledger. Its settings are assumed."""
        assumed = submit.next_run(plan, code, self._jars)
        run = replace(
            assumed, job_id=job_id_in(path) or assumed.job_id, adopted=path, started_ms=0, accepted=(), limits={},
            versions=self._request.marks, begins=(), ends=(),
            recovery_number=self._request.recovery_number,
        )  # fmt: skip
        (snapshot,) = read(lambda: {path: run}, self._environment)
        refusals = launcher_rules.of_unrecorded(self._job.name, snapshot, plan.folders.begun(plan.runs))
        refuse(refusals, plan.start.accepted, spelling=spelling)
        return replace(run, placement=EVEN if snapshot.is_even else HASHED)

    def _next_run(self, plan: StartPlan, code: Path) -> Run:
        run = submit.next_run(plan, code, self._jars)
        versions = run.versions | self._request.marks
        run = replace(run, job_id=self._request.job_id or run.job_id, versions=versions)
        return replace(run, inherited=_inherited(plan.folders, run, plan.runs))

    def _is_repeated(self, run: Run, folders: Folders, runs: Sequence[Run]) -> bool:
        if not runs or runs[-1].refused or folders.paths(runs[-1:]):
            return False
        return all(getattr(run, name) == getattr(runs[-1], name) for name in _SAME_START)

    def _built_with(self, plan: StartPlan, run: Run) -> Answer:
        """What ``surecount submit`` would pass to the job of this run."""
        folder, origin = Path(self._request.folder), plan.origin
        variables = launch.variables_of(run, plan.earlier, folder) | submit.known_voids(plan.ledger, folder)
        # The user may have stated the outcome of transactions in the job's environment.
        variables |= {name: value for name, value in statement(origin, plan.start.accepted).items() if value}
        settings = _RETAINED | {launch.JOB_ID: run.job_id}
        if run.snapshot:
            # Flink takes this one if it has lost its data of high availability.
            settings["execution.state-recovery.path"] = launch.pointer(run.snapshot)
        if origin is not None and origin.savepoint:
            # After it has claimed a native savepoint, Flink writes checkpoints that name its files without their
            # folder. No later start could restore these.
            settings["execution.state-recovery.claim-mode"] = "NO_CLAIM"
        if plan.drops_state:
            settings["execution.state-recovery.ignore-unclaimed-state"] = "true"
        resets = submit.offset_resets(self._job, run)
        return Answer(None, launch.arguments_of(self._pipeline, run, folder, resets), variables, settings)


def _no_last_state(folders: Folders, job_id: str | None, spelling: Spelling) -> SurecountError:
    return SurecountError(
        f"the job is to continue from its last checkpoint, but {folders.checkpoints.uri} has none of job {job_id}",
        f"set {CHECKPOINT_DIR} to the folder that has them, or choose one of `surecount snapshots PIPELINE` "
        f"{spelling.snapshot}; if the job never had a snapshot, start it without state",
    )


def _inherited(folders: Folders, run: Run, earlier: Sequence[Run]) -> tuple[str, ...]:
    """The names of the snapshots that look like those of a new run, because an earlier one had its job id."""
    # The name of a savepoint has only the first digits of the id.
    if not any(other.job_id[:6] == run.job_id[:6] for other in earlier):
        return ()
    return tuple(sorted(Folder(path).name for path in folders.paths([run])))


def _await_kafka(pipeline: Pipeline) -> None:
    """Wait for the brokers and the source topics. One ``kubectl apply`` may create them together with the job."""
    problems = [""]

    def answers() -> bool:
        try:
            Admin(pipeline.kafka).brokers()
            topics.check_sources(pipeline)
        except DeniedError:
            raise
        except SurecountError as error:
            problems[0] = error.message
            print(f"waiting for Kafka: {error.message}", flush=True)
            return False
        return True

    wait_until(answers, _OUTAGE_S, "Kafka and the source topics", 2.0, seen=lambda: problems[0])


def cluster_of(request: Request) -> Flink:
    """The cluster to which a ``main()`` submits its job."""
    url = request.cluster or _url_of(request.settings)
    if request.launcher == APPLICATION or request.is_local or url is None:
        return OwnCluster(request.settings)
    flink = Flink(url)
    if request.is_session_job:
        try:
            flink.settings()
        except SurecountError:  # it may need a certificate; this JVM has its settings
            return OwnCluster(request.settings)
    return flink


def _url_of(settings: Mapping[str, str], host: str | None = None) -> str | None:
    """The URL of the REST API of a JobManager with these settings, by default at its own address, if it has one."""
    has_tls = settings.get("security.ssl.rest.enabled", settings.get("security.ssl.enabled", "")).lower() == "true"
    host = host or settings.get("rest.address") or settings.get("jobmanager.rpc.address")
    if host is None:
        return None
    host = f"[{host}]" if ":" in host else host
    port = settings.get("rest.bind-port", "")
    if not port.isdigit():  # it may be a range
        port = settings.get("rest.port", "8081")
    return f"{'https' if has_tls else 'http'}://{host}:{port}"


def _service_of(settings: Mapping[str, str]) -> str | None:
    """In a pod, the name of the service before its cluster's REST API. It outlives the address of a JobManager."""
    if "KUBERNETES_SERVICE_HOST" not in os.environ or "kubernetes.cluster-id" not in settings:
        return None
    return f"{settings['kubernetes.cluster-id']}-rest.{settings.get('kubernetes.namespace', 'default')}"


def main() -> None:
    """Answer the request on standard input."""
    request = Request(**json.load(sys.stdin))
    sys.path += request.search_path
    # Its JVMs only read snapshots and ask Kafka, so they need no keys for Flink's REST API.
    environment = environment_for(OwnCluster(request.settings))
    answer = admit(request, cluster_of(request), environment, lambda note: print(note, flush=True))
    (Path(request.folder) / ANSWER).write_text(json.dumps(asdict(answer)), encoding="utf-8")


if __name__ == "__main__":
    main()
