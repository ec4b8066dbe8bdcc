"""Play drills, and judge what arrives at the receiver."""

from __future__ import annotations

import shutil
import threading
import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from traceback import format_exc

from surecount._util.waiting import WaitTimeoutError, wait_until
from surecount.cli.console import err
from surecount.errors import SurecountError
from surecount.model import config
from surecount.operate.lifecycle.upgrade import Upgrade
from surecount.operate.monitor import catalog
from surecount.operate.monitor.rules import alerts
from tests.drills import prometheus
from tests.drills.catalog import LINES, Drill, Line, chosen, names
from tests.drills.judging import Expected, Notice, Outcome, SeenBy, Span, ended, false_alarms, first, wrong_text
from tests.drills.page import PAGE, updated
from tests.drills.pipelines import ADDED, EVERY_S, PIPELINES, PLANNED, QUIET
from tests.drills.receiver import Receiver
from tests.drills.scene import Scene, scene

QUIET_S = 600
_HELD_S = 60.0
"""An alert that waits for half an hour cannot fire in ten minutes. So its condition may not hold for longer."""
_KNOWN_S = 300.0
_UPGRADE_S = 180.0
_PATIENCE_S: dict[SeenBy, float] = {"scrape": 60.0, "collection": 240.0, "costly": 480.0}
"""How much longer than its shortest time an alert may take before the drill gives up."""
_LOGS = Path("test-logs/drills")


@dataclass(frozen=True)
class Report:
    """The outcomes of drills, and all that went wrong.

    ``quiet_s`` is how long the quiet pipelines ran; 0 if only some drills were played, or if another alert fired.
    """

    outcomes: Sequence[Outcome]
    problems: Sequence[str]
    quiet_s: float = 0


def run(only: Collection[str]) -> None:
    """Play the drills of the alerts ``only``, or all, and note the results on the page.

    Raises SurecountError if an alert did not arrive in time or did not end, or if others fired.
    """
    if unknown := set(only) - set(names(LINES)):
        raise SurecountError(f"--only {unknown.pop()}: no such drill", f"choose from: {', '.join(names(LINES))}")
    report = play(only)
    text = PAGE.read_text(encoding="utf-8")
    PAGE.write_text(updated(text, report.outcomes, report.quiet_s), encoding="utf-8")
    if report.problems:
        raise SurecountError("\n".join(report.problems), f"see the logs in {_LOGS}", exit_code=1)


def play(only: Collection[str] = ()) -> Report:
    """Play the drills of the alerts ``only``, or all with the quiet pipelines."""
    lines = chosen(only) if only else LINES
    used = {one.pipeline for line in lines for drill in line for one in drill.raises}
    drilled = {
        name: {one.name for line in lines for drill in line for one in drill.raises if one.pipeline == name}
        for name in used
    }
    with Receiver() as receiver, scene(used if only else PIPELINES) as on:
        players = _Players(on, receiver)
        try:
            prometheus.connect(on, receiver.url)
            players.wait_until_known()
            prometheus.load_rules(on, drilled)
            began_s = time.time()
            tasks: list[Callable[[], None]] = [partial(players.play, line) for line in lines]
            if not only:
                tasks += [players.operate, partial(time.sleep, QUIET_S)]
            # Daemons, so that Ctrl-C does not wait for them.
            threads = [threading.Thread(target=task, daemon=True) for task in tasks]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
            quiet_s = 0 if only or players.others() else time.time() - began_s
            problems = players.problems()
        finally:
            shutil.copytree(on.stack.logs_dir, _LOGS, dirs_exist_ok=True)
            for log in on.folder.glob("*.log"):
                shutil.copy(log, _LOGS)
    return Report(players.outcomes, problems, quiet_s)


