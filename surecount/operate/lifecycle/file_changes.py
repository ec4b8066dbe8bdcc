"""Say how a pipeline file differs from what its jobs run, in the words of a deploy's plan."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from surecount.cluster.flink.code import users_code
from surecount.cluster.flink.run_ledger import Run, begun
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config import Pipeline
from surecount.model.config.stored import with_addresses_of
from surecount.operate.doctor.facts import FileFacts
from surecount.operate.lifecycle import upgrade_plan


def file_facts(file: Path, runs: Mapping[str, Sequence[Run]], written: Pipeline | None = None) -> FileFacts:
    """Compare a file, or the pipeline that is ``written`` in it, with the runs of each job by its short name."""
    started = {job: found for job, of_job in runs.items() if (found := begun(of_job))}
    if not started:
        return FileFacts(file.name)
    newest = max((of_job[-1] for of_job in started.values()), key=lambda run: run.started_ms)
    try:
        changes = tuple(dict.fromkeys(_changes(file, written or config.load(file), started)))
    except SurecountError as error:
        changes = (error.message,)
    return FileFacts(file.name, newest, changes)


def _changes(file: Path, written: Pipeline, started: Mapping[str, Sequence[Run]]) -> Iterator[str]:
    code = users_code(file, written)
    for job, runs in started.items():
        last = runs[-1]
        was = last.pipeline()
        # A laptop reaches the same brokers under other names.
        wish = with_addresses_of(written, was)
        if not wish.is_stated("generation"):
            wish = wish.with_generation(was.generation)
        yield from upgrade_plan.changes_of_file(wish, was.job(job), last, code)
