"""Collect the records of a question by columns, and make one story of all origins that would get the same accounts.

Most records of a large number differ only in offset, id, time and values. The accounts look at these only to compare
them: offsets with those of cuts and commits, ids and origins with those of other records and of voids. So origins form
a *bundle* if their verdicts have the same :class:`Form`, they lie between the same edges, and nothing else names them.

**Whatever else the accounts come to ask of a story must be part of :meth:`Bundler._likeness`.**
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Iterator, Sequence
from operator import itemgetter

import numpy as np
from confluent_kafka import Message

from surecount.answers.explain import collecting
from surecount.answers.explain.batches import Batch
from surecount.answers.explain.collecting import Choice, Collector, Judges, TooManyError, Topics
from surecount.answers.explain.judging import Form, Judge, VerdictColumns
from surecount.answers.explain.reading import Moment
from surecount.answers.explain.records import Position, Seen, Verdict
from surecount.answers.explain.shelf import (
    MAX_OFFSET,
    OFFSET_BITS,
    Alike,
    Bundle,
    Column,
    Shelf,
    compact,
    grouped,
    joined,
)
from surecount.audit.records.wide_ints import Ints, Mask, int64
from surecount.history.dropped import KEPT, UNREAD
from surecount.history.journal.entries import EventId, Origin, Recount, offsets
from surecount.history.kept import CommittedFates

_RAW, _INPUT = 1, 2
"""The roles of a topic. Without ingest, it has both."""
_NO_FATE = 255
_FEWEST = 2
"""So many origins make a bundle."""


class Bundler(Collector):
    """Has ``stories`` after :meth:`gather`. The origins that are ``apart`` get a story of their own.

    Rejects, replays, records with several events, and records that are read again are *loose*: not on the shelf.
    """

    def __init__(
        self, topics: Topics, judges: Judges, recounts: Sequence[Recount], aggregate: str, apart: Collection[Origin]
    ) -> None:
        super().__init__(topics, judges, recounts, [aggregate])
        self._aggregate, self._entries, self._apart = aggregate, recounts, apart
        self._judge_numbers = [0, *self._recounts]
        self._shelf = Shelf()
        self._rows_by_role = Counter[int]()
        self._form_numbers: dict[tuple[Hashable, ...], int] = {}
        self._turns = 0
        """Each record has its turn, so that stories keep the order in which records were read."""
        self._loose: list[tuple[int, Seen]] = []
        self._loose_origins: set[Origin] = set()
        self._made: dict[int, Seen] = {}
        """The rows of the shelf that have been in a story."""

    def _keep(self, judge: Judge, batch: Batch, messages: Sequence[Message], choice: Choice) -> None:
        turns = np.arange(self._turns, self._turns + len(messages))
        self._turns += len(messages)
        is_loose = np.ones(len(messages), bool)
        if choice.question is not None and messages[0].topic() not in (self._topics.rejects, self._topics.replay):
            is_loose = ~self._shelve(judge, batch, messages, turns)
        if rows := np.flatnonzero(is_loose).tolist():
            loose = self._seen(judge, batch.only(rows), [messages[row] for row in rows])
            self._loose += zip(turns[rows].tolist(), loose, strict=True)
            self._loose_origins.update(seen.origin for seen in loose)
        if max([len(self._loose_origins), *self._rows_by_role.values()]) > collecting.MAX_RECORDS:
            raise TooManyError

    def _shelve(self, judge: Judge, batch: Batch, messages: Sequence[Message], turns: Ints) -> Mask:
        """Put records of one partition on the shelf. Returns which of them fit there."""
        topic, places = messages[0].topic() or "", self._shelf.places
        role = _RAW * (topic in self._topics.raw) + _INPUT * (topic in self._topics.inputs)
        read = self._topics.origins_of(messages)
        stated = compact(read.stated_offsets)
        fits: Mask = (stated >= 0) & (stated < MAX_OFFSET)
        verdicts = [one.columns(batch, self._aggregate) for one in (judge, *self._recounts.values())]
        ids = verdicts[0].ids
        for of_judge in verdicts:
            fits &= ~of_judge.has_several
            if of_judge.ids != ids:
                fits &= [ours == theirs for ours, theirs in zip(ids, of_judge.ids, strict=True)]
        firsts = {source: places.first_of(source) for source in {*read.sources}}
        columns: dict[Hashable, Column] = {
            "turn": turns,
            "role": np.full(len(ids), role, np.uint8),
            "position": places.first_of(("", topic, messages[0].partition() or 0)) + int64(read.offsets),
            "origin": int64([*map(firsts.__getitem__, read.sources)]) + np.where(fits, stated, 0).astype(np.int64),
            "timestamp": int64(batch.timestamps),
            "watermark": int64(read.watermarks, null=0),
            "id": _hashes(ids),
            "fate": np.full(len(ids), _NO_FATE, np.uint8),
        }
        for number, of_judge in zip(self._judge_numbers, verdicts, strict=True):
            columns |= self._columns_of(of_judge, number)
        if rows := np.flatnonzero(fits).tolist():
            kept = batch.only(rows)
            columns = {name: column[fits] for name, column in columns.items()}
            self._shelf.add(columns, kept.values, kept.schema_headers(), [ids[row] for row in rows])
            self._rows_by_role[role] += len(rows)
        return fits

    def _columns_of(self, verdicts: VerdictColumns, judge: int) -> dict[Hashable, Column]:
        known = self._form_numbers
        forms = np.array([known.setdefault(form, len(known)) for form in verdicts.forms], np.int32)
        columns: dict[Hashable, Column] = {("form", judge): forms, ("time", judge): verdicts.times}
        for field, column in verdicts.values.items():
            columns["value", judge, field] = column
        return columns

    def gather(self, now: Moment, edges: Iterable[Position], leaf: int) -> None:
        """Make the stories of all that was read. No bundle reaches across ``edges``, or across a multiple of ``leaf``.

        Raises TooManyError.
        """
        forms = [*map(Form._make, self._form_numbers)]
        bundles: list[Bundle] = []
        rows = np.empty(0, np.int64)
        if len(self._shelf):
            if now.fates is not None:
                self._look_up_rows(now.fates, forms)
            bundles, rows = self._bundles(now, forms, edges, leaf)
        leaders = [row for one in bundles for row in {int(one.first[0]), int(one.last[0])}]
        self.stories = {}
        for _, seen in sorted([*self._loose, *self._seen_at([*rows.tolist(), *leaders], forms)], key=itemgetter(0)):
            self._add(seen)
        for bundle in bundles:
            for members in (bundle.first, bundle.last):
                seen = self._made[int(members[0])]
                for judge, verdict in ((0, seen.verdict), *seen.recounted.items()):
                    for event in (*verdict.events, *verdict.near):
                        event.alike = Alike(self._shelf, judge, members)
            self.stories[seen.origin].bundle = bundle
        if len(self.stories) + sum(len(bundle) - 1 for bundle in bundles) > collecting.MAX_RECORDS:
            raise TooManyError

    def _look_up_rows(self, fates: CommittedFates, forms: Sequence[Form]) -> None:
        """Ask the list of dropped records for the valid records of which it has not told yet."""
        shelf = self._shelf
        is_valid = np.array([form.is_accepted for form in forms])[shelf["form", 0]] & (shelf["role"] >= _INPUT)
        rows = np.flatnonzero(is_valid & np.isin(shelf["fate"], (_NO_FATE, UNREAD)))
        rows = rows[np.argsort(shelf["position"][rows], kind="stable")]
        positions = shelf["position"][rows]
        for some in grouped(positions >> OFFSET_BITS):
            partition = shelf.places.origin(int(positions[some[0]]))[1:3]
            shelf["fate"][rows[some]] = fates.of(partition, positions[some] & MAX_OFFSET)

    def _bundles(
        self, now: Moment, forms: Sequence[Form], edges: Iterable[Position], leaf: int
    ) -> tuple[list[Bundle], Ints]:
        """The bundles, and the rows that are in none."""
        shelf = self._shelf
        # 1. Put the rows of each origin together, the raw one first.
        order = np.lexsort((shelf["role"], shelf["origin"]))
        begins = np.flatnonzero(np.diff(shelf["origin"][order], prepend=-1))
        sizes = np.diff(begins, append=len(order))
        first, last = order[begins], order[begins + sizes - 1]
        owners = np.empty(len(order), np.int64)
        owners[order] = np.repeat(np.arange(len(begins)), sizes)
        # 2. Leave out the origins that have a story of their own.
        is_pair = (sizes == 2) & (shelf["role"][first] == _RAW) & (shelf["role"][last] == _INPUT)
        is_plain = (sizes == 1) | is_pair
        is_plain[owners[self._are_named(now)]] = False
        is_plain[_sharing_ids(shelf["id"][order], owners[order])] = False
        if self._entries:  # a recount names the origin in the detail of a valid record that the job has not counted
            is_input = shelf["role"][last] >= _INPUT
            is_counted = is_input & np.isin(shelf["fate"][last], (_NO_FATE, KEPT))
            is_plain &= is_counted | ~np.array([form.counts for form in forms])[shelf["form", 0][first]]
        # 3. Bundle the others. The origin that was read first leads.
        plain = np.flatnonzero(is_plain)
        plain = plain[np.argsort(np.minimum(shelf["turn"][first[plain]], shelf["turn"][last[plain]]), kind="stable")]
        first, last = first[plain], last[plain]
        bundles = []
        is_left = np.ones(len(order), bool)
        for members in grouped(_combined(self._likeness(first, last, [*edges, *self._edges(now)], leaf))):
            if len(members) >= _FEWEST:
                bundles.append(bundle := Bundle(shelf, first[members], last[members]))
                is_left[bundle.first] = is_left[bundle.last] = False
        return bundles, np.flatnonzero(is_left)

    def _are_named(self, now: Moment) -> Mask:
        """Whether a loose record, a reject or the journal has the origin, the position or the id of each row."""
        shelf, journal = self._shelf, now.journal
        origins = [*self._apart, *self._loose_origins, *journal.void_origins]
        origins += (taken.origin for void in journal.voids for taken in void.taken)
        origins += (origin for entry in self._entries for origin in entry.replayed)
        places = shelf.places.of_any_pathway([*self.given_up, *(origin[1:] for origin in origins)])
        verdicts = (verdict for _, seen in self._loose for verdict in (seen.verdict, *seen.recounted.values()))
        ids = _hashes([*journal.void_ids, *filter(None, (verdict.event_id for verdict in verdicts))])
        return np.isin(shelf["origin"], places) | np.isin(shelf["position"], places) | np.isin(shelf["id"], ids)

    def _edges(self, now: Moment) -> Iterator[Position]:
        """The offsets with which the accounts compare those of records."""
        cuts = [now.counted, now.ingested]
        for entry in self._entries:
            cuts += map(offsets, (entry.begins, entry.cut.read, entry.cut.inputs, entry.cut.clean))
        return ((*partition, offset) for cut in cuts for partition, offset in cut.items())

    def _likeness(self, first: Ints, last: Ints, edges: Sequence[Position], leaf: int) -> Iterator[Column]:
        """Columns of natural numbers, in all of which the origins of a bundle agree."""
        shelf = self._shelf
        bounds = np.union1d(shelf.places.firsts(), shelf.places.of_any_pathway(edges))
        yield np.searchsorted(bounds, shelf["origin"][first], "right")
        yield (shelf["origin"][first] & MAX_OFFSET) // leaf
        yield shelf["fate"][last]
        for rows in (first,) if np.array_equal(first, last) else (first, last):
            yield np.searchsorted(bounds, shelf["position"][rows], "right")
            for judge in self._judge_numbers:
                yield shelf["form", judge][rows]
        for number, recount in self._recounts.items():  # whether a recount has read the same values as the job
            for measure in plan.measures if (plan := recount.plans.get(self._aggregate)) else ():
                of_job, of_recount = ("value", 0, measure.field.name), ("value", number, measure.field.name)
                if of_job in shelf and of_recount in shelf:
                    yield shelf[of_job][last] == shelf[of_recount][first]

    def _seen_at(self, rows: Sequence[int], forms: Sequence[Form]) -> Iterator[tuple[int, Seen]]:
        """Some rows as records that stand for no others, each with its turn."""
        if not rows:
            return
        shelf = self._shelf
        self._make(int64([row for row in rows if row not in self._made]), forms)
        for row, turn, fate in zip(rows, shelf["turn"][rows].tolist(), shelf["fate"][rows].tolist(), strict=True):
            seen = self._made[row]
            seen.fate = None if fate == _NO_FATE else fate
            for verdict in (seen.verdict, *seen.recounted.values()):
                for event in (*verdict.events, *verdict.near):
                    event.alike = None
            yield turn, seen

    def _make(self, rows: Ints, forms: Sequence[Form]) -> None:
        shelf = self._shelf
        contents = shelf.contents(rows)
        ids = [content.event_id for content in contents]
        verdicts = [self._verdicts(rows, judge, forms, ids) for judge in self._judge_numbers]
        columns = (shelf[name][rows].tolist() for name in ("origin", "position", "timestamp", "watermark"))
        for row, content, origin, position, timestamp, watermark, verdict, *others in zip(
            rows.tolist(), contents, *columns, *verdicts, strict=True
        ):
            self._made[row] = Seen(
                shelf.places.origin(origin),
                shelf.places.origin(position)[1:],
                timestamp,
                content.value,
                verdict,
                dict(zip(self._recounts, others, strict=True)),
                watermark or None,
                schema_header=content.schema_header,
            )

    def _verdicts(
        self, rows: Ints, judge: int, forms: Sequence[Form], ids: Sequence[EventId | None]
    ) -> Iterator[Verdict]:
        shelf = self._shelf
        own = [forms[number] for number in shelf["form", judge][rows].tolist()]
        measured = {form: form.measured for form in {*own}}
        fields = {field for some in measured.values() for field in some}
        columns = {field: shelf["value", judge, field][rows].tolist() for field in fields}
        for at, (form, time) in enumerate(zip(own, shelf["time", judge][rows].tolist(), strict=True)):
            yield form.verdict(time, {field: columns[field][at] for field in measured[form]}, ids[at])


def _hashes(ids: Sequence[EventId | None]) -> Ints:
    """A hash of each id, and 0 for None. Ids with the same hash only lose their place in a bundle."""
    return int64([0 if event_id is None else hash(event_id) | 1 for event_id in ids])


def _sharing_ids(ids: Ints, owners: Ints) -> Ints:
    """The owners of the ids that have several. ``owners`` ascend."""
    order = np.argsort(ids, kind="stable")
    ids, owners = ids[order], owners[order]
    is_shared = (ids[1:] == ids[:-1]) & (ids[1:] != 0) & (owners[1:] != owners[:-1])
    return joined([owners[1:][is_shared], owners[:-1][is_shared]])


def _combined(columns: Iterable[Column]) -> Ints:
    """A number for each row, which is the same for rows that agree in all columns."""
    numbers, count = np.zeros(1, np.int64), 1
    for column in columns:
        digits = column.astype(np.int64)
        base = int(digits.max(initial=0)) + 1
        if count * base >= 1 << 63:
            numbers, digits = (np.unique(one, return_inverse=True)[1] for one in (numbers, digits))
            count, base = len(numbers), len(digits)
        numbers, count = numbers * base + digits, count * base
    return numbers
