"""Prove the entries of a journal.

The audit's own counts, the outputs and the rows of statements are first collected for each key and window. Then each
of these is judged for all entries that concern it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, field
from functools import lru_cache
from typing import TYPE_CHECKING

from surecount._util.garbage import rare_garbage_collection
from surecount._util.wording import plural
from surecount.audit.books.journal_books import JournalBooks
from surecount.audit.outputs.put_right import PutRight
from surecount.audit.outputs.results import MalformedError
from surecount.audit.proofs.adjustments.consent import Consent
from surecount.audit.proofs.adjustments.context import Context
from surecount.audit.proofs.adjustments.entries import Adjustments
from surecount.audit.proofs.adjustments.findings import DELETED, Findings, listed
from surecount.audit.proofs.adjustments.kept_proofs import KeptProofs
from surecount.audit.proofs.adjustments.log import Log
from surecount.audit.proofs.adjustments.merging import Output, Topic
from surecount.audit.proofs.adjustments.outputs import Window, parse
from surecount.audit.proofs.adjustments.periods import judge_period, read_period
from surecount.audit.proofs.adjustments.rebuilds import judge_rebuild
from surecount.audit.proofs.adjustments.recounted_windows import judge_recount
from surecount.audit.proofs.adjustments.recounts import Recounting
from surecount.audit.proofs.adjustments.sheets import Sheet
from surecount.audit.proofs.adjustments.spelling import entry_of
from surecount.audit.proofs.adjustments.voids import Voids, judge_void
from surecount.audit.records.times import parse_rfc3339
from surecount.audit.subtotals.store import Subtotals
from surecount.cluster.kafka.patterns import with_matching
from surecount.cluster.kafka.reader import offset_of
from surecount.history.deletions.retention import Reach, trimmed
from surecount.history.journal.entries import Close, Span
from surecount.history.journal.log import Journal
from surecount.history.journal.reading import DamagedError
from surecount.history.scope import Scope, moved
from surecount.history.versions import ConfigVersion
from surecount.model.spec import FOREVER, NEVER

if TYPE_CHECKING:
    from surecount.model.config import Pipeline

HIDDEN = "this user may not read the journal, so adjustments cannot be proven; `surecount acls` prints the rights"


@dataclass
class Proof:
    """The verdict on a journal. ``put_right`` has the windows in which proven recounts have replaced the outputs."""

    journal: Journal = field(default_factory=Journal)
    found: Findings = field(default_factory=Findings)
    books: JournalBooks | None = None
    put_right: Sequence[PutRight] = ()


def prove(
    pipeline: Pipeline,
    log: Log,
    versions: Mapping[str, Sequence[ConfigVersion]],
    reach: Reach | None = None,
    *,
    has_adjustments: bool,
    proven: int = 0,
    is_part: bool = False,
    again: Collection[str] = (),
    scope: Scope | None = None,
    subtotals: Subtotals | None = None,
) -> Proof:
    """Prove the entries after the number ``proven``, and the earlier ones whose ids are in ``again``.

    - ``versions``: the configurations of each job, by its short name
    - ``reach``: the windows that Kafka's retention may concern. Without it, a deleted record may concern all.
    - ``has_adjustments``: whether the corrections topic is known to have one
    - ``is_part``: whether the caller looks for adjustments of no entry itself
    - ``scope``: the windows to prove, if not all
    - ``subtotals``: a store, which saves reading records, and keeps what is proven

    Raises SurecountError if Kafka does not answer, or deletes records meanwhile.
    """
    proof, topics = Proof(), pipeline.topics
    try:
        if not (journal := log.journal()).with_cuts and not has_adjustments:
            return proof
        if journal.is_hidden:
            proof.found.differs("journal_damaged", pipeline.journal_topics.journal, HIDDEN)
            return proof
        job = pipeline.aggregate_job
        sources = with_matching(job.source, job.inputs, job.pattern) if job.pattern else job.inputs
        # The input has to reach the cut of each entry, and the outputs its adjustments.
        inputs = log.ranges(sources)
        outputs = log.ranges([topics.results, topics.corrections], waits=True)
        kept, (inputs, outputs) = {**inputs, **outputs}, (log.narrowed(one, scope) for one in (inputs, outputs))
        skipped = moved(kept, {**inputs, **outputs})
        reach = reach or Reach(FOREVER, FOREVER)
        # Kafka may have begun to delete since the reach was found.
        pairs = ((reach.input, inputs), (reach.outputs, outputs))
        reach = Reach(
            *((FOREVER if ms == NEVER else ms) if trimmed(ranges) - skipped else NEVER for ms, ranges in pairs)
        )
        context = Context(
            pipeline,
            journal,
            log,
            versions,
            inputs,
            outputs,
            reach,
            proven,
            is_part,
            again,
            scope=scope,
            skipped=skipped,
            subtotals=subtotals,
        )
        with rare_garbage_collection(), closing(context.sheets), ExitStack() as clients:
            if pipeline.is_inline:
                context.listed = dropped = log.listed()
                clients.enter_context(dropped.opened(context.versions_of("aggregate")))
                # What the job has not read yet may still turn out to be a duplicate.
                context.inputs = {one: (begin, dropped.end(one, begin, end)) for one, (begin, end) in inputs.items()}
            return _Prover(context).run()
    except DamagedError as error:
        proof.found.differs("journal_damaged", pipeline.journal_topics.journal, error.message)
        return proof


class _Prover:
    def __init__(self, context: Context) -> None:
        self._context, self._journal = context, context.journal
        self._periods: list[Close] = []
        self._spans: list[Span] = []
        self._void_windows: set[Window] = set()

    def run(self) -> Proof:
        context, journal, found = self._context, self._journal, self._context.found
        if (switch := journal.switch) is not None and switch.number > context.proven:
            judge_rebuild(context, switch)
        for entry in filter(context.concerns, journal.entries[context.proven :]):
            if entry is not switch and (topic := context.foreign.get(entry.id)) and context.spans.get(entry.id) != []:
                why = f"its positions are in an earlier topic {topic}, as before `surecount recover`"
                found.doubt(entry.id, why, context.bounds_of(entry))
        adjustments = Adjustments(context)
        adjustments.read()
        voids = Voids(context, adjustments.touched)
        has_voids = any(void.number > context.proven or void.id in context.again for void in journal.voids)
        kept, consent = KeptProofs(context), Consent(context)
        if has_voids and kept.has_voids(voids, adjustments.touched):
            has_voids = False
            self._void_windows = voids.windows
        for recount in journal.recounts:
            if (
                context.spans[recount.id]
                and recount.id not in context.foreign
                and (has_voids or context.is_due(recount))
            ):
                counting = Recounting(context, recount, voids, consent)
                if has_voids or not kept.has_recount(recount, counting):
                    with kept.counting(recount):
                        counting.run()
                self._spans += context.spans[recount.id]
        if has_voids:
            voids.read_job()
            self._void_windows = voids.windows
        closes = [one for one in journal.entries[context.proven :] if isinstance(one, Close) and context.concerns(one)]
        self._periods = [entry for entry in closes if read_period(context, entry)]
        self._read_outputs()
        for window, sheet in context.sheets:
            self._judge(window, sheet)
        found.notes += [
            f"{entry} has put right {plural(number, 'faults')} of earlier adjustments"
            for entry, number in (+found.replaced).items()
        ]
        found.is_exact &= not (context.foreign or trimmed({**context.inputs, **context.outputs}) - context.skipped)
        kept.add(adjustments.out_of_scope)
        numbers = len(journal.recounts), len(journal.voids), len(journal.periods), adjustments.number
        return Proof(journal, found, JournalBooks(*numbers, tuple(found.lines())), self._put_right())

    def _read_outputs(self) -> None:
        """Add the results and corrections of the windows that the entries concern to the sheets."""
        context, void_starts = self._context, {(window[0], window[2]) for window in self._void_windows}
        if not (self._spans or self._periods or void_starts):
            return
        has_all_keys = lru_cache(maxsize=4096)(self._has_all_keys)

        @lru_cache(maxsize=4096)
        def may_matter(name: bytes, start: bytes) -> bool:
            aggregate, start_ms = name.decode(errors="replace"), parse_rfc3339(start.decode(errors="replace"))
            return start_ms is not None and ((aggregate, start_ms) in void_starts or has_all_keys(aggregate, start_ms))

        for (topic, partition), messages in (run for runs in context.log.read(context.outputs) for run in runs):
            kind: Topic = "results" if topic == context.pipeline.topics.results else "corrections"
            for message in messages:
                key, value = message.key() or b"", message.value() or b""
                name, start = key[len(b'{"aggregate":"') : key.find(b'","key":')], key[key.rfind(b'":"') + 3 : -2]
                if not may_matter(name, start) or (kind == "corrections" and entry_of(value) is not None):
                    continue
                with suppress(MalformedError):  # the audit of the job reports it
                    _, window = context.shapes.window(parse(value))
                    if window in self._void_windows or has_all_keys(window[0], window[2]):
                        context.sheets.of(window).ordinary.append((kind, partition, offset_of(message), value))

    def _has_all_keys(self, aggregate: str, start: int) -> bool:
        is_frozen = any(aggregate in one.aggregates and one.begin <= start < one.end for one in self._periods)
        return (is_frozen and self._context.has(start)) or any(span.has(aggregate, start) for span in self._spans)

    def _judge(self, window: Window, sheet: Sheet) -> None:
        context = self._context
        context.log.on_batch()
        if not (window in self._void_windows or sheet.rows or self._has_all_keys(window[0], window[2])):
            return
        shape = context.shapes.of(window)
        outputs = [Output.of(shape, stored, is_adjustment=True) for stored in sheet.adjustments]
        for stored in sheet.ordinary:
            with suppress(MalformedError):
                outputs.append(Output.of(shape, stored, is_adjustment=False))
        recount = context.recount_of(window[0], window[2])
        if recount and context.is_due(recount):
            judge_recount(context, recount, window, sheet, outputs)
        adjusting = {one.adjustment.entry for one in outputs if one.adjustment}
        if window in self._void_windows:
            for void in self._journal.voids:
                is_concerned = void.id in adjusting or ("taken", void.number) in sheet.tallies
                if is_concerned and not (recount and recount.number > void.number):
                    judge_void(context, void, window, sheet, outputs)
        for period in self._periods:
            judge_period(context, period, window, sheet, outputs)
        if adjusting:
            self._note_unsettled(window, outputs)

    def _note_unsettled(self, window: Window, outputs: Sequence[Output]) -> None:
        context, whole = self._context, self._context.merged(window[0], outputs)
        if whole.answer.unsettled and whole.answer.tally.count and not whole.is_open:
            last = max((one.adjustment for one in outputs if one.adjustment), key=lambda one: one.number)
            if context.proven < last.number <= len(self._journal.entries):
                fix = "run `surecount recount` for these windows" if last.total else "run `surecount void --settle`"
                if (recount := context.recount_of(window[0], window[2])) and recount.was_open(window[0], window[2]):
                    fix = "`surecount close` settles it, and so does another `surecount recount`"
                elif context.may_lack_outputs(window) or window[2] <= context.reach.input:
                    fix = "`surecount void --settle` settles it, unless Kafka has deleted its records"
                why = f"the {listed(whole.answer.unsettled)} is unsettled; {fix}"
                context.found.doubt(last.entry, why, [window[2]], windows=1)

    def _put_right(self) -> list[PutRight]:
        """The windows of recounts without a difference, after the last window that is unproven."""
        context, found = self._context, []
        for recount in self._journal.recounts:
            if context.is_due(recount) and recount.id not in context.found.wrong:
                _, _, last = context.found.unproven.get((recount.id, DELETED), (0, NEVER, NEVER))
                # An open window gets its result later, so the recount has replaced nothing there.
                closed = [one for one in context.spans[recount.id] if not recount.was_open(one.aggregate, one.begin)]
                spans = [one._replace(begin=max(one.begin, last + 1)) for one in closed]
                if spans := [one for one in spans if one.begin < one.end]:
                    found.append(PutRight(recount.id, recount.cut, tuple(spans)))
        return found
