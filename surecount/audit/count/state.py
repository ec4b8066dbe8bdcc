"""What a continuous audit remembers, and the file that holds it.

A file replaces the one before in one step. So positions and residuals always belong together, whenever the process or
the machine stops.
"""

from __future__ import annotations

import fcntl
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import IO, Any

import orjson
import pyarrow as pa

from surecount._util import private
from surecount._util.versions import version_of
from surecount.audit.count import migrations
from surecount.audit.count.durable import read_table, replace_file, unusable, write_table
from surecount.audit.count.share import ALL, Share
from surecount.audit.count.value_log import Extent, ValueLog
from surecount.audit.outputs.given_up import RecordId
from surecount.audit.outputs.rejects import Reject
from surecount.audit.subtotals.times import Times, as_times
from surecount.cluster.kafka.partition import TopicPartition
from surecount.errors import SurecountError
from surecount.history.deletions.retention import Reach

VERSION = 8
_STATUS_VERSION = 1
_HEADER = b"surecount"
_BEGIN_AGAIN = "choose another --state: the audit then begins again"
_OFFSETS = ("positions", "judged_at", "rejects_from")
_NUMBERS = ("results", "windows", "differences", "unjudged", "verdict_ms", "filtered")
_PLAIN = ("topic_ids", "closed_through", *_NUMBERS, "forgotten", "watermarks", "doubted")


@dataclass
class OpenReject:
    """A record whose rejects differ so far: the one expected, those found, and at how many checkpoints in a row."""

    expected: Reject | None = None
    found: list[Reject] = field(default_factory=list)
    seen: int = 0


@dataclass
class Watch:
    """The windows of a recount that has taken in records start from ``begin`` to before ``end`` (ms).

    ``late`` counts their outputs since its first proof; ``checked`` is that number before its last one.
    If that proof found that it ``is_wrong``, the next one waits for another recount.
    """

    begin: int
    end: int
    late: int = 0
    checked: int = 0
    is_wrong: bool = False


@dataclass
class JournalState:
    """What a continuous audit remembers of the journal.

    - ``proven``: the number of the last entry that was checked; ``unproven``: how many could not be proven
    - ``adjustments``: the number of those that were read, by the entry that they name
    - ``reported``: the entries, and the journal, whose lasting difference was reported
    - ``voided``: records that voids have taken out, once for each aggregate
    - ``right``: the entries that were proven, and have had no difference since
    - ``watched``: by id, the entries that are proven again: recounts after new outputs, which may count a record twice,
      and voids of which ingest has passed a copy
    - ``paused_until``: none is proven again before this time, in ms since 1970
    """

    proven: int = 0
    unproven: int = 0
    adjustments: dict[str, int] = field(default_factory=dict)
    reported: list[str] = field(default_factory=list)
    voided: int = 0
    watched: dict[str, Watch] = field(default_factory=dict)
    paused_until: int = 0
    right: list[str] = field(default_factory=list)


@dataclass
class State:
    """The state between two steps.

    - ``positions``: the next offset to read, of each input and output partition
    - ``judged_at``: the input offsets of the last verdict
    - ``tables``: the residuals of each aggregate, by a text that identifies it; and its sets of distinct values
    - ``closed_through``: the end of the last window with an output (ms), by the same text
    - ``forgotten``: the end of the last window whose sets are dropped (ms), by the same text
    - ``watermarks``: what was known of the job's watermark at each of the last checkpoints (ms)
    - ``rejects``: records whose rejects differ so far
    - ``rejects_from``: rejects of input records before these offsets are not compared
    - ``reach``: the windows that deleted records may concern
    - ``results``, ``windows``: results read, and those of them that are judged
    - ``differences``, ``unjudged``: windows, rejects and other outputs that differ, and those that cannot be judged
    - ``filtered``: records that the job has filtered, once for each aggregate
    - ``verdict_ms``: the time of the last verdict, in ms since 1970; 0 before the first one
    - ``doubted``: by the name of an aggregate, or "" for all, the starts of the windows that are not proven
    """

    positions: dict[TopicPartition, int] = field(default_factory=dict)
    judged_at: dict[TopicPartition, int] = field(default_factory=dict)
    topic_ids: dict[str, str] = field(default_factory=dict)
    tables: dict[str, pa.Table] = field(default_factory=dict)
    closed_through: dict[str, int] = field(default_factory=dict)
    rejects: dict[RecordId, OpenReject] = field(default_factory=dict)
    rejects_from: dict[TopicPartition, int] = field(default_factory=dict)
    reach: Reach = field(default_factory=Reach)
    results: int = 0
    windows: int = 0
    differences: int = 0
    unjudged: int = 0
    verdict_ms: int = 0
    filtered: int = 0
    forgotten: dict[str, int] = field(default_factory=dict)
    watermarks: list[int] = field(default_factory=list)
    journal: JournalState = field(default_factory=JournalState)
    doubted: dict[str, Times] = field(default_factory=dict)


