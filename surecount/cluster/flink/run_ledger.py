"""The run ledger: which run of a job started from which snapshot, with which configuration and code.

The ledger is the folder ``LEDGER`` in Flink's savepoint folder, so every machine that can read the snapshots has it.
Each event is a small JSON file. Files are created exclusively, and change only if their folder has moved:

- ``ledger.json``: the ledger's random id, written before the first run. Job ids are derived from it.
- ``000001-run-JOBID.json``: a :class:`Run`, written before the job is submitted.
- ``000001-refused-JOBID.json``: Flink has refused the run.
- ``000001-stopped-JOBID.json``: the job has stopped with a savepoint, and all its output is committed.
- ``000001-finished-JOBID.json``: a bounded run has come to the end of its input. Flink forgets that.
- ``000001-lost-JOBID-RESTARTS-COMMITS.json``: a :class:`Lost`, which only releases before 0.6.0 have written.
- ``settled-MS.json``: a person has accepted the loss of those commits.
- ``000001-moved-JOBID.json``: a :class:`Moved`, written when a recovery has restored the run's savepoint.
- ``recovery.json`` and ``recovered.json``: a recovery from a backup has begun, and has copied all files.
- ``rebuild.json``: the void ids that ``surecount rebuild`` tells a generation before its first record.
- ``restated-MS.json``: a :class:`RestatedFrom`, written by ``surecount deploy --from``.
- ``code-HASH.zip``: the code of a run, for the rollback of an upgrade, and to read its records as it did.
- ``code-HASH.json``: the digests of the user's files in that archive. It only saves reading the archive.
- ``code-jar-HASH.zip``: a jar that travelled with a run.

Two commands that start the same run use the same file name and the same job id. So the ledger refuses one of them, or
if the file system cannot create files exclusively, Flink does.
"""

from __future__ import annotations

import hashlib
import json
import re
import zipfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, field, fields, replace
from functools import lru_cache
from typing import Any
from uuid import uuid4

from surecount._util import code_digests
from surecount._util.clock import now_ms
from surecount._util.code_digests import NO_CODE, Code
from surecount._util.versions import version_of
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from surecount.model.config.kept_rules import KeptRules
from surecount.model.config.stored import pipeline_of
from surecount.model.spec import HASHED

VERSION = 1
RUN_VERSION = 3
"""The version of a run's file. 2 adds ``placement``, and 3 ``inherited`` and ``adopted``."""
LEDGER = "surecount-ledger"

_FILE = re.compile(r"(\d{6})-(run|ends|refused|stopped|finished|moved)-([0-9a-f]{32})\.json")
_LOST = re.compile(r"\d{6}-lost-[0-9a-f]{32}-\d+-\d+\.json")
_SETTLED = re.compile(r"settled-\d+\.json")
_RESTATED = re.compile(r"restated-\d+\.json")
_DEPLOYED = re.compile(r"deployed-(\d+)\.json")
_IDENTITY, _RECOVERY, _RECOVERED = "ledger.json", "recovery.json", "recovered.json"
_REBUILD, _HELD = "rebuild.json", "held.json"
_RESTORE = "restore the file from a backup"
_SEE_JOBS = "see `surecount jobs`, then run the command again"
_known_code: dict[str, Code] = {}
"""The user's code by the hash of a run's whole code. Services read the same runs again and again."""


class TakenError(SurecountError):
    """Another command was faster. This command has changed nothing that would have to be undone."""

    def __init__(self, message: str, hint: str = _SEE_JOBS) -> None:
        super().__init__(message, hint, exit_code=1)


@dataclass(frozen=True)
class Moved:
    """A savepoint that was restored from a backup.

    ``savepoint`` is the name of its folder. ``offsets`` are the next offsets to read, translated to the present topics,
    as topic, partition, offset.
    """

    savepoint: str
    offsets: tuple[tuple[str, int, int], ...]


@dataclass(frozen=True)
class Lost:
    """The number of failed commits of a run by sink, between two restarts of its job.

    ``number`` is that of the run, ``restarts`` counts the restarts before these commits.
    """

    number: int
    job_id: str
    restarts: int
    commits: dict[str, int]
    at_ms: int


