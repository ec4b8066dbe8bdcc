"""A closed period never changes. What comes later is listed, and what is in doubt is refused."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

import surecount as sc
from surecount._util.waiting import wait_until
from surecount.answers.view.database import Database
from surecount.answers.view.store import Store
from surecount.history.journal.reading import read_journal
from surecount.history.partitions import Partitions
from surecount.operate.amend.void import Voiding
from surecount.operate.amend.void_request import request
from tests.simulation.world import World
from tests.support.billed_shop import DAY, Shop, enter
from tests.support.examples import full_suite_only

NEW_YEAR_MS = 1_767_225_600_000
NO_LEDGER = "no run ledger tells whether the whole period was counted by the present rules"


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    enter(tmp_path, monkeypatch)
    with World(1, tmp_path, NEW_YEAR_MS):
        yield Shop("127.0.0.1:1", tmp_path)


@full_suite_only
def test_a_period_never_changes_and_what_came_later_is_listed(shop: Shop) -> None:
    shop.count_a_day()
    assert shop.json("close", *DAY, "--dry-run")["digest"] is None
    assert shop.json("periods list") == []
    closed = shop.json("close", *DAY)
    assert closed["totals"] == {"usage": {"rows": 3, "count": 5, "late": 1, "sum": {"amount": 41}}}
    assert (closed["changed"], closed["source"], closed["audit"]["balanced"]) == (True, "kafka", True)
    assert "closed already; nothing has changed" in shop.run("close", *DAY)
    assert "closed already, from" in shop.run("close", *DAY, "--to", "2025-11-01T05:00", expect=1)
    assert shop.json("close", *DAY, "--to", "2025-11-01T05:00", "--name", "night")["totals"]["usage"]["count"] == 4
    assert closed["digest"][:12] in shop.run("periods list")
    frozen = shop.answers()
    shop.run("view", "--once")
    assert json.loads(frozen[0])["rows"] == shop.json("query", "--to", "2025-11-02")["rows"]

    shop.count("ada", 5, [4], late=True)
    shop.count("ada", 24, [50], late=True)
    Voiding(shop.pipeline, None, None, 120).void(request(shop.pipeline, [], [f"{shop.source}:0:1"], "=a test order"), 0)
    written = Partitions(shop.pipeline.kafka, [shop.pipeline.topics.corrections, shop.pipeline.journal_topics.journal])
    wait_until(lambda: written.stable() == written.ends(), 60, "the void to be readable")
    shop.run("view", "--once")
    since = shop.json("query", "--period", "day", "--adjustments")
    void, late = since["rows"]
    assert (void["count"], void["sum"], void["adjustment"]["reason"]) == (-1, {"amount": -20}, "=a test order")
    assert void["adjustment"]["total"]["max"] == {"amount": 10}
    assert (late["count"], late["sum"], late["late_by_ms"]) == (1, {"amount": 4}, 5)
    [now] = shop.json("query", "--to", "2025-11-02", "--group-by", "day")["rows"]
    assert since["totals"]["now"] == {"count": now["count"], "sum": now["sum"]} == {"count": 5, "sum": {"amount": 25}}
    assert ",-1,-20,void-3,'=a test order," in shop.run("query", "--period", "day", "--adjustments", "--csv")
    assert "now          count 5, amount 25" in shop.run("query", "--period", "day", "--adjustments")
    of_bob = shop.json("query", "--period", "day", "--adjustments", "--key", "customer==bob")
    assert (of_bob["rows"], of_bob["totals"]["now"]) == ([], {"count": 1, "sum": {"amount": 7}})
    first = shop.json("query", "--period", "day", "--adjustments", "--limit", "1", expect=1)
    assert shop.json("query", "--period", "day", "--adjustments", "--after", first["next"], expect=1)["rows"] == [late]
    again = shop.json("close", *DAY, "--name", "again")
    assert again["totals"]["usage"] == {"rows": 3, "count": 5, "late": 1, "sum": {"amount": 25}}

    shop.expire(shop.source, *shop.pipeline.topics.all)
    from_view = shop.json("query", "--period", "day", "--adjustments", expect=1)  # it lacks the void's new measures
    assert (from_view["doubts"], from_view["totals"]) == (["inexact"], since["totals"])
    assert from_view["rows"][0]["at"] == void["at"]
    shop.run("view", "--rebuild", "--accept", "records_gone")
    lacking = shop.json("query", "--period", "day", "--adjustments", expect=1)
    assert (lacking["complete"], lacking["totals"]["now"]) == (False, None)
    assert "Kafka has deleted the offsets" in lacking["notes"][0]
    shop.file.write_text(shop.file.read_text().replace('"usage"', '"other"').replace("max =", "min ="))
    assert shop.answers() == frozen
    client = sc.Client(shop.file)
    assert client.query(period="day").to_dict() == json.loads(frozen[0])
    assert [period["name"] for period in client.periods()] == ["day", "night", "again"]


def test_open_windows_cut_windows_and_differences_are_refused(shop: Shop) -> None:
    shop.count("ada", 0, [10], error=1)
    shop.count("ada", 5, [1])
    assert "open windows: usage from 2025-11-01T06:00:00Z" in shop.run("close", *DAY, expect=1)
    assert "the bounds cut windows" in shop.run("close", *DAY, "--to", "2025-11-01T02:30", expect=1)
    shop.count("ada", 24, [1])
    assert "the audit finds a difference:" in shop.run("close", *DAY, "--accept", "other_windows", expect=1)
    later = (*DAY, "--from", "2025-11-01T01:00")
    assert not read_journal(shop.pipeline).entries
    assert "no closed period" in shop.run("query", "--period", "day", expect=2)
    closed = shop.json("close", *later)
    assert (closed["accepted"], closed["audit"]["balanced"]) == (["no_ledger"], True)
    assert closed["audit"]["unproven"] == [NO_LEDGER]
    assert not shop.json("audit", expect=1)["balanced"]


def test_rows_come_from_the_view_once_kafka_has_deleted_them(shop: Shop) -> None:
    shop.count_a_day()
    shop.run("close", *DAY, "--name", "early")
    shop.run("view", "--once")
    shop.expire(shop.source, *shop.pipeline.topics.all)
    shop.count("ada", 25, [2])  # the view is behind, but not in the period
    assert "from the primary store" in shop.run("close", *DAY, expect=1)
    closed = shop.json("close", *DAY, "--accept", "unaudited")
    assert (closed["source"], closed["accepted"]) == ("view", ["unaudited", "no_ledger"])
    assert closed["positions"][shop.pipeline.topics.results][0] == 5
    assert shop.run("periods export", "day").splitlines()[1:] == shop.run("periods export", "early").splitlines()[1:]

    shop.count("ada", 0, [6], late=True)
    assert "is behind" in shop.run("close", *DAY, "--name", "behind", "--timeout", "3 s", expect=1)
    shop.run("view", "--rebuild", "--accept", "records_gone")
    assert "--accept view_gaps" in shop.run("close", *DAY, "--name", "rebuilt", expect=1)
    store = Store(Database(shop.pipeline.name, shop.pipeline.view), shop.pipeline.name, {})
    store.expire({"usage": "2025-11-01T01:00:00.000Z"})
    store.close()
    assert "because of view.keep" in shop.run("close", *DAY, "--name", "kept", "--accept", "view_gaps", expect=1)
    assert [*read_journal(shop.pipeline).periods] == ["early", "day"]
    gaps = ("--accept", "view_gaps", "--accept", "unaudited", "--accept", "empty")
    rest = shop.json("close", *DAY, "--from", "2025-11-01T06:00", "--name", "rest", *gaps)
    assert (rest["accepted"], rest["totals"]["usage"]["rows"]) == (["view_gaps", "unaudited", "empty", "no_ledger"], 0)
    assert shop.json("query", "--period", "rest", "--group-by", "month")["rows"] == []
