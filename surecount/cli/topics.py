"""The command ``surecount topics``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Annotated

import typer
from rich.text import Text

from surecount.answers.outbox import topic as outbox_plan
from surecount.answers.view.publishing import topic_plan as publish_plan
from surecount.cli.console import AsJson, Directory, FlinkUrl, PipelineFile, err, out, print_json
from surecount.cluster.kafka import topic_plan
from surecount.cluster.kafka.settings import BROKERS_DEFAULT
from surecount.cluster.kafka.topic_plan import OUTBOXES, SENT_FILES, Planned
from surecount.cluster.local.stack import DEFAULT_DIRECTORY
from surecount.errors import SurecountError
from surecount.feed.send import topic_plan as send_plan
from surecount.history.journal import topic_plan as journal_plan
from surecount.model.config.sink import SMALLEST_LIMIT
from surecount.operate.lifecycle import opening, source_topics
from surecount.operate.lifecycle.clusters import cluster_if_any
from surecount.operate.lifecycle.control import refuse_outdated

_STYLES = {"ok": "green", "missing": "yellow", "differs": "yellow", "unknown": "dim"}


def topics(
    pipeline: PipelineFile,
    apply: Annotated[bool, typer.Option("--apply", help="Create missing topics, and alter output topics.")] = False,
    alter_sources: Annotated[
        bool, typer.Option("--alter-sources", help="With --apply: alter existing source topics, too.")
    ] = False,
    partitions: Annotated[int, typer.Option(min=1, help="Give missing source topics this many partitions.")] = 4,
    as_json: AsJson = False,
    directory: Directory = DEFAULT_DIRECTORY,
    flink: FlinkUrl = None,
) -> None:
    """Print a pipeline's topics with their settings; create or alter them.

    Without --apply, nothing is changed, and no right to create topics is needed.

    With --apply, the exit code is 1 if a topic is still missing, or a change that you asked for was refused. The
    topics that only send, outbox, recount, void and close need may stay missing.

    --alter-sources turns compaction off, unless a start has accepted it. The run ledger notes until when it was on.
    """
    if alter_sources and not apply:
        raise SurecountError("--alter-sources needs --apply", "add --apply, or leave out --alter-sources")
    loaded = opening.load(pipeline, directory, flink)
    if apply:
        refuse_outdated(loaded)

    def note(text: str) -> None:
        err.print(text, soft_wrap=True)

    with err.status("asking Kafka"):
        if alter_sources:  # topics may be made before there is a cluster
            planned = source_topics.alter(loaded, partitions, cluster_if_any(directory, flink), note)
            planned += journal_plan.apply(loaded, note) + send_plan.apply(loaded, note)
            planned += outbox_plan.apply(loaded, note) + publish_plan.apply(loaded, note)
        elif apply:
            planned = topic_plan.apply(loaded, partitions, note)
            planned += journal_plan.apply(loaded, note) + send_plan.apply(loaded, note)
            planned += outbox_plan.apply(loaded, note) + publish_plan.apply(loaded, note)
        else:
            planned = topic_plan.plan(loaded, partitions, note)
            answers = planned[-1].state != "unknown"
            planned += journal_plan.plan(loaded, ask=answers) + send_plan.plan(loaded, ask=answers)
            planned += outbox_plan.plan(loaded, ask=answers) + publish_plan.plan(loaded, ask=answers)
    if as_json:
        print_json([one.to_dict() for one in planned])
    else:
        for line in _lines(planned, f"surecount topics {pipeline} --apply"):
            out.print(line, soft_wrap=True)
    if apply and any(not one.is_ready for one in planned if alter_sources or not _is_altered_source(one)):
        raise typer.Exit(1)


def _is_altered_source(one: Planned) -> bool:
    return one.role == "source" and one.state == "differs"


def _lines(planned: Sequence[Planned], command: str) -> Iterator[Text | str]:
    for one in planned:
        where = f"  {one.role}, at {one.kafka.bootstrap_servers}: "
        is_unused = one.is_ready and one.state != "ok"
        needing = {SENT_FILES: "send needs", OUTBOXES: "outbox needs"}.get(one.role, "recount, void and close need")
        state = (f"{one.state}; only {needing} it", "dim") if is_unused else None
        yield Text.assemble((one.topic.name, "bold"), where, state or (one.state, _STYLES[one.state]))
        yield from (f"  {line}" for line in _settings(one))
        yield ""
    if any(one.optional for one in planned):
        yield f"* may be left out if the broker refuses it; max.message.bytes may be lower, down to {SMALLEST_LIMIT}"
    if any(not one.is_ready and not _is_altered_source(one) for one in planned):
        yield f"→ `{command}` creates missing topics, and alters output topics"
    if any(map(_is_altered_source, planned)):
        yield f"→ `{command} --alter-sources` alters source topics, for all of their producers and readers"


def _settings(one: Planned) -> Iterator[str]:
    topic = one.topic
    replicas = "the broker's default, 3 if possible" if topic.replicas == BROKERS_DEFAULT else topic.replicas
    few = f" → {one.wanted_replicas}, with kafka-reassign-partitions.sh" if topic.replicas < one.wanted_replicas else ""
    yield f"partitions: {topic.partitions}, replicas: {replicas}{few}"
    for name, value in sorted(topic.config.items()):
        yield f"{name}={value}{' *' if name in one.optional else ''}"
    for fault in one.faults:
        yield f"→ {'set' if fault.blocks else 'better set'} {fault.setting}={fault.value}: {fault.message}"
