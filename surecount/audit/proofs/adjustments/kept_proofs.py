"""Use and keep the proofs of voids and recounts.

A proof rests on records before the entry's cut, which never change. Only a later record can make the entry wrong: a
copy of a void event that counts, or one of an event that a recount has taken in. So these are sought again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager

from surecount.audit.proofs.adjustments.context import Context
from surecount.audit.proofs.adjustments.findings import DELETED
from surecount.audit.proofs.adjustments.outputs import Window
from surecount.audit.proofs.adjustments.recounts import Recounting
from surecount.audit.proofs.adjustments.voids import Voids
from surecount.audit.subtotals.entries import KeptProof
from surecount.history.journal.entries import Entry, Recount, Void, positions


class KeptProofs:
    """Its answers add entries to ``counted_before`` of the context."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._store = context.subtotals.entries if context.subtotals and context.is_input_whole else None
        self._moves: dict[str, dict[str, dict[str, int]]] = {}

    def has_voids(self, voids: Voids, touched: Mapping[Window, Sequence[Void]]) -> bool:
        """Whether all voids of the windows to prove are proven, and have taken each void record that counted there."""
        context = self._context
        if self._store is None or not voids.can_use_files:
            return False
        needed = {void.id: void for some in touched.values() for void in some}
        if not all(map(self._has, needed.values())):
            return False
        takers = {one.position: void for void in context.journal.voids for one in void.taken}
        for position in voids.counted_positions():
            if position not in takers or not (takers[position].id in needed or self._has(takers[position])):
                return False
        context.counted_before |= needed.keys()
        return True

    def has_recount(self, entry: Recount, counting: Recounting) -> bool:
        """Whether a recount is proven for its present windows. If so, its moves are added to the books."""
        context = self._context
        if self._store is None or entry.id in context.again:
            return False
        proof = self._store.get(entry, context.spans[entry.id])
        if proof is None or (proof.taken_in_until is not None and counting.counts_after(proof.taken_in_until)):
            return False
        for aggregate, moves in proof.moves.items():
            context.found.moves[aggregate].update(moves)
        if proof.taken_in_until is not None:
            context.found.taking_in.add(entry.id)
        context.counted_before.add(entry.id)
        return True

    @contextmanager
    def counting(self, entry: Recount) -> Iterator[None]:
        """Note what a block adds to the books."""
        moves = self._context.found.moves
        before = {aggregate: Counter(its) for aggregate, its in moves.items()}
        yield
        self._moves[entry.id] = {
            aggregate: {account: number - before.get(aggregate, Counter())[account] for account, number in its.items()}
            for aggregate, its in moves.items()
        }

    def add(self, out_of_scope: Collection[str]) -> None:
        """Keep the proofs of all entries that were counted whole, unless anything differs."""
        context, found = self._context, self._context.found
        if self._store is None or found.differences.count or not found.is_exact:
            return
        read = positions((at, end) for at, (_, end) in context.inputs.items())
        for recount in filter(self._is_proven, context.journal.recounts):
            if recount.id in self._moves and recount.id not in found.unlisted:
                proof = KeptProof(self._moves[recount.id], read if recount.id in found.taking_in else None)
                self._store.add(recount, context.spans[recount.id], proof)
        for void in filter(self._is_proven, context.journal.voids):
            if void.id not in out_of_scope and self._is_in_scope(void) and self._store.get(void) is None:
                self._store.add(void, (), KeptProof())

    def _has(self, void: Void) -> bool:
        return self._store is not None and void.id not in self._context.again and self._store.get(void) is not None

    def _is_proven(self, entry: Entry) -> bool:
        context = self._context
        is_doubted = entry.id in context.lacks_input or (entry.id, DELETED) in context.found.unproven
        return context.is_due(entry) and not is_doubted and entry.id not in context.counted_before

    def _is_in_scope(self, void: Void) -> bool:
        """Whether the windows of all its records were judged, even those in which it has written nothing."""
        return all(map(self._context.has, self._context.starts_of(void)))
