"""Merge results and corrections by the rules of the view."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from surecount.answers.view.adjusted import total_of
from surecount.answers.view.records import Total, read
from surecount.answers.view.totals import measures_of
from surecount.model.spec import Spec


def totals(spec: Spec, outputs: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return a row for each aggregate, window and key, in this order."""
    merged: dict[tuple[int, str, str], tuple[dict[str, Any], Total]] = {}
    numbers = {name: number for number, name in enumerate(spec.by_name)}
    for output in outputs:
        window = read(json.dumps(output).encode())
        head = {name: output[name] for name in ("aggregate", "key")} | {"start": window.start, "end": window.end}
        place = numbers[output["aggregate"]], window.start, json.dumps(output["key"], ensure_ascii=False)
        merged.setdefault(place, (head, Total(0, 0, {})))[1].add(total_of(window))
    return [
        head | {"count": total.count, "late": total.late} | measures_of(spec.by_name[head["aggregate"]], total)
        for head, total in map(merged.__getitem__, sorted(merged))
    ]
