"""Find out whether an input was sent before, in whole or in part."""

from __future__ import annotations

import os
import re
import secrets
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from hashlib import blake2b
from itertools import islice
from pathlib import Path

from surecount._util.wording import plural
from surecount.errors import SurecountError
from surecount.feed.send.content import Content, digest_of, records_of
from surecount.feed.send.lines import Input
from surecount.feed.send.reading import LONGEST
from surecount.feed.send.sent_files import SentFile
from surecount.feed.send.sketch import hashes_of, is_mostly_repeated
from surecount.feed.send.sources import Source

IsKept = Callable[[SentFile], bool]


def content_id(content: Content) -> str:
    """Return the ID of a file. Two sends of one file have the same, so only one of them can commit."""
    text = f"{content.records} {content.crc} {' '.join(content.samples)}"
    return f"file-{blake2b(text.encode(), digest_size=8).hexdigest()}"


def random_id() -> str:
    """Return an ID for standard input."""
    return f"stdin-{secrets.token_hex(4)}"


def path_id(file: Path) -> str:
    """Return the ID under which releases up to 0.5.0 have stored a file's position."""
    path = file.resolve()
    name = re.sub(r"[^A-Za-z0-9._-]", "_", path.name)[:80]
    return f"{name}-{blake2b(os.fsencode(path), digest_size=4).hexdigest()}"


def continued(source: Source, files: Sequence[SentFile], is_kept: IsKept) -> SentFile | None:
    """Return the longest of ``files`` whose records are the first ones of ``source``, or all of them."""
    content = source.content
    if content is None:
        return None
    candidates = [file for file in files if content.may_continue(file.content)]
    for file in sorted(candidates, key=lambda file: -file.content.records):
        if is_kept(file) and (content == file.content or _first(source, file.content.records) == file.content):
            return file
    return None


def _first(source: Source, records: int) -> Content:
    return Content().followed_by(islice(_records(source), records))


def _records(source: Source) -> Iterator[bytes]:
    return records_of(source.from_start().lines(LONGEST))


def refuse_known(source: Source, files: Sequence[SentFile], is_kept: IsKept, *, has_ids: bool) -> None:
    """Raise SurecountError if the raw topic has records of an input.

    With event ids, a file may overlap an earlier one, since the job drops the copies.
    """
    name = source.input.name
    if source.content is None:
        if isinstance(source.input, Input) and (file := _with_same_beginning(source.input, files, is_kept)):
            raise SurecountError(
                f"{name} begins like an input of which {_already_sent(file)}",
                f"`--id {file.id} --resume` continues there, `--again` sends the whole input",
                exit_code=1,
            )
    elif file := continued(source, files, is_kept):
        part = "all" if source.content == file.content else "the first"
        raise SurecountError(
            f"{name}: {part} {_already_sent(file)}",
            f"`--id {file.id} --resume` continues there, `--again` sends the whole input once more",
            exit_code=1,
        )
    elif not has_ids and (file := _overlapped(source, source.content, files, is_kept)):
        raise SurecountError(
            f"{name} repeats records of an input of which {_already_sent(file)}; they would count twice",
            "remove them from it, or set source.event_id; `--again` sends the whole input",
            exit_code=1,
        )


def _already_sent(file: SentFile) -> str:
    return f"{plural(file.content.records, 'records were')} already sent with ID {file.id}"


def _with_same_beginning(stream: Input, files: Sequence[SentFile], is_kept: IsKept) -> SentFile | None:
    """Compare the first records of a stream. Wait for its second one only if the first one is known."""
    for records in (1, 2):
        if files:
            beginning = Content().followed_by(stream.first_records(records))
            files = [file for file in files if beginning.begins_like(file.content)]
    return next(filter(is_kept, files), None)


def _overlapped(source: Source, content: Content, files: Sequence[SentFile], is_kept: IsKept) -> SentFile | None:
    """Return an input that this one mostly repeats, in any order. Or one of those that have most of its records."""
    kept = _kept(files, is_kept)
    # 1. An earlier state of an input may be too small a part of it for its sketch.
    for file in kept:
        if content.records and file.content.may_continue(content):
            return file
    # 2. One pass finds the samples of all inputs. Its memory depends on their number, and not on this file's size.
    if wanted := {sample for file in kept for sample in file.position.sketch.hashes}:
        present = wanted.intersection(hashes_of(_records(source)))
        sharing = [file for file in kept if not present.isdisjoint(file.position.sketch.hashes)]
        for file in sharing:
            if file.position.sketch.is_mostly_among(present):
                return file
        if is_mostly_repeated(content.records, present, [file.position.sketch for file in sharing]):
            return max(sharing, key=lambda file: len(present.intersection(file.position.sketch.hashes)))
    # 3. The notes of release 0.6.0 have no sketch.
    return _with_most_samples(source, [file for file in kept if not file.position.sketch.packed])


def _kept(files: Sequence[SentFile], is_kept: IsKept) -> list[SentFile]:
    """Return the inputs that the raw topic may still have, the newest first."""
    newest_first = sorted(files, key=lambda file: -file.at_ms)
    # Kafka deletes the oldest records first, so a few requests settle it for the notes of years.
    return newest_first[: bisect_left(newest_first, True, key=lambda file: not is_kept(file))]


def _with_most_samples(source: Source, files: Sequence[SentFile]) -> SentFile | None:
    """Return an input most of whose records number 1, 2, 4, 8 and so on are anywhere in this one."""
    wanted = {sample for file in files for sample in file.content.samples}
    present = wanted.intersection(map(digest_of, _records(source))) if wanted else set()
    for file in files:
        samples = {*file.content.samples}
        if 2 * len(samples & present) > len(samples):
            return file
    return None
