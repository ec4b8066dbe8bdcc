"""Keep a store small: merge small files, and remove those that nobody can use any more."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from surecount import clock
from surecount.audit.records.times import NEVER
from surecount.audit.subtotals import collector
from surecount.audit.subtotals.choice import are_adjacent, in_a_row, pieces
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.subtotal import added
from surecount.engine.spec import DAY_MS
from surecount.errors import SurecountError
from surecount.history.log import Offsets

AT_ONCE = 16
"""So many files of one level become one of the next."""
_TOP_LEVEL = 3
_FOREIGN_MS = 30 * DAY_MS
"""Files of other rules or topics stay for so long: another release may still use them."""


def tidy(store: Subtotals, begins: Offsets) -> None:
    """Do both. ``begins`` are the first offsets that Kafka has. A failure becomes the problem of the store."""
    try:
        if not store.problem:
            compact(store)
            remove_useless(store, begins)
    except SurecountError as error:
        store.problem = error.message


def compact(store: Subtotals) -> None:
    """Merge files that follow each other. Raises SurecountError."""
    for group in _groups(in_a_row(store.files())):
        subtotals = [one for file in group if (one := store.read(file, with_ids=True)) is not None]
        if len(subtotals) < len(group) or len({one.version for one in subtotals}) > 1:
            continue
        first, last = group[0], group[-1]
        ranges = {at: (first.ranges.get(at, (0, 0))[0], end) for at, (_, end) in last.ranges.items()}
        merged = added(subtotals, store.rules.plans(subtotals[0].version))
        del subtotals
        if store.write(merged, ranges, level=first.level + 1, at_ms=last.at_ms):
            for file in group:
                store.manifest.remove(file.name)


def remove_useless(store: Subtotals, begins: Offsets) -> None:
    """Remove expired files, and those whose records others have. Raises SurecountError.

    A file has expired once Kafka's ``begins`` have passed it, and the job has forgotten its ids.
    """
    manifest = store.manifest
    holding = store.files()
    row = in_a_row(holding)
    chosen = {file.name for file in row}
    for file in holding:
        if file.name not in chosen and _is_covered(file, row):
            manifest.remove(file.name)
    for name in manifest.files.keys() - {file.name for file in holding}:
        if manifest.files[name].at_ms < clock.now_ms() - _FOREIGN_MS:
            manifest.remove(name)
    if expired := [*_expired(store, row, begins)]:
        ends = {at: end for at, (_, end) in expired[-1].ranges.items()}
        manifest.expire(ends, max((end for file in expired for _, end in file.times), default=NEVER))
        manifest.save()  # first, so that nobody takes them for lost
        for file in expired:
            manifest.remove(file.name)


def ids_kept_ms(store: Subtotals) -> int:
    """For how much event time the proof of deduplication needs an id."""
    sources = [version.pipeline.source for version in store.rules.versions]
    horizon = max(source.horizon for source in sources)
    return int(2 * horizon + max(source.remember or horizon for source in sources))


def _expired(store: Subtotals, row: Sequence[File], begins: Offsets) -> Iterator[File]:
    """The first files of a row, as far as they have expired."""
    newest_ms = min(clock.now_ms(), max((file.times[-1][1] for file in row if file.times), default=0))
    is_inline = store.rules.versions[-1].pipeline.is_inline
    # The replay topic is never deleted, so it holds no file back.
    replay = store.rules.versions[-1].pipeline.topics.replay
    for file in row:
        own = {at: end for at, (begin, end) in file.ranges.items() if begin < end}
        raw = {at: end for at, end in own.items() if at[0] != replay}
        is_deleted = all(end <= begins.get(at, end) for at, end in raw.items()) and any(begins.values())
        has_ids = is_inline and any(end > newest_ms - ids_kept_ms(store) for _, end in file.times)
        if has_ids or not is_deleted:
            return
        yield file


def _is_covered(file: File, row: Sequence[File]) -> bool:
    whole = {at: (0, end) for at, (_, end) in {**file.ranges, **row[-1].ranges}.items()}
    gaps = [piece.ranges for piece in pieces(row, whole) if piece.file is None]
    is_within = all(end <= whole[at][1] for at, (_, end) in file.ranges.items())
    return is_within and not any(
        max(begin, gap[at][0]) < min(end, gap[at][1]) for gap in gaps for at, (begin, end) in file.ranges.items()
    )


def _groups(row: Sequence[File]) -> Iterator[list[File]]:
    """The files to merge: enough of one level, or as many as one file can hold."""
    group: list[File] = []
    for file in row:
        is_alike = bool(group) and (file.level, file.rules) == (group[-1].level, group[-1].rules)
        if not (is_alike and are_adjacent(group[-1], file)):
            group = []
        elif sum(one.records for one in (*group, file)) > collector.MOST_RECORDS:
            if len(group) > 1:
                yield group
            group = []
        if file.level < _TOP_LEVEL:
            group.append(file)
        if len(group) == AT_ONCE:
            yield group
            group = []
