"""The files, pipelines and databases of one size. Each is made when a case first needs it."""

from __future__ import annotations

import json
import sys
import uuid
from collections.abc import Callable
from functools import cached_property
from pathlib import Path
from typing import Any

import orjson

from benchmarks.breadth import log
from benchmarks.breadth.costs import SURECOUNT, Cost, measure
from benchmarks.catching_up import catch_up
from benchmarks.stage import Stage
from surecount.model import config

AGGREGATE = "usage"
PERIOD = "april"
MONTH = ("--from", log.BEGIN.date().isoformat(), "--to", log.END.date().isoformat())
MONTH_KEYWORDS = {"since": MONTH[1], "until": MONTH[3]}
REASON = "a benchmark"


class Workload:
    """A log of ``events``, and three pipelines that read it from one topic.

    - ``devices`` counts by device and day, so it has almost a row for each event.
    - ``bills`` counts by customer and month, with distinct users, so most events are in one row.
    - ``changing`` is like ``devices``, but its job keeps running, and ``life.py`` changes its rules.

    The jobs of the first two are stopped, so that no command waits for a checkpoint. ``stage`` starts the stack, or
    returns the one that runs.
    """

    def __init__(self, shape: log.Shape, events: int, folder: Path, stage: Callable[[], Stage]) -> None:
        self.shape = shape
        self.events = events
        self.folder = folder
        self.stage = stage
        self.output = folder / "output"
        """The standard output of the last command."""
        self.jsonl = folder / "log.jsonl"
        self.setup_costs: dict[str, Cost] = {}
        """The costs of what has made the pipelines, by command or method."""
        folder.mkdir()
        self.answers = log.write_log(shape, events, self.jsonl)

    def command(self, *arguments: object) -> Cost:
        """Run a command of surecount."""
        return measure([*SURECOUNT, *arguments], self.folder, self.output)

    def on_stack(self, *arguments: object) -> Cost:
        """Run a command of surecount that takes the stack's folder."""
        return self.command(*arguments, "--dir", self.stack_folder)

    def program(self, name: str, *arguments: object) -> Cost:
        """Run a function of ``programs.py``."""
        command = [sys.executable, "-m", "benchmarks.breadth.programs", name, *arguments]
        return measure(command, self.folder, self.output)

    def call(self, pipeline: Path, method: str, /, **keywords: object) -> tuple[Any, Cost]:
        """Call a method of ``Client``. Returns its outcome as JSON, and its cost."""
        cost = self.program("client", pipeline, self.stack_folder, method, json.dumps(keywords, default=str))
        printed = self.printed()
        return printed["returned"], cost._replace(cpu_s=printed["cpu_s"])

    def printed(self) -> Any:
        """Return the JSON that the last command has printed."""
        return orjson.loads(self.output.read_bytes())

    @property
    def stack_folder(self) -> Path:
        return self.stage().stack.directory.absolute()

    @cached_property
    def sample(self) -> Workload:
        """A short log of the same shape."""
        return Workload(self.shape, 100, self.folder / "sample", self.stage)

    @cached_property
    def csv(self) -> Path:
        file = self.jsonl.with_suffix(".csv")
        log.write_csv(self.jsonl, file)
        return file

    @cached_property
    def parquet(self) -> Path:
        file = self.jsonl.with_suffix(".parquet")
        log.write_parquet(self.jsonl, file)
        return file

    @cached_property
    def offline(self) -> Path:
        """The file of a pipeline by customer and day, for commands that need no Kafka."""
        return self._pipeline("offline", "offline", self._for_any_file(), servers=None)

    def unused_pipeline(self) -> Path:
        """Return the file of a new pipeline, whose topic has its name and does not exist yet."""
        name = _new_name()
        return self._pipeline(name, name, self._for_any_file(), self._servers)

    @cached_property
    def devices(self) -> Path:
        file = self._pipeline(_new_name(), self._topic, self._by_device(), self._servers)
        self.setup_costs["submit"] = self.on_stack("submit", file)
        catch_up(config.load(file))
        self.setup_costs["stop"] = self.on_stack("stop", file)
        return file

    @cached_property
    def bills(self) -> Path:
        shape = self.shape
        tables = f"""
            {self._rejecting_untimed()}
            [[aggregate]]
            name = "{AGGREGATE}"
            key = ["{shape.customer}"]
            sum = ["{shape.units}"]
            distinct = ["{shape.user}"]
            window = "1 month"
        """
        file = self._pipeline(_new_name(), self._topic, tables, self._servers)
        _, self.setup_costs["Client.submit"] = self.call(file, "submit")
        catch_up(config.load(file))
        _, self.setup_costs["Client.stop"] = self.call(file, "stop")
        return file

    @cached_property
    def changing(self) -> Path:
        """The file of a pipeline that counts only quick events at first. It is not deployed yet."""
        where = f'where = [{{ field = "{self.shape.duration}", type = "int", max = {log.MAX_QUICK_DURATION} }}]'
        tables = self._rejecting_untimed() + self._by_device() + where
        return self._pipeline(_new_name(), self._topic, tables, self._servers)

    def count_all_in_changing(self) -> None:
        """Give the file of ``changing`` the rules of ``devices``."""
        self._pipeline(self.changing.stem, self._topic, self._by_device(), self._servers)

    @cached_property
    def viewed(self) -> Path:
        """The file of ``devices``, once its view is filled."""
        self.on_stack("view", self.devices, "--once")
        return self.devices

    @cached_property
    def closed(self) -> Path:
        """The file of ``devices``, once its month is closed."""
        self.setup_costs["close"] = self.on_stack("close", self.devices, *MONTH, "--name", PERIOD, "--fresh")
        return self.devices

    @cached_property
    def _topic(self) -> str:
        file = self.unused_pipeline()
        later = self.folder / "later.jsonl"
        later.write_bytes(orjson.dumps(log.later_event(self.shape)))
        self.command("send", file, self.jsonl, "--partitions", 1)
        self.command("send", file, later)
        return file.stem

    @property
    def _servers(self) -> str:
        return self.stage().stack.bootstrap_servers

    def _rejecting_untimed(self) -> str:
        return f"""
            [[source.check]]
            field = "{self.shape.duration}"
            type = "int"
            min = 0
        """

    def _by_device(self) -> str:
        return self._daily(f'{{ field = "{self.shape.device}", type = "{self.shape.device_type}" }}')

    def _for_any_file(self) -> str:
        """The cells of CSV are strings, so this pipeline is lenient."""
        return "lenient = true" + self._daily(f'"{self.shape.customer}"')

    def _daily(self, key: str) -> str:
        shape = self.shape
        return f"""
            [[aggregate]]
            name = "{AGGREGATE}"
            key = [{key}]
            sum = ["{shape.units}", {{ field = "{shape.price}", type = "decimal", scale = {shape.price_scale} }}]
            window = "1 day"
        """

    def _pipeline(self, name: str, topic: str, tables: str, servers: str | None) -> Path:
        shape = self.shape
        kafka = f'kafka.bootstrap_servers = "{servers}"' if servers else ""
        text = f"""
            name = "{name}"
            {kafka}
            checkpoint.interval = "2 s"

            [source]
            topics = ["{topic}"]
            event_time = {{ field = "{shape.time}", unit = "{shape.time_unit}" }}
            event_id = "{shape.id}"
            {tables}
        """
        file = self.folder / f"{name}.toml"
        file.write_text(text, encoding="utf-8")
        return file


def _new_name() -> str:
    return f"breadth{uuid.uuid4().hex[:8]}"
