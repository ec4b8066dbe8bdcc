"""Plant bugs in the jobs' code, and check that chaos detects each.

The bugs are planted only in the copy of the code that is shipped to Flink.
"""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from benchmarks.tables import MarkdownTable
from surecount.cli.console import err, out
from surecount.cluster.flink.code import package_for, zip_code
from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.chaos.request import Listener, Request
from surecount.operate.chaos.run import run
from surecount.operate.chaos.schedule import chosen
from surecount.operate.chaos.seen import Account

_FAULTS = ("kill-taskmanager", "kill-worker", "kill-aggregate", "kill-ingest", "kill-in-commit")
_PIPELINE = """
name = "planted"

[source]
event_time = { field = "ts", unit = "ms" }
event_id = "id"
deduplicate = "ingest"
out_of_orderness = "1 s"
idle_after = "10 s"

[[source.pathway]]
name = "east"
topics = ["planted.east"]

[[source.pathway]]
name = "west"
topics = ["planted.west"]

[[aggregate]]
name = "totals"
key = ["key"]
sum = ["amount"]
window = "2 s"

[checkpoint]
interval = "2 s"
"""


@dataclass(frozen=True)
class Planted:
    """A bug: in a shipped file, ``right`` is replaced by ``wrong``."""

    what: str
    file: str
    right: str
    wrong: str


PLANTED = {
    "nothing": None,
    "at-least-once": Planted(
        "the sinks are at-least-once",
        "surecount/datastream/sinks.py", '_GUARANTEE = "EXACTLY_ONCE"', '_GUARANTEE = "AT_LEAST_ONCE"',
    ),
    "closed-through-off": Planted(
        "buckets forget which windows they have closed, and use only the watermark",
        "surecount/engine/windowing/bucket_windows.py", "max(state.closed, watermark + 1)", "watermark + 1",
    ),
    "late-dropped": Planted(
        "late partials are dropped",
        "surecount/engine/windowing/bucket_windows.py", "step.emitted.append(self._correct(", "print(self._correct(",
    ),
    "window-kept": Planted(
        "a closed window stays in state",
        "surecount/engine/state/page_tree.py", "return popped[0]", "return self.add(popped[0]) or popped[0]",
    ),
    "prefix-reused": Planted(
        "all sinks of both jobs share one transactional id prefix",
        "surecount/datastream/sinks.py", "job.transactional_id_prefix(kind)", '"one-for-all"',
    ),
    "duplicates-pass": Planted(
        "duplicates are not removed",
        "surecount/udfs/deduplicate.py", "~(admitted.duplicate | admitted.too_old)", "~admitted.too_old",
    ),
}  # fmt: skip
"""Bugs by name. "nothing" is the control run, in which chaos must find no error."""


def code(planted: Planted | None, file: Path) -> bytes | None:
    """Return the shipped code with a bug in it, as an archive.

    Raises SurecountError unless the file contains ``right`` exactly once.
    """
    if planted is None:
        return None
    with tempfile.TemporaryDirectory(prefix="surecount-planted-") as folder:
        shipped = Path(folder)
        package_for(shipped, file, config.load(file))
        text = (shipped / planted.file).read_text(encoding="utf-8")
        if text.count(planted.right) != 1:
            raise SurecountError(f"{planted.file} does not contain exactly once: {planted.right}")
        (shipped / planted.file).write_text(text.replace(planted.right, planted.wrong), encoding="utf-8")
        return zip_code(shipped)


def measure(names: Sequence[str], seed: int, minutes: float, rate: float) -> None:
    """Print which bugs were detected, and by which check. Raises SurecountError if one was missed."""
    table = MarkdownTable("bug", "seed", "faults", "detected by", title=f"{minutes:g} minutes each")
    wrong = []
    with tempfile.TemporaryDirectory(prefix="surecount-planted-") as folder:
        file = Path(folder) / "planted.toml"
        file.write_text(_PIPELINE, encoding="utf-8")
        for name in names:
            planted = PLANTED[name]
            request = Request(seed, minutes, chosen(_FAULTS), rate, 50, brokers=1, code=code(planted, file))
            listener = Listener(lambda *_: None, lambda _: None, lambda _: None)
            try:
                account = run(config.load(file), file, request, Path(folder) / "logs", listener)
                faults, caught = str(account.faults), _detected_by(account)
            except SurecountError as error:
                if error.exit_code != 1:  # an environment error, not an effect of the bug
                    raise
                faults, caught = "", f"the jobs did not recover: {error.message.splitlines()[0]}"
            row = (planted.what if planted else name, str(seed), faults, caught or "–")
            err.print(" | ".join(row), highlight=False, markup=False)
            table.add_row(*row)
            if bool(caught) != bool(planted):
                wrong.append(name)
    out.print(table)
    if wrong:
        raise SurecountError(f"bugs missed, or errors without a bug: {', '.join(wrong)}", exit_code=1)


def _detected_by(account: Account) -> str:
    if account.books is None:
        return account.failure or ""
    judged = sorted({violation.kind for violation in account.verdict.violations})
    audited = sorted({difference.kind for difference in account.books.differences})
    found = [f"{who}: {', '.join(kinds)}" for who, kinds in (("judge", judged), ("audit", audited)) if kinds]
    if not account.books.balanced and not audited:
        found.append("audit: the books do not balance")
    return "; ".join(found)
