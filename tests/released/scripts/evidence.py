"""Keep the evidence for proofs that a meter has stored outside of Flink's state. The argument is a folder.

The commands and jobs of the release run in its own simulation, so this needs 0.5.0 or later.

- ``application.zip``: an inline application has 15 in January. It began without a ledger, and two runs share a job id.
- ``lost-input.zip``: the raw topic of an inline meter was compacted, and has then lost its last record, of 4.
- ``transformed.zip``: a meter with an ingest job and a transform, which doubles amounts, has closed January with 6.
"""

from __future__ import annotations

import json
import sys
import tempfile
import zipfile
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

from surecount.audit.subtotals import collector
from surecount.audit.tasks import planner
from surecount.operate.lifecycle.launcher_rules import LAST_STATE
from tests.released.scripts.rebuilt import keep
from tests.simulation.launcher import Launcher
from tests.simulation.meter import JANUARY
from tests.simulation.owner import INGEST, INLINE, Owner
from tests.simulation.pipelines import Simulated, simulated

TRANSFORM = 'transform = "doubling:double"\nfields = [{ field = "amount", type = "int" }]\n'
DOUBLING = """import pyarrow.compute as pc


def double(records):
    return records.set_column(records.column_names.index("amount"), "amount", pc.multiply(records["amount"], 2))
"""


def run_as_application(owner: Owner) -> None:
    launcher = Launcher(owner.run)
    launcher.deploy_without_ledger()
    launcher.deploy(launcher.suspend())
    for amount in (1, 2, 3, 4):
        owner.send(amount, id=f"of {amount}")
    owner.send(1, id="of 1")
    launcher.deploy(LAST_STATE, keeps_id=True)
    owner.skip_to("2025-01-03")
    owner.send(5)
    owner.skip_to("2025-02-03")
    # Otherwise only a large input is judged by days, and only a day with millions of records has files to merge.
    with patch.multiple(planner, LEAST_OFFSETS=1, LEAST_MERGES=0), patch.object(collector, "MOST_RECORDS", 2):
        owner.command("audit")


def close_january(owner: Owner) -> None:
    owner.command("submit")
    owner.send(1)
    owner.send(2)
    owner.skip_to("2025-02-03")
    owner.command("close", *JANUARY, "--name", "jan")


def transform(owner: Owner) -> None:
    (owner.world.folder / "doubling.py").write_text(DOUBLING)
    owner.edit("[source]\n", f"[source]\n{TRANSFORM}")
    close_january(owner)


def lose_input(owner: Owner) -> None:
    close_january(owner)
    settings = owner.world.kafka.topics["shop.in"].own
    for policy in ("compact", "delete"):
        settings["cleanup.policy"] = policy
        owner.world.advance(60_000)
        owner.run.attempt("audit")

    owner.send(4)
    owner.run.attempt("audit")
    log = owner.world.kafka.log("shop.in", 0)
    log.truncate(log.end - 1)
    event = {"id": "other", "ts": owner.world.now_ms, "customer": "ada", "env": "live", "amount": 8}
    owner.run.produce("shop.in", json.dumps(event))
    owner.command("audit", expect=1)


def write(ids: str, live: Callable[[Owner], None], sample: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="surecount-") as name, ExitStack() as worlds:

        def simulate(toml: str) -> Simulated:
            return worlds.enter_context(simulated(Path(name), toml))

        with patch.object(Simulated, "command"):  # a new owner would submit the jobs
            owner = Owner(simulate, ids, has_past=False)
        owner.command = owner.run.command
        live(owner)
        with zipfile.ZipFile(sample, "w", zipfile.ZIP_DEFLATED) as target:
            keep(owner, target)
            for module in owner.world.folder.glob("*.py"):
                target.write(module, module.name)
            savepoints = owner.run.stack.savepoints_dir
            for digests in savepoints.glob("surecount-ledger/*/code-*.json"):
                target.write(digests, f"savepoints/{digests.relative_to(savepoints)}")


if __name__ == "__main__":
    write(INLINE, run_as_application, Path(sys.argv[1], "application.zip"))
    write(INLINE, lose_input, Path(sys.argv[1], "lost-input.zip"))
    write(INGEST, transform, Path(sys.argv[1], "transformed.zip"))
