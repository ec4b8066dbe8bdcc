"""The check of a pipeline's schemas: its registry or schema file, and jobs that wait."""

from __future__ import annotations

from collections.abc import Iterator

from surecount.config import Pipeline
from surecount.doctor.facts import Facts, Unknown
from surecount.doctor.findings import Finding
from surecount.doctor.job_rules import check_waits
from surecount.errors import SurecountError
from surecount.registry.client import Client


def ask_registry(pipeline: Pipeline) -> SurecountError | None:
    """Return why this machine cannot use the pipeline's registry; None if it can, or if there is none."""
    try:
        if pipeline.source.registry is not None:
            Client(pipeline.source.registry.spec()).check()
    except SurecountError as error:
        return error
    return None


def decoding(facts: Facts) -> Iterator[Finding]:
    """The registry answers, and no job waits. A job may start without the registry, so that alone is a warning."""
    registry, problem = facts.pipeline.source.registry, facts.registry
    if problem is not None:
        yield Finding("warn", f"from this machine, {problem.message}", problem.hint)
    elif registry is None:
        yield Finding("ok", "the pipeline has no schema registry")
    elif registry.username and registry.url.startswith("http:"):
        yield Finding("warn", "source.registry.url sends the password unencrypted", "use an https URL")
    else:
        yield Finding("ok", f"the schema registry at {registry.url} answers")
    if not isinstance(facts.jobs, Unknown):
        yield from (finding for _, job in facts.running_jobs() for finding in check_waits(job))
