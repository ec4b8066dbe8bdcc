"""What ``surecount void`` is asked to take out: read event ids and origins as users write them."""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from surecount._util import text_files
from surecount._util.wording import plural
from surecount.cluster.kafka import topics
from surecount.errors import SurecountError
from surecount.fates.records import events
from surecount.fates.records.topics import Topics
from surecount.history.journal.entries import EventId, Origin
from surecount.history.log import KafkaLog
from surecount.model.config import Pipeline
from surecount.model.refusals import COPIES, NOT_FOUND, RECORDS_GONE, check_codes
from surecount.model.spec import Field

MOST = 10_000
"""The ids and origins of one command. They are all in one record of the journal."""
MOST_REASON = 500

GivenId = str | int | Sequence[str | int]

_MOST_BYTES = 16 << 20
_ORIGIN = re.compile(r"(?:([^/]+)/)?([a-zA-Z0-9._-]+):([0-9]{1,9}):([0-9]{1,18})")
_INT = re.compile(r"-?[0-9]{1,19}")
_INT64 = range(-(1 << 63), 1 << 63)


@dataclass(frozen=True)
class Request:
    """Events to void, each once. With ``accepts_unknown``, an id needs no record.

    The ids are of events ``between`` two times, in ms since 1970, if that is given.
    With ``accepts_gone``, an id becomes void even if its event cannot be subtracted.
    ``told_late`` are void ids of an earlier generation that this one has to be told, and may have counted.
    ``ends_ids_of`` are earlier generations whose void ids mean nothing in this one.
    With ``takes_copies``, it is for the records for which ``close`` has last refused, since they repeat an id.
    """

    ids: tuple[EventId, ...] = ()
    origins: tuple[Origin, ...] = ()
    reason: str = ""
    accepts_unknown: bool = False
    between: tuple[int, int] | None = None
    accepts_gone: bool = False
    told_late: tuple[EventId, ...] = ()
    ends_ids_of: tuple[int, ...] = ()
    takes_copies: bool = False


def request(
    pipeline: Pipeline,
    ids: Iterable[GivenId],
    origins: Iterable[str],
    reason: str,
    accept: Collection[str] = (),
    between: tuple[int, int] | None = None,
) -> Request:
    """Check what a user has given. Kafka is asked only for a position of a copy. Raises SurecountError."""
    ids, origins = list(ids), list(origins)
    if COPIES in accept and (ids or origins):
        raise SurecountError(
            f"--accept {COPIES} takes no events", "it voids the copies that `surecount close` has found"
        )
    if not (ids or origins or COPIES in accept):
        raise SurecountError("no event is named", "give --id, --ids-from or --origin; or --settle alone")
    if len(ids) + len(origins) > MOST:
        what = f"{plural(len(ids) + len(origins), 'ids')} and origins are too many for one void"
        raise SurecountError(what, f"give up to {MOST:,} at a time; for more, add a filter and run `surecount recount`")
    if not reason.strip() or len(reason) > MOST_REASON or not _is_unicode(reason):
        raise SurecountError(f"a void needs a reason of up to {MOST_REASON} characters", "give --reason TEXT")
    check_codes("void", accept)
    fields = pipeline.source.id_fields
    if ids and not fields:
        raise SurecountError(
            f"the events of {pipeline.name} have no ids, since source.event_id is not set",
            "give --origin TOPIC:PARTITION:OFFSET; `surecount explain` shows origins",
        )
    return Request(
        tuple(dict.fromkeys(parse_id(given, fields) for given in ids)),
        tuple(dict.fromkeys(_origin(pipeline, text) for text in origins)),
        reason,
        NOT_FOUND in accept,
        between,
        RECORDS_GONE in accept,
        takes_copies=COPIES in accept,
    )


def check_reason(reason: str, hint: str) -> None:
    """Raise SurecountError unless the journal can keep the ``--reason`` of a recount or a rebuild."""
    if not reason.strip() or len(reason) > MOST_REASON:
        raise SurecountError(f"--reason needs 1 to {MOST_REASON} characters", hint)
    if not _is_unicode(reason):
        raise SurecountError("--reason is not UTF-8")


def read_ids(file: Path) -> list[str]:
    """The lines of a file that are not blank. Spaces belong to an id. Raises SurecountError."""
    hint = f"give a file in UTF-8 with up to {MOST:,} ids, one on each line"
    try:
        with file.open("rb") as opened:
            content = opened.read(_MOST_BYTES + 1)
        if len(content) > _MOST_BYTES:
            raise SurecountError(f"--ids-from {file}: it has over {_MOST_BYTES >> 20} MiB", hint)
        text = text_files.decode(content)
    except (OSError, UnicodeError) as error:
        raise SurecountError(f"--ids-from {file}: {error}", hint) from error
    return [line for line in re.split("[\r\n]", text) if line.strip()]


