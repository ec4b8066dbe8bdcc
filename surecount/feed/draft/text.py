"""Write a draft as a pipeline file."""

from __future__ import annotations

import textwrap

from surecount._util.foreign_text import visible
from surecount.feed.draft.columns import Column
from surecount.feed.draft.guess import Draft
from surecount.feed.draft.sample import Sample
from surecount.feed.draft.table import Table
from surecount.model.config.setting_changes import toml_value

_WIDTH = 100
_MOST_LISTED = 200


def pipeline_file(name: str, servers: str, sample: Sample, draft: Draft, connection: str = "") -> str:
    """Return the TOML text, with remarks as comments and a list of the unused fields at its end.

    ``connection`` is the user's own text of ``[kafka]``. It replaces ``servers``.
    """
    options = f" Send such files with{sample.reading}." if str(sample.reading) else ""
    lines = [
        "#:schema ./pipeline.schema.json",
        *_comment(f"Drafted from {sample}.{options}"),
        f"name = {toml_value(name)}",
    ]
    lines += ["", connection.strip()] if connection else _table("[kafka]", Table({"bootstrap_servers": servers}))
    lines += _table("[source]", draft.source)
    if sample.registry is not None:
        lines += _table("[source.registry]", Table(sample.registry.model_dump(exclude_none=True)))
    for aggregate in (draft.aggregate, *draft.shorter):
        lines += _table("[[aggregate]]", aggregate)
    if others := [row[:4] for row in listed(sample, draft) if not row[4]]:
        rows = [("Other fields", "type", "null", "values"), *others]
        width = max(len(row[0]) for row in rows)
        lines += ["", *(f"# {field:{width}}  {kind:7}  {null:>6}  {values:>7}" for field, kind, null, values in rows)]
    return "\n".join(lines) + "\n"


def listed(sample: Sample, draft: Draft) -> list[tuple[str, str, str, str, str]]:
    """Return name, type, share of nulls, number of distinct values and role of each field, the used ones first."""
    columns = [*draft.roles, *(column for column in sample.columns if column not in draft.roles)]
    return [
        (visible(one.name), draft.kind(one), _share(one), _distinct(one), draft.roles.get(one, ""))
        for one in columns[:_MOST_LISTED]
    ]


def _share(column: Column) -> str:
    """Only none is 0 %, and only all are 100 %."""
    percent = 100 * column.nulls / column.total
    return f"{percent:.0f} %" if column.nulls in (0, column.total) else f"{min(max(percent, 0.1), 99.9):.1f} %"


def _distinct(column: Column) -> str:
    return "" if column.kind in ("array", "object") else f"{len(column.counts):,}"


def _table(head: str, table: Table) -> list[str]:
    lines = ["", head]
    for name, value in table.settings.items():
        lines += [line for remark in table.remarks.get(name, ()) for line in _comment(remark)]
        line = f"{name} = {toml_value(value)}"
        if len(line) > _WIDTH and isinstance(value, list):
            lines += [f"{name} = [", *(f"    {toml_value(element)}," for element in value), "]"]
        else:
            lines.append(line)
    return lines


def _comment(text: str) -> list[str]:
    """A line end in a name or a value must not end the comment."""
    return textwrap.wrap(visible(text), _WIDTH, initial_indent="# ", subsequent_indent="# ", break_on_hyphens=False)
