"""The steps of a history that change something. Each public method is a kind of step."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from random import Random

from surecount.cluster.kafka import topics
from surecount.cluster.kafka.admin import Admin
from surecount.model import config
from tests.simulation.histories.deletions import EVIDENCE, INPUT, OUTPUTS
from tests.simulation.histories.desk import Desk
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.old_records import OldRecords
from tests.simulation.histories.outages import Outages
from tests.simulation.histories.plan import PARALLELISMS, Step
from tests.simulation.histories.producer import PARTITIONS, Producer
from tests.simulation.histories.questions import Questions
from tests.simulation.histories.rebuilds import CONSENT, Rebuilds
from tests.simulation.histories.rules import DAY, ENVS, HOUR, MINUTE, Event, iso, kept_ms, ms_of
from tests.simulation.histories.stage import Done, Trouble
from tests.simulation.histories.wishes import start_services

_OLD = 10 * DAY
"""Far beyond the horizon."""
_RESTORING = ("kill", "pause", "rescale", "upgrade", "rebuild", "outage")
_CURED_BY_RECOUNTS = ("beyond_horizon", "partial", "mixed_rules", "left_open", "lower_bound")
_UNCURED = [f"--accept={code}" for code in ("open_rejects", "rejects_gone", "unaudited", "gap", "empty")]
"""The owner bills despite junk and deletions. The statement has each such doubt, and the model needs a cause for it."""


class Owner:
    """Takes the steps of a plan. Each day's work begins at 9 o'clock UTC, far from the end of any window."""

    def __init__(self, desk: Desk) -> None:
        self._desk, self._stage, self._model = desk, desk.stage, desk.model
        self._producer, self._questions = Producer(desk.stage, desk.model), Questions(desk)
        self._step, self._random = Step("start"), Random(0)
        self._may_lack_watermark, self._part = False, 0
        self._old_records = OldRecords(desk)
        self._deletions = desk.deletions
        self._settled: set[str] = set()
        """The events that had passed deduplication before this day."""

    def take(self, step: Step) -> None:
        self._old_records.before(step)
        self._step, self._random, self._part = step, Random(step.seed), 0
        self._stage.begin(step.seed)
        self._desk.steps += 1
        self._may_lack_watermark |= step.kind in _RESTORING or step.trouble == "jobs_killed"
        self._desk.tell(f"{iso(self._stage.now_ms)} {step}")
        if hasattr(self._questions, step.kind):
            getattr(self._questions, step.kind)(self._random)
        else:
            getattr(self, step.kind)()

    def start(self) -> None:
        pipeline, plan = config.load(self._desk.write_file(self._model.rules)), self._desk.plan
        admin = Admin(pipeline.kafka)

        def keep(days: int | None, *names: str) -> None:
            for name in () if plan.rules.retention_days else names:
                admin.alter(name, "retention.ms", str(-1 if days is None else kept_ms(days)))

        topics.ensure_source(pipeline, PARTITIONS)
        keep(plan.input_days, *pipeline.source.topics)
        topics.ensure_outputs(pipeline)
        keep(plan.output_days, pipeline.topics.results, pipeline.topics.corrections, pipeline.topics.rejects)
        self._desk.must("submit", f"--parallelism={plan.parallelism}")
        self._live(0)

    # What producers do

    def days(self) -> None:
        """Events come on one of the days, and on the last. The view has read the outputs before Kafka deletes any."""
        first = self._random.randint(1, self._step.days)
        for days in filter(None, (first, self._step.days - first)):
            self._live(days)
        if self._desk.plan.is_followed:
            self._questions.follow(self._random)
        self._desk.apply_retention()

    def _live(self, days: int) -> None:
        if days:
            self._stage.settle()
            self._settled = {*self._model.passed}
        if self._step.trouble == "outage":
            self._outages().during(partial(self._begin_day, days))
        else:
            self._begin_day(days)
        self._stage.settle()
        self._may_lack_watermark = self._step.trouble == "outage"

    def _begin_day(self, days: int) -> None:
        self._stage.advance_to((self._stage.now_ms // DAY + days) * DAY + 9 * HOUR)
        now = self._stage.now_ms
        self._desk.days_ms.append(now)
        events = self._new(self._random.randint(2, 9), now - min(days * DAY, 30 * HOUR) - MINUTE, now)
        self._producer.send(self._random, events, with_ticks=True)

    def _send_with_ticks(self, events: list[Event]) -> None:
        self._producer.send(self._random, events, with_ticks=True)
        self._stage.settle()
        self._may_lack_watermark = False

    def _new(self, number: int, begin: int, end: int) -> list[Event]:
        return [self._producer.new(self._random, begin, end) for _ in range(number)]

    def _send(self, events: list[Event]) -> None:
        self._producer.send(self._random, events)

    def _sent(self, is_wanted: Callable[[int], bool]) -> list[Event]:
        """The events by their age."""
        return [event for event in self._model.events.values() if is_wanted(self._stage.now_ms - event["ts"])]

    def _as_copies(self, events: list[Event]) -> list[Event]:
        """Give most copies another time of their day, as a retry or an export has it, if they cannot be the first."""
        random, copies = Random(self._step.seed), []
        for event in events:
            start, end = self._model.rules.window("daily", event["ts"])
            ms = event["ts"] + random.choice([0, -(event["ts"] % 1_000), 2_000, random.randint(-2 * HOUR, 2 * HOUR)])
            may_differ = event["id"] in self._settled and start <= ms < min(end, self._stage.now_ms)
            copies.append(event | {"ts": ms} if may_differ else event)
        return copies

    def late(self) -> None:
        self._send(self._new(self._random.randint(1, 4), self._stage.now_ms - 40 * HOUR, self._stage.now_ms))
        self._stage.work_a_little()

    def copies(self) -> None:
        if self._model.rules.has_ids:
            self._send(self._as_copies(self._random.choices(self._sent(lambda age: age < 2 * DAY), k=4)))
        self.late()

    def old(self) -> int | None:
        """An old day is sent again, void events too, with some that were missed. Without ids, only these."""
        day = None
        if old := self._sent(lambda age: age > _OLD):
            day = self._random.choice(old[-self._random.choice([20, 500]) :])["ts"] // DAY * DAY
            again = [event for event in old if day <= event["ts"] < day + DAY and self._model.rules.has_ids]
            if self._may_lack_watermark:  # a restored ingest job would count what it still can tell from a copy
                self._stage.settle()
                self._send_with_ticks([])
            sent = self._producer.send(self._random, [*self._as_copies(again), *self._new(2, day, day + DAY)])
            if self._step.kind == "old":  # a backfill waits for the jobs
                self._old_records.note(sent)
            self._stage.work_a_little()
        return day

    def wish(self) -> None:
        start_services(self._desk, self._questions, self._random)

    def junk(self) -> None:
        self._producer.send_junk(self._random)

    def kill(self) -> None:
        for _ in range(self._random.randint(1, 3)):
            self.copies()
            self._stage.kill_jobs()

    def outage(self) -> None:
        def send() -> None:
            self.junk()
            self.copies()

        self._outages().during(send)

    def _outages(self) -> Outages:
        return Outages(self._desk, Random(f"{self._step.seed} outage {len(self._desk.days_ms)}"))

    # What the owner does

    def _troubled(self, command: str, *arguments: str) -> list[Done]:
        """Run a command with the trouble of this step. If that runs it twice, both ends are returned."""
        step, ends = self._step, []
        meanwhile = {
            "jobs_killed": self._stage.kill_jobs,
            "twice": lambda: ends.append(self._desk.run(command, *arguments)),
            # A statement may or may not have them, and so may the rules before an upgrade.
            "late": self.junk if command in ("close", "upgrade") else self.late,
        }.get(step.trouble)
        trouble = Trouble(step.at, meanwhile, step.trouble == "lost_answers") if step.trouble else None
        return [self._desk.run(command, *arguments, trouble=trouble), *ends]

    def _amend(self, command: str, *arguments: str, may_refuse: bool, is_advised: bool = False) -> bool:
        """Run a command that writes an entry of the journal, and return whether it has taken effect.

        ``may_refuse`` says whether the model has a cause for a refusal. After a trouble, the journal tells what
        has become of the command.
        """
        self._stage.settle()
        ends = self._troubled(command, *arguments)
        if any(done.code == 0 for done in ends):
            return True
        self._stage.settle()
        if f'"{self._reason}"' in self._desk.must("journal", "--json").out:
            if not self._step.trouble:
                raise Fault("written_though_refused", ends[0])
            return True
        if self._step.trouble and self._random.random() < 0.3:
            return False
        done = self._desk.run(command, *arguments) if self._step.trouble else ends[0]
        if done.code != 0 and is_advised:
            raise Fault("a hint names a command that refuses", done)
        if done.code != 0:
            self._desk.excuse_refusal(command, done, has_cause=may_refuse)
        return done.code == 0

    @property
    def _reason(self) -> str:
        """It names the step in the journal."""
        return f"step-{self._desk.steps}.{self._part}"

    def void(self) -> None:
        """Void the greatest amount of the recent ones, and others. Then their copies come."""
        recent = self._sent(lambda age: age < self._random.choice([2, 6, 35]) * DAY)
        chosen = [max(recent, key=lambda event: event["amount"]), self._random.choice(recent)]
        chosen += self._random.sample([*self._model.events.values()], self._random.choice([0, 0, 2]))
        self._void(chosen)

    def dispute(self) -> None:
        """Two events of one key and closed month are voided, one after the other."""
        cells = self._model.cells("monthly", 0, self._desk.closed_until("monthly"))
        if crowded := [events for events in cells.values() if len(events) > 2]:
            for event in sorted(self._random.choice(crowded[-3:]), key=lambda event: -event["amount"])[:2]:
                self._part += 1
                self._void([event])
            self._questions.query(self._random)

    def _void(self, chosen: list[Event]) -> None:
        names = sorted({event["id"] for event in chosen})
        self._desk.said = ""
        by_id = self._model.rules.has_ids and self._random.random() < 0.7
        arguments = [f"--id={name}" if by_id else f"--origin={self._producer.origins[name]}" for name in names]
        if by_id and self._random.random() < 0.5:
            arguments += ["--from", iso(min(event["ts"] for event in chosen)), "--to", iso(self._stage.now_ms + DAY)]
        gone = {name for name in names if self._deletions.has_lost(INPUT, self._model.sent_ms[name])}
        arguments += ["--accept=records_gone"] * bool(gone)
        if self._amend("void", *arguments, "--reason", self._reason, "--yes", may_refuse=bool(gone)):
            # Of an event that an aggregate lacks, the command cannot tell whether a deleted copy has counted.
            lacking = {name for name in names if not self._model.counts_everywhere(name)}
            unsure = gone | lacking if self._deletions.has_lost(INPUT) else set()
            self._model.make_void(names)
            for listed in re.findall(r"if (.*) was counted by one of these, it stays", self._desk.said):
                if not unsure.issuperset(listed.split(", ")):
                    raise Fault("a void warns without a cause", self._desk.said)
                self._model.warn_of(listed.split(", "))
            if self._model.rules.has_ids:
                self._send([*chosen, {**chosen[0], "ts": self._stage.now_ms}])

    def settle(self) -> None:
        self._amend("void", "--settle", "--yes", may_refuse=self._may_stay_unsettled())

    def _may_stay_unsettled(self, begin: int = 0) -> bool:
        """Whether a void from ``begin`` on is in a window that no recount can take."""
        voided = (self._model.events[name]["ts"] for name in self._model.void)
        starts = (self._model.rules.window("monthly", ms)[0] for ms in voided)
        return any(begin <= start and self._deletions.is_doubted(EVIDENCE, start) for start in starts)

    def recount(self) -> None:
        if closed := self._sent(lambda age: age > 34 * HOUR):
            first = self._random.choice(closed[-self._random.choice([10, 40, 500]) :])["ts"]
            begin, end = self._model.rules.window(self._random.choice(["daily", "monthly"]), first)
            self._recount(begin, self._random.choice([end, max(end, self._desk.closed_until("daily"))]))

    def _recount(self, begin: int, end: int, names: Sequence[str] = ()) -> bool:
        """Only a hint names aggregates."""
        chosen = [f"--aggregate={name}" for name in names]
        arguments = ("--from", iso(begin), "--to", iso(end), *chosen, "--reason", self._reason, "--yes", *CONSENT)
        known = {*self._model.events}
        first = min(self._model.rules.window(name, begin)[0] for name in names or self._model.rules.aggregates)
        # After a deletion, a recount lowers no number unless it is told that the timestamps are in order.
        lowers = self._deletions.has_lost(INPUT) and self._model.would_lower(first)
        trust = ["--trust-timestamps"] * bool(names or lowers)
        may_refuse = self._deletions.is_doubted(EVIDENCE, first)
        if is_done := self._amend("recount", *arguments, *trust, may_refuse=may_refuse, is_advised=bool(names)):
            self._model.recount(begin, end, self._stage.now_ms, names, self._counted_open())
            self._model.may_follow_recount(self._model.events.keys() - known)
        return is_done

    def _counted_open(self) -> list[str]:
        """The aggregates whose open windows this step's recount has counted. After a deletion, its entry tells."""
        entries = [entry for entry in self._desk.ask("journal") if entry.get("reason") == self._reason]
        stated = {name for entry in entries for name, _, _ in entry.get("open", ())}
        return [
            name
            for name in self._model.rules.aggregates
            if name in stated or not self._deletions.is_doubted(EVIDENCE, self._desk.closed_until(name))
        ]

    def _follow_settling(self, known: int) -> None:
        """`close` recounts the windows that were open at a recount. The journal had ``known`` entries before."""
        for entry in self._desk.ask("journal")[known:]:
            for name, begin, end in entry["spans"] if entry["kind"] == "recount" else ():
                if not any(of == name and begin <= start < end for of, start in self._model.counted_open):
                    raise Fault("close recounts windows that need no settling", entry["spans"])
                self._model.recount(begin, end, self._stage.now_ms, [name])

    def backfill(self) -> None:
        """An old day is sent again and recounted, and then its rejects are replayed."""
        if (day := self.old()) is not None:
            self._recount(self._model.rules.window("monthly", day)[0], day + 2 * DAY)
            self.replay()
            self._questions.query(self._random)

    def close(self) -> None:
        until = self._desk.closed_until("monthly")
        if closed := [event for event in self._model.events.values() if event["ts"] < until]:
            event = self._random.choice(closed[-self._random.choice([1, 40]) :])
            begin, end = self._model.rules.window("monthly", event["ts"])
            follow = ["--audit", "follow"] * (self._stage.folder / "follow").exists()
            arguments = ["--from", iso(begin), "--to", iso(end), *follow, *_UNCURED]
            if needs_view := self._deletions.is_doubted(OUTPUTS, begin):
                self._desk.fill_view()
            accepted = [f"--accept={code}" for code in self._advised(arguments, begin, end)]
            if self._desk.plan.is_followed and self._deletions.has_lost(EVIDENCE, begin):
                self._catch_up()
            self._part += 1
            may_refuse = needs_view or any(begin <= start < end for _, start in self._model.warned)
            known = len(self._desk.ask("journal"))
            is_closed = self._amend("close", *arguments, "--name", self._reason, *accepted, may_refuse=may_refuse)
            self._follow_settling(known)
            if is_closed:
                self._questions.note_period(self._reason, begin, end)

    def _catch_up(self) -> None:
        """The continuous audit does not run beside commands here. So it reads beforehand all that `close` needs."""
        self._desk.run("void", "--settle", "--yes")
        self._questions.follow(self._random)
        self._desk.fill_view()

    def _advised(self, arguments: list[str], begin: int, end: int) -> list[str]:
        """The codes that a period needs, at times after the recount that a refusal names. Each needs a cause."""
        self._stage.settle()
        refusal = self._desk.run("close", *arguments, "--name", "trial", "--dry-run").err
        codes, model = re.findall(r"--accept (\w+)", refusal), self._model
        was_open = any(begin <= start < end for _, start in model.counted_open)
        causes = {
            "beyond_horizon": any(begin <= model.events[name]["ts"] for name in model.were_too_old),
            "partial": was_open or max(model.filtered_ms, *model.added_ms.values(), -1) >= begin - 2 * HOUR,
            "lower_bound": any(begin <= start < end for _, start in model.beyond_sets),
            "overlap": False,  # its periods are whole months, and its zone never changes
            "mixed_rules": model.upgraded_ms >= begin - 2 * HOUR,
            "left_open": was_open or any(begin <= start < end for _, start in model.left_open),
            "unsettled": any(begin <= start < end for _, start in model.amended),
            "other_windows": any(not begin <= start < end for _, start in model.warned),
            "copies": bool(model.warned),
            "view_gaps": self._desk.is_view_new and self._deletions.is_doubted(OUTPUTS, begin),
        }
        if needless := [code for code in codes if not causes[code]]:
            raise Fault("close is refused without a cause", f"{needless}: {refusal}")
        hints = re.findall(
            r"`surecount recount PIPELINE --from (\S+) --to (\S+) (.*?) --reason", " ".join(refusal.split())
        )
        if hints and "no recount can help" not in refusal and self._random.random() < 0.6:
            is_done = True
            for since, until, names in hints:
                self._part += 1
                is_done &= self._recount(ms_of(since), ms_of(until), names.split()[1::2])
            codes = [code for code in codes if not is_done or code not in _CURED_BY_RECOUNTS]
        # A dry run does not settle, and ends before the audit if it has a doubt. So the model chooses these two.
        needed = {"unsettled": self._may_stay_unsettled(begin), "other_windows": causes["other_windows"]}
        codes = [code for code in codes if code not in needed] + [code for code in needed if needed[code]]
        # A view that lacks outputs must not give a bill.
        return sorted({*codes} - {"view_gaps"})

    def replay(self) -> None:
        self._stage.settle()
        reason = ("--reason", "beyond_horizon") if self._random.random() < 0.8 else ()
        arguments = (*reason, "--forgotten", "skip", "--json")
        ends = self._troubled("rejects replay", *arguments)
        if not _has_summary(ends[0]):
            self._stage.settle()
            ends.append(self._desk.run("rejects replay", *arguments))
            if not _has_summary(ends[-1]):
                raise Fault("rejects replay fails", ends[-1])
        summaries = [json.loads(done.out) for done in ends if _has_summary(done)]
        if any(summary["withheld"] for summary in summaries) and not self._may_lack_copies():
            raise Fault("a replay withholds rejects without a cause", summaries)
        if reason:
            has_warned = any(summary["warnings"] for summary in summaries)
            # The job drops most of what is sent in vain, so the totals would not tell.
            sent = sum(one["count"] for summary in summaries for one in summary["replayed"])
            missing = [name for _, name in self._model.too_old if self._model.is_missing(name)]
            missing += self._model.uncounted_since_replay()
            if sent > len(missing) and not has_warned:
                raise Fault("a replay sends events that count or are void", f"{summaries} for {missing}")
            self._model.replay(self._stage.now_ms, has_warned=has_warned)
        self._desk.has_replayed = True
        self._stage.settle()

    def _may_lack_copies(self) -> bool:
        """Whether Kafka has deleted records, or a recount may have left out an aggregate."""
        return bool(self._stage.trimmed() or self._model.amended or self._model.warned or self._model.added_ms)

    def upgrade(self) -> None:
        rules = self._model.rules
        envs = (ENVS[0], *self._random.choice([ENVS[1:2], ENVS[2:], ENVS[1:], ()]))
        change = self._random.choice([{"envs": envs}, {"has_added_measures": True}, {"has_added_aggregate": True}])
        self._stage.settle()
        self._desk.write_file(changed := replace(rules, **change))
        if self._troubled("upgrade", "--yes")[0].code != 0:
            self._desk.bring_up("upgrade", "--yes")
        self._model.upgrade(changed, self._stage.now_ms)

    def rebuild(self) -> None:
        Rebuilds(self._desk, self._producer).take(self._random, self._troubled)
        self._questions.query(self._random)

    def pause(self) -> None:
        """Stop the jobs, send events, and start them again."""
        self.late()
        self._troubled("stop")
        self.copies()
        self._desk.bring_up("start")

    def rescale(self) -> None:
        self.copies()
        parallelism = f"--parallelism={self._random.choice(PARALLELISMS)}"
        if self._troubled("rescale", parallelism)[0].code != 0:
            self._desk.bring_up("rescale", parallelism)

    def new_view(self) -> None:
        if self._random.random() < 0.5:
            self._desk.lose_view()
            self._troubled("view", "--once")
        else:
            self._stage.settle()
            done = self._troubled("view", "--rebuild", "--once")[0]
            if done.code not in (0, None) and not self._step.trouble:
                self._desk.excuse_refusal("view", done, has_cause=self._deletions.has_lost(OUTPUTS))

    def recount_all(self) -> None:
        """A recount of all months that Kafka has gives the right bill, without a mark."""
        starts = {self._model.rules.window("monthly", event["ts"])[0] for event in self._model.events.values()}
        until = self._desk.closed_until("daily")
        if whole := [start for start in starts if start < until and not self._deletions.is_doubted(EVIDENCE, start)]:
            self._recount(min(whole), until)
            self._questions.expect_no_marks(min(whole))


def _has_summary(replay: Done) -> bool:
    """Whether a replay has come to its end. It exits with 1 if it has withheld rejects."""
    return replay.code == 0 or (replay.code == 1 and bool(replay.out))
