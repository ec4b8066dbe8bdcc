"""Rules about long windows and their time zones."""

from __future__ import annotations

from collections.abc import Iterator

from surecount.cluster.flink import zone_rules
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.topic_rules import APPLY, short_of_retention
from surecount.errors import SurecountError
from surecount.model.config.describe import window_text
from surecount.model.config.zones import tzdata_version
from surecount.model.spec import DAY_MS
from surecount.operate.doctor.facts import Facts, Unknown, require
from surecount.operate.doctor.findings import Finding, unchecked
from surecount.operate.doctor.formatting import rough_duration


def retention(facts: Facts) -> Iterator[Finding]:
    """Raw records are kept for ``topics.retention``, and until their window closes, so that it can be recounted."""
    pipeline = facts.pipeline
    longest = max(pipeline.spec().aggregates, key=lambda aggregate: aggregate.window.longest_ms)
    windows = f"the windows of {longest.name} ({window_text(longest.window)})"
    open_ms = longest.window.length_ms + pipeline.source.out_of_orderness
    topics: list[Topic] = []
    are_known = True
    for pathway, kafka in facts.raw_clusters():
        if isinstance(kafka, Unknown):
            are_known = False
            yield unchecked(kafka, f"pathway {pathway.name}")
        else:
            topics += [kafka.topics[name] for name in pathway.topics if name in kafka.topics]
    # Copies are kept as long as their raw topics; the check of outputs says if they are not.
    short = [topic for topic in topics if _deletes_by_age(topic) and topic.retention_ms < open_ms]
    faults = [fault for topic in topics for fault in short_of_retention(pipeline, topic)]
    for fault in faults:
        fix = f"`{APPLY} --alter-sources` sets {fault.setting}={fault.value} on {fault.topic}"
        yield Finding("warn", fault.message, fix)
    for topic in () if faults else short:
        yield Finding(
            "warn",
            f"{topic.name} is kept for {rough_duration(topic.retention_ms)}, less than {windows} are open: results "
            "stay exact, but `surecount audit` cannot check such a window, and leaves it unproven",
            "keep `surecount audit PIPELINE --follow` running: it proves a window without the deleted records; or "
            f'set topics.retention = "{open_ms // DAY_MS + 5} d" or more, and run `{APPLY} --alter-sources`',
        )
    if are_known and not (short or faults):
        yield Finding("ok", f"no raw topic deletes records by their age before {windows} close")


def _deletes_by_age(topic: Topic) -> bool:
    return topic.retention_ms >= 0 and "delete" in topic.config.get("cleanup.policy", "delete")


def time_zones(facts: Facts) -> Iterator[Finding]:
    """The job follows the newest rules that this machine knows."""
    pipeline = facts.pipeline
    if not any(aggregate.windows.zone for aggregate in pipeline.aggregate):
        yield Finding("ok", "all windows are in UTC")
        return
    runs = require(facts.runs).get(pipeline.aggregate_job.short_name, ())
    try:
        kept, newest = (zone_rules.for_run(pipeline, runs, now_ms) for now_ms in (None, facts.now_ms))
    except SurecountError as error:  # a run of a later version
        yield Finding("unknown", error.message)
        return
    for aggregate in pipeline.aggregate:
        if rules := kept.get(aggregate.name):
            follows = f"{aggregate.name} follows {aggregate.zone} as in tzdata {rules[-1].version}"
            if rules == newest[aggregate.name]:
                yield Finding("ok", follows)
            else:
                yield Finding("warn", f"{follows}, but tzdata {tzdata_version()} has other rules for later windows")
