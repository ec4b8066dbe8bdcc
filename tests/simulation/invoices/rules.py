"""All that decides a number: the pipeline file, the user's code, its data file, and the release of tzdata."""

from __future__ import annotations

import json
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import Any

NAME = "shop"
RAW, MORE = "shop.in", "shop.more"
"""The raw topics. At first, the pipeline reads only one."""

_SETTINGS = {
    "source": {
        "topics": [RAW],
        "event_time": {"field": "ts", "unit": "ms"},
        "horizon": "3 d",
        "idle_after": "5 s",
        "where": [{"field": "env", "not_one_of": ["test"]}],
    },
    "checkpoint": {"interval": "2 s"},
    "state": {"buckets": 2},
    "topics": {"retention": "400 d"},
    "aggregate": [
        {
            "name": "monthly",
            "key": ["customer"],
            "sum": ["amount", "cost"],
            "max": ["size"],
            "distinct": ["user"],
            "window": "1 month",
            "zone": "Europe/Berlin",
            "running": "2 s",
        }
    ],
}
IDS = {"source.event_id": "id", "source.remember": "400 d"}
TRANSFORM = {"source.transform": "price:costs", "source.fields": [{"field": "words", "type": "int"}]}
MODES = {
    "inline": IDS | TRANSFORM | {"source.deduplicate": "inline"},
    "ingest": IDS | {"source.deduplicate": "ingest"},
    "no_ids": {},
    "no_voids": IDS | TRANSFORM | {"source.deduplicate": "inline"},
}
"""How a meter begins. In the last mode, its journal has only closed periods, and there is no backup."""
DEPLOYED = ("inline@savepoint", "ingest@last-state")
"""Modes in which the jobs are applications, each with the operator's ``upgradeMode``."""

_PRICE = """\
# {comment}
from pathlib import Path

import pyarrow as pa
from surcharge import SURCHARGE

RATE = int(Path(__file__).with_name("rate.txt").read_text())


def total(value):
    if isinstance(value, dict):
        return total([*value.values()])
    return sum(map(total, value)) if isinstance(value, list) else int(value or 0)


def costs(rows, times=1):
    words = map(total, rows["words"].to_pylist())
    return rows.append_column("cost", pa.array([times * {factor} * RATE * n + SURCHARGE for n in words], pa.int64()))


def double_costs(rows):
    return costs(rows, 2)
"""
_READER = """\
import json


def read(value):
    document = json.loads(value)
    return document | {"size": document["size"] + 1}
"""


@dataclass(frozen=True, eq=False)
class Rules:
    """``settings`` are those of the pipeline file. The first aggregate is billed.

    The transform computes a cost from ``factor`` in its own module, ``surcharge`` in a module that it imports, and
    ``rate`` in a data file. Each of ``bridges`` is a copy of the billed aggregate with these settings, and no zone.
    """

    settings: Mapping[str, Any]
    factor: int = 10
    surcharge: int = 0
    rate: int = 1
    comment: str = "Prices."
    has_other_tzdata: bool = False
    bridges: tuple[Mapping[str, str], ...] = ()

    @property
    def source(self) -> Mapping[str, Any]:
        return self.settings["source"]

    @property
    def billed(self) -> Mapping[str, Any]:
        return self.settings["aggregate"][0]

    @property
    def has_ids(self) -> bool:
        return "event_id" in self.source

    def edited(self, edits: Mapping[str, Any]) -> Rules:
        """Set settings by their dotted names, or remove them with None. A name without a dot is a member of Rules.

        ``aggregate`` is the billed one, and ``aggregate.next`` a second one.
        """
        settings, members = deepcopy(dict(self.settings)), {}
        for dotted, value in edits.items():
            heading, _, name = dotted.partition(".")
            if not name:
                members[heading] = value
            elif dotted == "aggregate.next":
                settings["aggregate"][1:] = [value]
            else:
                table = settings["aggregate"][0] if heading == "aggregate" else settings.setdefault(heading, {})
                table.pop(name, None)
                table.update({} if value is None else {name: value})
        return replace(self, settings=settings, **members)

    def files(self, servers: str, generation: int | None) -> dict[str, str]:
        """The owner's files, by name. A topic that the file names gets a new name in each generation."""
        settings = {"kafka": {"bootstrap_servers": servers}, **self.settings}
        if "transform" in self.source:
            settings["source"] = {"files": ["rate.txt"], **self.source}
        copied = {name: value for name, value in self.billed.items() if name not in ("zone", "running")}
        settings["aggregate"] = [*settings["aggregate"], *(copied | bridge for bridge in self.bridges)]
        lines = [f'name = "{NAME}"', "" if generation is None else f"generation = {generation}"]
        for heading, tables in settings.items():
            for table in tables if isinstance(tables, list) else [tables]:
                lines.append(f"[[{heading}]]" if isinstance(tables, list) else f"[{heading}]")
                lines += _assignments(table)
        return {
            f"{NAME}.toml": "\n".join(lines).replace("GENERATION", str(generation)) + "\n",
            "price.py": _PRICE.format(factor=self.factor, comment=self.comment),
            "surcharge.py": f"SURCHARGE = {self.surcharge}\n",
            "rate.txt": f"{self.rate}\n",
            "reader.py": _READER,
            "any.json": '{"type": "object"}\n',
        }


def first_rules(mode: str) -> Rules:
    return Rules(_SETTINGS).edited(MODES[mode])


def _assignments(table: Mapping[str, Any]) -> list[str]:
    return [f"{name} = {_toml(value)}" for name, value in table.items()]


def _toml(value: Any) -> str:
    if isinstance(value, dict):
        return "{ " + ", ".join(_assignments(value)) + " }"
    if isinstance(value, list):
        return "[" + ", ".join(map(_toml, value)) + "]"
    return json.dumps(value)
