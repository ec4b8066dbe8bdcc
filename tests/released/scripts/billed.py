"""Keep what a meter has stored on its way to a bill, in ``billed.zip``. The argument is a folder.

The commands and jobs of the release run in its own simulation, so this needs 0.6.0 or later.

Kafka had deleted an event of December before the first run. In January, `send` has sent a file with 1 and 2, and with
50 of the env ``eu``, which a recount of the open month has taken in. A reject is dismissed. January is closed with 53,
and its days are published.
"""

from __future__ import annotations

import json
import sys
import tempfile
import zipfile
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

from tests.released.scripts.rebuilt import keep
from tests.simulation.histories.rules import ms_of
from tests.simulation.owner import Owner
from tests.simulation.pipelines import Simulated, simulated

DAILY = 'window = "1 d"\n'


def event(name: str, date: str, amount: int, env: str = "live") -> str:
    return json.dumps({"id": name, "ts": ms_of(f"{date}T00:00:00Z"), "customer": "ada", "env": env, "amount": amount})


def live(owner: Owner) -> None:
    for name, date in (("deleted", "2024-12-20"), ("kept", "2024-12-21")):
        owner.run.produce("shop.in", event(name, date, 1_000), timestamp=ms_of(f"{date}T00:00:00Z"))
    owner.run.delete_before("shop.in", 1)
    owner.command("submit")

    lines = [event("a", "2025-01-01", 1), event("b", "2025-01-01", 2), event("c", "2025-01-01", 50, "eu")]
    (owner.world.folder / "usage.jsonl").write_text("".join(f"{line}\n" for line in lines))
    owner.command("send", "usage.jsonl")
    owner.send("many")
    owner.skip_to("2025-01-03")
    owner.edit('["live"]', '["live", "eu"]')
    owner.command("deploy", "--from", "2025-01-01", "--reason", "eu counts", "--yes")
    owner.command("rejects dismiss", "--note", "no usage", "--yes")
    owner.skip_to("2025-02-03")
    owner.close()
    owner.command("view", "--once")
    assert owner.follow() == []
    owner.statement()


def write(sample: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="surecount-") as name, ExitStack() as worlds:

        def simulate(toml: str) -> Simulated:
            return worlds.enter_context(simulated(Path(name), toml.replace(DAILY, f'{DAILY}publish = "shop.totals"\n')))

        with patch.object(Simulated, "command"):  # a new owner would submit the jobs
            owner = Owner(simulate, has_past=False)
        owner.command = owner.run.command
        live(owner)
        with zipfile.ZipFile(sample, "w", zipfile.ZIP_DEFLATED) as target:
            keep(owner, target)
            target.write(owner.world.folder / "usage.jsonl", "usage.jsonl")


if __name__ == "__main__":
    write(Path(sys.argv[1], "billed.zip"))
