"""The windows of a subtotal come back from its file with the same totals, for every measure."""

import json
import random
from dataclasses import replace

import pytest

from surecount.audit.outputs.offsets.version_plans import Plans
from surecount.audit.proofs.adjustments.window_count import by_window
from surecount.audit.records.truth import Truth
from surecount.audit.subtotals.count import Inputs
from surecount.audit.subtotals.subtotal import added
from surecount.cluster.flink.storage import Folder
from surecount.history.versions import ConfigVersion
from tests.support import stores
from tests.support.examples import few_cases
from tests.support.metered_topics import ALL_MEASURES, metered, random_events


def counted(events, measures):
    """The merged subtotal of some events, and the versions by which it was counted."""
    versions = [ConfigVersion(metered(measures, 2))]
    truth = Truth(versions[0].pipeline)
    judged = truth.judge_columns([json.dumps(event).encode() for event in events], [event["ts"] for event in events])
    assert not judged.rejected
    return added([Inputs(versions, Plans(versions)).subtotal(0, (), judged)], truth.plans), versions


def written_and_read(subtotal, versions, folder):
    store = stores.opened(Folder(str(folder)), versions)
    assert store.write(replace(subtotal, ids=None), {stores.RAW: (0, 1)}), store.problem
    (file,) = store.heads()
    return store.read(file, with_ids=False).windows[0], store.rules.plans(0)[0]


@few_cases(2)
@pytest.mark.parametrize("seed", range(20))
def test_each_key_and_window_keeps_its_totals(seed, tmp_path):
    chance = random.Random(seed)
    measures = {kind: names for kind, names in ALL_MEASURES.items() if chance.random() < 0.8}
    subtotal, versions = counted(random_events(chance, chance.choice([1, 5, 200]), 3), measures)

    rows, plan = written_and_read(subtotal, versions, tmp_path)

    assert [*by_window(rows, plan)] == [*by_window(subtotal.windows[0], plan)]
    assert rows.counts.tolist() == subtotal.windows[0].counts.tolist()


def test_a_maximum_is_stored_once_for_all_distinct_values_of_its_key(tmp_path):
    events = [{"ts": 1_800_000_000_000, "who": "ada", "n": number, "user": f"u{number}"} for number in range(9)]
    subtotal, versions = counted(events, {"max": ["n"], "distinct": ["user"]})

    rows, _ = written_and_read(subtotal, versions, tmp_path)

    assert (len(rows.starts), rows.measures[0]["best"].null_count) == (9, 8)
