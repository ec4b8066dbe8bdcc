"""All checks of `surecount doctor` together: on a healthy pipeline, without facts, and in the docs."""

from __future__ import annotations

import re
from dataclasses import replace

from surecount._util.places import PROJECT
from surecount.operate.doctor.checks import CHECKS
from surecount.operate.doctor.facts import (
    NOT_ASKED,
    Facts,
    Flow,
    Offsets,
    Unknown,
    Versions,
)
from surecount.operate.doctor.findings import examine
from tests.support.healthy_pipeline import FACTS, HERE, KAFKA, NOW, PACKAGES, SHOP, blocked_by, examined, job, kafka


def test_every_check_is_ok_for_a_healthy_pipeline() -> None:
    assert {row.check.id: row.state for row in examine(CHECKS, FACTS)} == {check.id: "ok" for check in CHECKS}


def test_checks_without_facts_are_unknown_and_say_why() -> None:
    no_answer = Unknown("no broker answers")
    rows = examine(
        CHECKS,
        Facts(
            SHOP,
            NOW,
            kafka=no_answer,
            settings=no_answer,
            slots=no_answer,
            runs=no_answer,
            jobs=no_answer,
            versions=no_answer,
        ),
    )
    states = {row.check.id: row.state for row in rows}
    assert states == {check.id: "unknown" for check in CHECKS} | dict.fromkeys(
        ("transactional_ids", "time_zones", "decoding"), "ok"
    )
    assert all("no broker answers" in f.seen or f.seen.endswith(NOT_ASKED.why) for r in rows for f in r.findings
               if r.state == "unknown")  # fmt: skip


def test_checks_without_metrics_or_rights_are_unknown() -> None:
    for check in ("watermarks", "shares"):
        assert examined(check, job(flow=Flow())).state == "unknown"
        assert examined(check, job(flow=Unknown("no metrics of now"))).state == "unknown"
    assert examined("worker_versions", job(workers=frozenset())).state == "unknown"
    assert examined("transaction_max_timeout", kafka(settings=Unknown("not authorized"))).state == "unknown"
    assert examined("broker_versions", kafka(features=Unknown("not authorized"))).state == "unknown"
    assert examined("same_topics", {"topic_ids": {"aggregate": Unknown("not authorized")}}).state == "unknown"
    assert examined("same_topics", job(id="2" * 32)).state == "ok"  # the ledger does not know it
    unread = Versions(HERE, PACKAGES, HERE, {"TaskManager t": Unknown("rolled")})
    assert examined("flink_versions", {"versions": unread}).state == "unknown"


def test_costly_checks_are_those_that_need_a_costly_fact() -> None:
    full = replace(FACTS, **blocked_by())
    without = replace(KAFKA, offsets={("in", 0): Offsets(0, 100, 88)}, transactions=NOT_ASKED, features=NOT_ASKED)
    light = replace(full, versions=NOT_ASKED, lacking=NOT_ASKED, spools=NOT_ASKED, checkpoints=NOT_ASKED, kafka=without)
    rows = zip(examine(CHECKS, full), examine(CHECKS, replace(light, sampled=NOT_ASKED)), strict=True)
    assert {one.check.id for one, other in rows if one != other} == {check.id for check in CHECKS if check.costly}


def test_the_docs_list_every_check() -> None:
    """Checks that also run before a start are marked with •."""
    listed = re.findall(r"^\| `(\w+)`(&nbsp;•)? ", (PROJECT / "docs/reference/checks.md").read_text(), re.MULTILINE)
    assert [(check, bool(mark)) for check, mark in listed] == [(check.id, check.before_start) for check in CHECKS]
