"""The entries of the journal, as plain values. Times are in ms since 1970, and an end is exclusive. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache
from hashlib import sha256
from typing import Annotated, Any, Literal, NamedTuple

import orjson
from pydantic import Field, TypeAdapter

from surecount._util.versions import version_of
from surecount.cluster.kafka.partition import TopicPartition

VERSION = 1
_GENERATIONS_VERSION = 2
"""The version of an entry with a generation above 1, fingerprints, or sections. All releases read the others."""
_EVIDENCE_VERSION = 3
"""The version of an entry with any of ``_EVIDENCE_MEMBERS``. It leaves out those that are empty."""
_EVIDENCE_MEMBERS = ("code", "rules", "ids_config", "ends_ids_of", "kept", "shortfalls")
_VERDICT_VERSION = 4
"""The version of an entry that is about rejects, and of a closed period with a ``verdict``."""
_VERDICT_MEMBERS = ("verdict", "rejects_cut")
_OPEN_VERSION = 5
"""The version of a recount that has counted open windows."""
_OPEN_MEMBERS = ("open", "open_starts")
_MOVES_VERSION = 6
"""The version of a recount with ``moves``, of a replay, and of an entry with ``settled_rejects``."""
_MOVES_MEMBERS = ("moves", "consent", "settled_rejects", "ends")
_END_VERSION = 7
"""The version of the record that ends the books of a removed pipeline. It is no entry: the next one has number 1."""
END_KEY = b"end"
"""The key of that record, and of the one that is written with it to the topic of periods."""
_DIGEST_BITS = 256
OF_BYTES = "b:"
"""Begins the digest of a fingerprint, unless 0.4.0 has written it. An entry with such a digest has version 3."""

Positions = dict[str, list[int]]
"""By topic, an offset for each partition."""

EventId = tuple[str, ...]
"""The fields of ``source.event_id`` as texts: integers in decimal digits, booleans as ``true`` and ``false``."""


def positions(offsets: Iterable[tuple[TopicPartition, int]]) -> Positions:
    """Arrange offsets by topic. A partition that is left out has 0."""
    found: Positions = {}
    for (topic, partition), offset in sorted(offsets):
        of_topic = found.setdefault(topic, [])
        of_topic += [*[0] * (partition - len(of_topic)), offset]
    return found


def offsets(known: Positions) -> dict[TopicPartition, int]:
    """The offset of each partition."""
    return {(topic, partition): offset for topic, row in known.items() for partition, offset in enumerate(row)}


class Origin(NamedTuple):
    """The position of a raw record on the cluster of its pathway."""

    pathway: str
    topic: str
    partition: int
    offset: int


class Span(NamedTuple):
    """The windows of an aggregate that start from ``begin`` to before ``end``."""

    aggregate: str
    begin: int
    end: int

    def has(self, aggregate: str, start: int) -> bool:
        """Whether a window is one of them."""
        return aggregate == self.aggregate and self.begin <= start < self.end


@dataclass(frozen=True)
class Cut:
    """What the jobs had read and written. Each position is the offset of the next record.

    - ``inputs``, ``outputs``: the aggregate job's records before ``inputs`` are in its open windows, or in the results
      and corrections before ``outputs``, and no others are. All earlier adjustments are before ``outputs``.
    - ``raw``: the clean records of ingest's input before it are before ``inputs``. Empty without ingest.
    - ``clean``: the clean records before it are of records before ``raw``. Those from here to ``inputs`` may be, too.
    - ``closed_until``: the windows that end by then were closed.
    - ``topic_ids``: by name. The positions mean nothing in a topic with another id.
    """

    inputs: Positions
    outputs: Positions
    closed_until: int
    raw: Positions = field(default_factory=dict)
    clean: Positions = field(default_factory=dict)
    topic_ids: dict[str, str] = field(default_factory=dict)

    @property
    def read(self) -> Positions:
        """The input of the job that reads the raw topics. If it deduplicates, that includes the replay topic."""
        return self.raw or self.inputs

    def still_valid(self, known: Positions, topic_ids: Mapping[str, str]) -> dict[TopicPartition, int]:
        """Some of its positions, without those in topics that have other ``topic_ids`` now."""
        return {at: end for at, end in offsets(known).items() if self.topic_ids.get(at[0]) == topic_ids.get(at[0])}


@dataclass(frozen=True)
class Digest:
    """The number of some records, and the sum of their values' SHA-256 modulo 2²⁵⁶, which has no order."""

    records: int = 0
    sha256_sum: str = "0" * 64

    def plus(self, values: Iterable[bytes]) -> Digest:
        """The digest with some more records."""
        records, total = self.records, int(self.sha256_sum, 16)
        for value in values:
            records, total = records + 1, total + int.from_bytes(sha256(value).digest())
        return Digest(records, f"{total % (1 << _DIGEST_BITS):064x}")


