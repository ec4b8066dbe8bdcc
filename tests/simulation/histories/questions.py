"""The steps of a history that ask. Each answer is right, or refused, or says what it lacks."""

from __future__ import annotations

import json
import sqlite3
from collections import defaultdict
from collections.abc import Iterable
from contextlib import closing
from itertools import pairwise
from random import Random
from typing import Any

from surecount.cluster.kafka import clients
from surecount.model import config
from tests.simulation.histories.deletions import CORRECTIONS, EVIDENCE, INPUT, OUTPUTS, REJECTS
from tests.simulation.histories.desk import Desk
from tests.simulation.histories.faults import Fault
from tests.simulation.histories.model import FIGURES
from tests.simulation.histories.producer import CUSTOMERS
from tests.simulation.histories.rows import Row, figure_of, has_marks, unmarked_rows, wrong_rows
from tests.simulation.histories.rules import DAY, iso, ms_of
from tests.support.pipelines import read_committed
from tests.support.published import differences, published

_SUMS = ("count", "sum.amount", "sum.seconds")
_ACCOUNTS = ("results", "corrections", "filtered", "voided", "rejected", "duplicates", "open", "outputs_deleted")


def _is_inexact(row: Row) -> bool:
    """Whether a late correction or an adjustment has a mark, or lacks its new measures."""
    total = row["adjustment"].get("total") if "adjustment" in row else row
    return total is None or has_marks(total)


