"""Keep a store small: merge small files, remove those that nobody can use any more, and seal old volumes."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import takewhile

from surecount._util import clock
from surecount.audit.books.copy_books import RETRY_MS
from surecount.audit.subtotals import collector, volumes
from surecount.audit.subtotals.choice import are_adjacent, gaps, in_a_row, overlap, spanned
from surecount.audit.subtotals.days import day_of, hour_of
from surecount.audit.subtotals.file_format import File
from surecount.audit.subtotals.store import Subtotals
from surecount.audit.subtotals.subtotal import added
from surecount.audit.subtotals.volumes import Series, volume_of
from surecount.errors import SurecountError
from surecount.history.log import Offsets
from surecount.history.versions import ConfigVersion
from surecount.model.spec import DAY_MS, FOREVER, NEVER

AT_ONCE = 16
"""So many files of one level become one of the next."""
_TOP_LEVEL = 3
_FOREIGN_MS = 30 * DAY_MS
"""Files of other rules or topics stay for so long: another release may still use them."""


def tidy(store: Subtotals, begins: Offsets) -> None:
    """Do all that. ``begins`` are the first offsets that Kafka has. A failure becomes the problem of the store."""
    try:
        if not store.problem:
            compact(store)
            remove_useless(store, begins)
            seal(store)
    except SurecountError as error:
        store.problem = error.message


def compact(store: Subtotals) -> None:
    """Merge files that follow each other. Raises SurecountError."""
    for group in _groups([head for head in in_a_row(store.heads()) if not isinstance(head, Series)]):
        subtotals = [one for file in group if (one := store.read(file, with_ids=True)) is not None]
        if len(subtotals) < len(group) or len({one.version for one in subtotals}) > 1:
            continue
        merged = added(subtotals, store.rules.plans(subtotals[0].version))
        del subtotals
        if store.write(merged, spanned(group), level=group[0].level + 1, at_ms=group[-1].at_ms):
            store.manifest.remove(file.name for file in group)


def remove_useless(store: Subtotals, begins: Offsets) -> None:
    """Remove expired files, and those whose records others have. Raises SurecountError.

    A file has expired once Kafka's ``begins`` have passed it, the job has forgotten its ids, and no search for retries
    needs them. A file of other rules stays as long, if it has ids that no other file has: Kafka may delete their
    records at any time.
    """
    manifest = store.manifest
    holding = store.heads()
    if store.problem:  # then more may hold
        return
    row = in_a_row(holding)
    old = {name for name, head in manifest.heads().items() if head.at_ms < clock.now_ms() - _FOREIGN_MS}
    with_ids = foreign_in_gaps(store, row) if store.rules.versions[-1].pipeline.is_inline else []
    foreign = old - {file.name for file in (*holding, *with_ids)}
    if expired := [*_expired(store, sorted([*row, *with_ids], key=_first_offsets), begins)]:
        for file in expired:
            ends = {at: end for at, (_, end) in file.ranges.items()}
            manifest.expire(ends, max((end for _, end in file.times), default=NEVER))
        manifest.save()  # first, so that nobody takes them for lost
        store.days.remove_before(day_of(expired[-1]) + 1)
        store.sorted_ids.remove_before(max(map(hour_of, expired)) + 1)
    manifest.remove([*sorted(foreign), *(file.name for file in (*_covered(holding, row), *expired))])


def foreign_in_gaps(store: Subtotals, row: Sequence[File]) -> list[File]:
    """The files of other rules with records that a row of files lacks."""
    if not (foreign := store.foreign()):
        return []
    lacking = gaps(row, {at: (0, FOREVER) for file in (*row, *foreign) for at in file.ranges})
    return [file for file in foreign if any(overlap(file.ranges, gap) for gap in lacking)]


def _first_offsets(file: File) -> int:
    return sum(begin for begin, _ in file.ranges.values())


def seal(store: Subtotals) -> None:
    """Seal the volumes in which nothing has to be chosen, added or removed, and no others. Raises SurecountError."""
    manifest = store.manifest
    holding = store.heads()
    if not (row := in_a_row(holding)):
        return
    heads = manifest.heads()
    own = {name for name, head in heads.items() if head.rules in store.rules.digests}
    spare = own - {head.name for head in row}
    contested = [head.ranges for head in holding if head.name in spare]
    rivals = [head.name for head in row if any(overlap(head.ranges, ranges) for ranges in contested)]
    changing = {volumes.FIRST, *map(volume_of, [row[0].name, row[-1].name, *spare, *rivals])}
    settled: dict[int, list[File]] = {}
    for name, head in heads.items():
        if volume_of(name) not in changing and not isinstance(head, Series):
            settled.setdefault(volume_of(name), []).append(head)
    for volume, files in settled.items():
        manifest.seal(volume, _adjacent(store, files))
    if settled:
        manifest.save()
    for volume in changing:
        manifest.unseal(volume)
    manifest.remove_empty(before=volume_of(row[0].name))


def ids_kept_ms(versions: Sequence[ConfigVersion]) -> int:
    """For how much event time the proof of deduplication needs an id."""
    sources = [version.pipeline.source for version in versions]
    horizon = max(source.horizon for source in sources)
    # Ingest holds an id for a horizon longer than it takes its records, and a little more.
    return int(2 * horizon + max(source.remember or horizon for source in sources))


def _expired(store: Subtotals, row: Sequence[File], begins: Offsets) -> Iterator[File]:
    """The first files of a row, as far as they have expired."""
    pipeline = store.rules.versions[-1].pipeline

    def is_deleted(file: File) -> bool:
        # The replay topic is never deleted, so it holds no file back.
        raw = {at: end for at, (begin, end) in file.ranges.items() if begin < end and at[0] != pipeline.topics.replay}
        return all(end <= begins.get(at, end) for at, end in raw.items()) and any(begins.values())

    def latest_ms(files: Sequence[File]) -> int:
        return min(clock.now_ms(), max((file.times[-1][1] for file in files if file.times), default=0))

    deleted = [*takewhile(is_deleted, row)]
    # Any record that Kafka still has may be a retry of the month before, and its period may be closed late.
    needed_ms = min(latest_ms(row) - ids_kept_ms(store.rules.versions), latest_ms(deleted) - RETRY_MS)
    for file in deleted:
        if pipeline.is_inline and any(end > needed_ms for _, end in file.times):
            return
        yield file


def _covered(files: Sequence[File], row: Sequence[File]) -> list[File]:
    """The files that a row lacks, although it has all their records. A series does not count: it may have lost one."""
    chosen = {file.name for file in row}
    if not (spare := [file for file in files if file.name not in chosen]):
        return []
    listed = [file for file in row if not isinstance(file, Series)]
    lacking = gaps(listed, {at: (0, FOREVER) for file in files for at in file.ranges})
    return [file for file in spare if not any(overlap(file.ranges, gap) for gap in lacking)]


def _adjacent(store: Subtotals, files: Iterable[File]) -> list[list[File]]:
    """Divide files into rows without a gap, whose files all hold or all do not."""
    by_kind: dict[Hashable, list[list[File]]] = {}
    for file in sorted(files, key=lambda file: (sum(begin for begin, _ in file.ranges.values()), file.name)):
        kind = file.rules, store.rules.version_of(file.rules, file.ranges), frozenset(file.topic_ids.items())
        rows = by_kind.setdefault(kind, [])
        if not (rows and are_adjacent(rows[-1][-1], file)):
            rows.append([])
        rows[-1].append(file)
    return [row for rows in by_kind.values() for row in rows]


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