@dataclass(frozen=True)
class CodeArchive:
    """The file ``name`` in a ledger's ``folder``: a zip archive with a run's code. ``code`` is the user's part."""

    folder: Folder
    name: str
    code: Code

    def __str__(self) -> str:
        return f"{self.folder.uri}/{self.name}"

    def read(self) -> bytes:
        """Its bytes. Raises SurecountError."""
        return self.folder.read(self.name)


@dataclass(frozen=True)
class RestatedFrom:
    """Somebody has chosen to restate the changes until ``at_ms`` only for the event times from ``since_ms`` on."""

    at_ms: int
    since_ms: int


@dataclass(frozen=True)
class Run:
    """One run of a job. Offsets are stored as topic, partition, offset.

    Written at the start:

    - ``snapshot``: path of the snapshot that the run started from; None if it started from nothing.
    - ``offsets``: the next offsets to read in that snapshot.
    - ``begins``: the earliest offsets of the source topics at the start. The run could not read records before them.
    - ``accepted``: codes of the refusals that were overridden with ``--accept``.
    - ``topic_ids``, ``output_ids``: ids of the topics that the job reads and writes, by name, if known.
    - ``recovery_number``: counts recoveries of the topics from a backup before this run. Stored as ``generation``.
    - ``limits``: the largest record in bytes of each output topic that allows less than the job could use.
    - ``zones``: the rules of each aggregate's time zone, with their versions of tzdata.
    - ``ends``: for a bounded run, the ends of the source topics just before the start. It reads at least that far, and
      may finish without a commit of its offsets. It is in a file of its own.
    - ``placement``: that of the run's state, which ``config`` lacks.
    - ``inherited``: if an earlier run had the same job id, the names of its snapshots at the start.
    - ``adopted``: set if the run only stands for a job without a ledger, whose snapshot at this path a later run has
      restored. Its ``config`` and code are assumed to be those of that run, and ``started_ms`` is 0.

    Added from later events:

    - ``stopped_with``, ``stopped_ms``: path and time of the savepoint that the run was stopped with.
    - ``moved``: set if that savepoint was restored from a backup.
    - ``refused``: why Flink refused the run.
    - ``has_finished``: whether a command has seen a bounded run come to the end of its input.
    - ``code``: the digests of the user's code and files, from the run's archive.
    - ``archive``: where that is, if the run has functions and the ledger still has it.
    """

    number: int
    job_id: str
    started_ms: int
    snapshot: str | None
    parallelism: int
    bounded: bool
    config: dict[str, Any]
    config_hash: str
    code_hash: str
    versions: dict[str, str]
    transactional_id_prefix: str
    offsets: tuple[tuple[str, int, int], ...] = ()
    accepted: tuple[str, ...] = ()
    topic_ids: dict[str, str] = field(default_factory=dict)
    output_ids: dict[str, str] = field(default_factory=dict)
    begins: tuple[tuple[str, int, int], ...] = ()
    recovery_number: int = 0
    stopped_with: str | None = None
    stopped_ms: int | None = None
    moved: Moved | None = None
    refused: str | None = None
    limits: dict[str, int] = field(default_factory=dict)
    zones: KeptRules = field(default_factory=dict, repr=False)
    ends: tuple[tuple[str, int, int], ...] = ()
    has_finished: bool = False
    placement: str = HASHED
    code: Code = field(default=NO_CODE, repr=False, compare=False)
    inherited: tuple[str, ...] = ()
    adopted: str | None = None
    archive: CodeArchive | None = field(default=None, repr=False, compare=False)

    @property
    def has_earlier_ids(self) -> bool:
        """Whether its release had the rules for event ids of :mod:`surecount.history.earlier_ids`."""
        return self.versions.get("surecount", "").startswith(("0.1.", "0.2.", "0.3."))

    @property
    def kept_sets_for_horizon(self) -> bool:
        """Whether its release kept the distinct values of a closed window only for ``source.horizon``."""
        return self.versions.get("surecount", "0.1.").startswith(("0.1.", "0.2.", "0.3.", "0.4.", "0.5."))

    @property
    def parsed_first(self) -> bool:
        """Whether its release rejected a bad value although a ``where`` on the envelope excluded the record."""
        return self.versions.get("surecount", "0.1.").startswith(("0.1.", "0.2.", "0.3.", "0.4.", "0.5.", "0.6."))

    @property
    def notes_replays(self) -> bool:
        """Whether its release writes an entry for each replay into the raw topics. Both came with 0.7.0."""
        return not self.parsed_first

    @property
    def writes_remainders(self) -> bool:
        """Whether its release is known to write the remainders of float sums."""
        return not self.versions.get("surecount", "0.1.").startswith(("0.1.", "0.2."))

    def pipeline(self, present: Pipeline | None = None) -> Pipeline:
        """The pipeline of this run, with the ``properties``, ``security`` and registry of the ``present`` pipeline.

        Raises SurecountError if this version does not support the run's settings.
        """
        what = f"the ledger's run {self.number}"
        if present is None:
            return _parsed(json.dumps([self.config, self.zones]), what)
        return pipeline_of(self.config, self.zones, present, what)