@dataclass(frozen=True, kw_only=True)
class _Entry:
    """What all entries have. The first has the ``number`` 1. ``by`` is the login name of who ran the command.

    The cut and the adjustments are in the topics of its ``generation``.
    """

    kind: str
    number: int
    at: int
    by: str
    cut: Cut
    generation: int = 1

    @property
    def id(self) -> str:
        """Its name in adjustments and for people, such as ``recount-3``."""
        return f"{self.kind}-{self.number}"


@dataclass(frozen=True)
class MoveCounts:
    """The numbers of the records whose account a recount has changed.

    - ``rejected``, ``filtered``: they had counted. ``emptied``: they count, but a key or a measured field is null.
    - ``revived``: they were dismissed rejects, and count now.
    - ``shifted``: their event times have moved into or out of its windows.
    - ``exposed``: they were filtered, and are rejected now. These and the ``rejected`` ones have got a reject.
    - ``taken_in``: they count now, and did not. It is 0 only if there are none, but no exact number.
    """

    rejected: int = 0
    filtered: int = 0
    emptied: int = 0
    revived: int = 0
    shifted: int = 0
    exposed: int = 0
    taken_in: int = 0


class Settled(NamedTuple):
    """In a partition of the rejects topic, no reject from ``begin`` to before ``end`` was open."""

    partition: int
    begin: int
    end: int


@dataclass(frozen=True, kw_only=True)
class Recount(_Entry):
    """A range of time was counted again.

    - ``spans``: the windows that it has counted. ``left_open``: the open ones that it could not count.
    - ``open``: those of ``spans`` that were still open. ``open_starts``: the starts of those that it has adjusted.
    - ``begins``: where it began to read the raw topics. It read them up to the cut.
    - ``replayed``: without deduplication, the rejected records that it left out, since a replay had sent them again.
    - ``config``, ``zones``: the pipeline that it counted by, as in the run ledger.
    - ``code``: the digest of the user's code and files, if there are any.
    - ``adjustments``: all that it wrote. ``counts``: the sum of their counts, by aggregate.
    - ``moves``: None up to release 0.6.0, which did not look. ``consent``: the codes that they have needed.
    """

    kind: Literal["recount"] = "recount"
    reason: str
    spans: tuple[Span, ...]
    left_open: tuple[Span, ...] = ()
    open: tuple[Span, ...] = ()
    open_starts: tuple[int, ...] = ()
    begins: Positions
    replayed: tuple[Origin, ...] = ()
    config: dict[str, Any] = field(repr=False)
    zones: dict[str, Any] = field(default_factory=dict, repr=False)
    adjustments: Digest = Digest()
    counts: dict[str, int] = field(default_factory=dict)
    code: str = ""
    moves: MoveCounts | None = None
    consent: tuple[str, ...] = ()

    def was_open(self, aggregate: str, start: int) -> bool:
        """Whether it has counted a window before its end."""
        return any(span.has(aggregate, start) for span in self.open)


@dataclass(frozen=True)
class Taken:
    """A counted record that a void has taken out. ``position`` is where it is on the pipeline's own cluster."""

    origin: Origin
    position: tuple[str, int, int]
    event_time: int


class Fingerprint(NamedTuple):
    """What finds a raw record again after its offset has moved: a digest of key, value and headers, and its time."""

    origin: Origin
    digest: str
    timestamp: int


