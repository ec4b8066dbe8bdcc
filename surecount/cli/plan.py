"""The plan that ``surecount check`` prints: what a pipeline reads, checks, counts and writes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from surecount.cli.console import Trimmed
from surecount.config import EventTimeField, Pipeline, format_duration
from surecount.engine import decimals
from surecount.engine.spec import Check


def plan(pipeline: Pipeline) -> dict[str, Any]:
    """Return the plan as a JSON object: inputs, checks, aggregates, outputs and costs."""
    source = pipeline.source
    time = source.event_time
    return {
        "pipeline": pipeline.name,
        "jobs": [job.short_name for job in pipeline.jobs],
        "reads": {
            "pathways": {
                pathway.name: {"cluster": pipeline.kafka_of(pathway).bootstrap_servers, "topics": pathway.topics}
                for pathway in pipeline.pathways
            },
            "decode": source.decode or source.format,
            "event_time": f"{time.field} in {time.unit}" if isinstance(time, EventTimeField) else "Kafka's timestamp",
        },
        "checks": [_check(check) for check in pipeline.spec().checks],
        "deduplicates": _deduplicates(pipeline) if pipeline.has_ingest else None,
        "aggregates": [
            {
                "name": aggregate.name,
                "key": [f"{f.path} ({f.type})" for f in aggregate.spec().key],
                "count": True,
                "sum": [f"{f.path} ({f.type}{f', scale {f.scale}' if f.scale else ''})" for f in aggregate.spec().sums],
                "window": format_duration(aggregate.window),
            }
            for aggregate in pipeline.aggregate
        ],
        "writes": _writes(pipeline),
        "costs": {
            "readable": (
                f"a window's results become readable out_of_orderness ({format_duration(source.out_of_orderness)}) "
                f"+ up to {'twice ' if pipeline.has_ingest else ''}checkpoint.interval "
                f"({format_duration(pipeline.checkpoint.interval)}) after its end"
            ),
            "state": "at most two rows for each key of an open window, plus 256 KiB for each open window and bucket "
            f"({pipeline.state.buckets} buckets)",
            "outage": (
                "the job must be restored within sink.transaction_timeout "
                f"({format_duration(pipeline.sink.transaction_timeout)}) of its last checkpoint"
            ),
            "memory": f"up to {pipeline.performance.batch_records:,} records at a time are held in Python and the JVM",
            "fixed": f"{pipeline.state.buckets} buckets and max parallelism {pipeline.state.max_parallelism} "
            "cannot change while state is kept",
        },
    }


def _check(check: Check) -> str:
    rules = []
    if check.low is not None:
        rules.append(f"at least {_bound(check.low, check)}")
    if check.high is not None:
        rules.append(f"at most {_bound(check.high, check)}")
    if check.allowed is not None:
        rules.append(f"one of {', '.join(map(str, check.allowed))}")
    optional = "" if check.required else ", optional"
    return f"{check.field.path} ({check.field.type}){optional}: {'; '.join(rules) or 'any value'}"


def _bound(value: int | float, check: Check) -> str:
    if check.field.type == "decimal":
        return decimals.decimal_text(int(value), check.field.scale)
    return str(value)


def _deduplicates(pipeline: Pipeline) -> dict[str, str]:
    ids = [field.path for field in pipeline.source.id_fields]
    return {
        "by": " and ".join(ids) or "origin: pathway, topic, partition and offset",
        "horizon": format_duration(pipeline.source.horizon),
        "state": "16 bytes on disk and 8 to 12 in memory for each event within the horizon, plus one eighth",
    }


def _writes(pipeline: Pipeline) -> dict[str, str]:
    topics = {kind: topic for kind, topic in pipeline.topics.model_dump().items() if topic is not None}
    if not pipeline.has_ingest:
        del topics["clean"], topics["replay"]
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
    of_jobs = [("jobs", ", ".join(content["jobs"]))]
    of_jobs += [
        (f"pathway {name}", f"{', '.join(pathway['topics'])} at {pathway['cluster']}")
        for name, pathway in reads["pathways"].items()
    ]
    of_jobs += [("records", f"{reads['decode']}, event time: {reads['event_time']}")]
    of_jobs += [("check", check) for check in content["checks"]]
    if unique := content["deduplicates"]:
        of_jobs.append(("duplicates", f"by {unique['by']} within {unique['horizon']}: {unique['state']}"))
    yield content["pipeline"], of_jobs
    yield "counts", [(aggregate["name"], _counts(aggregate)) for aggregate in content["aggregates"]]
    yield "writes", list(content["writes"].items())
    yield "costs", list(content["costs"].items())


def _counts(aggregate: dict[str, Any]) -> str:
    what = ", ".join(["count", *(f"sum of {field}" for field in aggregate["sum"])])
    return f"{what} per {', '.join(aggregate['key'])} and {aggregate['window']}"
