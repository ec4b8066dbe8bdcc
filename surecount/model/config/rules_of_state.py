"""Derive from a pipeline what the state of one of its jobs depends on."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator
from dataclasses import replace

from surecount.model.config import Job, Pipeline
from surecount.model.spec import Aggregate, Field, Input, Spec
from surecount.model.state_rules import StateRules

_OUTPUTS = {"ingest": ("clean", "rejects"), "aggregate": ("results", "corrections", "rejects")}
"""The kinds of topics that each job always writes. Relays are not listed."""


def rules_of(pipeline: Pipeline, job: Job) -> StateRules:
    """Return what the state of a job would depend on under a pipeline. The job may be that of another version."""
    spec = pipeline.spec()
    aggregates = spec.aggregates if job.kind == "aggregate" else ()
    deduplicates = pipeline.deduplicates and job.kind == pipeline.reading_job.kind
    kinds = [*_OUTPUTS.get(job.kind, ())]
    if job.kind == "aggregate" and pipeline.is_inline:
        kinds.append("dropped")
    return StateRules(
        buckets=0 if job.is_relay else pipeline.state.buckets,
        is_inline=pipeline.is_inline,
        id_digest=_digest(*(field.column for field in spec.event_id), spec.event_id) if deduplicates else "",
        id_text=repr(pipeline.source.event_id) if deduplicates else "None",
        outputs={kind: getattr(pipeline.topics, kind) for kind in kinds},
        aggregates=aggregates,
        counting={aggregate.name: _counting(spec, aggregate) for aggregate in aggregates},
    )


def _counting(spec: Spec, aggregate: Aggregate) -> str:
    """Neither the order of conditions nor the version of a zone's rules changes the digest."""
    window = aggregate.window
    bounds = (window.length_ms, window.months, window.anchor_ms, window.anchor_month, window.zone_name)
    conditions = [sorted(map(repr, listed)) for listed in (spec.where, spec.checks, aggregate.where)]
    rules = [bounds, conditions, replace(spec.event_time, rules=()), spec.decode, spec.transform]
    # No repr has aliases. So they leave the digest of the event ids alone, whose values stay the same.
    deciding = [condition.field for condition in (*spec.where, *spec.checks, *aggregate.where)]
    deciding += filter(None, [spec.event_time.field])
    deciding += _fields_of(spec.transform.inputs if spec.transform else ())
    aliases = sorted({repr(field.places) for field in deciding if field.aliases})
    return _digest(*rules, *aliases)


def _fields_of(inputs: Iterable[Input]) -> Iterator[Field]:
    for column in inputs:
        yield column.field
        yield from _fields_of(column.each)


def _digest(*values: object) -> str:
    return hashlib.sha256(repr(values).encode()).hexdigest()[:16]
