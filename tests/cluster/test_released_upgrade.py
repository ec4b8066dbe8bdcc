"""A pipeline that ran on 0.1.0 continues with the present code, by the steps of docs/compatibility.md."""

from __future__ import annotations

import shutil
from collections import Counter
from decimal import Decimal
from pathlib import Path

import pytest

from tests.released import fields
from tests.released.checkout import PRESENT, RELEASED, extracted, has_commit
from tests.released.samples import kept
from tests.released.scenario import (
    APPENDED,
    BAD,
    BEFORE,
    CLOSING,
    COPIES,
    FILE,
    NEW,
    POSTED,
    WAITING,
    Shop,
    lines,
    run_release,
)
from tests.support.pipelines import KEPT_LOGS

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1_800),
    pytest.mark.skipif(not has_commit(RELEASED), reason=f"the clone lacks {RELEASED}: run `git fetch --unshallow`"),
]


def test_ingest_spool_view_and_audit_of_the_release_continue(tmp_path: Path) -> None:
    release = extracted(RELEASED, tmp_path)
    release.build_jars()
    folder = tmp_path / "shop"
    folder.mkdir()
    shop = Shop(folder, PRESENT)
    try:
        run_release(Shop(folder, release))
        continue_and_check(shop)
    except BaseException:
        if shop.stack.logs_dir.exists():
            shutil.copytree(shop.stack.logs_dir, KEPT_LOGS / "released", dirs_exist_ok=True)
        raise
    finally:
        shop.stack.down(purge=True)


def continue_and_check(shop: Shop) -> None:
    assert shop.audited.windows == 6
    shop.up()
    shop.ask("start", FILE)
    events = [*BEFORE, *WAITING]
    with shop.spool(), shop.readers():
        shop.wait_for("clean", len(events))
        # The spool still knows the requests that the release has accepted.
        assert shop.post(POSTED[1], "second").headers["Idempotent-Replayed"] == "true"

        with (shop.folder / "events.jsonl").open("ab") as file:
            file.write(lines(APPENDED))
        assert shop.ask("send", FILE, "events.jsonl", "--id", "events", "--resume")["records"] == len(APPENDED)
        # Ingest still knows the ids of earlier events.
        shop.post([*POSTED[1], *NEW], "new")
        events += [*APPENDED, *NEW]
        for number, closing in enumerate(CLOSING):
            shop.wait_for("clean", len(events) + number)
            shop.post([closing], f"closing {number}")

        # The release has replayed the first two rejects, so only those of its replay are left.
        replay = shop.ask("rejects replay", FILE)
        assert sum(row["count"] for row in replay["replayed"]) == len(BAD)
        shop.wait_for("rejects", 3 * len(BAD))
        shop.wait_for("duplicates", len(COPIES) + len(POSTED[1]))
        shop.wait_for("results", 18)
        shop.wait_for_readers(18, len(events))
        shop.inspect()
        rows = shop.rows()

    audit = shop.printed["audit"]
    assert audit["balanced"], audit
    [books], [_view], [_spool] = audit["books"], audit["views"], audit["spools"]
    assert (books["results"], books["corrections"], books["open"]) == (len(events) - 2, 2, len(CLOSING))
    assert (shop.audited.windows, shop.audited.differences, shop.audited.unjudged) == (18, 0, 0)
    counts: Counter[str] = Counter()
    for row in rows:
        counts[row["key"]["who"]] += row["count"]
    assert counts == Counter(event["who"] for event in events)
    assert sum(row["sum"]["amount"] for row in rows) == sum(event["amount"] for event in events)
    assert sum(Decimal(row["sum"]["tax"]) for row in rows) == sum(Decimal(event["tax"]) for event in events)
    shop.ask("stop", FILE)
    shop.ask("backup", FILE, "second-backup")
    assert fields.missing(kept("outputs.json"), shop.printed) == []
