"""Count the range of a recount again, by "What a recount counts" in docs/internals/journal.md."""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from itertools import compress
from typing import Literal

import numpy as np
from confluent_kafka import Message

from surecount._util.wording import plural
from surecount.audit.dedup.arrivals import Arrivals
from surecount.audit.dedup.listed import COPY, FORGOTTEN
from surecount.audit.dedup.markers import marked, marked_time
from surecount.audit.outputs.contents import PREFIX, digest, headers_of
from surecount.audit.outputs.copies import timestamps_of
from surecount.audit.outputs.offsets.matching import among
from surecount.audit.outputs.offsets.origins import OFFSET_BITS, Origins
from surecount.audit.proofs.adjustments import moves
from surecount.audit.proofs.adjustments.consent import Consent
from surecount.audit.proofs.adjustments.context import Context, between
from surecount.audit.proofs.adjustments.copies import Copies
from surecount.audit.proofs.adjustments.judged_file import JudgedFile
from surecount.audit.proofs.adjustments.moves import Side
from surecount.audit.proofs.adjustments.outputs import Window
from surecount.audit.proofs.adjustments.records import Batch, ids_of, judge, within
from surecount.audit.proofs.adjustments.sheets import add_tally
from surecount.audit.proofs.adjustments.tally import Tally
from surecount.audit.proofs.adjustments.voids import Voids
from surecount.audit.proofs.adjustments.window_count import WindowCount
from surecount.audit.records.truth import Truth
from surecount.audit.records.wide_ints import Mask
from surecount.audit.subtotals.count import messages_of
from surecount.cluster.kafka.alignment import Run
from surecount.cluster.kafka.ranges import Ranges
from surecount.cluster.kafka.reader import offset_of, where
from surecount.history import run_code
from surecount.history.journal.entries import EventId, Positions, Recount, offsets
from surecount.history.partitions import apart_from
from surecount.history.scope import moved
from surecount.history.versions import ConfigVersions

_REPLAYED = f"{PREFIX}replayed"
_AGAIN = "recount its window again"


