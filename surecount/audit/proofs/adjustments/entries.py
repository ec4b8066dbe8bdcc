"""Read all adjustments: each has to be well formed, and those of an entry have to match its digest."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field

import orjson
from confluent_kafka import Message

from surecount._util.wording import plural
from surecount.audit.outputs.results import MalformedError
from surecount.audit.proofs.adjustments.context import Context
from surecount.audit.proofs.adjustments.findings import DELETED
from surecount.audit.proofs.adjustments.merging import Output, Stored, is_before
from surecount.audit.proofs.adjustments.outputs import Window, parse
from surecount.audit.proofs.adjustments.spelling import entry_of
from surecount.audit.proofs.adjustments.tally import Tally
from surecount.cluster.kafka.reader import offset_of, partition_of, where
from surecount.history.journal.entries import Digest, Recount, Void, offsets


@dataclass
class _Written:
    """The adjustments that name one entry. ``first`` is where the first is that no later recount has replaced."""

    digest: Digest = field(default_factory=Digest)
    added: defaultdict[str, Tally] = field(default_factory=lambda: defaultdict(Tally))
    in_scope: defaultdict[str, Tally] = field(default_factory=lambda: defaultdict(Tally))
    first: str = ""
    replaced_by: str = ""


class Adjustments:
    """The adjustments in Kafka. ``touched`` has the voids with an adjustment in each window."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._entries = {one.id: one for one in context.journal.own if isinstance(one, Recount | Void)}
        self._written: defaultdict[str, _Written] = defaultdict(_Written)
        self.touched: dict[Window, list[Void]] = {}
        self.number = 0
        self.out_of_scope: set[str] = set()
        """The entries with an adjustment in a window that is not to be proven."""

    def read(self) -> None:
        """Add them to the sheets and to the books, and judge them."""
        context, topic = self._context, self._context.pipeline.topics.corrections
        for runs in context.log.read({one: ends for one, ends in context.outputs.items() if one[0] == topic}):
            values: defaultdict[str, list[bytes]] = defaultdict(list)
            for message in (message for run in runs for message in run.messages):
                if (entry := entry_of(value := message.value() or b"")) is not None:
                    values[entry].append(value)
                    self._take(entry, message)
            for entry, its in values.items():
                self._written[entry].digest = self._written[entry].digest.plus(its)
        self._judge_strays()
        for one in self._entries.values():
            if context.is_due(one):
                self._judge(one, self._written[one.id])
        for written in self._written.values():
            self.number += written.digest.records
            for aggregate, tally in written.in_scope.items():
                context.found.adjusted[aggregate].add(tally)

    def _take(self, entry_id: str, message: Message) -> None:
        context, entry, written = self._context, self._entries.get(entry_id), self._written[entry_id]
        stored: Stored = ("corrections", partition_of(message), offset_of(message), message.value() or b"")
        try:
            shape, window = context.shapes.window(members := parse(stored[3]))
            output = Output.of(shape, stored, is_adjustment=True)
            if message.key() != orjson.dumps({name: members[name] for name in ("aggregate", "key", "start")}):
                raise MalformedError("its key does not match its value")
        except MalformedError as error:
            written.first = written.first or where(message)
            if entry and entry.number > context.proven:
                context.found.differs("malformed", entry_id, str(error), where(message))
            return
        written.added[window[0]].add(output.stated.tally)
        if not context.has(window[2]):
            self.out_of_scope.add(entry_id)
            written.first = written.first or (where(message) if entry else "")
            return
        written.in_scope[window[0]].add(output.stated.tally)
        context.sheets.of(window).adjustments.append(stored)
        later = context.recount_of(window[0], window[2])
        if later and is_before(context.as_of(later.cut.outputs)["corrections"], *stored[1:3]) and later is not entry:
            written.replaced_by = later.id
            return
        written.first = written.first or where(message)
        if isinstance(entry, Void) and entry not in (voids := self.touched.setdefault(window, [])):
            voids.append(entry)
        if entry and context.is_due(entry) and (wrong := self._wrong(entry, window, output)):
            context.found.differs_in("adjustment_differs", entry_id, window, (wrong, ()), where(message))

    def _wrong(self, entry: Recount | Void, window: Window, output: Output) -> str | None:
        """In what an adjustment does not fit its entry."""
        adjustment, as_of = output.adjustment, self._context.as_of(entry.cut.outputs)
        assert adjustment is not None
        if adjustment.reason != entry.reason:
            return "its reason is not that of the entry"
        if output.is_before(as_of) or (adjustment.total and adjustment.as_of != as_of):
            return "it is before the entry's cut, or its as_of is not that cut"
        if isinstance(entry, Void):
            return None
        total, fields = adjustment.total, self._context.fields.get((entry.id, *window[:2]), {})
        if entry.was_open(window[0], window[2]):
            if not adjustment.is_open or window[2] not in entry.open_starts:
                return "its window was open, but it or its entry does not say so"
            if total is not None and (not total.is_partial or total.has != {*fields}):
                return "the total of an open window needs all measures, and the mark `partial`"
            return None
        if not any(span.has(window[0], window[2]) for span in entry.spans) or window[3] > entry.cut.closed_until:
            return "the recount has not counted its window, or that was still open"
        if total is None or total.is_marked or adjustment.is_open or total.has != {*fields}:
            return "it needs a total with all measures, and no mark"
        return None

    def _judge_strays(self) -> None:
        """Report the adjustments of no entry. Forget those of entries that were written during the audit."""
        context = self._context
        if not (strays := sorted(self._written.keys() - self._entries.keys())):
            return
        newer = {one.id for one in context.log.journal(waits=True).entries[len(context.journal.entries) :]}
        for entry in strays:
            written = self._written[entry]
            if entry in newer or context.is_part:
                del self._written[entry]
            elif written.first:
                detail = f"{plural(written.digest.records, 'adjustments name')} it, but the journal has no such entry"
                context.found.differs("adjustment_unexpected", entry, detail, written.first)
            elif written.replaced_by:
                context.found.replaced[written.replaced_by] += 1
        if newer and not context.is_part:
            context.found.notes.append(f"not checked, as written during the audit: {', '.join(sorted(newer))}")

    def _judge(self, entry: Recount | Void, written: _Written) -> None:
        context, found = self._context, self._context.found
        stated, number = entry.adjustments.records, written.digest.records
        if written.digest == entry.adjustments:
            counts = {name: one.count for name, one in written.added.items() if one.count}
            if counts != {name: count for name, count in entry.counts.items() if count}:
                detail = f"it states the counts {entry.counts}, but its adjustments have {counts}"
                found.differs("adjustment_differs", entry.id, detail)
            return
        cut, topic = offsets(entry.cut.outputs), context.pipeline.topics.corrections
        may_be_deleted = any(begin > cut.get(one, 0) for one, (begin, _) in context.outputs.items() if one[0] == topic)
        if not written.first and (later := self._replacing(entry)):
            found.replaced[later] += not may_be_deleted
        elif number < stated and may_be_deleted:
            found.doubt(entry.id, DELETED, context.bounds_of(entry))
        elif number == stated:
            found.differs("adjustment_changed", entry.id, "its adjustments do not have the digest that it states")
        else:
            detail = f"it has written {plural(stated, 'adjustments')}, but {topic} has {number:,}"
            found.differs("adjustment_missing" if number < stated else "adjustment_unexpected", entry.id, detail)

    def _replacing(self, entry: Recount | Void) -> str | None:
        """The last of the later recounts that have counted all windows of an entry, if they have."""
        recounts = self._context.journal.recounts
        if isinstance(entry, Recount):
            return None if self._context.spans[entry.id] else recounts[-1].id
        later = [self._context.recount_of(name, one.event_time) for name in entry.counts for one in entry.taken]
        first = min((one.number if one else 0 for one in later), default=0)
        return self._context.journal.entries[first - 1].id if first > entry.number else None
