"""Send the records of a file or of standard input to a topic, each exactly once."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from dataclasses import asdict, dataclass, field
from functools import partial
from itertools import chain, count
from pathlib import Path

from pydantic import TypeAdapter, ValidationError

from surecount._util import clock, private
from surecount._util.stop import Stop
from surecount._util.wording import plural
from surecount.cluster.kafka import topics
from surecount.cluster.kafka.positioned_producer import (
    OVERHEAD_BYTES,
    EndedError,
    OffsetAndMetadata,
    PositionedProducer,
    committed,
)
from surecount.cluster.kafka.refusals import NoBrokerError
from surecount.cluster.kafka.settings import Topic
from surecount.cluster.kafka.transactional_producer import Record, Records
from surecount.errors import SurecountError
from surecount.feed.encoders.encoder import Encoder, Writing, encoder_of
from surecount.feed.send import recognition
from surecount.feed.send.content import Content
from surecount.feed.send.encoding import check_fit
from surecount.feed.send.forms import Expected
from surecount.feed.send.lines import Chunk, Converted, Input, Position, chunks, lines_after, opened
from surecount.feed.send.reading import Reading
from surecount.feed.send.sent_files import SentFile, SentFiles
from surecount.feed.send.sources import OnStep, Source, checked, no_step
from surecount.model.config import Kafka, Pathway, Pipeline, format_duration
from surecount.model.config.names import FieldPath

_ID = re.compile(r"[A-Za-z0-9._-]{1,120}")
_GIVE_UP_MS = range(1_000, 600_001)
_NOT_FOR_SCRIPTS = ("elapsed_s", "stopped_by", "read_as", "lines", "warnings")

OnProgress = Callable[[int, int | None], None]
"""Called with sent bytes and file size, or, for standard input, with sent records and None."""


@dataclass(frozen=True)
class Options:
    """The options of ``surecount send``. ``file`` is None for standard input."""

    file: Path | None
    pathway: str | None = None
    topic: str | None = None
    key: str | None = None
    id: str | None = None
    resume: bool = False
    again: bool = False
    starts_at: int = 0
    give_up_ms: int = 120_000
    partitions: int | None = None
    """Create a missing topic with this many partitions; with None a missing topic is an error."""
    reading: Reading = field(default_factory=Reading)
    writing: Writing = field(default_factory=Writing)

    @property
    def needs_new_id(self) -> bool:
        """Whether an ID that was used before is an error, and so are records that were sent before."""
        return not self.resume and not self.again


@dataclass
class Summary:
    """The committed part of an input: the number of records and ``bytes``, and the ``position`` of its end.

    ``read_as`` describes an input that was converted to lines; the bytes are then those of the lines.
    ``lines`` accounts for all lines of a table, also those that were sent before. ``warnings`` are about
    what an option has made of it.
    """

    topic: str
    id: str
    position: int
    resumed_from: int | None
    records: int = 0
    bytes: int = 0
    blank: int = 0
    without_key: int = 0
    elapsed_s: float = 0.0
    stopped_by: int | None = None
    read_as: str = ""
    lines: dict[str, int] | None = None
    warnings: tuple[str, ...] = ()

    @property
    def account(self) -> str:
        """What the lines of a table were; empty for any other input."""
        kinds = [f"{number:,} {kind}" for kind, number in (self.lines or {}).items()]
        return f"; lines: {', '.join(kinds)}" if kinds else ""

    def add(self, chunk: Chunk) -> None:
        """Add a committed chunk."""
        self.records += len(chunk.values)
        self.bytes += chunk.size
        self.blank += chunk.blank
        self.without_key += chunk.without_key
        self.position += chunk.size

    def to_dict(self) -> dict[str, object]:
        """Convert to the JSON object of ``--json``."""
        content = {name: value for name, value in asdict(self).items() if name not in _NOT_FOR_SCRIPTS}
        content |= {"lines": self.lines} if self.lines else {}
        content |= {"warnings": [*self.warnings]} if self.warnings else {}
        return {**content, "read_as": self.read_as} if self.read_as else content

    def __str__(self) -> str:
        if self.resumed_from == self.position and self.stopped_by is None:
            return f"nothing left to send: all {self.position:,} bytes are in {self.topic}"
        text = f"{plural(self.records, 'records')} in {self.elapsed_s:.1f} s to {self.topic}"
        text += self.account or (f"; {plural(self.blank, 'blank lines')} skipped" if self.blank else "")
        text += f"; {plural(self.without_key, 'records')} without key" if self.without_key else ""
        text += f"; read as {self.read_as}" if self.read_as else ""
        if self.stopped_by is not None:
            go_on = f"at byte {self.position:,} of the input; --id {self.id} --resume continues there"
            text += f"\nstopped {go_on if self.position else 'before anything was sent; the same command sends it'}"
        return text


@dataclass(frozen=True)
class _Unsent:
    """The unsent rest of an input, and why sending ended early."""

    why: str
    sent: Position
    rest: Iterable[bytes | None]
    gave_up: bool = False


def send(
    pipeline: Pipeline,
    options: Options,
    on_progress: OnProgress = lambda _done, _size: None,
    on_step: OnStep = no_step,
    on_warning: OnStep = no_step,
) -> Summary:
    """Send each record of an input: a line, a row or an element of an array.

    The first Ctrl-C or SIGTERM ends sending after the current transaction, and sets ``stopped_by``; the second one ends
    it at once. Raise SurecountError if the input cannot be read, before anything is sent, or if not all of it was sent.
    """
    _check(options)
    pathway, name = _chosen(pipeline, options)
    kafka, run_id = pipeline.kafka_of(pathway), options.id or recognition.random_id()
    stop, encoder = Stop(), _encoder(pipeline, name, options, on_step)
    with opened(options.file) as raw, ExitStack() as stack:

        def read(known: Position | None) -> Source:
            # A rest file has lines, and an input that an earlier release sent line by line continues so.
            if options.starts_at or (known is not None and _is_by_bytes(known) and known.converted_from is None):
                return Source(raw)
            return stack.enter_context(checked(raw, options.reading, Expected.of(pipeline), on_step))

        # 1. A file is refused without Kafka. Standard input may take long to begin.
        source = read(None) if options.file is not None and not options.resume else None
        try:
            # 2. Look for earlier sends before a transaction starts, which would fence a running one with this ID.
            topic = _target(pipeline, pathway, name, options.partitions)
            files = SentFiles(pipeline, kafka, topic)
            unseen = files.read()
            earlier = None
            if options.file is not None and options.id is None:
                run_id = _id_of_earlier_release(pipeline, kafka, topic, options.file)
            if not run_id:
                source = source or read(None)
                earlier = recognition.continued(source, files.all, files.is_kept)
                run_id = earlier.id if earlier else recognition.content_id(source.content or Content())
            group = pipeline.group_id(f"send.{run_id}")
            refuse_known = partial(recognition.refuse_known, is_kept=files.is_kept, has_ids=_has_ids(pipeline))
            if options.needs_new_id:
                if source is not None:
                    refuse_known(source, unseen)
                    unseen = []
                _refuse_used_id(_parsed(committed(kafka, topic.name, group)), run_id)
            # 3. Fence it, and read what has been committed meanwhile.
            producer = PositionedProducer(
                kafka, [topic], group, who="another send with this ID", give_up_ms=options.give_up_ms, stopped=stop
            )
            known = _parsed(producer.start())
            if options.needs_new_id or (options.resume and (known is None or earlier is not None)):
                files.wait_for_others(on_step)
                unseen = [*files.read(), *unseen]
                known = _position_to_resume(known, earlier, files, run_id) if options.resume else known
            if options.needs_new_id:
                _refuse_used_id(known, run_id)
        except NoBrokerError as error:
            raise _nothing_sent(error, raw, options, run_id) from error

        def commit(chunk: Chunk) -> None:
            records: list[Record | Records] = [Records(topic.name, chunk.values, chunk.keys)]
            records += files.notes(run_id, chunk.end)
            producer.send(records, OffsetAndMetadata(chunk.end.byte, chunk.end.metadata))

        if options.again:
            try:
                # Commit position 0, so that --resume continues this run and not the previous one.
                commit(Chunk(Position()))
            except EndedError as ended:
                error_of_reset = SurecountError(_why(ended, options), "check the brokers")
                raise _nothing_sent(error_of_reset, raw, options, run_id) from ended
        source = source or read(known if options.resume else None)
        if options.needs_new_id:
            refuse_known(source, unseen)
        # 4. Send what is left. One byte more than a record may have is for the line end.
        start, lines = _rest(known, source, options, run_id, topic.max_message_bytes - OVERHEAD_BYTES + 1)
        resumed_from = known.byte if options.resume and known is not None else None
        summary = Summary(topic.name, run_id, start.byte, resumed_from, read_as=source.description, lines=source.tally)
        summary.warnings = source.warnings
        for warning in source.warnings:
            on_warning(warning)

        def sent(chunk: Chunk) -> None:
            summary.add(chunk)
            size = None if options.file is None else source.input.size
            on_progress(summary.records if size is None else summary.position - options.starts_at, size)

        began = clock.monotonic()
        with stop.deferred():
            unsent = _send_all(commit, source.input, lines, start, topic, options, stop, sent, encoder)
        summary.elapsed_s = clock.monotonic() - began
        summary.stopped_by = stop.number
        if unsent is not None and not stop():
            raise _failure(unsent, options, run_id)
    return summary


def _encoder(pipeline: Pipeline, topic: str, options: Options, on_step: OnStep) -> Encoder | None:
    """Return the encoder of a pipeline that has schemas, after checking that all of a file fits."""
    if (encoder := encoder_of(pipeline, topic, options.writing)) is None:
        return None
    if options.file is not None and not options.resume:
        check_fit(options.file, options.reading, Expected.of(pipeline), encoder)
    on_step(f"writing {encoder.kind} with {encoder}")
    return encoder


def _send_all(
    commit: Callable[[Chunk], None],
    source: Input | Converted,
    lines: Iterator[bytes | None],
    start: Position,
    topic: Topic,
    options: Options,
    stop: Stop,
    sent: Callable[[Chunk], None],
    encoder: Encoder | None = None,
) -> _Unsent | None:
    """Send all chunks; return the rest if sending ended before the input did."""
    largest = topic.max_message_bytes - OVERHEAD_BYTES
    key = tuple(options.key.split(".")) if options.key else None
    chunk = Chunk(start)
    try:
        for chunk in chunks(lines, start, key=key, largest=largest, stopped=stop, encode=encoder):
            if chunk.line_count:
                commit(chunk)
                sent(chunk)
    except EndedError as ended:
        why = _why(ended, options)
        if ended.undecided:
            why += f"\nKafka has not confirmed whether the next {plural(chunk.line_count, 'lines were')} committed, too"
        return _Unsent(why, chunk.start, chain(chunk.texts, chunk.unsent, lines), ended.gave_up)
    except SurecountError as error:
        if not isinstance(source, Converted):
            raise
        hint = "if the file changed while it was sent, run the same command with --resume"
        raise SurecountError(f"{error.message}\nthe records before it may be sent", hint, exit_code=1) from error
    if chunk.unsent:
        end = chunk.end
        why = (
            f"line {end.line + 1:,}, at byte {end.byte:,}, makes a record of more than {largest:,} bytes: "
            f"too large for {topic.name} (max.message.bytes={topic.max_message_bytes})"
        )
        why = f"line {end.line + 1:,} does not fit the schema: {chunk.misfit}" if chunk.misfit else why
        return _Unsent(why, end, chain(chunk.unsent, lines))
    return None


def _why(ended: EndedError, options: Options) -> str:
    return f"gave up after {format_duration(options.give_up_ms)}: {ended}" if ended.gave_up else str(ended)


def _parsed(stored: OffsetAndMetadata | None) -> Position | None:
    return None if stored is None else Position.parse(stored.offset, stored.metadata)


def _has_ids(pipeline: Pipeline) -> bool:
    return pipeline.source.event_id is not None


def _is_by_bytes(known: Position) -> bool:
    """Whether a release up to 0.5.0 has begun the input, and so has not described its records."""
    return known.byte > 0 and known.content is None


def _id_of_earlier_release(pipeline: Pipeline, kafka: Kafka, topic: Topic, file: Path) -> str:
    """Return the ID under which a release up to 0.5.0 has begun a file with this path; empty if none has."""
    run_id = recognition.path_id(file)
    known = _parsed(committed(kafka, topic.name, pipeline.group_id(f"send.{run_id}")))
    return run_id if known is not None and (known.content is None or not known.byte) else ""


def _position_to_resume(
    known: Position | None, earlier: SentFile | None, files: SentFiles, run_id: str
) -> Position | None:
    """Return the position of the newest note. The consumer group may have expired, or have served another input."""
    if known is not None and not known.byte:  # --again has just begun
        return known
    for file in files.all:
        if (file.key == earlier.key if earlier else file.id == run_id) and files.is_kept(file):
            return file.position
    return known


def _check(options: Options) -> None:
    if options.resume and options.again:
        raise SurecountError(
            "--resume and --again exclude each other", "--resume sends the rest, --again sends the whole input"
        )
    if options.id is not None and not _ID.fullmatch(options.id):
        raise SurecountError(f"--id {options.id!r} is not valid", "use up to 120 letters, digits, dots, - and _")
    if options.resume and options.file is None and options.id is None:
        raise SurecountError("--resume of standard input needs --id", "give the ID with which it was sent")
    if options.starts_at and not (options.resume and options.id):
        raise SurecountError(
            "--starts-at needs --resume and --id", "use all options of the message that named the rest file"
        )
    if options.give_up_ms not in _GIVE_UP_MS:
        raise SurecountError(
            f"--give-up-after {format_duration(options.give_up_ms)} is out of range", "give 1 s to 10 min"
        )
    if options.key is not None:
        try:
            TypeAdapter(FieldPath).validate_python(options.key)
        except ValidationError as error:
            raise SurecountError(
                f"--key {options.key!r} is not a field name", "write customer or order.customer, for example"
            ) from error


def _chosen(pipeline: Pipeline, options: Options) -> tuple[Pathway, str]:
    """Return the pathway and topic of the options; raise SurecountError if the pipeline does not have them."""
    pattern = pipeline.source.topic_pattern
    if options.topic:
        pipeline = pipeline.with_found([options.topic])
    elif pattern and not pipeline.source.topics:
        raise SurecountError(f"{pipeline.name} has only source.topic_pattern", "name a matching topic with --topic")
    pathways = {pathway.name: pathway for pathway in pipeline.pathways}
    pathway = pathways.get(options.pathway) if options.pathway else pipeline.pathways[0]
    if pathway is None:
        raise SurecountError(f"there is no pathway {options.pathway!r}", f"the pathways are: {', '.join(pathways)}")
    name = options.topic or pathway.topics[0]
    if name not in pathway.topics:
        known = ", ".join([*pathway.topics, *([f"those that match {pattern}"] if pattern else [])])
        raise SurecountError(f"pathway {pathway.name!r} has no topic {name!r}", f"its topics are: {known}")
    return pathway, name


def _target(pipeline: Pipeline, pathway: Pathway, name: str, partitions: int | None) -> Topic:
    """Return the topic, which is created if ``partitions`` are given; raise SurecountError if it is missing."""
    if partitions is not None:
        topics.ensure_raw(pipeline, pathway, partitions)
    topic = topics.describe_raw(pipeline, pathway).get(name)
    if topic is None:
        servers = pipeline.kafka_of(pathway).bootstrap_servers
        raise SurecountError(
            f"topic {name!r} does not exist at {servers}",
            "create it, or add --partitions N",
        )
    return topic


def _rest(
    known: Position | None, source: Source, options: Options, run_id: str, longest: int
) -> tuple[Position, Iterator[bytes | None]]:
    """Skip the part of the input that was sent. Return the position to start from, and the lines after it."""
    whole = source.from_start()
    if not options.resume or (known is not None and not known.byte and not options.starts_at):
        return Position(converted_from=source.converted_from), whole.lines(longest)
    if known is None:
        what = f"ID {run_id}" if options.id else f"the records of {whole.name}"
        raise SurecountError(
            f"Kafka has no position for {what}: nothing was sent, the input has changed, or the topic has deleted it",
            "if nothing was sent, leave out --resume; else find the last line that is in the topic, copy the lines "
            "after it to a new file, and send that",
        )
    if options.starts_at or _is_by_bytes(known):
        return whole.skip_to(known, options.starts_at), whole.lines(longest)
    return known, lines_after(whole.name, whole.lines(longest), known)


def _refuse_used_id(known: Position | None, run_id: str) -> None:
    if known is not None and known.byte:
        raise SurecountError(
            f"{known.byte:,} bytes ({plural(known.line, 'lines')}) were already sent with ID {run_id}",
            "`--resume` continues there, `--again` sends the whole input once more",
            exit_code=1,
        )


def _failure(unsent: _Unsent, options: Options, run_id: str) -> SurecountError:
    """Write the rest of the input to a file if needed; return an error that says how to continue."""
    sent = unsent.sent
    text = f"{unsent.why}\nsent: the first {sent.byte:,} bytes of the input ({plural(sent.line, 'lines')})"
    # Without a committed position, --resume would be refused.
    resumes = options.resume or sent.byte > 0
    go_on = f"the same command with --resume sends the rest of {options.file}" if resumes else "send again"
    if options.file is None:
        rest = write_rest(Path(f"{run_id}.rest"), unsent.rest)
        resume = f" --resume --starts-at {sent.byte}" if resumes else ""
        go_on = f"surecount send PIPELINE {rest} --id {run_id}{resume}{options.writing} sends it"
        text += f"; the rest is in {rest}"
    elif unsent.gave_up:
        rest = write_rest(options.file.with_name(f"{options.file.name}.rest"), unsent.rest)
        text += f"; the rest is in {rest}, too"
    return SurecountError(text, go_on, exit_code=1)


def _nothing_sent(error: SurecountError, source: Input, options: Options, run_id: str) -> SurecountError:
    """Return the error for an unavailable Kafka; write standard input to a file, since it cannot be read again."""
    if options.file is not None:
        return SurecountError(f"{error.message}\nsent: nothing", f"{error.hint}, and send again", exit_code=1)
    rest = write_rest(Path(f"{run_id}.rest"), source.blocks())
    resume = " --resume" if options.resume else ""
    go_on = f"surecount send PIPELINE {rest} --id {run_id}{resume}{options.reading}{options.writing} sends it"
    return SurecountError(f"{error.message}\nsent: nothing; all of the input is in {rest}", go_on, exit_code=1)


def write_rest(path: Path, lines: Iterable[bytes | None]) -> Path:
    """Write lines to ``path``, or to that with a number appended if it exists; return the path."""
    for number in count(1):
        rest = path if number == 1 else path.with_name(f"{path.name}.{number}")
        try:
            with open(rest, "xb", opener=private.opener) as file:
                file.writelines(line for line in lines if line)
                file.flush()
                os.fsync(file.fileno())
        except FileExistsError:
            continue
        except OSError as error:
            raise SurecountError(f"the rest of the input can't be written to {rest}: {error.strerror}") from error
        return rest
    raise AssertionError("count() does not end")