@lru_cache(maxsize=256)
def _parsed(stored: str, what: str) -> Pipeline:
    """Services read the same runs again and again."""
    config, zones = json.loads(stored)
    return pipeline_of(config, zones, None, what)


class Ledger:
    """The run ledger of one job, in Flink's savepoint folder. ``name`` is the job's name in Flink."""

    def __init__(self, savepoints: Folder, name: str) -> None:
        self._name = name
        self._folder = savepoints.folder(LEDGER).folder(name)

    def runs(self) -> list[Run]:
        """All runs, the oldest first. Raises SurecountError for invalid files, and during a recovery from a backup."""
        names = self._folder.files()
        if _RECOVERY in names and _RECOVERED not in names:
            backup = self._read(_RECOVERY)["backup"]
            raise SurecountError(
                f"{self._folder.uri}: a recovery from {backup} is not complete",
                f"wait until it is; if it was killed, run `surecount recover {backup} PIPELINE` again",
                exit_code=1,
            )
        return [self._with_code(run, names) for run in self._runs(names)]

    def _runs(self, names: Sequence[str]) -> list[Run]:
        found: dict[str, dict[tuple[str, str], dict[str, Any]]] = {
            kind: {} for kind in ("run", "ends", "refused", "stopped", "finished", "moved")
        }
        for name in names:
            if match := _FILE.fullmatch(name):
                found[match[2]][match[1], match[3]] = self._read(name)
        events = {kind: by_run for kind, by_run in found.items() if kind != "run"}
        try:
            runs = [
                _run(content, {kind: by_run.get(number_and_id) for kind, by_run in events.items()})
                for number_and_id, content in found["run"].items()
            ]
        except (KeyError, TypeError, ValueError) as error:
            raise SurecountError(
                f"{self._folder.uri}: this version cannot read the run ledger: {error}",
                f"use the version of surecount that started the last run, or {_RESTORE}",
            ) from error
        return sorted(runs, key=lambda run: (run.number, run.started_ms))

    def _with_code(self, run: Run, names: Sequence[str]) -> Run:
        if not _has_functions(run):
            return run
        if run.code_hash not in _known_code:
            if (code := self._read_code(run.code_hash, names)) is None:
                return replace(run, code=Code(lost_hash=run.code_hash))
            _known_code[run.code_hash] = code
        code, name = _known_code[run.code_hash], f"code-{run.code_hash}.zip"
        return replace(run, code=code, archive=CodeArchive(self._folder, name, code) if name in names else None)

    def _read_code(self, code_hash: str, names: Sequence[str]) -> Code | None:
        if f"code-{code_hash}.json" in names:
            with suppress(SurecountError, KeyError, TypeError):
                return Code(self._read(f"code-{code_hash}.json")["files"])
        if f"code-{code_hash}.zip" in names:
            with suppress(zipfile.BadZipFile):
                return code_digests.of_archive(self.code(code_hash))
        return None

    def keep_code_digests(self, runs: Iterable[Run]) -> None:
        """Store the digests of the user's code in these runs, so that no other process has to read their archives."""
        names = self._folder.files()
        lacking = {run.code_hash: run for run in runs if f"code-{run.code_hash}.json" not in names}
        for code_hash, run in lacking.items():
            if files := self._with_code(run, names).code.files:
                self._create(f"code-{code_hash}.json", {"version": VERSION, "files": files})

    def job_id(self, number: int) -> str:
        """The Flink job id for a run number, as 32 hexadecimal digits. Every command gets the same one."""
        if not self._folder.has(_IDENTITY):
            self._create(_IDENTITY, {"version": VERSION, "id": uuid4().hex})
        identity = self._read(_IDENTITY)["id"]
        return _signed(self._name, hashlib.sha256(f"{identity} {self._name} {number}".encode()).hexdigest())

    def begin_rebuild(self, void_ids: Iterable[Sequence[str]]) -> None:
        """Record the void ids that the job knows from its start. The first call decides."""
        if not self._folder.has(_REBUILD):
            self._create(_REBUILD, {"version": VERSION, "at_ms": now_ms(), "void_ids": [*void_ids]})

    def known_void_ids(self) -> list[tuple[str, ...]] | None:
        """The ids of :meth:`begin_rebuild`. None if no rebuild has begun this job."""
        if not self._folder.has(_REBUILD):
            return None
        return [tuple(one) for one in self._read(_REBUILD)["void_ids"]]

    def restate_from(self, since_ms: int) -> None:
        """Record that the changes so far are not to be restated before this event time."""
        at_ms = now_ms()
        self._create(f"restated-{at_ms}.json", {"version": VERSION, "at_ms": at_ms, "since_ms": since_ms})

    def restated_from(self) -> RestatedFrom | None:
        """The newest choice of :meth:`restate_from`."""
        choices = [self._read(name) for name in self._folder.files() if _RESTATED.fullmatch(name)]
        newest_choice = max(choices, key=lambda choice: choice["at_ms"], default=None)
        return None if newest_choice is None else RestatedFrom(newest_choice["at_ms"], newest_choice["since_ms"])

    def end_deploy(self) -> None:
        """Record that a deploy is complete. What other rules have counted until now is meant to stay."""
        at_ms = now_ms()
        self._create(f"deployed-{at_ms}.json", {"version": VERSION, "at_ms": at_ms})

    def deployed_ms(self) -> int | None:
        """The time of the newest :meth:`end_deploy`."""
        matches = map(_DEPLOYED.fullmatch, self._folder.files())
        return max((int(match[1]) for match in matches if match), default=None)

    def add(self, run: Run) -> None:
        """Record a run before it is submitted. Raises TakenError if there is a run with its number."""
        # Not only by file name: earlier versions used random job ids.
        taken = any(name.startswith(f"{run.number:06}-run-") for name in self._folder.files())
        content = {"version": RUN_VERSION, **asdict(run)}
        content["generation"] = content.pop("recovery_number")
        ends = content.pop("ends")
        del content["has_finished"], content["code"], content["archive"]
        if taken or not self._create(_file(run, "run"), content):
            raise TakenError(f"another command is starting run {run.number} of {self._name}")
        if ends:
            self._create(_file(run, "ends"), {"version": VERSION, "ends": ends})

    def refused(self, run: Run, why: str) -> None:
        """Record that Flink has refused a run, so that it never starts."""
        self._create(_file(run, "refused"), {"version": VERSION, "at_ms": now_ms(), "why": why})

    def stopped(self, run: Run, snapshot: str) -> None:
        """Record that a run has stopped with a savepoint and has committed all output.

        Raises TakenError if another command has recorded another savepoint.
        """
        content = {"version": VERSION, "at_ms": now_ms(), "snapshot": snapshot}
        self._create_or_match(_file(run, "stopped"), content, f"{self._name} was stopped by another command")

    def hold(self) -> None:
        """Record that a person has stopped the job. It holds until the next run, and only for this folder.

        Whoever copies a stopped job's ledger to another place wants it to run there.
        """
        if runs := begun(self.runs()):
            self._folder.write(_HELD, json.dumps({"version": VERSION, **self._hold_of(runs[-1])}).encode())

    def is_held(self) -> bool:
        """Whether the last run has ended by :meth:`hold`."""
        if _HELD not in self._folder.files() or not (runs := begun(self.runs())):
            return False
        return self._hold_of(runs[-1]).items() <= self._read(_HELD).items()

    def _hold_of(self, run: Run) -> dict[str, Any]:
        return {"run": run.number, "folder": self._folder.uri}

    def finished(self, run: Run) -> None:
        """Record that a bounded run has come to the end of its input."""
        self._create(_file(run, "finished"), {"version": VERSION, "at_ms": now_ms()})

    def moved(self, run: Run, moved: Moved) -> None:
        """Record that a run's last savepoint was restored from a backup.

        Raises TakenError if another recovery has recorded other offsets.
        """
        content = {"version": VERSION, "at_ms": now_ms(), **asdict(moved)}
        self._create_or_match(_file(run, "moved"), content, f"another recovery has restored {self._name}")

    def lost(self) -> list[Lost]:
        """The failed commits that nobody has accepted yet: one entry per run and restart."""
        names = self._folder.files()
        settled = {name for file in names if _SETTLED.fullmatch(file) for name in self._read(file)["lost"]}
        found: dict[tuple[str, int], Lost] = {}
        for name in names:
            if not _LOST.fullmatch(name) or name in settled:
                continue
            content = self._read(name)
            lost = Lost(**{of.name: content[of.name] for of in fields(Lost)})
            # Several files of the same restart hold a growing count; the highest is the last.
            found[lost.job_id, lost.restarts] = max(
                lost, found.get((lost.job_id, lost.restarts), lost), key=lambda one: sum(one.commits.values())
            )
        return sorted(found.values(), key=lambda one: (one.number, one.restarts))

    def settle(self) -> None:
        """Record that a person accepts the loss of all commits that have failed so far."""
        lost = [name for name in self._folder.files() if _LOST.fullmatch(name)]
        self._create(f"settled-{now_ms()}.json", {"version": VERSION, "at_ms": now_ms(), "lost": lost})

    @contextmanager
    def recovering(self, backup: str) -> Iterator[None]:
        """Mark the ledger as incomplete while the caller restores files of ``backup``, a URI. Can be repeated.

        Raises TakenError if another backup was or is being restored here.
        """
        content = {"version": VERSION, "at_ms": now_ms(), "backup": backup}
        self._create_or_match(_RECOVERY, content, *self._of_another_backup)
        yield
        self._create_or_match(_RECOVERED, content, *self._of_another_backup)

    def check_recoverable(self, backup: str) -> None:
        """Raise the TakenError that :meth:`recovering` would raise, without writing anything."""
        if self._folder.has(_RECOVERY) and self._read(_RECOVERY)["backup"] != backup:
            other, hint = self._of_another_backup
            raise TakenError(f"{other}: {self._folder.uri}/{_RECOVERY}", hint)

    @property
    def _of_another_backup(self) -> tuple[str, str]:
        return (
            f"{self._name} was or is being restored from another backup",
            f"if no job was started since, remove {self._folder.uri} and recover again",
        )

    def known(self) -> set[str]:
        """The job ids of all runs. Also works during a recovery."""
        return {run.job_id for run in self._runs(self._folder.files())}

    def rename_snapshots(self, present: Callable[[str], str]) -> bool:
        """Replace the path of each snapshot by its ``present`` one. Returns whether one has changed."""
        has_changed = False
        for name in filter(_FILE.fullmatch, self._folder.files()):
            content = self._read(name)
            renamed = content | {key: present(content[key]) for key in ("snapshot", "adopted") if content.get(key)}
            if renamed != content:
                self._folder.write(name, _encoded(renamed))
                has_changed = True
        return has_changed

    def copy_events(self, to: Ledger) -> None:
        """Copy all files except the ledger's id and recovery marks, so that new runs there get other job ids."""
        for name in self._folder.files():
            if name not in (_IDENTITY, _RECOVERY, _RECOVERED):
                to._folder.write(name, self._folder.read(name))

    def keep_code(self, code_hash: str, archive: bytes) -> None:
        """Store a zip archive with the code of a run."""
        name = f"code-{code_hash}.zip"
        if name not in self._folder.files():
            self._folder.write(name, archive)

    def code(self, code_hash: str) -> bytes:
        """The zip archive with the code of a run. Raises SurecountError if it is missing."""
        return self._folder.read(f"code-{code_hash}.zip")

    def _read(self, name: str) -> dict[str, Any]:
        path = f"{self._folder.uri}/{name}"
        try:
            content: dict[str, Any] = json.loads(self._folder.read(name))
            version_of(content, RUN_VERSION if "-run-" in name else VERSION, path)
            if "version" not in content:
                raise ValueError("it has no version")
        except ValueError as error:
            raise SurecountError(f"{path} cannot be read: {error}", _RESTORE) from error
        return content

    def _create(self, name: str, content: dict[str, Any]) -> bool:
        return self._folder.create(name, _encoded(content))

    def _create_or_match(self, name: str, content: dict[str, Any], other: str, hint: str = _SEE_JOBS) -> None:
        """Create a file. Raises TakenError if it exists with other content; a different time does not count."""
        if self._create(name, content):
            return
        wanted = {**json.loads(json.dumps(content)), "at_ms": None}
        if {**self._read(name), "at_ms": None} != wanted:
            raise TakenError(f"{other}: {self._folder.uri}/{name}", hint)


