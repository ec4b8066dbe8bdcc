"""Convert the state and the status of ``audit --follow`` from earlier releases. Only :mod:`.state` calls this."""

from __future__ import annotations

import re
from typing import Any

import pyarrow as pa

from surecount.audit.count.value_log import Extent
from surecount.audit.subtotals.times import times_through
from surecount.model.spec import NEVER

Content = dict[str, Any]
Tables = dict[str, pa.Table]

FIRST_VERSION = 2
"""That of 0.1.0."""


def convert_state(version: int, content: Content, tables: Tables) -> None:
    """Bring the JSON head and the tables of a state to today's version, in place."""
    for last_version, step in ((2, _from_0_1_0), (4, _from_0_2_0), (5, _from_0_3_0)):
        if version <= last_version:
            step(content, tables)


def converted_status(content: Content) -> Content:
    """A status with all of today's numbers. 0.1.0 had no filters and no journal."""
    return {"filtered": 0, "voided": 0, "adjustments": 0, "entries": 0, "unproven_entries": 0} | content


def _from_0_1_0(content: Content, tables: Tables) -> None:
    """Its residuals were the input less the outputs. That is what the outputs still have to show."""
    content.update(filtered=0, forgotten={}, watermarks=[], journal={"watched": {}})
    for name, table in tables.items():
        renamed = table.rename_columns([*map(_residual_column, table.column_names)])
        renamed = renamed.append_column("found", pa.repeat(0, len(table)))
        # The number of outputs is unknown. With more than one, each rounding is allowed for.
        tables[name] = renamed.append_column("outputs", pa.repeat(2, len(table)))


def _residual_column(name: str) -> str:
    if name == "count":
        return "expected"
    name = re.sub(r"^sum(\d+):", r"expected:\1:sum", name)
    return re.sub(r"^error(\d+):", r"found:\1:error", name)


def _from_0_2_0(content: Content, _tables: Tables) -> None:
    """It only counted the windows that it had not proven. So any closed window may be one of them."""
    content["doubted"] = {}
    if content["differences"] or content["unjudged"]:
        content["doubted"][""] = max(content["closed_through"].values(), default=0)


def _from_0_3_0(content: Content, _tables: Tables) -> None:
    """It kept only the last doubted start, which left out the reach of deleted records. Its sets had no log."""
    last_starts = content["doubted"]
    last_starts[""] = max(last_starts.get("", NEVER), *content["reach"])
    content["doubted"] = {name: times_through(start) for name, start in last_starts.items() if start > NEVER}
    content["values"] = Extent()
