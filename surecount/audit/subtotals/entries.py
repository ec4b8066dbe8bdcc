"""Remember which voids and recounts the audit has counted and found right, so that it need not count them again."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field

from surecount.audit.subtotals.manifest import checked_json, parse_checked
from surecount.audit.subtotals.rules import Rules, digest_of
from surecount.errors import SurecountError
from surecount.history.journal.entries import Entry, Positions, Span, encode
from surecount.history.stores import Folder


@dataclass(frozen=True)
class KeptProof:
    """What the count of a recount has added to the books, by aggregate and account.

    If it has taken in records, a later one may count them again: none did before ``taken_in_until``.
    """

    moves: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    taken_in_until: Positions | None = None


class ProvenEntries:
    """A small file for each proof. A failure costs only time.

    A proof holds for the user's code by which it was counted, and that of a recount for certain ``spans``.
    """

    def __init__(self, folder: Folder, rules: Rules) -> None:
        self._folder = folder
        self._rules = rules
        self.used: set[str] = set()

    def get(self, entry: Entry, spans: Sequence[Span] = ()) -> KeptProof | None:
        """What is known of an entry, if it was proven."""
        name = self._name(entry, spans)
        with suppress(SurecountError, ValueError, TypeError):
            proof = KeptProof(**parse_checked(self._folder.read(name)))
            self.used.add(name)
            return proof
        return None

    def add(self, entry: Entry, spans: Sequence[Span], proof: KeptProof) -> None:
        """Remember a proof."""
        if self._rules.has_lost_its_code:
            return
        with suppress(SurecountError):
            self._folder.write(self._name(entry, spans), checked_json(asdict(proof)))

    def discard_used(self) -> None:
        """Delete the proofs that were used. Raises SurecountError."""
        for name in self.used:
            self._folder.delete(name)

    def discard_all(self) -> int:
        """Delete all proofs, and return their number. Raises SurecountError."""
        names = self._folder.files()
        for name in names:
            self._folder.delete(name)
        return len(names)

    def _name(self, entry: Entry, spans: Sequence[Span]) -> str:
        codes = self._rules.codes
        # With several codes, a proof also depends on which version has which.
        if len({*codes}) == 1:
            codes = [*filter(None, codes[:1])]
        # The releases up to 0.6.0 have proven recounts without a look at their moves.
        checks = ["moves"] if entry.kind == "recount" else []
        return f"{digest_of(encode(entry), sorted(spans), *codes, *checks)}.json"