def _encoded(content: dict[str, Any]) -> bytes:
    return json.dumps(content, indent=2, sort_keys=True).encode() + b"\n"


def is_of_a_ledger(name: str, job_id: str) -> bool:
    """Whether a job has its id from a ledger, which may be lost since. Ids from 0.3.0 and earlier do not tell."""
    return job_id == _signed(name, job_id)


def _signed(name: str, digits: str) -> str:
    """A job id whose last 8 digits follow from the job's name and the others."""
    return digits[:24] + hashlib.sha256(f"{name} {digits[:24]}".encode()).hexdigest()[:8]


def job_ids_of_others(savepoints: Folder, ledger: Ledger) -> set[str]:
    """The job ids of all runs in the other ledgers of a savepoint folder."""
    return job_ids_in(folder for folder in savepoints.folder(LEDGER).folders() if folder != ledger._folder)


def job_ids_in(ledgers: Iterable[Folder]) -> set[str]:
    """The job ids of all runs in the folders of some ledgers. The names of their files tell, also of damaged ones."""
    return {match[3] for folder in ledgers for name in folder.files() if (match := _FILE.fullmatch(name))}


def _has_functions(run: Run) -> bool:
    source = run.config.get("source", {})
    return bool(source.get("decode") or source.get("transform"))