@dataclass
class _Players:
    """Plays lines of drills in several threads."""

    on: Scene
    receiver: Receiver
    outcomes: list[Outcome] = field(default_factory=list)
    _spans: list[Span] = field(default_factory=list)
    _failures: list[str] = field(default_factory=list)

    def wait_until_known(self) -> None:
        """Wait until Prometheus has what each pipeline will need for its alerts."""
        wanted = {(catalog.COLLECTION_SECONDS.name, name) for name in self.on.pipelines}
        for name in self.on.pipelines:
            setup = PIPELINES[name]
            wanted |= {(one.name, name) for one in (catalog.WATERMARK, catalog.CHECKPOINT_TIME) if setup.is_started}
            wanted |= {(catalog.AUDIT_WINDOWS.name, name)} if "audit" in setup.beside else set()
            wanted |= {(catalog.VIEW_COMPLETE.name, name)} if "view" in setup.beside else set()

        def unknown() -> set[tuple[str, str]]:
            found = prometheus.ask(self.on, '{__name__=~"surecount_.+"} > 0')
            return wanted - {(one["metric"]["__name__"], one["metric"]["pipeline"]) for one in found}

        with err.status("waiting for metrics"):
            wait_until(lambda: not unknown(), _KNOWN_S, "all metrics", poll_s=2, seen=unknown)

    def play(self, line: Line) -> None:
        """Play the drills of a line. If a cause fails, go on with the next one."""
        for drill in line:
            began_s = time.time()
            try:
                self._play(drill)
            except Exception:  # noqa: BLE001  # the other drills go on
                self._failures.append(f"{drill.cause}: {format_exc()}")
                self._tell(f"{drill.cause}: failed")
            allowed = frozenset([*(one.name for one in drill.raises), *drill.also])
            self._spans.append(Span(allowed, drill.pipelines, began_s, time.time()))

    def _play(self, drill: Drill) -> None:
        began_s = time.time()
        with drill.fault(self.on):
            caused_s = time.time()
            self._tell(drill.cause)
            came = [(one, self._arrival(one, began_s, caused_s)) for one in drill.raises]
        mended_s = time.time()
        for one, notice in came:
            hold_ms = self._hold_ms(one)
            outcome = Outcome(one, drill.cause, drill.settings, hold_ms, self._limit_s(one))
            self.outcomes.append(self._judged(outcome, notice, caused_s, mended_s))

    def _judged(self, outcome: Outcome, notice: Notice | None, caused_s: float, mended_s: float) -> Outcome:
        """Add when the alert came, and wait for its end."""
        if notice is None:
            return replace(outcome, problem="did not arrive")
        # A cause may take some time itself, such as five restarts.
        arrived_s = max(0.0, notice.at_s - caused_s)
        problem = wrong_text(notice) or ("" if arrived_s <= outcome.limit_s else "came too late")
        if (end := self._end(outcome.expected)) is None:
            return replace(outcome, arrived_s=arrived_s, problem="did not end")
        ended_s = max(0.0, end.at_s - mended_s)
        self._tell(f"{outcome.expected.name}: ended after {ended_s:.0f} s; {problem or 'as expected'}")
        return replace(outcome, arrived_s=arrived_s, ended_s=ended_s, problem=problem)

    def _hold_ms(self, expected: Expected) -> int:
        found = alerts(self.on.pipeline(expected.pipeline))
        return next(alert.hold_ms for alert in found if alert.name == expected.name)

    def _least_s(self, expected: Expected) -> float:
        """The time from a cause to its alert, if Prometheus knew of it at once."""
        return expected.after_s + min(self._hold_ms(expected), prometheus.HOLD_MS) / 1000

    def _limit_s(self, expected: Expected) -> float:
        every_s = EVERY_S[PIPELINES[expected.pipeline].monitor]
        longest_s = prometheus.longest_collection_s(self.on, expected.pipeline)
        return self._least_s(expected) + expected.seen_within_s(every_s, longest_s)

    def _arrival(self, expected: Expected, began_s: float, caused_s: float) -> Notice | None:
        most_s = self._least_s(expected) + _PATIENCE_S[expected.seen_by]
        try:
            left_s = max(0.0, caused_s + most_s - time.time())
            found = wait_until(
                lambda: first(expected, self.receiver.notices, began_s), left_s, expected.name, poll_s=0.5
            )
        except WaitTimeoutError:
            self._tell(f"{expected.name}: did not arrive")
            return None
        assert found is not None
        self._tell(f"{expected.name}: arrived after {found.at_s - caused_s:.0f} s: {found.summary}")
        return found

    def _end(self, expected: Expected) -> Notice | None:
        try:
            return wait_until(
                lambda: ended(expected, self.receiver.notices),
                expected.ends_after_s + _PATIENCE_S[expected.seen_by], expected.name, poll_s=0.5,
            )  # fmt: skip
        except WaitTimeoutError:
            return None

    def operate(self) -> None:
        """Stop, start, rescale and upgrade a pipeline, as planned."""
        pipeline, file = self.on.pipelines[PLANNED]
        try:
            life = self.on.life(PLANNED)
            life.stop(pipeline.jobs)
            life.start(pipeline.jobs)
            life.rescale(pipeline.jobs, 2)
            file.write_text(file.read_text(encoding="utf-8") + ADDED, encoding="utf-8")
            upgrade = Upgrade(config.load(file), file, self.on.flink, self.on.environment)
            upgrade.run(upgrade.plans(upgrade.pipeline.jobs), within_s=_UPGRADE_S)
            self._tell(f"{pipeline.name} was stopped, started, rescaled and upgraded")
        except Exception:  # noqa: BLE001  # the drills go on
            self._failures.append(f"{PLANNED}: {format_exc()}")

    def problems(self) -> list[str]:
        """What went wrong, a line each."""
        late = [f"{one.expected.name}: {one.problem} ({one.cause})" for one in self.outcomes if one.problem]
        return [*late, *self.others()]

    def others(self) -> list[str]:
        """Alerts without a cause, and operations that failed."""
        alarms = false_alarms(self.receiver.notices, self._spans)
        held = prometheus.held_s(self.on, QUIET)
        return [
            *self._failures,
            *(
                f"{one.labels['alertname']} fired without a cause in {one.labels['pipeline']}: {one.summary}"
                for one in alarms
            ),
            *(f"{name} was about to fire in {QUIET} for {s:.0f} s" for name, s in held.items() if s > _HELD_S),
        ]

    def _tell(self, text: str) -> None:
        err.print(f"{time.strftime('%H:%M:%S')} {text}", highlight=False, markup=False, soft_wrap=True)