@dataclass(frozen=True, kw_only=True)
class Void(_Entry):
    """Events were taken out: all records with one of ``ids``, and those at ``origins``, forever.

    - ``taken``: those of them that counted at the cut.
    - ``unsettled``: the windows in which a min, max, latest or distinct may still have them.
    - ``settled``: such windows of earlier entries, in which this one has put these measures right.
    - ``adjustments``, ``counts``: as for a recount.
    - ``fingerprints``: those of the records at ``origins``, and of records with ``ids``, counted or dropped.
    - ``ids_config``: the pipeline that has read ``ids``, as in the run ledger. Empty if an earlier void has its source.
    - ``ends_ids_of``: earlier generations whose void ids mean nothing from this one on.
    """

    kind: Literal["void"] = "void"
    reason: str
    ids: tuple[EventId, ...] = ()
    origins: tuple[Origin, ...] = ()
    taken: tuple[Taken, ...] = ()
    unsettled: tuple[Span, ...] = ()
    settled: tuple[Span, ...] = ()
    adjustments: Digest = Digest()
    counts: dict[str, int] = field(default_factory=dict)
    fingerprints: tuple[Fingerprint, ...] = ()
    ids_config: dict[str, Any] = field(default_factory=dict, repr=False)
    ends_ids_of: tuple[int, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Close(_Entry):
    """The period from ``begin`` to ``end`` was frozen.

    - ``totals``: by aggregate, its rows, count and sums. ``audit``: the verdict of the audit.
    - ``digest``: the SHA-256 of the statement. ``parts``: where it is in the topic of periods.
    - ``positions``: the statement has the results and corrections before them. They are ``cut.outputs`` if its
      ``source`` is ``kafka``, and may be later if it is ``view``.
    - ``aggregates``: the key, measures and windows of those that are frozen, by name.
    - ``accepted``: the codes of refusals that were overridden.
    - ``rules``: by aggregate, the digests of the parts of its rules.
    - ``verdict``: its six parts, each with evidence or doubts. Releases up to 0.5.0 have stored none.
    - ``rejects_cut``: the verdict covers the rejects before its ``outputs``. ``settled_rejects`` are in that topic.
    """

    kind: Literal["close"] = "close"
    name: str
    begin: int
    end: int
    totals: dict[str, Any]
    audit: dict[str, Any]
    digest: str
    parts: dict[str, Any]
    positions: Positions = field(default_factory=dict)
    source: str = "kafka"
    zone: str = "UTC"
    aggregates: dict[str, Any] = field(default_factory=dict)
    accepted: tuple[str, ...] = ()
    rules: dict[str, dict[str, str]] = field(default_factory=dict, repr=False)
    verdict: dict[str, Any] = field(default_factory=dict, repr=False)
    rejects_cut: Cut | None = None
    settled_rejects: tuple[Settled, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Restated:
    """How a generation differs from the statement of the period ``name``, with its adjustments so far.

    - ``totals``: by aggregate, the rows that differ, and the differences of their counts and sums. An aggregate that
      the generation lacks, or has with another key, is left out.
    - ``digest``, ``parts``: those rows in the topic of periods, as for a statement. Empty if there are none.
    """

    name: str
    totals: dict[str, Any]
    digest: str = ""
    parts: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Kept:
    """The old generation's adjustments of a period. They are the first ``rows`` of its :class:`Restated`.

    ``forgotten`` says by aggregate why there may have been more. Its differences are then not in the period's list.
    """

    rows: int = 0
    forgotten: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Shortfall:
    """Some ``windows`` ``had`` at least so many records before a rebuild, which ``lacks`` so many of them."""

    windows: Span
    had: int
    lacks: int


@dataclass(frozen=True, kw_only=True)
class Rebuild(_Entry):
    """The switch: from here on, its generation answers for the pipeline.

    - ``config``, ``zones``: the pipeline that it counted by, as in the run ledger. ``code``: as for a recount.
    - ``restated``: its differences at the cut from each period that was closed before.
    - ``kept``: by period. Release 0.4.0 kept nothing, and its differences are from the statement alone.
    - ``lacks_until``: Kafka had deleted raw records with event times up to this one. None if it had all.
    - ``shortfalls``: where that has shown in the numbers. Later generations cannot see it in those of this one.
    - ``replayed``: rejected records that it has voided, since a replay had sent them again.
    - ``not_found``: what earlier voids have taken out, and this generation may count.
    - ``audit``, ``accepted``: as for a closed period.
    """

    kind: Literal["rebuild"] = "rebuild"
    reason: str
    config: dict[str, Any] = field(repr=False)
    zones: dict[str, Any] = field(default_factory=dict, repr=False)
    restated: tuple[Restated, ...] = ()
    kept: dict[str, Kept] = field(default_factory=dict)
    lacks_until: int | None = None
    shortfalls: tuple[Shortfall, ...] = ()
    replayed: tuple[Origin, ...] = ()
    not_found: tuple[str, ...] = ()
    audit: dict[str, Any] = field(default_factory=dict)
    accepted: tuple[str, ...] = ()
    code: str = ""


@dataclass(frozen=True, kw_only=True)
class OfRejects(_Entry):
    """An entry about some rejects. It changes no number, and its ``cut`` has no inputs.

    - ``counts``: their number, by reason.
    - ``begin``, ``end``: their times are from ``begin`` to before ``end``.
    - ``digests``: those of their records, which any generation finds again. Empty if there are too many. The entry
      then covers the rejects with these reasons and times that are before ``cut.outputs`` in the rejects topic.
    """

    note: str
    counts: dict[str, int]
    begin: int
    end: int
    digests: tuple[str, ...] = field(default=(), repr=False)


@dataclass(frozen=True, kw_only=True)
class Dismiss(OfRejects):
    """Open rejects were written off. ``note`` is the operator's text.

    ``deleted_of`` names closed periods. Their rejects before ``cut.outputs`` are written off, also deleted ones.
    ``settled_rejects`` are stretches without an open reject, once this entry is written.
    """

    kind: Literal["dismiss"] = "dismiss"
    deleted_of: tuple[str, ...] = ()
    settled_rejects: tuple[Settled, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Withhold(OfRejects):
    """A replay could not check these rejects, so no replay sends them. They stay open. ``note`` says why."""

    kind: Literal["withhold"] = "withhold"


@dataclass(frozen=True, kw_only=True)
class Replay(OfRejects):
    """A replay has sent rejects to the raw topics. By reason, ``ends`` has partitions of the rejects topic, each with
    the first offset that it has not passed."""

    kind: Literal["replay"] = "replay"
    ends: dict[str, tuple[tuple[int, int], ...]]


Entry = Recount | Void | Close | Rebuild | Dismiss | Withhold | Replay
Stored = Close | Restated
"""What has rows in the topic of periods."""


@cache
def _adapter() -> TypeAdapter[Entry]:
    """Built at its first use: all commands import this module, and few read an entry."""
    return TypeAdapter(Annotated[Entry, Field(discriminator="kind")])


def to_dict(entry: Entry) -> dict[str, Any]:
    """The JSON object of an entry."""
    version, left_out = _format_of(entry)
    return {"version": version, **_adapter().dump_python(entry, mode="json", exclude=left_out)}


def encode(entry: Entry) -> bytes:
    """The value of an entry's record."""
    version, left_out = _format_of(entry)
    return b'{"version":%d,' % version + _adapter().dump_json(entry, exclude=left_out)[1:]


def _format_of(entry: Entry) -> tuple[int, set[str]]:
    """The lowest version that can hold an entry, and the members that this version lacks."""
    empty = {name for name in _EVIDENCE_MEMBERS if not getattr(entry, name, None)}
    if any(getattr(entry, name, None) for name in _MOVES_MEMBERS):
        return _MOVES_VERSION, empty
    empty |= {*_MOVES_MEMBERS}
    if isinstance(entry, Recount) and entry.open:
        return _OPEN_VERSION, empty
    if isinstance(entry, OfRejects) or (isinstance(entry, Close) and entry.verdict):
        return _VERDICT_VERSION, empty
    later = {*_VERDICT_MEMBERS, *_OPEN_MEMBERS, *empty}
    has_new_digests = isinstance(entry, Void) and any(one.digest.startswith(OF_BYTES) for one in entry.fingerprints)
    if not empty.issuperset(_EVIDENCE_MEMBERS) or has_new_digests:
        return _EVIDENCE_VERSION, later
    has_sections = isinstance(entry, Close) and "sections" in entry.parts
    if entry.generation > 1 or has_sections or (isinstance(entry, Void) and entry.fingerprints):
        return _GENERATIONS_VERSION, later
    return VERSION, {"generation", "fingerprints", *later}


def encode_end(at: int, by: str) -> bytes:
    """The value of the record that ends the books. Earlier releases refuse it by its version."""
    return orjson.dumps({"version": _END_VERSION, "kind": "end", "at": at, "by": by})


def decode(value: bytes, what: str) -> Entry:
    """Read an entry. Raises ValueError, and NewerFormatError that names it as ``what``."""
    version_of(orjson.loads(value), _END_VERSION, what)
    return _adapter().validate_json(value)