def _file(run: Run, kind: str) -> str:
    return f"{run.number:06}-{kind}-{run.job_id}.json"


def _run(content: dict[str, Any], events: Mapping[str, dict[str, Any] | None]) -> Run:
    """Read a run's file of any version, with its later events. A member that the file lacks gets its default."""
    refused, stopped, moved = events["refused"], events["stopped"], events["moved"]
    return Run(
        **{
            **{name: value for name, value in content.items() if name not in ("version", "generation")},
            "recovery_number": content.get("generation", 0),
            "offsets": _offsets(content["offsets"]),
            "begins": _offsets(content.get("begins", ())),
            "ends": _offsets(events["ends"]["ends"]) if events["ends"] else (),
            "accepted": tuple(content["accepted"]),
            "inherited": tuple(content.get("inherited", ())),
            "stopped_with": stopped["snapshot"] if stopped else None,
            "stopped_ms": stopped["at_ms"] if stopped else None,
            "moved": Moved(moved["savepoint"], _offsets(moved["offsets"])) if moved else None,
            "refused": refused["why"] if refused else None,
            "has_finished": events["finished"] is not None,
        }
    )


def begun(runs: Sequence[Run]) -> list[Run]:
    """The runs that Flink has not refused."""
    return [run for run in runs if run.refused is None]