class Recounting:
    """Counts the windows of one recount that no later one has replaced."""

    def __init__(self, context: Context, entry: Recount, voids: Voids, consent: Consent) -> None:
        self._consent, self._moved, self._listed = consent, moves.Moved(), self._sorted([])
        self._context, self._entry, self._voids, self._numbers = context, entry, voids, context.numbers
        self._pipeline = pipeline = context.configs[entry.id]
        self._scope = within(context.spans[entry.id])
        read = offsets(entry.cut.inputs)
        versions = context.versions_of("aggregate")
        begun = [one for one in versions if all(at <= read.get(its, 0) for its, at in one.begin.items())]
        limit = (begun or versions)[-1].limit_of(pipeline.topics.results, pipeline.topics.corrections)
        spec = run_code.spec_of_recount(entry, pipeline.spec(), versions)
        self._truth = Truth(pipeline, spec=replace(spec, max_result_bytes=limit))
        self._clean = pipeline.topics.clean if pipeline.has_ingest else None
        self._inline = Arrivals(pipeline) if pipeline.is_inline else None
        earlier = context.journal.before(entry.number)
        self._void_ids = earlier.void_ids.keys()
        self._void_origins = self._sorted([*map(self._numbers.of, earlier.void_origins)])
        self._taken = self._sorted([self._numbers.of(one.origin) for void in earlier.voids for one in void.taken])
        self._counts = [WindowCount(plan, partial(self._add_tally, "counted")) for plan in self._truth.plans]
        self._open = within([span for span in context.spans[entry.id] if entry.was_open(span.aggregate, span.begin)])
        self._held: dict[int, WindowCount] = {}
        """What the job has counted in open windows, by the id of the plan: each version has its own."""
        self._unrelated: Sequence[Ranges] = ()
        self._of_job: defaultdict[str, list[Side]] = defaultdict(list)
        self._of_recount: defaultdict[str, list[Side]] = defaultdict(list)

    @staticmethod
    def _sorted(origins: list[int]) -> Origins:
        return np.sort(np.array(origins, np.uint64))

    def _add_tally(self, role: Literal["counted", "held"], window: Window, tally: Tally) -> None:
        self._context.log.on_batch()
        add_tally(self._context.sheets, window, (role, self._entry.number), tally)

    def run(self) -> None:
        """Add the tallies of its windows to the sheets, and its moves to the books."""
        context, entry = self._context, self._entry
        ends = entry.cut.raw if self._clean else entry.cut.inputs
        topics = [topic for topic in ends if self._inline or topic != self._pipeline.topics.replay]
        kept, begins = context.log.ranges(topics), offsets(entry.begins)
        needed = context.log.narrowed(kept, context.scope)
        lows = {one: kept[one][0] for one in kept.keys() - moved(kept, needed)}
        is_whole, kept = all(low <= begins.get(one, 0) for one, low in lows.items()), needed
        if not is_whole:
            context.lacks_input.add(entry.id)
        context.found.is_exact &= not any(lows.values())
        ranges = between(kept, entry.begins, ends)
        self._listed = self._consent.listed_by(entry)
        self._unrelated = context.unrelated(entry, self._truth, ranges)
        if self._pipeline.deduplicates:
            tail = between(context.inputs, entry.cut.clean, entry.cut.inputs) if self._clean else {}
            with closing(JudgedFile(self._truth.plans)) as judged:
                self._with_ids({**ranges, **tail}, judged)
        else:
            self._without_ingest(ranges)
        for count in (*self._counts, *self._held.values()):
            count.flush()
        self._consent.check(entry, self._moved)

    def _read_once(self, ranges: Ranges, judged: JudgedFile) -> tuple[Origins, Origins]:
        """Judge the job's input as it did, and ``ranges`` by the recount's rules into a file.

        Returns the places of what deduplication has kept, and the positions of the recount's duplicates, both sorted.
        """
        context, in_clean, copies = self._context, [self._sorted([])], Copies(self._numbers)
        of_job = between(context.inputs, {}, self._entry.cut.inputs)
        shared = {at: ends for at, ends in ranges.items() if at in of_job and _has(of_job[at], ends)}
        for part in self._parts_of_job(of_job, shared):
            for runs in context.log.read(part):
                for _, batch in context.as_the_job(runs):
                    self._note_job(batch)
                    self._note_returned(batch)
                    in_clean.append(self._places(batch)[batch.are_accepted] if self._inline else batch.origins)
                if (own := self._judged_records(_within(runs, shared))) is not None:
                    self._keep(own, copies, judged, self._sorted([]))
        if not context.is_input_whole:
            context.lacks_input.add(self._entry.id)
        clean = np.sort(np.concatenate(in_clean))
        for batch, _ in self._batches({at: ends for at, ends in ranges.items() if at not in shared}):
            is_unkept = batch.are_accepted & ~among(self._places(batch), clean)
            self._keep(batch, copies, judged, self._filtered_by_ingest(batch, is_unkept))
        return clean, copies.duplicates(clean, by_position=self._inline is not None)

    def _parts_of_job(self, of_job: Ranges, shared: Ranges) -> list[Ranges]:
        """Before the recount's own range, subtotals tell which of an inline job's input has events in its windows."""
        if self._inline is None:
            return [of_job]
        spans = self._context.spans[self._entry.id]
        divided = {at: (begin, shared[at][0] if at in shared else begin, end) for at, (begin, end) in of_job.items()}
        earlier = {at: (begin, middle) for at, (begin, middle, _) in divided.items()}
        pieces = self._context.pieces(earlier, min(one.begin for one in spans), max(one.end for one in spans))
        later = {at: (middle, end) for at, (_, middle, end) in divided.items()}
        return [*(piece.ranges for piece in pieces), *apart_from(later, self._unrelated)]

    def _keep(self, batch: Batch, copies: Copies, judged: JudgedFile, filtered: Origins) -> None:
        ids, accepted = ids_of(self._truth, batch), batch.are_accepted
        # Each void record stays, since the books have to find the one that was taken.
        rows = zip(ids, batch.origins.tolist(), self._are_void(batch, ids).tolist(), strict=True)
        events = [hash(str(origin) if is_void or event is None else event) for event, origin, is_void in rows]
        kept, positions = accepted.tolist(), self._numbers.positions(batch.runs)
        stated = self._inline.timestamps(batch.runs) if self._inline else timestamps_of(batch.messages)
        copies.add(compress(events, kept), compress(stated, kept), batch.origins[accepted], positions[accepted])
        judged.add(batch, positions, filtered)

    def _with_ids(self, ranges: Ranges, judged: JudgedFile) -> None:
        context, counted = self._context, [self._sorted([])]
        clean, duplicates = self._read_once(ranges, judged)
        taken_in, unfound = [self._sorted([])], self._marked()
        for batch, filtered in judged:
            context.log.on_batch()
            ids = ids_of(self._truth, batch)
            counts = self._count(batch, ids, among(self._numbers.positions_of(batch), duplicates))
            is_new = counts & ~among(self._places(batch), clean)
            self._note_filtered(batch, filtered[np.isin(filtered, batch.origins[is_new])])
            counted.append(batch.origins[counts])
            if len(unfound):
                unfound = unfound[~np.isin(unfound, _hashes(ids))]
            # A later void takes all copies of its event out.
            new = filter(None, compress(ids, is_new.tolist()))
            taken_in.append(_hashes(event for event in new if event not in context.journal.void_ids))
        self._book()
        if len(unfound) and self._entry.id not in context.lacks_input:
            job = "ingest" if self._clean else "the job"
            self._differs(f"it has told {job} of {plural(len(unfound), 'events')} that it has not counted")
        if any(map(len, taken_in)):
            context.found.taking_in.add(self._entry.id)
        self._find_later_copies(np.sort(np.concatenate(counted)), np.sort(np.concatenate(taken_in)))

    def _places(self, batch: Batch) -> Origins:
        """What names a record both in the job's input and in the recount's. Inline, these are the same topics."""
        return self._numbers.positions_of(batch) if self._inline else batch.origins

    def _marked(self) -> Origins:
        """The hashes of the ids in its windows whose copies the recount has told ingest to drop."""
        context, entry, replay = self._context, self._entry, self._pipeline.topics.replay
        if replay not in (read := entry.cut.inputs if self._inline else entry.cut.raw):
            return self._sorted([])
        ranges, spans = between(context.log.ranges([replay]), read), context.spans[entry.id]
        return _hashes(
            named[1]
            for runs in context.log.read(ranges)
            for message in (message for run in runs for message in run.messages)
            if (named := marked(message, headers := headers_of(message)))
            and named[0] == entry.id
            and any(begin <= (marked_time(headers) or 0) < end for _, begin, end in spans)
        )

    def _find_later_copies(self, origins: Origins, taken_in: Origins) -> None:
        """Report what counts again: a record with one of the counted ``origins``, or an event that was ``taken_in``.

        A copy may pass ingest before the marker of its event does. Recounts of 0.2.0 wrote no markers.
        """
        for batch, counts in self._after_the_cut():
            is_replay = counts & among(batch.origins, origins)
            for message in compress(batch.messages, is_replay.tolist()):
                self._counts_twice(where(message))
            if len(taken_in) and counts.any():
                ids = ids_of(self._truth, self._judged(batch.runs))
                is_copy = counts & ~is_replay & among(_hashes(ids), taken_in)
                self._report_copies(batch, is_copy)

    def _report_copies(self, batch: Batch, are_copies: Mask) -> None:
        wrong = f"it has taken in an event, and a later copy counts too; {_AGAIN}", ()
        for events in batch.events(self._scope, are_copies) if self._context.is_due(self._entry) else ():
            for record, window in dict.fromkeys(zip(events.records, events.windows, strict=True)):
                position = where(batch.messages[record])
                self._context.found.differs_in("recount_differs", self._entry.id, window, wrong, position)

    def _without_ingest(self, ranges: Ranges) -> None:
        """Each record is its own event. But a replay has sent rejected records again, with another origin."""
        replayed = self._sorted([*map(self._numbers.of, self._entry.replayed)])
        originals, taken_in, copies = Counter[int](), Counter[int](), defaultdict[int, list[str]](list)
        for batch, ids in self._batches(ranges):
            is_left_out = among(batch.origins, replayed)
            counts, rejected = self._count(batch, ids, is_left_out), []
            for _, of_job in self._context.as_the_job(batch.runs):
                self._note_job(of_job)
                rejected.append(of_job.origins[of_job.are_rejected])
            self._book()
            originals.update(map(_content, compress(batch.messages, is_left_out.tolist())))
            is_taken_in = counts & np.isin(batch.origins, np.concatenate(rejected))
            taken_in.update(map(_content, compress(batch.messages, is_taken_in.tolist())))
            for message, is_counted in zip(batch.messages, counts.tolist(), strict=True):
                if _is_replayed(message):
                    copies[_content(message)].append(where(message) if is_counted else "")
        if lacking := sum(max(0, number - len(copies[content])) for content, number in originals.items()):
            detail = (
                f"it has left out {plural(lacking, 'records')} as replayed, but the raw topics have no copies of them"
            )
            self._differs(detail)
        if taken_in:
            self._context.found.taking_in.add(self._entry.id)
        for batch, counts in self._after_the_cut() if taken_in else ():
            for message in filter(_is_replayed, compress(batch.messages, counts.tolist())):
                copies[_content(message)].append(where(message))
        # Each copy stands for one record that is left out. The original of a further one counts as well.
        for content in taken_in.keys() & copies.keys():
            for position in filter(None, sorted(copies[content])[originals[content] :]):
                self._counts_twice(position)

    def _batches(self, ranges: Ranges) -> Iterator[tuple[Batch, list[EventId | None]]]:
        for part in apart_from(ranges, self._unrelated):
            for runs in self._context.log.read(part):
                if (batch := self._judged_records(runs)) is not None:
                    yield batch, ids_of(self._truth, batch)

    def _judged_records(self, runs: Sequence[Run]) -> Batch | None:
        """Judge what is no marker."""
        records = self._inline.records(runs) if self._inline else runs
        return self._judged(records) if records else None

    def _judged(self, runs: Sequence[Run]) -> Batch:
        origins = self._numbers.origins(self._pipeline, runs)
        if self._inline is None:
            return judge(self._truth, self._numbers, runs, origins, self._clean)
        return Batch(runs, origins, self._inline.judge(self._truth, runs, messages_of(runs))[1], self._truth.plans)

    def _are_void(self, batch: Batch, ids: Sequence[EventId | None]) -> Mask:
        are_void = among(batch.origins, self._void_origins)
        return are_void | np.array([*map(self._void_ids.__contains__, ids)]) if self._void_ids else are_void

    def _count(self, batch: Batch, ids: Sequence[EventId | None], are_copies: Mask) -> Mask:
        """Count the records that are neither copies nor void. Returns whether each counts in the recount's windows."""
        are_void, were_taken = self._are_void(batch, ids), among(batch.origins, self._taken)
        chosen, counts = ~are_copies & ~are_void, np.zeros(len(ids), bool)
        self._voids.count_batch(batch, ids, chosen, self._entry)
        # A taken record is booked as if it had been counted first.
        is_voided = were_taken & are_void & ~are_copies
        causes = [were_taken, batch.are_rejected, are_copies | are_void]
        accounts = np.select(causes, [moves.VOIDED, moves.REJECTED, moves.DUPLICATE], moves.FILTERED)
        if len(self._listed):
            in_vain = batch.origins[among(batch.origins, self._listed) & ~batch.are_rejected]
            self._moved.listed_in_vain = np.union1d(self._moved.listed_in_vain, in_vain)
        for plan, count in zip(batch.plans, self._counts, strict=True):
            numbers = batch.numbers(plan, self._scope)
            is_elsewhere = (accounts == moves.FILTERED) & batch.judged.wanted[plan.number]
            if (is_counted := chosen & (numbers > 0)).any():
                counts |= is_counted
                count.add(batch.rows(plan, self._scope, chosen))
            self._context.found.moves[plan.name]["voided"] += int(numbers[is_voided].sum())
            self._of_recount[plan.name].append(
                Side.of(
                    batch.origins, numbers * (chosen | is_voided), np.where(is_elsewhere, moves.ELSEWHERE, accounts)
                )
            )
        return counts

    def _note_job(self, batch: Batch) -> None:
        uncounted = [batch.are_taken_out(FORGOTTEN), batch.are_taken_out(COPY), batch.are_rejected]
        for plan in batch.plans:
            causes = [*uncounted, batch.judged.wanted[plan.number]]
            accounts = np.select(
                causes, [moves.UNKNOWN, moves.DUPLICATE, moves.REJECTED, moves.ELSEWHERE], moves.FILTERED
            )
            self._of_job[plan.name].append(Side.of(batch.origins, batch.numbers(plan, self._scope), accounts))
            if self._entry.open and batch.numbers(plan, self._open).any():
                held = self._held.setdefault(id(plan), WindowCount(plan, partial(self._add_tally, "held")))
                held.add(batch.rows(plan, self._open, np.ones(len(batch.origins), bool)))

    def _note_returned(self, batch: Batch) -> None:
        """A replayed reject of the job has its origin in the clean topic. The recount takes the raw record instead."""
        partitions = batch.origins >> np.uint64(OFFSET_BITS)
        numbers = np.unique(partitions).tolist()
        of_clean = [one for one in numbers if self._numbers.partition(one << OFFSET_BITS)[0] == self._clean]
        if of_clean:
            origins = batch.origins[np.isin(partitions, of_clean)]
            side = Side.of(origins, np.zeros(len(origins), np.int64), np.full(len(origins), moves.DUPLICATE))
            for plan in batch.plans:
                self._of_recount[plan.name].append(side)

    def _filtered_by_ingest(self, batch: Batch, chosen: Mask) -> Origins:
        """The origins of those of the chosen records that ingest has filtered."""
        versions, found = self._context.versions_of("ingest"), [self._sorted([])]
        if self._clean is None:
            return found[0]
        is_chosen = iter(chosen.tolist())
        runs = [Run(run.topic_partition, [one for one in run.messages if next(is_chosen)]) for run in batch.runs]
        parts: dict[int, list[Run]] = {}
        for version, part in (pair for run in runs if run.messages for pair in ConfigVersions(versions).split(run)):
            parts.setdefault(version, []).append(part)
        for version, several in parts.items():
            if (truth := self._context.ingest_truth(version)).spec.filters:
                origins = self._numbers.origins(self._pipeline, several)
                judged = judge(truth, self._numbers, several, origins, self._clean)
                found.append(origins[~judged.are_accepted & ~judged.are_rejected])
        return np.concatenate(found)

    def _note_filtered(self, batch: Batch, origins: Origins) -> None:
        """The books of each aggregate have the records that ingest has filtered."""
        side = Side.of(origins, np.zeros(len(origins), np.int64), np.full(len(origins), moves.FILTERED))
        for plan in batch.plans if len(origins) else ():
            self._of_job[plan.name].append(side)

    def _book(self) -> None:
        is_whole = self._context.is_input_whole or not self._pipeline.deduplicates
        while self._of_recount:
            name, sides = self._of_recount.popitem()
            self._context.found.moves[name].update(moves.moves(self._of_job[name], sides, is_job_whole=is_whole))
            self._moved.add(self._of_job[name], sides)
        self._of_job.clear()

    def counts_after(self, positions: Positions) -> bool:
        """Whether the job has counted a record in the recount's windows after some positions."""
        return any(counts.any() for _, counts in self._after(positions))

    def _after_the_cut(self) -> Iterator[tuple[Batch, Mask]]:
        return self._after(self._entry.cut.inputs)

    def _after(self, positions: Positions) -> Iterator[tuple[Batch, Mask]]:
        """Later input of the job that may count in the recount's windows, and whether each record does."""
        context, spans = self._context, self._context.spans[self._entry.id]
        later = {at: (min(begin, end), end) for at, (begin, end) in between(context.inputs, positions).items()}
        for ranges, _ in context.pieces(later, min(one.begin for one in spans), max(one.end for one in spans)):
            for runs in context.log.read(ranges):
                for _, batch in context.as_the_job(runs):
                    yield batch, np.sum([batch.numbers(plan, self._scope) for plan in batch.plans], axis=0) > 0

    def _counts_twice(self, position: str) -> None:
        self._differs(f"it has counted a rejected record, and a replay of it counts as well; {_AGAIN}", position)

    def _differs(self, detail: str, position: str = "") -> None:
        if self._context.is_due(self._entry):
            self._context.found.differs("recount_differs", self._entry.id, detail, position)


def _has(outer: tuple[int, int], inner: tuple[int, int]) -> bool:
    return outer[0] <= inner[0] <= inner[1] <= outer[1]


def _within(runs: Sequence[Run], ranges: Ranges) -> list[Run]:
    """The parts of some runs that are within some ranges."""
    parts = []
    for at, messages in runs:
        first, after = (bisect_left(messages, offset, key=offset_of) for offset in ranges.get(at, (0, 0)))
        parts += [Run(at, messages[first:after])] if first < after else []
    return parts


def _hashes(ids: Iterable[EventId | None]) -> Origins:
    return np.fromiter(map(hash, ids), np.int64).view(np.uint64)


def _content(message: Message) -> int:
    return digest(message.key(), message.value())


def _is_replayed(message: Message) -> bool:
    return _REPLAYED in headers_of(message)
