"""The plan that ``surecount check`` prints: what a pipeline reads, checks, counts and writes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from surecount._util.wording import plural
from surecount.cli.console import Trimmed
from surecount.model.config import Pipeline, format_duration
from surecount.model.config.describe import condition_text, field_text, places_text, time_text, window_text
from surecount.model.config.source import Source
from surecount.model.spec import DAY_MS, MEASURE_KINDS, Aggregate, Transform

_LONG_HORIZON_MS = 7 * DAY_MS


def plan(pipeline: Pipeline) -> dict[str, Any]:
    """Return the plan as a JSON object: inputs, checks, aggregates, outputs and costs."""
    source, spec = pipeline.source, pipeline.spec()
    return {
        "pipeline": pipeline.name,
        "jobs": [job.short_name for job in pipeline.jobs],
        "reads": {
            "pathways": {
                pathway.name: {"cluster": pipeline.kafka_of(pathway).bootstrap_servers, "topics": pathway.topics}
                for pathway in pipeline.pathways
            },
            **({"topic_pattern": source.topic_pattern} if source.topic_pattern else {}),
            "decode": source.decode or source.format,
            **({"schemas": schemas} if (schemas := _schemas(source)) else {}),
            **({"transform": _transform(spec.transform)} if spec.transform else {}),
            "event_time": time_text(spec.event_time),
            "watermark": "event time, per partition",
            "lenient": spec.lenient,
        },
        "where": [*map(condition_text, spec.where)],
        "checks": [*map(condition_text, spec.checks)],
        "deduplicates": _deduplicates(pipeline) if pipeline.deduplicates else None,
        "settings": _settings(pipeline),
        "aggregates": [
            {
                "name": aggregate.name,
                "where": [*map(condition_text, aggregate.where)],
                "key": [*map(field_text, aggregate.key)],
                "count": True,
                "sum": [*map(field_text, aggregate.sums)],
                **_other_measures(aggregate),
                "window": window_text(aggregate.window),
                **({"tzdata": rules[-1].version} if (rules := aggregate.window.rules) else {}),
            }
            for aggregate in spec.aggregates
        ],
        "writes": _writes(pipeline),
        "costs": {
            "readable": (
                f"a window's results become readable out_of_orderness ({format_duration(source.out_of_orderness)}) "
                f"+ up to {'twice ' if pipeline.has_ingest else ''}checkpoint.interval "
                f"({format_duration(pipeline.checkpoint.interval)}) after its end"
            ),
            "state": "at most two rows for each key of an open window, plus 256 KiB for each open window and bucket "
            f"({pipeline.state.buckets} buckets){_sets(pipeline)}",
            "memory": f"Python and Java hold up to {plural(pipeline.performance.batch_records, 'records')} at a time",
            "fixed": f"{pipeline.state.buckets} buckets and max parallelism {pipeline.state.max_parallelism} "
            "cannot change while state is kept",
            **_long_horizon(pipeline),
            **_retention(pipeline),
        },
    }


def _schemas(source: Source) -> str | None:
    return source.schema_file if source.registry is None else source.registry.url


def _transform(transform: Transform) -> dict[str, Any]:
    return {"function": transform.function, "fields": [one.field.name for one in transform.inputs]}


def _other_measures(aggregate: Aggregate) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for measure in aggregate.others:
        found.setdefault(measure.kind, []).append(field_text(measure.field))
    return found


def _sets(pipeline: Pipeline) -> str:
    if not any(aggregate.with_sets for aggregate in pipeline.spec().aggregates):
        return ""
    horizon = format_duration(pipeline.source.horizon)
    return f", and each distinct value for one more window, and at least for source.horizon ({horizon})"


def _retention(pipeline: Pipeline) -> dict[str, str]:
    if (kept_ms := pipeline.topics.retention) is None:
        return {"retention": f"new topics keep their records for at least {format_duration(pipeline.memory)}"}
    kept = "forever" if kept_ms < 0 else f"for {format_duration(kept_ms)}"
    return {"retention": f"topics keep their records {kept}; `surecount topics --apply` raises existing ones"}


def _settings(pipeline: Pipeline) -> dict[str, str]:
    """The values of the settings that say how long and how far events count, whether or not the file states them."""
    source = pipeline.source
    values: dict[str, str] = {}
    if pipeline.deduplicates:
        values["deduplicate"] = source.deduplicate
    values["horizon"] = format_duration(source.horizon)
    if source.remember is not None:
        values["remember"] = format_duration(source.remember)
    values["max_ahead"] = format_duration(source.max_ahead)
    kept_ms = pipeline.topics.retention or pipeline.memory
    values["retention"] = "forever" if kept_ms < 0 else format_duration(kept_ms)
    return values


def _deduplicates(pipeline: Pipeline) -> dict[str, str]:
    ids, remember = [places_text(field) for field in pipeline.source.id_fields], pipeline.source.remember
    return {
        "by": " and ".join(ids) or "origin: pathway, topic, partition and offset",
        "horizon": format_duration(pipeline.source.horizon),
        **({} if remember is None else {"remember": format_duration(remember)}),
        "state": "each id takes disk, and memory while it is within the horizon; `surecount size` says how much",
    }


def _can_remember(pipeline: Pipeline) -> bool:
    """Whether a copy has the event time of its event, so that ``source.remember`` finds it."""
    return pipeline.source.event_id is not None and pipeline.source.event_time != "kafka"


def _long_horizon(pipeline: Pipeline) -> dict[str, str]:
    """Not a warning: copies with other event times, or late distinct values, may need such a horizon."""
    source = pipeline.source
    if source.horizon <= _LONG_HORIZON_MS or not _can_remember(pipeline):
        return {}
    has_sets = any(aggregate.with_sets for aggregate in pipeline.spec().aggregates)
    sets = ", and later records make distinct a lower bound" if has_sets else ""
    return {
        "horizon": f"the ids of {format_duration(source.horizon)} need memory. With horizon = "
        f'"{format_duration(DAY_MS)}" and remember = "{format_duration(source.remember or source.horizon)}", older ids '
        f"are only on disk; then a copy is found if its event time is within a day of its event's{sets}"
    }


def warnings(pipeline: Pipeline) -> list[str]:
    """Warn of rejects in open windows, and of copies that ``source.remember`` may miss."""
    source, found = pipeline.source, []
    longest = max(aggregate.windows.length_ms for aggregate in pipeline.aggregate)
    if pipeline.deduplicates and (accepted_ms := source.remember or source.horizon) < longest:
        setting = "horizon" if source.remember is None else "remember"
        found.append(
            f"source.{setting} ({format_duration(accepted_ms)}) is shorter than the longest window: a late "
            f'record is rejected although its window is open; set {setting} = "{format_duration(longest)}"'
        )
    if source.is_stated("remember") and not _can_remember(pipeline):
        found.append(
            "source.remember finds copies by id and event time, which is Kafka's timestamp here: a copy that is sent "
            "beyond the horizon with a new timestamp counts again; set source.event_time to a field"
        )
    return found


def _writes(pipeline: Pipeline) -> dict[str, str]:
    used = {*pipeline.written, *([pipeline.topics.replay] if pipeline.deduplicates else [])}
    topics = {kind: topic for kind, topic in pipeline.topics.model_dump().items() if topic in used}
    relays = {f"relay of {p.name}": pipeline.relay_topic(p) for p in pipeline.pathways if pipeline.is_relayed(p)}
    return {**relays, **topics}


def view(content: dict[str, Any]) -> RenderableType:
    """Show the plan as sections of names and texts, after its warnings."""
    grid = Table.grid(padding=(0, 2, 0, 0))
    grid.add_column(no_wrap=True)
    for title, lines in _sections(content):
        grid.add_row(Text(title, style="bold"))
        for name, text in lines:
            grid.add_row(f"  {name}", text)
    warnings = [Text(f"warning: {warning}", style="yellow") for warning in content.get("warnings", [])]
    return Group(*warnings, Trimmed(grid))


def _sections(content: dict[str, Any]) -> Iterator[tuple[str, list[tuple[str, str]]]]:
    reads = content["reads"]
    matching = [f"all topics that match {reads['topic_pattern']}"] if "topic_pattern" in reads else []
    of_jobs = [("jobs", ", ".join(content["jobs"]))]
    of_jobs += [
        (f"pathway {name}", f"{', '.join([*pathway['topics'], *matching])} at {pathway['cluster']}")
        for name, pathway in reads["pathways"].items()
    ]
    of_jobs += [("records", f"{reads['decode']}{', lenient' * reads['lenient']}, event time: {reads['event_time']}")]
    if "schemas" in reads:
        of_jobs.append(("schemas", reads["schemas"]))
    if transform := reads.get("transform"):
        of_jobs.append(("transform", f"{transform['function']} makes events of {', '.join(transform['fields'])}"))
    of_jobs += [("where", condition) for condition in content["where"]]
    of_jobs += [("check", check) for check in content["checks"]]
    if unique := content["deduplicates"]:
        beyond = f" of each other, up to an age of {unique['remember']}" if "remember" in unique else ""
        of_jobs.append(("duplicates", f"by {unique['by']} within {unique['horizon']}{beyond}: {unique['state']}"))
    of_jobs.append(("settings", ", ".join(f"{name} {value}" for name, value in content["settings"].items())))
    yield content["pipeline"], of_jobs
    yield "counts", [(aggregate["name"], _counts(aggregate)) for aggregate in content["aggregates"]]
    yield "writes", list(content["writes"].items())
    yield "costs", list(content["costs"].items())


def _counts(aggregate: dict[str, Any]) -> str:
    what = ", ".join(["count", *(f"{kind} of {field}" for kind in MEASURE_KINDS for field in aggregate.get(kind, ()))])
    per = f"{', '.join(aggregate['key'])} and " if aggregate["key"] else ""
    rules = f" (tzdata {aggregate['tzdata']})" if "tzdata" in aggregate else ""
    return "\n".join([f"{what} per {per}{aggregate['window']}{rules}", *(f"where {one}" for one in aggregate["where"])])
