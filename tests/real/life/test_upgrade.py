"""Upgrades under load add, remove and change aggregates, and one is rolled back. The books still balance."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from surecount._util.waiting import wait_until
from surecount.audit.run import audit
from surecount.errors import SurecountError
from surecount.history.ledger import history
from surecount.model import config
from surecount.model.config.generations import REBUILD
from surecount.operate.lifecycle.life import Life
from surecount.operate.lifecycle.upgrade import Upgrade
from tests.support.commands import run_for
from tests.support.pipelines import Load, Running

pytestmark = pytest.mark.release

SOURCE = """
[source]
topics = ["NAME.in"]
event_time = { field = "ts", unit = "ms" }
out_of_orderness = "1 s"
idle_after = "5 s"

[checkpoint]
interval = "1 s"
"""
A = '[[aggregate]]\nname = "a"\nkey = ["customer"]\nsum = ["amount"]\nwindow = "5 s"\n'
B = '[[aggregate]]\nname = "b"\nkey = ["country"]\nwindow = "5 s"\n'
C = """
[[aggregate]]
name = "c"
key = ["channel"]
sum = [{ field = "tax", type = "decimal", scale = 2 }]
window = "5 s"
"""


def changed(run: Running, change: Callable[[str], str]) -> Running:
    """Change the pipeline file, and load it."""
    run.file.write_text(change(run.file.read_text()))
    return replace(run, pipeline=config.load(run.file))


def upgrade_of(run: Running) -> Upgrade:
    return Upgrade(run.pipeline, run.file, run.flink, run.stack.flink_env())


def test_books_balance_after_upgrades_and_a_rollback_under_load(
    make: Callable[..., Running], load: Callable[..., Load]
) -> None:
    all_aggregates = make(SOURCE + A + B + C)
    run = changed(all_aggregates, lambda text: text.replace(C, ""))
    life = Life(run.pipeline, run.file, run.flink, run.stack.flink_env())
    feeding = load(all_aggregates.pipeline, rate=200, keys=50, disorder_ms=500, bad=0.01, seed=5)
    life.start([run.job])
    wait_until(lambda: run.read(run.pipeline.topics.results), 60, "results of a and b")

    run = changed(run, lambda text: text.replace(A, A.replace("5 s", "10 s")).replace(B, C))
    assert "Aborted" in run_for(run, "upgrade", stdin="n\n", expect=1)
    # Some records of the load have a bad tax, which only the new aggregate reads.
    output = run_for(run, "upgrade", "--parallelism", "2", "--accept", "fails_trial", stdin="y\n")
    assert "parallelism: 1 → 2" in output
    second = output.rpartition("runs as ")[2].strip()

    # The new version kills its Python workers at the first record, so the old version is restored.
    (run.file.parent / "deadly.py").write_text("import os\n\n\ndef decode(value):\n    os._exit(3)\n")
    crashing = changed(run, lambda text: text.replace("[source]", '[source]\ndecode = "deadly:decode"'))
    upgrade = upgrade_of(crashing)
    with pytest.raises(SurecountError, match=r"t\d+\.aggregate runs again as it did in run 2") as failed:
        upgrade.run(upgrade.plans([crashing.job]), within_s=20)
    print(failed.value)
    runs = life.ledger(run.job).runs()
    assert [run.number for run in runs] == [1, 2, 3, 4]
    assert runs[2].snapshot == runs[1].stopped_with
    assert runs[1].job_id == second
    assert (runs[3].config, runs[3].code_hash) == (runs[1].config, runs[1].code_hash)

    sent = feeding.end()
    report = audit(run.pipeline, history=history(run.pipeline, run.flink))
    print(report.summary())
    assert report.balanced, report.summary()
    books = {books.aggregate: books for books in report.books}
    assert list(books) == ["a by 5 s", "b", "a by 10 s", "c"]
    assert books["a by 5 s"].records_in + books["a by 10 s"].records_in >= sent.records
    assert all(books.results for books in report.books)
    assert books["b"].open == 0

    with_b_again = changed(run, lambda text: text + B)
    assert [str(refusal) for refusal in upgrade_of(with_b_again).plans([with_b_again.job])[0].refusals] == [
        f"aggregate 'b' existed in run 1 and was removed later\n  → give the new aggregate another name; or {REBUILD}"
    ]
