"""Real stores of subtotals, whose files have ids but no windows. No Kafka is needed."""

from collections import Counter
from dataclasses import replace
from functools import cache

import numpy as np

from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.scratch.spill import rows_of
from surecount.audit.subtotals.count import Inputs
from surecount.audit.subtotals.id_rows import ID_ROW, IdRows
from surecount.audit.subtotals.id_search import IdFile, IdSearch
from surecount.audit.subtotals.manifest import Manifest
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.times import times_of
from surecount.history.versions import ConfigVersion
from surecount.model.config import parse

RAW = "raw", 0
HOUR = 3_600_000
SOURCE = {"topics": ["raw"], "event_id": "id", "deduplicate": "inline", "horizon": "1 h"}
PIPELINE = parse(
    {"name": "shop", "source": SOURCE, "aggregate": [{"name": "a", "key": ["k"], "window": "1 h"}]}, "test", stored=True
)
"""As a run of 0.5.0 has it: no id is remembered beyond the horizon."""
VERSIONS = (ConfigVersion(PIPELINE),)


def opened(folder, versions=VERSIONS):
    """The store as a new process sees it."""
    store = Subtotals(Manifest(folder), versions, lambda topics: dict.fromkeys(topics, "an id"))
    store.refresh()
    return store


@cache
def _nothing():
    return Inputs(VERSIONS, Plans(VERSIONS)).nothing(0)


def write(store, begin, end):
    """Add a file that is not merged. Each record has its offset as its id, and as its hour."""
    offsets = np.arange(begin, end)
    rows = rows_of(ID_ROW, len(offsets), id=offsets, position=offsets, time=offsets * HOUR)
    ids = IdRows(rows, [("main", *RAW)])
    subtotal = replace(_nothing(), records=Counter(raw=len(rows)), times=times_of(rows["time"]), ids=ids)
    assert store.write(subtotal, {RAW: (begin, end)}, level=3), store.problem


def id_files(store):
    return [IdFile(head.name, head.times, store.version_of(head)) for head in store.heads()]


def search_for(offsets):
    offsets = np.array(offsets, np.int64)
    return IdSearch(offsets.astype(np.uint64), offsets * HOUR, np.ones(len(offsets), bool), HOUR, 1 << 60)


def offsets_in(found):
    return {offset for rows in found.values() for _, offset in rows.places()}
