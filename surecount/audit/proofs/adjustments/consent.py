"""Check the moves of a recount, by "The moves of a recount" in docs/internals/journal.md.

The audit compares the job's verdict on each record with that of the newest recount. Several recounts may lie between
the two. So the numbers that they state are an upper limit, while each reject is looked for by its origin.
"""

from __future__ import annotations

from collections import Counter
from contextlib import suppress
from functools import cached_property
from hashlib import sha256

import numpy as np

from surecount._util.wording import plural
from surecount.audit.outputs.contents import PREFIX, Headers, header, headers_of
from surecount.audit.outputs.offsets.origins import Origins
from surecount.audit.outputs.results import MalformedError
from surecount.audit.proofs.adjustments.context import Context
from surecount.audit.proofs.adjustments.moves import Moved
from surecount.audit.records.times import format_rfc3339
from surecount.history.journal.entries import Dismiss, Recount
from surecount.model.refusals import REVIVES, TAKES_OUT
from surecount.model.spec import MAIN_PATHWAY

_AGAIN = "recount these windows again"


class RejectsTopic:
    """What the rejects topic says of recounts and of dismissals. It is read once, and only if a record has moved."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self.written = Counter[str]()
        self.of_recounts: dict[int, set[str]] = {}
        """By origin, the recounts that have written a reject."""
        self.dismissed: dict[int, Dismiss] = {}
        """By origin. Entries without digests are left out."""
        # A recount's rejects are behind the job's open transaction.
        kept = context.log.ranges([context.pipeline.topics.rejects], waits=True)
        self.is_whole = not any(low for low, _ in kept.values())
        dismissals = [entry for entry in context.journal.of_rejects if isinstance(entry, Dismiss)]
        by_digest = {digest: entry for entry in reversed(dismissals) for digest in entry.digests}
        for runs in context.log.read(context.log.narrowed(kept, context.scope)):
            for message in (message for run in runs for message in run.messages):
                with suppress(MalformedError, ValueError):  # the audit of the job reports it
                    self._add(headers_of(message), message.value() or b"", by_digest)

    def _add(self, headers: Headers, value: bytes, by_digest: dict[str, Dismiss]) -> None:
        pathway = header(headers, "pathway") if f"{PREFIX}pathway" in headers else MAIN_PATHWAY
        topic, partition, offset = (header(headers, name) for name in ("topic", "partition", "offset"))
        numbered_by = pathway if self._context.pipeline.deduplicates else MAIN_PATHWAY
        origin = self._context.numbers.first(numbered_by, topic, int(partition)) + int(offset)
        if f"{PREFIX}entry" in headers:
            self.written[header(headers, "entry")] += 1
            self.of_recounts.setdefault(origin, set()).add(header(headers, "entry"))
        if by_digest:
            place = f"{pathway} {topic} {partition} {offset} {header(headers, 'timestamp')} "
            if entry := by_digest.get(sha256(place.encode() + value).hexdigest()[:16]):
                self.dismissed[origin] = entry


class Consent:
    """Checks the recounts of one proof."""

    def __init__(self, context: Context) -> None:
        self._context = context

    @cached_property
    def _topic(self) -> RejectsTopic:
        return RejectsTopic(self._context)

    def listed_by(self, entry: Recount) -> Origins:
        """The sorted origins of the rejects that a recount has written."""
        if not (entry.moves and entry.moves.rejected + entry.moves.exposed):
            return np.empty(0, np.uint64)
        origins = [origin for origin, entries in self._topic.of_recounts.items() if entry.id in entries]
        return np.sort(np.array(origins, np.uint64))

    def check(self, entry: Recount, moved: Moved) -> None:
        """Report the moves that no recount of these times owns up to."""
        context = self._context
        if not context.is_due(entry):
            return
        spans = context.spans[entry.id]
        chain = [
            recount
            for recount in context.journal.recounts
            if recount.number <= entry.number
            and any(done.begin < span.end and span.begin < done.end for done in recount.spans for span in spans)
        ]
        if entry.moves is None:
            self._note_unlisted(entry, moved)
            return
        self._check_taken_out(entry, chain, moved)
        self._check_rejects(entry, moved)
        if len(moved.taken_in) and any(isinstance(one, Dismiss) for one in context.journal.of_rejects):
            self._check_revived(entry, chain, moved.taken_in)

    def _note_unlisted(self, entry: Recount, moved: Moved) -> None:
        """The releases up to 0.6.0 asked nobody. Their entries verify, but the usage may be missing from a bill."""
        if not (number := len(moved.rejected) + len(moved.filtered)):
            return
        context, spans = self._context, self._context.spans[entry.id]
        begin, end = min(span.begin for span in spans), max(span.end for span in spans)
        periods = [name for name, close in context.journal.periods.items() if close.begin < end and begin < close.end]
        lowered = f", and so may have lowered the period {', '.join(periods)}" if periods else ""
        command = f"surecount recount PIPELINE --from {format_rfc3339(begin)} --to {format_rfc3339(end)} --reason TEXT"
        why = (
            f"it has rejected or filtered {plural(number, 'records')} that had counted, without consent{lowered}; "
            f"if they are usage, let the rules accept them again; then run `{command}`, which names them"
        )
        context.found.doubt(entry.id, why, [begin, end - 1])
        context.found.unlisted.add(entry.id)

    def _check_taken_out(self, entry: Recount, chain: list[Recount], moved: Moved) -> None:
        consented = [recount.moves for recount in chain if recount.moves and TAKES_OUT in recount.consent]
        stated = sum(moves.rejected + moves.filtered for moves in consented)
        if (number := len(moved.rejected) + len(moved.filtered)) > stated:
            self._differs(entry, f"it takes out {plural(number, 'records')}, and has consent for {stated:,}; {_AGAIN}")

    def _check_rejects(self, entry: Recount, moved: Moved) -> None:
        stated = entry.moves.rejected + entry.moves.exposed if entry.moves else 0
        if not (stated or len(moved.rejected)):
            return
        topic = self._topic
        if topic.is_whole and topic.written[entry.id] != stated:
            self._differs(entry, f"it states {plural(stated, 'rejects')}, and has written {topic.written[entry.id]:,}")
        missing = [origin for origin in moved.rejected.tolist() if origin not in topic.of_recounts]
        if topic.is_whole and missing:
            detail = (
                f"it rejects {plural(len(missing), 'records')} that had counted, and no reject lists them; {_AGAIN}"
            )
            self._differs(entry, detail, missing[0])
        if len(needless := moved.listed_in_vain):
            detail = f"it has written rejects of {plural(len(needless), 'records')} that it counts or filters"
            self._differs(entry, detail, int(needless[0]))

    def _check_revived(self, entry: Recount, chain: list[Recount], taken_in: Origins) -> None:
        # A reject may have been dismissed for one aggregate after a recount had counted it in another.
        first = min((recount.number for recount in chain if recount.counts), default=entry.number)
        dismissed = self._topic.dismissed
        revived = [origin for origin in taken_in.tolist() if origin in dismissed and dismissed[origin].number < first]
        stated = sum(recount.moves.revived for recount in chain if recount.moves and REVIVES in recount.consent)
        if len(revived) > stated and all(recount.moves is not None for recount in chain):
            detail = f"it counts {plural(len(revived), 'dismissed rejects')}, and has consent for {stated:,}"
            self._differs(entry, f"{detail}; void them if they were sent again", revived[0])

    def _differs(self, entry: Recount, detail: str, origin: int | None = None) -> None:
        where = "" if origin is None else "{}-{}@{}".format(*self._context.numbers.place(origin))
        self._context.found.differs("recount_differs", entry.id, detail, where)