class Questions:
    def __init__(self, desk: Desk) -> None:
        self._desk, self._model, self._deletions = desk, desk.model, desk.deletions
        self._periods: dict[tuple[str, str], tuple[int, int, Any]] = {}
        """By name and aggregate: the bounds, and the first answer."""
        self._followed_ms: list[int] = []
        self._accepted_old: dict[str, set[str]] = {}
        """By the name of a period, the events that were rejected for their age when it was closed all the same."""

    def _judge(self, kind: str, wrong: Iterable[tuple[int, str]], aggregate: str, marked_before: int = 0) -> bool:
        """Raise for the first wrong window of which nothing has warned. Return whether all are right."""
        is_right = True
        for start, text in wrong:
            is_right = False
            if start >= marked_before and (aggregate, start) not in self._model.warned:
                raise Fault(kind, text)
        return is_right

    def _view_answer(self, *question: str) -> Any:
        """The JSON of a query, which must exit with 1 just if it lacks deleted windows."""
        done = self._desk.run("query", *question, "--json")
        answer = json.loads(done.out or "null")
        if answer is None or done.code != ("deleted_before" in answer):
            raise Fault("query fails", done)
        return answer

    def _rows(self, aggregate: str) -> tuple[list[Row], bool]:
        """The view's rows of closed windows, and whether all are right. Running totals are judged, too."""
        has_running = self._model.rules.has_running
        answer = self._view_answer(aggregate, "--all", *["--open"] * has_running)
        self._desk.answers.append(answer["rows"])
        rows = [row for row in answer["rows"] if not (has_running and row.get("open"))]
        if not has_running:
            rows = [row for row in rows if not self._is_early(aggregate, row)]
        before = ms_of(answer["incomplete_before"]) if "incomplete_before" in answer else 0
        last_marked = self._model.rules.window(aggregate, before - 1)[0]
        if (before and not (self._desk.is_view_new and self._deletions.is_doubted(OUTPUTS, last_marked))) or any(
            (ms_of(row["start"]) < before) != ("incomplete" in row) for row in answer["rows"]
        ):
            raise Fault("a wrong mark of a new view", answer)
        if self._model.rules.publishes:
            self._judge_published(aggregate, answer["rows"], before)
        if has_running:
            so_far = [row for row in answer["rows"] if row.get("open")]
            window = self._model.rules.window(aggregate, self._desk.stage.now_ms)
            self._judge_rows("wrong running total", aggregate, so_far, *window, before)
        return rows, self._judge_rows("wrong row", aggregate, rows, 0, self._desk.closed_until(aggregate), before)

    def _judge_published(self, aggregate: str, rows: list[Row], whole_since: int) -> None:
        """The topic has the rows of the answer. Of windows that the view lacks, it may have better ones."""
        pipeline = config.load(self._desk.stage.folder / f"{self._desk.stage.name}.toml")
        table = [row for row in published(pipeline, aggregate) if ms_of(row["window_start"]) >= whole_since]
        surplus, lacking = differences(table, [row for row in rows if ms_of(row["start"]) >= whole_since])
        if surplus or lacking:
            raise Fault("a wrong published row", f"{aggregate} has {surplus[:3]}, and lacks {lacking[:3]}")
        self._desk.counts["published rows"] += len(table)

    def _is_early(self, aggregate: str, row: Row) -> bool:
        """Whether a recount has given a key its partial row in a window that is still open."""
        start = ms_of(row["start"])
        is_open = start >= self._desk.closed_until(aggregate)
        return is_open and bool(row.get("partial")) and (aggregate, start) in self._model.counted_open

    def _judge_rows(
        self, kind: str, aggregate: str, rows: list[Row], begin: int, end: int, marked_before: int = 0
    ) -> bool:
        for row in unmarked_rows(self._model, rows, begin, end) if aggregate == "large" else ():
            self._judge(kind, [(ms_of(row["start"]), f"it is not partial: {row}")], aggregate, marked_before)
        return self._judge(kind, wrong_rows(self._model, aggregate, rows, begin, end), aggregate, marked_before)

    def query(self, random: Random) -> None:
        self._desk.fill_view()
        right = [aggregate for aggregate in self._model.rules.aggregates if self._rows(aggregate)[1]]
        if "daily" in right and random.random() < 0.5:
            by_customer = defaultdict(list)
            for (_, (who,)), events in self._model.cells("daily", 0, self._desk.closed_until("daily")).items():
                by_customer[who] += events
            closed = ("--to", iso(self._desk.closed_until("daily")))
            rows = self._view_answer("daily", "--group-by", "who", *closed)["rows"]
            found = {row["key"]["who"]: [figure_of(row, figure) for figure in _SUMS] for row in rows}
            expected = {who: [FIGURES[figure](events) for figure in _SUMS] for who, events in by_customer.items()}
            if found != expected:
                raise Fault("wrong total", f"{found} for {expected}")

    def expect_no_marks(self, begin: int) -> None:
        self._desk.fill_view()
        for aggregate in self._model.rules.aggregates:
            if marked := [row for row in self._rows(aggregate)[0] if has_marks(row) and ms_of(row["start"]) >= begin]:
                raise Fault("a recount leaves a mark", marked[0])

    def note_period(self, name: str, begin: int, end: int) -> None:
        """A period has just been closed."""
        summary = self._desk.ask("periods show", name)
        is_accepted = "beyond_horizon" in summary["accepted"]
        self._accepted_old[name] = {*self._model.were_too_old} if is_accepted else set()
        says_so = {*summary["accepted"]} - {"unsettled", "lower_bound", "open_rejects", "unaudited", "gap", "empty"}
        if summary["proven"] and summary["audit"]["rejects"]:
            raise Fault("a bill with open rejects is proven", summary)
        for line in summary["audit"]["unproven"]:
            if not self._has_cause(line, begin, summary["accepted"]):
                raise Fault("a bill is unproven without a cause", f"{line}: {summary}")
            self._desk.counts["a bill with an unproven line"] += 1
        if self._desk.plan.is_followed and self._deletions.has_lost(EVIDENCE, begin):
            self._desk.counts["a followed bill whose records are deleted"] += 1
        for aggregate in self._model.rules.aggregates:
            answer = self._desk.ask("query", aggregate, "--period", name, "--all")
            self._periods[name, aggregate] = begin, end, answer
            self._desk.answers.append(rows := answer["rows"])
            self._judge_rows("wrong bill", aggregate, rows, begin, end)
            if not says_so and self._model.cells(aggregate, begin, end) != self._model.cells(
                aggregate, begin, end, due=True
            ):
                self._judge(
                    "incomplete bill", [(self._excused(aggregate, begin, end), f"{aggregate} of {summary}")], aggregate
                )

    def _has_cause(self, unproven: str, begin: int, accepted: list[str]) -> bool:
        """Whether a line of a statement may say that something is unproven."""
        if "rejects" in unproven:
            return self._deletions.is_doubted(REJECTS, begin)
        if "the rows are from the" in unproven:
            return self._deletions.is_doubted(OUTPUTS, begin)
        if "Kafka has deleted input" in unproven:
            return self._deletions.has_lost(INPUT, begin) and not self._desk.plan.is_followed
        if "may count again unseen" in unproven:
            is_searched = self._desk.plan.is_followed and not self._has_paused(begin - 32 * DAY)
            # Without subtotals, a command cannot know that a deleted stretch of time had no record.
            return self._deletions.is_doubted(INPUT, begin - 32 * DAY) and not is_searched
        if "Kafka may have deleted outputs" in unproven:
            return self._deletions.has_lost(OUTPUTS, begin) and not self._desk.plan.is_followed
        return "unsettled" in accepted or self._deletions.is_doubted(EVIDENCE, begin)  # an entry of the journal

    def _has_paused(self, since: int) -> bool:
        """Whether the continuous audit has been down for over two months. It searches no older ids for retries."""
        times = [self._desk.days_ms[0], *self._followed_ms]
        return any(later > since and later - earlier > 62 * DAY for earlier, later in pairwise(times))

    def periods(self, random: Random) -> None:
        """A statement never changes, and with what came later it adds up to the present numbers."""
        self._desk.fill_view()
        for name, aggregate in random.sample([*self._periods], min(2, len(self._periods))):
            begin, end, first = self._periods[name, aggregate]
            if (now := self._desk.ask("query", aggregate, "--period", name, "--all")) != first:
                raise Fault("a statement has changed", f"{now} for {first}")
            later = self._desk.ask("query", aggregate, "--period", name, "--adjustments", codes=(0, 1))
            rejected = [self._model.events[one] for _, one in self._model.too_old if self._model.is_due(aggregate, one)]
            waits = any(
                begin <= one["ts"] < end
                and one["id"] not in self._accepted_old[name]
                and one["id"] not in self._model.counted[aggregate] | self._model.passed | self._model.marked
                for one in rejected
            )
            if later["complete"] and waits:
                raise Fault("adjustments are complete although events are rejected", later)
            lacks_offsets = self._desk.is_view_new and self._deletions.has_lost(CORRECTIONS, end)
            lacks_offsets = lacks_offsets or name in self._desk.forgotten
            has_old = any(begin <= self._model.events[one]["ts"] < end for one in self._model.were_too_old)
            causes = {
                "rows_gone": lacks_offsets,
                "open_rejects": has_old,
                "rejects_gone": self._deletions.has_lost(REJECTS, end),
                "inexact": any(map(_is_inexact, later["rows"])),
            }
            if later["complete"] == bool(later["doubts"]) or not all(map(causes.get, later["doubts"])):
                raise Fault("adjustments are incomplete without a cause", later)
            if later["totals"]["now"] is not None:
                self._compare("wrong adjustments", aggregate, begin, end, later["totals"]["now"])

    def _excused(self, aggregate: str, begin: int, end: int) -> int:
        """A window of a range of which a command has warned, or else its first."""
        return min(
            (start for of, start in self._model.warned if of == aggregate and begin <= start < end), default=begin
        )

    def _compare(self, kind: str, aggregate: str, begin: int, end: int, totals: Row, who: str = "") -> None:
        """Compare the totals of a range. A warning for any of its windows explains a difference."""
        cells = self._model.cells(aggregate, begin, end)
        events = [event for (_, key), some in cells.items() for event in some if who in ("", key[0])]
        figures = [figure for figure in _SUMS if figure in self._model.rules.figures(aggregate)]
        found, expected = [figure_of(totals, one) for one in figures], [FIGURES[one](events) for one in figures]
        if found != expected:
            text = f"{aggregate} from {iso(begin)}: {found} for {expected}"
            self._judge(kind, [(self._excused(aggregate, begin, end), text)], aggregate)

    def explain(self, random: Random) -> None:
        self._desk.stage.settle()
        aggregate, who = random.choice(["monthly", "daily"]), random.choice(CUSTOMERS)
        until = self._desk.closed_until(aggregate)
        if not (times := [event["ts"] for event in self._model.events.values() if event["ts"] < until]):
            return
        begin = self._model.rules.window(aggregate, random.choice(times[-random.choice([10, 60, 500]) :]))[0]
        end = min(until, self._model.rules.window("monthly", begin)[1])
        between = ("--from", iso(begin), "--to", iso(end))
        answer = self._desk.ask("explain", aggregate, "--key", f"who={who}", *between, codes=(0, 1))
        if answer["verdict"] == "deleted" and self._deletions.is_doubted(EVIDENCE, begin):
            return
        unsure = {start for of, start in self._model.warned if of == aggregate}
        if any(begin <= start < end for start in unsure):
            return
        if answer["verdict"] not in ("adds_up", "open"):
            raise Fault("the records do not add up", {**answer, "records": "…"})
        self._compare("wrong explanation", aggregate, begin, end, answer["written"], who)
        cells = self._model.cells(aggregate, begin, end)
        expected = sorted(event["id"] for (_, key), events in cells.items() for event in events if key[0] == who)
        counting = ("result", "correction", "counted")
        listed = sorted(record["value"]["id"] for record in answer["records"] if record["account"] in counting)
        if listed != expected:
            raise Fault("other records are listed", f"{listed} for {expected}")

    def audit(self, random: Random) -> None:
        """The audit finds no difference, and its books are those of the model."""
        self._desk.fill_view()
        if random.random() < 0.4:
            self._audit_a_range(random)
        report = self._desk.ask("audit", "--view", codes=(0, 1))
        self._expect_deleted(report)
        if not report["balanced"]:
            self._expect_warned("the audit reports a difference", report["differences"] or report["books"])
        elif not self._deletions.has_lost((*EVIDENCE, *REJECTS)):
            for books in report["books"]:
                counted = len(self._model.counted[books["aggregate"]])
                read = report["ingest"]["raw_in"] if report["ingest"] else books["records_in"]
                is_whole = books["aggregate"] != "large" and not self._desk.has_replayed
                if (
                    books["records_in"] != sum(books.get(account, 0) for account in _ACCOUNTS)
                    or books["results"] + books["corrections"] + books["open"] != counted
                    or (is_whole and read != self._model.records)
                ):
                    raise Fault("wrong books", f"{books}, for {self._model.records} records, of which {counted} count")

    def _expect_deleted(self, report: Any) -> None:
        """A window is unproven only if it has lost a record."""
        for books in report["books"]:
            for account, topics in (("before_cut_windows", INPUT), ("outputs_deleted_windows", OUTPUTS)):
                start = ms_of(books[account]["latest"]) if books[account] else None
                if start is None or (books["aggregate"], start) in self._model.warned:
                    continue
                if not self._deletions.has_lost(topics, start):
                    raise Fault("a window is unproven without a cause", f"{books}, {self._desk.stage.trimmed()}")

    def _expect_warned(self, kind: str, differences: list[Any]) -> None:
        for one in differences:
            if (one.get("aggregate"), ms_of(one["start"]) if one.get("start") else None) not in self._model.warned:
                raise Fault(kind, one)

    def _audit_a_range(self, random: Random) -> None:
        """It has the books of these windows alone."""
        begin, end = self._model.rules.window("monthly", random.choice([*self._model.events.values()])["ts"])
        report = self._desk.ask("audit", "--from", iso(begin), "--to", iso(end), codes=(0, 1))
        self._expect_warned("the audit of a range reports a difference", report["differences"])
        if not (report["balanced"] or report["differences"]):
            raise Fault("the books of a range do not balance", report)
        self._expect_deleted(report)
        for books in () if self._deletions.has_lost(EVIDENCE, begin) else report["books"]:
            counted = sum(map(len, self._model.cells(books["aggregate"], begin, end).values()))
            if books["results"] + books["corrections"] + books["open"] != counted:
                raise Fault("wrong books of a range", f"{books}, of which {counted} count")

    def follow(self, _: Random) -> None:
        """The continuous audit continues from where it was killed."""
        self._desk.stage.settle()
        self._followed_ms.append(self._desk.stage.now_ms)
        done = self._desk.stage.run_for_a_while("audit", ["--follow", "--json", "--state", "follow"])
        if done.code is not None or not done.out:
            raise Fault("audit --follow fails", done)
        found = [one for line in done.out.split("\n")[:-1] for one in json.loads(line)["new_differences"]]
        self._expect_warned("the continuous audit reports a difference", found)

    def tamper(self, random: Random) -> None:
        """The last step: a row of the view is changed, or an output is written twice. The audit has to find it."""
        self._desk.fill_view()
        if self._desk.model.warned:
            return
        if random.random() < 0.5:
            self._change_a_row()
        else:
            self._repeat_an_output(random)

    def _change_a_row(self) -> None:
        newest = "SELECT rowid FROM daily WHERE count <> 0 ORDER BY window_start DESC LIMIT 1"
        with closing(sqlite3.connect(self._desk.database)) as database, database:
            changed = database.execute(f"UPDATE daily SET amount = amount + 1 WHERE rowid = ({newest})").rowcount
        if changed and self._desk.ask("audit", "--view", codes=(0, 1))["balanced"]:
            raise Fault("the audit passes a changed row", newest)

    def _repeat_an_output(self, random: Random) -> None:
        pipeline = config.load(self._desk.write_file(self._model.rules))
        outputs = read_committed(pipeline, random.choice([pipeline.topics.results, pipeline.topics.corrections]))
        kept = {_cell(json.loads(message.value())) for message in read_committed(pipeline, pipeline.topics.results)}
        outputs = [message for message in outputs if self._is_compared(json.loads(message.value()), kept)]
        if outputs:
            message = random.choice(outputs)
            producer = clients.producer(clients.properties(pipeline.kafka))
            producer.produce(message.topic(), message.value(), message.key(), partition=message.partition())
            assert producer.flush(120) == 0
            if self._desk.ask("audit", codes=(0, 1))["balanced"]:
                raise Fault("the audit passes an output that was written twice", message.value())

    def _is_compared(self, output: Row, kept_results: set[str]) -> bool:
        """Whether the audit has to notice a copy. Where input is deleted, outputs may have more than it."""
        unproven_until = self._desk.read_by(self._deletions.doubted_until(INPUT))
        if self._deletions.has_lost(INPUT):  # a deleted output cannot prove when the job had read that input
            unproven_until = max(unproven_until, self._deletions.doubted_until(OUTPUTS))
        if "late_by_ms" in output:  # a second correction can stand for a deleted output of its key and window
            may_be_lost = CORRECTIONS if _cell(output) in kept_results else OUTPUTS
            unproven_until = max(unproven_until, self._deletions.lost_until(may_be_lost))
        return bool(output["count"]) and ms_of(output["start"]) > unproven_until


def _cell(output: Row) -> str:
    return json.dumps([output["aggregate"], output["start"], output["key"]])