def parse_id(given: GivenId, fields: Sequence[Field]) -> EventId:
    """Read an id: the value of its field, or for several fields their values, also as the text of a JSON array."""
    parts: object = [given] if isinstance(given, str | int) else [*given]
    if len(fields) > 1 and isinstance(given, str):
        try:
            parts = json.loads(given)
        except (ValueError, RecursionError):
            parts = None
    if not isinstance(parts, list) or len(parts) != len(fields):
        example = json.dumps([field.name.upper() for field in fields], separators=(",", ":"))
        hint = f"write --id '{example}'" if len(fields) > 1 else "give its value alone"
        raise SurecountError(f"--id {given}: an id has {' and '.join(field.name for field in fields)}", hint)
    return tuple(_text(part, field, given) for part, field in zip(parts, fields, strict=True))


def id_text(event_id: EventId) -> str:
    """An id as ``--id`` takes it."""
    return event_id[0] if len(event_id) == 1 else json.dumps(event_id, ensure_ascii=False, separators=(",", ":"))


def origin_text(pipeline: Pipeline, origin: Origin) -> str:
    """An origin as ``--origin`` takes it."""
    return events.origin_text(origin, with_pathway=len(_pathways_of(pipeline, origin.topic)) != 1)


def _text(part: object, field: Field, given: GivenId) -> str:
    """The text that ingest hashes."""
    text = str(part).lower() if isinstance(part, bool) else str(part) if isinstance(part, str | int) else None
    if text is not None:
        if field.type == "int" and _INT.fullmatch(text) and int(text) in _INT64:
            return str(int(text))
        if (field.type == "bool" and text in ("true", "false")) or (field.type == "string" and _is_unicode(text)):
            return text
    kind = {"int": "an integer of 64 bits", "bool": "true or false"}.get(field.type, "a text in UTF-8")
    raise SurecountError(f"--id {given!a}: {field.name} is {kind}", "`surecount explain` shows ids")


def _is_unicode(text: str) -> bool:
    return text.encode(errors="ignore").decode() == text


def _pathways_of(pipeline: Pipeline, topic: str) -> list[str]:
    return [pathway.name for pathway in pipeline.with_found([topic]).pathways if topic in pathway.topics]


def _origin(pipeline: Pipeline, text: str) -> Origin:
    if (match := _ORIGIN.fullmatch(text)) is None:
        raise SurecountError(f"--origin {text}: not an origin", "write TOPIC:PARTITION:OFFSET, such as events:0:17")
    pathway, topic, partition, offset = match[1], match[2], int(match[3]), int(match[4])
    pathways = _pathways_of(pipeline, topic)
    if pathway is not None:  # it may name a topic that the file no longer lists
        return Origin(pathway, topic, partition, offset)
    if len(pathways) == 1:
        return Origin(pathways[0], topic, partition, offset)
    if pathways:
        what = f"--origin {text}: the pathways {' and '.join(pathways)} have a topic {topic}"
        raise SurecountError(what, f"put the pathway in front: {pathways[0]}/{text}")
    if topic in (pipeline.topics.duplicates, *pipeline.copies, *(pipeline.replayed_topics * pipeline.is_inline)):
        return origin_of_copy(pipeline, topic, partition, offset)
    raise SurecountError(f"--origin {text}: {pipeline.name} does not read {topic}", "`surecount explain` shows origins")


def origin_of_copy(pipeline: Pipeline, topic: str, partition: int, offset: int) -> Origin:
    """The origin of a clean record, a duplicate, a relay's copy or a replayed record."""
    begin, end = topics.offsets(pipeline.kafka, [topic]).get((topic, partition), (0, 0))
    ranges = {(topic, partition): (offset, offset + 1)} if begin <= offset < end else {}
    for message in KafkaLog(pipeline.kafka).messages(ranges):
        if (origin := Topics(pipeline).origin_of(message))[1:] != (topic, partition, offset):
            # A replay of the aggregate job's reject names its first position in the clean topic.
            is_returned = origin[1:3] == (topic, partition) and origin.offset < offset
            return origin_of_copy(pipeline, *origin[1:]) if is_returned else origin
    what = f"{topic} has no record with an origin at offset {offset} of partition {partition}"
    raise SurecountError(what, "`surecount explain` shows origins", exit_code=1)
