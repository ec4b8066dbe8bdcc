"""Decode some records as the jobs would, to learn which they reject.

A user's decode function may crash, hang or take all memory, so it runs in a process of its own.
That process reads a pickled :class:`Question`, and writes its answer to a file.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from surecount._util import clock, user_modules
from surecount._util.shared_names import PACKAGES, package
from surecount._util.wording import plural
from surecount.engine.decoding.decode import Batch, Decoder, Rejected
from surecount.engine.decoding.memory import LIMIT
from surecount.engine.decoding.own_decode import resolve
from surecount.engine.decoding.samples import Sample, batch_of
from surecount.engine.fields import failures
from surecount.errors import Retry, SurecountError
from surecount.model.config import Pipeline
from surecount.model.spec import Spec

PATIENCE_S = 30.0
_MEMORY_BYTES = 2 << 30
"""The limit for a pipeline without ``performance.worker_memory``."""


class TrialError(SurecountError):
    """The user's function has crashed, is too slow, or waits for something that is down."""


class CrashError(TrialError):
    """The user's function has ended its process."""


class NotImportedError(CrashError):
    """The user's function cannot be imported."""


@dataclass(frozen=True)
class Verdicts:
    """The rows of the samples that count, and the rejected samples. The others are filtered."""

    counted: frozenset[int]
    rejected: Sequence[Rejected]


@dataclass(frozen=True)
class Question:
    """What the process is to decode. ``path`` and ``packages`` say where it finds modules."""

    spec: Spec
    functions: list[str]
    batch: Batch
    memory_bytes: int
    path: list[str]
    packages: dict[str, list[str]]
    working_directory: Path | None = None


def rejects_of(pipeline: Pipeline, samples: Sequence[Sample]) -> list[tuple[str, str]]:
    """The reason and the detail of each sample that :func:`verdicts_of` rejects."""
    if not samples:
        return []
    try:
        return [(reject.reason, reject.detail) for reject in verdicts_of(pipeline, samples).rejected]
    except TrialError as error:
        raise error.saying(f"the first records were not tried: {error.message}") from error


def verdicts_of(pipeline: Pipeline, samples: Sequence[Sample], shipped: Path | None = None) -> Verdicts:
    """Decode samples. Raises TrialError.

    With the folder of a job's ``shipped`` code, the user's functions run as on a worker: they find that folder and the
    installed packages, and their working directory is empty. Otherwise they run as in this process. Then call
    :func:`surecount.cluster.flink.code.check_decode` first, which finds them.
    """
    batch = batch_of(samples, pipeline.first_topic, clock.now_ms())
    if not pipeline.source.functions:
        return _decode(Decoder(pipeline.spec()), batch)
    memory_bytes = pipeline.performance.worker_memory or _MEMORY_BYTES
    packages = {name: [*sys.modules[name].__path__] for name in PACKAGES if hasattr(sys.modules.get(name), "__path__")}
    question = Question(pipeline.spec(), [*pipeline.source.functions.values()], batch, memory_bytes, sys.path, packages)
    functions = " or ".join(f'{name} = "{path}"' for name, path in pipeline.source.functions.items())
    with tempfile.TemporaryDirectory(prefix="surecount-trial-") as folder:
        answer, empty = Path(folder) / "answer", Path(folder) / "empty"
        if shipped is not None:
            empty.mkdir()
            path = [str(shipped), *user_modules.installed_folders()]
            question = replace(question, path=path, packages={}, working_directory=empty)
        code = _ask(question, answer)
        if answer.exists():
            outcome: Verdicts | TrialError = pickle.loads(answer.read_bytes())
            if isinstance(outcome, TrialError):
                raise outcome
            return outcome
    if code is None:
        raise TrialError(f"{functions} takes more than {PATIENCE_S:g} s for {plural(len(samples), 'records')}")
    raise CrashError(f"{functions} ends its process, with code {code}", "the job will restart if its workers end, too")


def _ask(question: Question, answer: Path) -> int | None:
    """Let another process :func:`reply`. Returns its exit code, or None if it takes too long."""
    program = f"from {__name__} import main; main()"
    try:
        return subprocess.run(
            [sys.executable, "-P", "-c", program, answer], input=pickle.dumps(question), timeout=PATIENCE_S,
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=False,
        ).returncode  # fmt: skip
    except subprocess.TimeoutExpired:
        return None


def _decode(decoder: Decoder, batch: Batch) -> Verdicts:
    if not len(batch.values):
        return Verdicts(frozenset(), ())
    columns, rejected = decoder(batch)
    return Verdicts(frozenset(columns.rows.tolist()), rejected)


def _outcome(question: Question) -> Verdicts | TrialError:
    try:
        for function in question.functions:
            resolve(function)
    except Exception as error:  # noqa: BLE001 - importing a user's module may raise anything
        return NotImportedError(failures.text_of(error))
    try:
        return _decode(Decoder(question.spec), question.batch)
    except Retry as error:
        return TrialError(failures.printable(str(error) if isinstance(error, SurecountError) else f"Retry: {error}"))


def reply(question: Question, answer: Path) -> None:
    """Write the outcome to the file ``answer``. This changes the process, which is to end afterwards."""
    sys.path[:] = question.path
    for name, path in question.packages.items():
        package(name).__path__ = path
    if question.working_directory is not None:
        os.chdir(question.working_directory)
    LIMIT.set(question.memory_bytes)
    draft = answer.with_suffix(".draft")
    draft.write_bytes(pickle.dumps(_outcome(question)))
    draft.rename(answer)


def main() -> None:
    """The program of the other process."""
    reply(pickle.load(sys.stdin.buffer), Path(sys.argv[1]))
