"""A pipeline with deduplication, a spool, a view and a continuous audit, run by commands as a user runs them."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import requests

from surecount._util.waiting import wait_until
from surecount.audit.count.state import Status, status_of
from surecount.cluster.flink.rest import Flink
from surecount.cluster.local.stack import Stack
from surecount.model import config
from surecount.model.config import Pipeline
from tests.released.checkout import PRESENT, Checkout
from tests.released.events import (
    BAD,
    CLOSED,
    COPIES,
    FILE,
    IN_FILE,
    LATE,
    MINUTE,
    OPEN,
    POSTED,
    WAITING,
    Scenario,
    duplicates,
    passed,
    time_of,
)
from tests.savepoints.records import T0
from tests.support.environment import QUIET_FLINK
from tests.support.pipelines import read_committed

WAIT_S = 180
PERIOD = "first"

# Small files of snapshots go into `_metadata`. A checkpoint then refers to no path, and can be kept as a sample.
_SETTINGS = {"execution.checkpointing.data-inline-threshold": "1mb", **QUIET_FLINK}
_SET = [f"--set={key}={value}" for key, value in _SETTINGS.items()]
# Two jobs have two slots each, and a recount needs one.
_UP = ("up", "--kafka-port", 0, "--flink-port", 0, "--slots", 5, *_SET)


class Shop:
    """The folder of a user, with a stack, and a ``version`` of surecount. ``printed`` has JSON outputs by command.

    ``edit`` changes the text of the pipeline file.
    """

    def __init__(self, folder: Path, version: Checkout, scenario: Scenario, edit: Callable[[str], str] = str) -> None:
        self.folder, self.version, self.scenario, self._edit = folder, version, scenario, edit
        self.stack = Stack(folder / ".surecount")
        self.printed: dict[str, Any] = {}
        self._urls: dict[str, str] = {}

    @property
    def pipeline(self) -> Pipeline:
        return config.load(self.folder / FILE)

    @property
    def audited(self) -> Status:
        """How far the continuous audit is."""
        return status_of(self.stack.directory / "audit", "shop") or Status()

    def up(self) -> None:
        """Start the stack. Its ports are free ones, so the pipeline file gets the new address."""
        self.version.run(self.folder, *_UP)
        file = self.scenario.write_pipeline(self.folder, self.stack.bootstrap_servers)
        file.write_text(self._edit(file.read_text()))

    def ask(self, command: str, *arguments: object, codes: tuple[int, ...] = (0,)) -> Any:
        """Run a command with ``--json``, and keep what it prints."""
        self.printed[command] = self.version.json(self.folder, *command.split(), *arguments, codes=codes)
        return self.printed[command]

    @contextmanager
    def spool(self) -> Iterator[None]:
        with self._serving("spool", "--dir", "spool", "--listen", "127.0.0.1:0", "--drain", "0 s"):
            yield

    @contextmanager
    def readers(self) -> Iterator[None]:
        """Run the view and the continuous audit."""
        with self._serving("view", "--listen", "127.0.0.1:0"), self._serving("audit", "--follow", "--json"):
            yield

    def _serving(self, command: str, *arguments: object) -> Any:
        self._urls.pop(command, None)
        return self.version.serving(self.folder, self.folder / f"{command}.log", command, FILE, *arguments)

    def logs(self) -> str:
        return "\n".join(f"{log.name}: {log.read_text()[-700:]}" for log in sorted(self.folder.glob("*.log")))

    def wait(self, condition: Callable[[], Any], what: str) -> Any:
        return wait_until(condition, WAIT_S, what, 1, seen=self.logs)

    def url(self, command: str) -> str:
        log = self.folder / f"{command}.log"
        if command not in self._urls:
            found = self.wait(lambda: re.search(r"(http://127\.0\.0\.1:\d+)\D", log.read_text()), f"the {command}")
            self._urls[command] = found[1]
        return self._urls[command]

    def get(self, command: str, path: str) -> Any:
        """Ask a server for JSON, and keep the answer."""
        url, token = self.url(command), self.folder / "shop.token"
        headers = {"Authorization": f"Bearer {token.read_text().strip()}"} if token.exists() else {}
        answer = requests.get(url + path, headers=headers, timeout=WAIT_S)
        self.printed[f"{command} GET {path}"] = answer.json()
        return answer.json()

    def post(self, events: list[dict[str, Any]], key: str) -> requests.Response:
        """Send events to the spool, with an idempotency key."""
        headers = {"Content-Type": "application/x-ndjson", "Idempotency-Key": key}
        answer = requests.post(
            f"{self.url('spool')}/events", self.scenario.lines(events), headers=headers, timeout=WAIT_S
        )
        assert answer.status_code == 200, answer.text
        return answer

    def wait_for(self, kind: str, records: int) -> None:
        """Wait until a topic has this number of committed records."""
        pipeline, topic = self.pipeline, f"shop.{kind}"
        self.wait(lambda: len(read_committed(pipeline, topic, 0)) == records, f"{records} records in {topic}")

    def wait_for_passed(self, events: int) -> None:
        """Wait until deduplication has passed on this number of events."""
        pipeline = self.pipeline
        self.wait(lambda: passed(pipeline) == events, f"{events} events to pass deduplication")

    def wait_for_duplicates(self, records: int) -> None:
        pipeline = self.pipeline
        self.wait(lambda: len(duplicates(pipeline)) == records, f"{records} duplicates")

    def wait_for_running(self, events: list[dict[str, Any]]) -> None:
        """Wait until the view has the running totals of these events, which are those of the open windows."""

        def counted() -> int:
            rows = self.get("view", "/v1/measures?open=true").get("rows", [])
            return sum(row["count"] for row in rows if row.get("open"))

        self.wait(lambda: counted() == len(events), f"running totals of {len(events)} events in the view")

    def wait_for_readers(self, windows: int, events: int) -> None:
        """Wait until the continuous audit has checked so many windows, and the view has counted so many events."""
        self.wait(lambda: self.audited.windows >= windows and not self.audited.behind, f"{windows} audited windows")
        self.wait(lambda: sum(row["count"] for row in self.rows()) == events, f"{events} events in the view")

    def rows(self) -> list[dict[str, Any]]:
        """The windows in the view."""
        return self.get("view", "/v1/sums").get("rows", [])

    def inspect(self) -> None:
        """Run the commands that only look, and ask the servers."""
        # These two may find that the events are months old.
        self.ask("status", codes=(0, 1))
        self.ask("doctor", FILE, codes=(0, 1))
        self.ask("jobs")
        self.ask("audit", FILE, "--view", codes=(0, 1))
        self.ask("snapshots", FILE, "--job", "aggregate")
        self.ask("upgrade", FILE, "--dry-run")
        self.ask("rejects count", FILE)
        self.ask("rejects list", FILE, "--limit", 1)
        for path in ("/v1", "/v1/sums/corrections"):
            self.get("view", path)
        self.get("spool", "/status")
        if self.scenario.amends:
            self.ask("journal", FILE)
            self.ask("periods list", FILE)
            self.ask("periods show", FILE, PERIOD)
            self.ask("explain", FILE, "measures", "--from", time_of(T0), "--to", time_of(T0 + MINUTE))
            self.get("view", "/v1/measures")


WITHOUT_CLUSTER = {
    "check": (FILE,),
    "size": (FILE, "--rate", 1000, "--keys", 10, "--value-bytes", 100),
    "acls": (FILE,),
    "query": (FILE, "sums"),
    "spool status": ("--dir", "spool"),
}
"""Commands that need only the files of the folder, with their arguments."""


def run_release(shop: Shop, before_stop: Callable[[Shop], None] = lambda _: None) -> None:
    """Run the pipeline with the release, and take the steps of docs/about/upgrading.md until the stack is down."""
    folder, scenario = shop.folder, shop.scenario
    with ExitStack() as running:
        running.callback(shop.stack.down)
        shop.up()
        (folder / "events.jsonl").write_bytes(scenario.first_file)
        shop.ask("send", FILE, "events.jsonl", "--id", "events", "--partitions", 1)
        shop.ask("submit", FILE, "--parallelism", scenario.parallelism)
        running.enter_context(shop.spool())
        with shop.readers():
            shop.wait_for_passed(len(IN_FILE))
            shop.post(POSTED[0], "first")
            shop.wait_for_passed(len(IN_FILE) + len(POSTED[0]))
            shop.post(POSTED[1], "second")
            shop.wait_for("results", scenario.rows)
            shop.post([*COPIES, LATE], "late")
            shop.ask("rejects replay", FILE)
            shop.wait_for("corrections", len(shop.pipeline.spec().aggregates))
            shop.wait_for_duplicates(len(COPIES))
            shop.wait_for("rejects", 2 * len(BAD))  # the replayed ones are as bad as before
            shop.wait_for_readers(scenario.rows, len(CLOSED))
            if scenario.amends:
                _amend(shop)
                shop.wait_for_readers(scenario.rows, len(scenario.counted(CLOSED)))
            if scenario.has_running:
                shop.wait_for_running([event for event in OPEN if event not in scenario.voided])
            assert shop.ask("audit", FILE, "--view", codes=(0, 1))["balanced"], shop.printed["audit"]
            before_stop(shop)
            shop.ask("stop", FILE)
            shop.ask("backup", FILE, "backup")
        # The new version is installed now. It has to understand the running stack.
        assert PRESENT.json(folder, "status", codes=(0, 1))["processes"]
        PRESENT.run(folder, "down")
        shop.post(WAITING, "waiting")


def _amend(shop: Shop) -> None:
    """Write each kind of entry of the journal. The backfill comes in a file that ``send`` has to convert."""
    scenario = shop.scenario
    (shop.folder / "backfill.json").write_text(json.dumps([*map(scenario.as_sent, scenario.backfill)], indent=1))
    shop.version.run(shop.folder, "send", FILE, "backfill.json", "--id", "backfill")
    shop.wait_for("rejects", 2 * len(BAD) + len(scenario.backfill))
    past = ("--from", time_of(scenario.backfill_ms), "--to", time_of(T0 + MINUTE))
    shop.ask("recount", FILE, *past, "--reason", "a backfill", "--yes")
    ids = [f"--id={event['id']}" for event in (*scenario.voided, *scenario.void_ahead)]
    shop.ask("void", FILE, *ids, "--accept", "not_found", "--wait", 0, "--reason", "tests", "--yes")
    shop.ask("close", FILE, *past, "--name", PERIOD)


def copy_checkpoints(shop: Shop, target: Path) -> None:
    """Copy the newest checkpoint of each job. Call it when all output is committed."""
    flink = Flink(shop.stack.flink_url)
    for job in shop.pipeline.jobs:
        job_id = flink.running(job.name).id

        def copied(job_id: str = job_id) -> bool:
            name = f"chk-{flink.checkpoints(job_id)['latest']['completed']['id']}"
            try:
                shutil.copytree(shop.stack.checkpoints_dir / job_id / name, target / job_id / name)
            except OSError:  # Flink has removed it meanwhile
                shutil.rmtree(target / job_id, ignore_errors=True)
                return False
            return True

        shop.wait(copied, f"a checkpoint of {job.name}")
