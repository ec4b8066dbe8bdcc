"""The command ``surecount size``."""

from __future__ import annotations

import dataclasses
import math
from typing import Annotated

import typer
from rich.console import Group, RenderableType
from rich.text import Text

from surecount.cli.console import AsJson, PipelineFile, Trimmed, indented, out, parsed_option, print_json, table
from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.lifecycle.sizing import Estimate, Load, Need, estimate

_UNITS = ("B", "kB", "MB", "GB", "TB", "PB")
_STEP = 1000


def size(
    pipeline: PipelineFile,
    rate: Annotated[float, typer.Option(min=0.001, help="Expect this many records a second, over all source topics.")],
    keys: Annotated[int, typer.Option(min=1, help="Expect this many distinct keys in a window.")],
    value_bytes: Annotated[int, typer.Option(min=0, help="Expect values of this mean size.")],
    key_bytes: Annotated[int, typer.Option(min=0, help="Expect texts of this mean size in keys.")] = 16,
    retention: Annotated[
        str | None, typer.Option(help="Keep records in Kafka for this long; default: as new topics do.")
    ] = None,
    replicas: Annotated[int, typer.Option(min=1, help="Keep this many replicas of each topic.")] = 3,
    slots: Annotated[int, typer.Option(min=1, help="Give each TaskManager up to this many slots.")] = 2,
    as_json: AsJson = False,
    values: Annotated[
        int | None, typer.Option(min=1, help="Expect this many distinct values in a window, over all its keys.")
    ] = None,
    parallelism: Annotated[
        int | None, typer.Option(min=1, max=32768, help="Plan for this parallelism; default: the least that is enough.")
    ] = None,
) -> None:
    """Estimate the slots, memory, disk and network that a pipeline needs.

    docs/guides/sizing.md says which factors of the model are measured. Neither Kafka nor Flink has to run. Without
    state.placement, it plans a new pipeline: set "hashed" for one that surecount 0.3.0 or earlier has started.
    """
    loaded = config.load(pipeline)
    stated_ms = loaded.memory if loaded.topics.retention is None else loaded.topics.retention
    retention_ms = stated_ms if retention is None else parsed_option("--retention", config.parse_duration, retention)
    if not math.isfinite(rate):
        raise SurecountError(f"--rate {rate}: not a rate", "write 1000 for a thousand records a second")
    load = Load(rate, keys, value_bytes, key_bytes, retention_ms, replicas, slots, values, parallelism)
    found = estimate(loaded, load)
    if as_json:
        print_json(dataclasses.asdict(found))
    else:
        out.print(view(found))


def view(found: Estimate) -> RenderableType:
    """Show warnings, what is needed by group, the subtasks that each job can use, and settings."""
    warnings = [Text(f"warning: {warning}", style="yellow") for warning in found.warnings]
    needs = table("what", numbers=["needs"])
    needs.add_column("from", overflow="fold")
    group = ""
    for need in found.needs:
        if need.group != group:
            group = need.group
            needs.add_row(Text(group, style="bold"))
        needs.add_row(f"  {need.what}", amount(need), need.source)
    settings = [indented(f"{name}: {value}", 2) for name, value in found.settings.items()]
    note = "Kafka's figures are before compression. docs/guides/sizing.md explains the model."
    subtasks = [Text(of_job.describe(job)) for job, of_job in found.subtasks.items()]
    heading = Text("settings that provide it", style="bold")
    return Group(*warnings, Trimmed(needs), "", *subtasks, "", heading, *settings, "", note)


def amount(need: Need) -> str:
    """Write an amount in the largest unit that leaves one digit or more before the point."""
    if not need.unit:
        return f"{need.amount:,}"
    power = 0
    while power + 1 < len(_UNITS) and need.amount >= _STEP ** (power + 1):
        power += 1
    return f"{need.amount / _STEP**power:,.{min(power, 1)}f} {need.unit.replace('B', _UNITS[power])}"