def run_of(runs: Iterable[Run], job_id: str) -> Run | None:
    """The last run that is this job in Flink; None if the ledger does not know the job."""
    return next((run for run in reversed([*runs]) if run.job_id == job_id), None)


def newest(runs: Sequence[Run]) -> Run | None:
    """The run with the highest number; None if there is no run.

    Raises SurecountError if two runs have that number. Earlier versions could write both, as can file systems that do
    not create files exclusively.
    """
    last = [run for run in runs if run.number == runs[-1].number]
    if len(last) < 2:
        return last[0] if last else None
    ids = " and ".join(run.job_id for run in last)
    raise SurecountError(
        f"the run ledger has two runs with number {last[0].number}, jobs {ids}: it is unknown which one to continue",
        "cancel both jobs (Flink's UI, or `flink cancel ID`), choose one (`surecount snapshots PIPELINE`), and remove "
        f"the other one's {last[0].number:06}-run-ID.json from the ledger's folder; `surecount audit` then names "
        "results that both have written",
        exit_code=1,
    )


def _offsets(content: Iterable[Any]) -> tuple[tuple[str, int, int], ...]:
    return tuple((topic, partition, offset) for topic, partition, offset in content)


def hash_of(content: Any) -> str:
    """A short hash of any JSON value, independent of the order of keys."""
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:16]
