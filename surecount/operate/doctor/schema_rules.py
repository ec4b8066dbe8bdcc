"""The check of how a pipeline reads records: its registry or schema file, some records, and jobs that wait."""

from __future__ import annotations

from collections.abc import Iterator

from surecount._util.wording import plural
from surecount.errors import SurecountError
from surecount.model.config import Pipeline
from surecount.model.refusals import TIMES_IN_1970
from surecount.model.registry.client import Client
from surecount.operate.doctor.facts import Facts, Sampled, Unknown, require
from surecount.operate.doctor.findings import Finding
from surecount.operate.doctor.job_rules import check_waits


def ask_registry(pipeline: Pipeline) -> SurecountError | None:
    """Return why this machine cannot use the pipeline's registry; None if it can, or if there is none."""
    try:
        if pipeline.source.registry is not None:
            Client(pipeline.source.registry.spec(), topic=pipeline.first_topic).check()
    except SurecountError as error:
        return error
    return None


def ask_misfits(pipeline: Pipeline) -> tuple[str, ...]:
    """Name the fields and symbols that the schema file lacks, or the latest schemas of the topics' subjects."""
    if (of := pipeline.source.schemas) is None:
        return ()
    from surecount.feed.encoders.fit import misfits  # slow, and few pipelines need it

    try:
        schemas, name = [of.schema], pipeline.source.schema_file or "the schema"
        if of.registry is not None:
            subjects = sorted({f"{topic}-value" for pathway in pipeline.pathways for topic in pathway.topics})
            schemas, name = (
                [Client(of.registry).latest(one) for one in subjects],
                f"the latest of {', '.join(subjects)}",
            )
            if not any(schemas) and subjects and (refusal := Client(of.registry).refusal_of(subjects[0])):
                raise refusal
        return tuple(misfits(pipeline.spec(), [one for one in schemas if one and one.kind == of.kind], name))
    except SurecountError as error:
        return (f"the fields were not compared with their schema: {error.message}",)


def ask_records(pipeline: Pipeline) -> Sampled | Unknown:
    """Look at some records of the raw topics."""
    from surecount.operate.doctor.ask_samples import sample_topics  # it loads the decoder, which few commands need

    return sample_topics(pipeline)


def records(facts: Facts) -> Iterator[Finding]:
    """The sampled records show no wrong unit, no date in the wrong zone, and no split or binary key."""
    sampled = require(facts.sampled)
    yield Finding(
        "ok",
        f"times and keys of {plural(sampled.records, 'records')} are plausible"
        if sampled.records
        else "no records to try",
    )
    if sampled.unit is not None and not facts.accepts(TIMES_IN_1970):
        yield Finding(
            "fail" if sampled.unit.is_evident else "warn",
            "records count in 1970, and another unit makes them recent",
            f"{sampled.unit.fix}; if 1970 is right, start with --accept {TIMES_IN_1970}",
        )
    yield from (Finding("warn", doubt) for doubt in sampled.doubts)
    fix = "group by a field of the value, and recount"
    if len(ids := sampled.key_schemas) > 1:
        yield Finding("fail", f"one Kafka key counts as several, by its schema ids {', '.join(map(str, ids))}", fix)
    elif ids:
        yield Finding("warn", "Kafka's keys keep their schema's id in results, so a new key schema splits them", fix)


def decoding(facts: Facts) -> Iterator[Finding]:
    """The registry answers, and no job waits. A job may start without the registry, so that alone is a warning."""
    registry, problem = facts.pipeline.source.registry, facts.registry
    if problem is not None:
        yield Finding("warn", f"from this machine, {problem.message}", problem.hint)
    elif registry is None:
        yield Finding("ok", "the pipeline has no schema registry")
    elif registry.spec().login and registry.url.startswith("http:"):
        secret = "password" if registry.username else "token"
        yield Finding("warn", f"source.registry.url sends the {secret} unencrypted", "use an https URL")
    else:
        yield Finding("ok", f"the schema registry at {registry.url} answers")
    lacking = (*facts.misfits, *(facts.sampled.misfits if isinstance(facts.sampled, Sampled) else ()))
    yield from (Finding("warn", text, "compare the pipeline file with the schema") for text in lacking)
    if not isinstance(facts.jobs, Unknown):
        yield from (finding for _, job in facts.running_jobs() for finding in check_waits(job))
