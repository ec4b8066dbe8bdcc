"""Write what only failures and recoveries leave, with released code: ledger entries, and events put aside.

The argument is a folder of samples that has a copy of the ledger of ``shop.aggregate``.
"""

import sys
from dataclasses import replace
from pathlib import Path

from surecount.cluster.flink.run_ledger import Ledger, Moved
from surecount.cluster.flink.storage import Folder
from surecount.feed.spool.aside import Aside
from surecount.feed.spool.events import Event

target = Path(sys.argv[1])
ledger = Ledger(Folder(target.as_uri()), "shop.aggregate")
[first] = ledger.runs()
notes_losses = hasattr(ledger, "note_lost")  # since 0.6.0, a job writes aborted output again
if notes_losses:
    ledger.note_lost(first, 0, {"results": 1})
ledger.settle()
if notes_losses:
    ledger.note_lost(first, 1, {"corrections": 2})
with ledger.recovering("file:///backups/shop"):
    ledger.moved(first, Moved(Path(first.stopped_with).name, (("shop.clean", 0, 7),)))
second = replace(first, number=2, job_id=ledger.job_id(2), recovery_number=1, stopped_with=None, stopped_ms=None)
ledger.add(second)
ledger.refused(second, "no slots")

aside = Aside(target / "aside.jsonl")
aside.refuse(3, Event(b"too large"), "Kafka refuses it")
aside.lose(4, 6, "damaged")
