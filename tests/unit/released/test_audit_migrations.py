"""The audit's readers give today's form of what earlier releases have stored. The samples themselves doubt nothing."""

from __future__ import annotations

import json
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from surecount.audit.count.state import State, Store
from surecount.audit.follow import digest_files
from surecount.audit.follow.id_files import OwnIds
from surecount.audit.subtotals.rules import Rules
from surecount.history.earlier_filters import ParsingFirst
from surecount.history.versions import ConfigVersion
from surecount.model import config
from surecount.model.spec import NEVER
from tests.released.checkout import HERE

_HEAD_AT = len(b"surecount") + 8


def copy_of_audit(release: str, tmp_path: Path) -> Path:
    return Path(shutil.copytree(HERE / release / "audit", tmp_path / "audit"))


def state_with(folder: Path, changes: dict[str, Any]) -> State:
    """Change members in the head of a state, and load it."""
    stored = (folder / "shop.state").read_bytes()
    tables_at = _HEAD_AT + int.from_bytes(stored[_HEAD_AT - 8 : _HEAD_AT], "little")
    head = json.dumps(json.loads(stored[_HEAD_AT:tables_at]) | changes).encode()
    (folder / "shop.state").write_bytes(b"surecount" + len(head).to_bytes(8, "little") + head + stored[tables_at:])
    with closing(Store(folder, "shop")) as store:
        return store.load()


@pytest.mark.parametrize(
    ("release", "changes", "last_starts"),
    [
        ("0.1.0", {}, {}),
        ("0.1.0", {"differences": 1, "closed_through": {"a": 70, "b": 90}}, {"": 90}),
        ("0.2.0", {"unjudged": 1, "closed_through": {"a": 70}, "reach": [NEVER, 80]}, {"": 80}),
        ("0.3.0", {"differences": 1, "doubted": {"sums": 60}}, {"sums": 60}),
        ("0.3.0", {"doubted": {"": 60}, "reach": [50, NEVER]}, {"": 60}),
        ("0.4.0", {"differences": 1, "reach": [50, NEVER]}, {}),
    ],
)
def test_windows_that_a_release_has_not_proven_stay_in_doubt(release, changes, last_starts, tmp_path):
    folder = copy_of_audit(release, tmp_path)
    state = state_with(folder, changes)
    assert state.doubted == {name: ((NEVER, start + 1),) for name, start in last_starts.items()}

    with closing(Store(folder, "shop")) as store:
        store.save(state)
        assert store.load() == state


def test_the_doubts_beside_the_digests_of_0_3_0_are_intervals_before_and_after_their_move(tmp_path):
    folder = copy_of_audit("0.3.0", tmp_path)
    with closing(sqlite3.connect(folder / "shop.windows")) as database, database:
        database.execute("UPDATE head SET content = json_set(content, '$.doubted.sums', 60)")
    shelf = folder / "shop.digests"
    expected = {"": (), "sums": ((NEVER, 61),)}

    assert digest_files.read(shelf, 0, 1)[0]["doubted"] == expected
    assert digest_files.DigestFiles(shelf).head["doubted"] == expected
    assert not (folder / "shop.windows").exists()
    assert digest_files.read(shelf, 0, 1)[0]["doubted"] == expected


@pytest.mark.parametrize(("release", "elsewhere"), [("0.3.0-inline", [["shop.in", 0, 0, 214]]), ("0.4.0-inline", [])])
def test_only_the_ids_of_0_3_0_need_no_subtotal(release, elsewhere, tmp_path):
    shelf = copy_of_audit(release, tmp_path) / "shop.event-ids"
    for _ in ("moved", "opened again"):
        assert [place for place in OwnIds(shelf).head["elsewhere"] if place[0] == "shop.in"] == elsewhere


def rules_of(source: dict[str, Any], code: str = "") -> Rules:
    source = {"topics": ["raw"], "event_id": "id", "deduplicate": "inline", **source}
    aggregate = {"name": "a", "key": ["data.k"], "window": "1 h"}
    stored = config.parse({"name": "shop", "source": source, "aggregate": [aggregate]}, "", stored=True)
    return Rules([ConfigVersion(stored, code=code)])


def test_cloudevents_of_0_4_0_are_counted_again_but_their_ids_still_hold():
    of_0_4_0 = "9ded102a7089a7f28ac076d08ae36717"
    rules = rules_of({"format": "cloudevents"})
    assert of_0_4_0 not in rules.digests
    assert rules.earlier_digests[of_0_4_0] == 0


def test_subtotals_of_0_6_0_with_a_filter_on_a_header_hold_only_for_its_own_runs():
    of_0_6_0 = "7e59628e56fa7116da68597f8415c150"
    [version] = rules_of({"where": [{"header": "type", "equals": "usage"}]}).versions
    of_earlier_run, of_new_run = Rules([ConfigVersion(ParsingFirst.of(version.pipeline)), version]).digests
    assert of_earlier_run == of_0_6_0 != of_new_run


def test_the_ids_of_earlier_code_hold_for_local_times_too(monkeypatch):
    source = {"event_time": {"field": "at", "unit": "iso8601", "zone": "Europe/Berlin"}}
    monkeypatch.setattr("surecount.model.loaded_code.digest_of", lambda _: "first")
    [of_first_code] = rules_of(source, code="first").digests
    monkeypatch.setattr("surecount.model.loaded_code.digest_of", lambda _: "second")
    assert rules_of(source, code="first").earlier_digests[of_first_code] == 0