@dataclass(frozen=True)
class Status:
    """How far an audit is, for people and for metrics.

    - ``windows``: windows of keys that were judged
    - ``differences``: windows, rejects and other outputs that differ, since the audit began
    - ``unjudged``: windows that cannot be judged, as records are deleted, or in which a measure cannot be proven
    - ``behind``: records that the job has read or written, and the audit has not read
    - ``filtered``: records that the job has filtered, once for each aggregate
    - ``verdict_ms``: the time of the last verdict, in ms since 1970; 0 before the first one
    - ``voided``: records that voids have taken out, once for each aggregate; ``adjustments``: those that were read
    - ``entries``: entries of the journal that were checked; ``unproven_entries``: those that could not be proven
    """

    windows: int = 0
    differences: int = 0
    unjudged: int = 0
    behind: int = 0
    verdict_ms: int = 0
    filtered: int = 0
    voided: int = 0
    adjustments: int = 0
    entries: int = 0
    unproven_entries: int = 0


class Store:
    """The files of one audit in a folder: its state, its status, and a lock that is held until the process ends.

    Raises SurecountError if another process uses them, or the folder cannot be written.
    """

    def __init__(self, folder: Path, pipeline: str, share: Share = ALL) -> None:
        self._share = share
        name = pipeline if share.shards == 1 else f"{pipeline}.{share.shard}-of-{share.shards}"
        self._file, self._status = folder / f"{name}.state", folder / f"{name}.json"
        self._lock: IO[bytes]
        self.size = 0
        """The bytes of the state that was saved last, before compression and without its sets."""
        self._values = ValueLog(self.file("values"))
        try:
            private.make_folder(folder)
            self._lock = open(folder / f"{name}.lock", "wb", opener=private.opener)  # noqa: SIM115
            fcntl.flock(self._lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise SurecountError(
                f"another audit uses {self._file}", "end it first, or choose another --state"
            ) from error
        except OSError as error:
            raise unusable(folder, error) from error

    def close(self) -> None:
        """Let go of the lock."""
        self._lock.close()

    def file(self, suffix: str) -> Path:
        """The path of another file of this audit."""
        return self._file.with_suffix(f".{suffix}")

    def load(self) -> State | None:
        """Read the state. Returns None before the first one was saved."""
        try:
            with self._file.open("rb") as file:
                if file.read(len(_HEADER)) != _HEADER:
                    raise SurecountError(f"{self._file} is not the state of an audit", "choose another --state")
                content = orjson.loads(file.read(int.from_bytes(file.read(8), "little")))
                version = version_of(content, VERSION, str(self._file))
                if version < migrations.FIRST_VERSION:
                    raise SurecountError(f"{self._file} is of a version before the first release", _BEGIN_AGAIN)
                if content["sample"] != self._share.sample:
                    raise SurecountError(
                        f"{self._file} is of an audit with --sample {content['sample']}",
                        "give that --sample, or choose another --state",
                    )
                tables = {name: read_table(file) for name in content["tables"]}
            migrations.convert_state(version, content, tables)
            return _state(content, tables | self._values.read(Extent(*content["values"])))
        except FileNotFoundError:
            return None
        except (OSError, ValueError, KeyError, TypeError, OverflowError, MemoryError) as error:
            if isinstance(error, OSError) and error.errno:  # Arrow raises one without a number for a cut table
                raise unusable(self._file, error) from error
            raise SurecountError(f"{self._file} is damaged: {error}", f"restore it, or {_BEGIN_AGAIN}") from error

    def save(self, state: State, saved_rows: Mapping[str, int] = {}) -> None:
        """Replace the state. After a crash, either the old or the new one is there.

        ``saved_rows`` names the tables that are sets, each with the number of its first rows that the last save had.
        """
        extent = self._values.write({name: state.tables[name] for name in saved_rows}, saved_rows)
        tables = {name: table for name, table in state.tables.items() if name not in saved_rows}
        head = {"version": VERSION, "sample": self._share.sample, "tables": [*tables], "values": [*extent]}
        content = orjson.dumps(head | _content(state))

        def write(file: IO[bytes]) -> None:
            file.write(_HEADER + len(content).to_bytes(8, "little") + content)
            for table in tables.values():
                write_table(file, table)

        replace_file(self._file, write)
        self._values.commit(extent)
        self.size = len(content) + sum(table.nbytes for table in tables.values())

    def save_status(self, status: Status) -> None:
        """Replace the status, which :func:`status_of` reads."""
        content = orjson.dumps({"version": _STATUS_VERSION, **asdict(self._share), **asdict(status)})
        replace_file(self._status, lambda file: file.write(content))


def status_of(folder: Path, pipeline: str) -> Status | None:
    """The status of a pipeline's audits in a folder, over all shards. None if there is none.

    If the status of a shard is missing, there was no verdict. Raises SurecountError if the folder cannot be read.
    """
    try:
        files = [folder / f"{pipeline}.json", *folder.glob(f"{pipeline}.*-of-*.json")]
        found = [_read_status(file) for file in files if file.exists()]
    except (OSError, ValueError) as error:
        raise SurecountError(f"{folder}: {error}", "name the --state folder of surecount audit --follow") from error
    if not found:
        return None
    names = ("windows", "differences", "unjudged", "behind")
    is_complete = len(found) >= max(one["shards"] for one in found)
    verdict_ms = min(one["verdict_ms"] for one in found) if is_complete else 0
    # Each shard reads all records, and the first one proves the journal.
    of_any = ("filtered", "voided", "adjustments", "entries", "unproven_entries")
    most = {name: max(one[name] for one in found) for name in of_any}
    return Status(**{name: sum(one[name] for one in found) for name in names}, verdict_ms=verdict_ms, **most)


def _read_status(file: Path) -> dict[str, Any]:
    content = orjson.loads(file.read_bytes())
    version_of(content, _STATUS_VERSION, f"the status of an audit in {file.parent}")
    return migrations.converted_status(content)


def _listed(offsets: Mapping[TopicPartition, int]) -> list[Any]:
    return [[*topic_partition, offset] for topic_partition, offset in offsets.items()]


def _offsets(listed: list[Any]) -> dict[TopicPartition, int]:
    return {(topic, partition): offset for topic, partition, offset in listed}


def _content(state: State) -> dict[str, Any]:
    """What is stored as JSON: everything but the tables."""
    return {
        **{name: _listed(getattr(state, name)) for name in _OFFSETS},
        **{name: getattr(state, name) for name in _PLAIN},
        "rejects": [
            [*record, one.expected and [*one.expected], list(map(list, one.found)), one.seen]
            for record, one in state.rejects.items()
        ],
        "reach": [state.reach.input, state.reach.outputs],
        "journal": asdict(state.journal),
    }


def _state(content: dict[str, Any], tables: dict[str, pa.Table]) -> State:
    rejects = {
        (topic, partition, offset): OpenReject(
            None if expected is None else Reject(*expected), [Reject(*one) for one in found], seen
        )
        for topic, partition, offset, expected, found, seen in content["rejects"]
    }
    given = {name: content[name] for name in _PLAIN}
    given |= {name: _offsets(content[name]) for name in _OFFSETS}
    given["doubted"] = {name: as_times(starts) for name, starts in content["doubted"].items()}
    watched = {entry: Watch(**watch) for entry, watch in content["journal"]["watched"].items()}
    journal = JournalState(**content["journal"] | {"watched": watched})
    return State(**given, tables=tables, rejects=rejects, reach=Reach(*content["reach"]), journal=journal)
