"""Judge a chaos run: compare its output records with the expected answers. Pure.

``live`` are the records that a read_committed consumer received during the faults, in that order. ``final`` are all
committed records of the output topics after the run. A window is the result and the corrections of one aggregate, key
and start. A full window lies within the time span of its aggregate's answer.

Rules for the final records, each with the kind of its violations:

1. A full window that ends by ``closed_ms`` has the count of the answer (``lost``, ``surplus``) and, if the count is
   right, its sums (``wrong_sum``). A full window that ends later may have less, but not more. An aggregate has
   ``Answer.keys`` keys: those that are in most of its full windows. Any other key is ``surplus``. If there are fewer,
   each key that a closed window lacks is ``lost``. Answers with unknown amounts are skipped. If an answer names
   its keys, these are the expected ones, each with its own count and sums. If the count is right, so are the other
   measures (``wrong_measure``). A distinct count may lack a value for each record that is marked as a lower bound.
   Corrections have this mark if they come after their set is gone, and only then (``lower_bound``).
2. A window has at most one result (``doubled``).
3. There are as many rejects of each reason as expected (``rejected``), and the books have as many filtered records
   for each aggregate (``filtered``).
4. Within a partition, the results of a key are in the order of their windows (``reordered``).

Rules for the live records:

5. A live record is also a final one, with the same offset and content (``retracted``).
6. The offsets of a partition increase (``seen_twice``).
7. The consumer skips nothing: it received every final record before its last offset of a partition (``unseen``).
8. A result comes no earlier than its window's end plus the out-of-orderness (``early``).

Rule for both:

9. Results and corrections have the format of docs/contracts/records.md, and belong to one of the answers
   (``unreadable``). Other rules ignore an unreadable record.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from fractions import Fraction

from surecount._util.wording import plural
from surecount.audit.books.differences import Amount
from surecount.cluster.kafka.partition import TopicPartition, named
from surecount.feed.generator.answers import Amounts, Answer
from surecount.model.config.describe import window_text
from surecount.operate.chaos import measures
from surecount.operate.chaos.seen import Expected, Output, Record, Verdict, Violation
from surecount.operate.chaos.windows import Number, UnreadableError, Window, WindowReader, rfc3339

NAMED = 10
"""The number of violations of a kind that are listed; all are counted."""

_QUOTED = 400

_Stream = tuple[Output, TopicPartition]
_Read = tuple[Record, Window | None]
_Part = tuple[Record, Window]


def judge(
    expected: Expected, live: Sequence[Record], final: Sequence[Record], filtered: Mapping[str, int] | None = None
) -> Verdict:
    """Check all rules; ``live`` must be in the order of arrival, ``final`` may be in any order.

    ``filtered`` is this account of the books, by aggregate.
    Raise ValueError if two answers have the same aggregate, window length and start.
    """
    found = _Violations()
    reader = WindowReader(expected.answers, expected.spec.aggregates if expected.spec else ())
    ordered = sorted(final, key=lambda record: (record.output, record.topic_partition, record.offset))
    read: list[_Read] = [(record, _read(record, reader, found)) for record in ordered]
    windows = [(record, window) for record, window in read if window is not None]
    _judge_windows(expected, windows, found)
    _judge_rejects(expected.rejected, ordered, found)
    _judge_filtered(expected.filtered, filtered or {}, found)
    _judge_live(expected, live, read, reader, found)
    _judge_order(expected.answers, windows, found)
    outputs = Counter(record.output for record in final)
    marked = sum(bool(window.lower_bound) for _, window in windows)
    return Verdict(found.named, found.count, outputs["results"], outputs["corrections"], outputs["rejects"], marked)


class _Violations:
    """Count violations, and keep the first of each kind."""

    def __init__(self) -> None:
        self.count = 0
        self._named: dict[str, list[Violation]] = {}

    @property
    def named(self) -> tuple[Violation, ...]:
        return tuple(violation for named in self._named.values() for violation in named)

    def add(self, kind: str, detail: str, number: int = 1) -> None:
        self.count += number
        named = self._named.setdefault(kind, [])
        if len(named) < NAMED:
            named.append(Violation(kind, detail))


def _judge_windows(expected: Expected, windows: Iterable[_Part], found: _Violations) -> None:
    """Check rules 1 and 2."""
    parts: dict[int, dict[int, dict[bytes, list[_Part]]]] = defaultdict(lambda: defaultdict(lambda: defaultdict(list)))
    for part in windows:
        record, window = part
        before = parts[window.answer][window.start][window.key]
        first = next((other for other, _ in before if other.output == "results"), None)
        if record.output == "results" and first is not None:
            name = _name(expected.answers[window.answer], window.key, window.start)
            found.add("doubled", f"{name}: expected one result, found {_at(first)} and {_at(record)}")
        before.append(part)
        if expected.spec and window.measures:
            answer = expected.answers[window.answer]
            for text in measures.wrong_marks(expected.spec.by_name[answer.aggregate], expected.spec.horizon_ms, window):
                found.add("lower_bound", f"{_name(answer, window.key, window.start)} in {_at(record)}: {text}")
    for index, answer in enumerate(expected.answers):
        if not answer.unknown:
            _judge_amounts(answer, expected.closed_ms, parts[index], found)


def _judge_amounts(
    answer: Answer, closed_ms: int, windows: Mapping[int, Mapping[bytes, list[_Part]]], found: _Violations
) -> None:
    starts = range(answer.start_ms, answer.end_ms, answer.window_ms)
    often = Counter(key for start in starts for key in windows.get(start, ()))
    usual = sorted(often, key=lambda key: (-often[key], key))[: answer.keys]
    keys = {key.encode(): amounts for key, amounts in answer.by_key.items()}
    measured = {key.encode(): of_key for key, of_key in answer.measures.items()}
    keys = keys or dict.fromkeys(measured or usual, Amounts(answer.count, answer.sums))
    for start in starts:
        closed = start + answer.window_ms <= closed_ms
        there = windows.get(start, {})
        for key, whole in keys.items():
            parts = there.get(key, [])
            if kind := _violation(whole, parts, closed):
                text = " + ".join(f"{_amount(answer, part)} in {_at(record)}" for record, part in parts) or "nothing"
                found.add(kind, f"{_name(answer, key, start)}: expected {Amount(*whole)}, found {text}")
            elif key in measured and sum(part.records for _, part in parts) == whole.records:
                for text in measures.differences(measured[key], [part for _, part in parts]):
                    where = ", ".join(_at(record) for record, _ in parts)
                    found.add("wrong_measure", f"{_name(answer, key, start)}: {text}, in {where}")
        for key in sorted(there.keys() - set(keys)):
            where = ", ".join(_at(record) for record, _ in there[key])
            name = _name(answer, key, start)
            found.add(
                "surplus", f"{name}: unexpected key besides the {plural(answer.keys, 'expected ones')}, in {where}"
            )
        if closed and len(keys) < answer.keys:
            name = f"{answer.aggregate} {rfc3339(start)}"
            detail = f"{name}: expected {plural(answer.keys, 'keys')}, found {len(keys):,} in all windows together"
            found.add("lost", detail, answer.keys - len(keys))


def _violation(whole: Amounts, parts: Sequence[_Part], closed: bool) -> str | None:
    """Return the kind of violation in the window of a key, or None."""
    records = sum(part.records for _, part in parts)
    if records < whole.records:
        return "lost" if closed else None
    if records > whole.records:
        return "surplus"
    for index, total in enumerate(whole.sums.values()):
        if not _adds_up([part.sums[index] for _, part in parts], total):
            return "wrong_sum"
    return None


def _adds_up(values: Sequence[Number], total: Number) -> bool:
    """Compare a sum without rounding."""
    return values[0] == total if len(values) == 1 else sum(map(Fraction, values), Fraction()) == Fraction(total)


def _judge_rejects(expected: Mapping[str, int], records: Iterable[Record], found: _Violations) -> None:
    """Check rule 3."""
    first: dict[str, Record] = {}
    reasons: Counter[str] = Counter()
    for record in records:
        if record.output == "rejects":
            reasons[record.reason] += 1
            first.setdefault(record.reason, record)
    for reason in sorted(expected.keys() | reasons.keys()):
        if reasons[reason] != expected.get(reason, 0):
            where = f", first {_at(first[reason])}" if reason in first else ""
            numbers = f"expected {expected.get(reason, 0):,}, found {reasons[reason]:,}{where}"
            found.add("rejected", f"rejects for {reason or 'no reason'}: {numbers}")


def _judge_filtered(expected: Mapping[str, int], booked: Mapping[str, int], found: _Violations) -> None:
    """Check rule 3."""
    for name in sorted(expected.keys() | booked.keys()):
        if booked.get(name, 0) != expected.get(name, 0):
            numbers = f"expected {expected.get(name, 0):,}, found {booked.get(name, 0):,}"
            found.add("filtered", f"filtered records of {name}: {numbers}")


def unjudged(expected: Expected) -> Iterator[str]:
    """Say for which aggregates no window is compared with an answer, and why."""
    for aggregate in expected.spec.aggregates if expected.spec else ():
        answers = [answer for answer in expected.answers if answer.aggregate == aggregate.name]
        if any(one.windows and one.start_ms + one.window_ms <= expected.closed_ms for one in answers):
            continue
        why = answers[0].unknown or f"no window of {window_text(aggregate.window)} began and closed during the run"
        yield f"{aggregate.name} is not judged: {why}; only the audit has checked its books"


def comparable(live: Sequence[Record], earlier: int, final: Iterable[Record]) -> list[Record]:
    """Return the live records that ``final`` must have. The first ``earlier`` came before it was read.

    The jobs still run, and the clock closes their last windows. So later records may lie beyond the final ones.
    """
    last = {record.topic_partition: record.offset for record in final}
    return [*live[:earlier], *(one for one in live[earlier:] if one.offset <= last.get(one.topic_partition, -1))]


def _judge_live(
    expected: Expected, live: Iterable[Record], final: Iterable[_Read], reader: WindowReader, found: _Violations
) -> None:
    """Check rules 5 to 8."""
    committed: dict[_Stream, dict[int, _Read]] = defaultdict(dict)
    for one in final:
        committed[one[0].output, one[0].topic_partition][one[0].offset] = one
    seen: dict[_Stream, set[int]] = defaultdict(set)
    last: dict[_Stream, int] = {}
    for record in live:
        stream, offset = (record.output, record.topic_partition), record.offset
        if offset <= last.get(stream, -1):
            how = "again" if offset in seen[stream] else "out of order"
            found.add("seen_twice", f"{_at(record)}: received {how}, after offset {last[stream]}")
        seen[stream].add(offset)
        last[stream] = max(offset, last.get(stream, -1))
        there, window = committed[stream].get(offset, (None, None))
        if there is None or (there.value, there.reason) != (record.value, record.reason):
            now = "nothing" if there is None else _quoted(there)
            found.add("retracted", f"{_at(record)}: received {_quoted(record)} during the run, found {now} after it")
            window = _read(record, reader, found)
        if window is not None and record.output == "results":
            due = window.end + expected.out_of_orderness_ms
            if record.at_ms < due:
                name = _name(expected.answers[window.answer], window.key, window.start)
                when = f"{due - record.at_ms:,} ms before {rfc3339(due)}, the earliest time expected"
                found.add("early", f"{name} in {_at(record)}: received {when}")
    for stream, offset in last.items():
        for behind, (record, _) in committed[stream].items():
            if behind < offset and behind not in seen[stream]:
                found.add("unseen", f"{_at(record)}: not received during the run, though offset {offset} was")


def _judge_order(answers: Sequence[Answer], windows: Iterable[_Part], found: _Violations) -> None:
    """Check rule 4."""
    latest: dict[tuple[TopicPartition, int, bytes], int] = {}
    for record, window in windows:
        if record.output == "results":
            one = (record.topic_partition, window.answer, window.key)
            before = latest.setdefault(one, window.start)
            latest[one] = max(before, window.start)
            if window.start < before:
                name = _name(answers[window.answer], window.key, window.start)
                found.add("reordered", f"{name}: written after the window of {rfc3339(before)}, in {_at(record)}")


def _read(record: Record, reader: WindowReader, found: _Violations) -> Window | None:
    """Parse a record and check rule 9. None for unreadable records, and for rejects, which may have any value."""
    if record.output == "rejects" or record.output == "running":
        return None
    try:
        return reader.read(record.output, record.value)
    except UnreadableError as error:
        found.add("unreadable", f"{_at(record)}: {error}: {_quoted(record)}")
        return None


def _amount(answer: Answer, part: Window) -> Amount:
    return Amount(part.records, dict(zip(answer.sums, part.sums, strict=True)))


def _name(answer: Answer, key: bytes, start: int) -> str:
    return f"{answer.aggregate} {key.decode()} {rfc3339(start)}"


def _at(record: Record) -> str:
    return f"{record.output} {named(record.topic_partition)}@{record.offset}"


def _quoted(record: Record) -> str:
    return f"{record.value[:_QUOTED]!r}" + (f" ({record.reason})" if record.reason else "")
