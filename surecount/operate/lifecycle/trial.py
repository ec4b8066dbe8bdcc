"""Decode some records as the jobs would, to learn which they reject.

A user's decode function may crash, hang or take all memory, so it runs in a process of its own:
``python -m surecount.operate.lifecycle.trial ANSWER`` reads a pickled question, and writes the rejects to the file
ANSWER as JSON.
"""

from __future__ import annotations

import json
import pickle
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from surecount._util import clock
from surecount._util.shared_names import PACKAGES, package
from surecount._util.wording import plural
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.engine.decoding.memory import LIMIT
from surecount.engine.decoding.samples import Sample, batch_of
from surecount.engine.fields import failures
from surecount.errors import Retry, SurecountError
from surecount.model.config import Pipeline
from surecount.model.spec import Spec

PATIENCE_S = 30.0
_MEMORY_BYTES = 2 << 30
"""The limit for a pipeline without ``performance.worker_memory``."""


class TrialError(SurecountError):
    """The user's decode function has crashed, is too slow, or waits for something that is down."""


def rejects_of(pipeline: Pipeline, samples: Sequence[Sample]) -> list[tuple[str, str]]:
    """The reason and the detail of each rejected sample.

    Call :func:`surecount.cluster.flink.code.check_decode` first, which finds the user's decode function.
    Raises TrialError.
    """
    if not samples:
        return []
    batch = batch_of(samples, pipeline.first_topic, clock.now_ms())
    if not pipeline.source.functions:
        return _decode(pipeline.spec(), batch)
    memory_bytes = pipeline.performance.worker_memory or _MEMORY_BYTES
    packages = {name: [*sys.modules[name].__path__] for name in PACKAGES if hasattr(sys.modules.get(name), "__path__")}
    question = (sys.path, packages, memory_bytes, pipeline.spec(), batch)
    functions = " or ".join(f'{name} = "{path}"' for name, path in pipeline.source.functions.items())
    failure = f"the first records were not tried: {functions}"
    with tempfile.TemporaryDirectory(prefix="surecount-trial-") as folder:
        answer = Path(folder) / "answer"
        try:
            code = subprocess.run(
                [sys.executable, "-P", "-m", __name__, answer], input=pickle.dumps(question), timeout=PATIENCE_S,
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=False,
            ).returncode  # fmt: skip
        except subprocess.TimeoutExpired:
            code = None
        if answer.exists():
            if isinstance(found := json.loads(answer.read_bytes()), str):
                raise TrialError(f"the first records were not tried: {found}")
            return [(reason, detail) for reason, detail in found]
    if code is None:
        raise TrialError(f"{failure} takes more than {PATIENCE_S:g} s for {plural(len(samples), 'records')}")
    raise TrialError(f"{failure} ends its process, with code {code}", "the job will restart if its workers end, too")


def _decode(spec: Spec, batch: Batch) -> list[tuple[str, str]]:
    _, rejected = Decoder(spec)(batch)
    return [(reject.reason, reject.detail) for reject in rejected]


def _main(answer: Path) -> None:
    sys.path[:], packages, memory_bytes, spec, batch = pickle.load(sys.stdin.buffer)
    for name, path in packages.items():
        package(name).__path__ = path
    LIMIT.set(memory_bytes)
    draft = answer.with_suffix(".draft")
    try:
        found = json.dumps(_decode(spec, batch))
    except Retry as error:
        found = json.dumps(failures.printable(str(error) if isinstance(error, SurecountError) else f"Retry: {error}"))
    draft.write_text(found, encoding="utf-8")
    draft.rename(answer)


if __name__ == "__main__":
    _main(Path(sys.argv[1]))
