"""The table of refusals: their codes, causes and cures, and the commands whose ``--accept`` takes each. Pure.

``docs/reference/refusals.md`` is made from it. Ledgers, journals and statements store the codes, so none may change.
A rule says what it has found, with names and numbers, and may know a more exact cure than the table.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from surecount.errors import SurecountError
from surecount.model.config.generations import REBUILD


class RefusalKind(NamedTuple):
    """A row of the table. Without ``if_accepted``, no ``--accept`` overrides it.

    In ``cure``, the fields of :class:`Spelling` stand for options that each launcher spells in its own way.
    """

    code: str
    cause: str
    cure: str
    if_accepted: str = ""


@dataclass(frozen=True)
class Occasion:
    """The refusals of some ``commands``. ``guide`` is the page in ``docs/`` that explains them."""

    title: str
    commands: tuple[str, ...]
    guide: str
    kinds: list[RefusalKind] = field(default_factory=list)

    def add(self, code: str, cause: str, cure: str, if_accepted: str = "") -> str:
        """Add a row, and return its code."""
        self.kinds.append(RefusalKind(code, cause, cure, if_accepted))
        return code


_STARTING = ("submit", "start", "rescale", "upgrade", "recover", "deploy", "rebuild")

# fmt: off
_START = Occasion("Starting a job", _STARTING, "guides/lifecycle.md#what-is-refused")
NOT_NEWEST = _START.add(
    "not_newest", "there is a newer snapshot", "start from the newest snapshot in `surecount snapshots PIPELINE`",
    "results written after the snapshot are written again",
)
RECORDS_GONE = _START.add(
    "records_gone", "Kafka has deleted the next records",
    "restore them from a mirror; in future, set retention.ms longer than any outage",
    "the deleted records are never counted",
)
_START.add(
    "records_replaced", "a broker has lost records that the job has counted", REBUILD,
    "the records that have got the offsets of lost ones are never counted",
)
TOPIC_MADE_ANEW = _START.add(
    "topic_made_anew", "a topic was deleted or created again, or has lost its end", f"restore the topic; or {REBUILD}",
    "the job reads on at that offset, or from the earliest record if the partition ends before it",
)
TRANSACTIONS_GONE = _START.add(
    "transactions_gone", "Kafka has deleted the snapshot's uncommitted output",
    "`surecount audit` names the missing results, and `surecount recount` restores their numbers",
    "the records in those transactions are missing from the outputs",
)
COMPACTED_SOURCE = _START.add(
    "compacted_source", "a raw topic is compacted", "give the topic cleanup.policy=delete",
    "records that compaction removes before the job reads them are never counted, and the audit cannot check those "
    "that it removes later",
)
TIMES_IN_1970 = _START.add(
    "times_in_1970", "the event times are in 1970, so their unit is probably wrong", "set the unit of the event time",
    "these records count in windows of 1970",
)
FAILS_TRIAL = _START.add(
    "fails_trial", "the shipped code does not run, or rejects what the old rules count", "fix the code or the rules",
    "the job rejects such records, or fails, unless its workers have what is missing here",
)
NAMESAKE = _START.add(
    "namesake", "another job of this name may still run", "stop the other job, or give this pipeline another name",
    "if the other job still runs, both read all records and write them twice",
)
DRAINED = _START.add(
    "drained", "a release up to 0.5.0 has taken the savepoint with `--drain`",
    "start from a snapshot that was taken without --drain",
    "a late event may become a result, which the adjustments of a closed period lack",
)
UNCHECKED = _START.add(
    "unchecked", "a relay's cluster is down, so its next records may be deleted", "wait until the cluster is back",
    "if records are deleted, the job fails until a start accepts records_gone",
)
SNAPSHOT_GONE = _START.add(
    "snapshot_gone", "the snapshot was removed, or never completed",
    f"restore its files, or choose one of `surecount snapshots PIPELINE` {{snapshot}}; if all are lost, {REBUILD}",
)
EARLIER_RUNS = _START.add(
    "earlier_runs", "`submit` would start from nothing, although the job has run",
    f"continue the last run with `surecount start` (--from PATH selects a snapshot); to count again, {REBUILD}",
)
EARLIER_OUTPUT = _START.add(
    "earlier_output", "a command would start from nothing, although the output topics have records",
    f"continue the earlier run with `surecount start`; if its state is lost, {REBUILD}",
)
GENERATION = _START.add(
    "generation", "no rebuild has begun the file's `generation`",
    "`surecount rebuild PIPELINE --reason TEXT` begins it; a new pipeline needs no `generation`",
)
UID = _START.add("uid", "the snapshot is of a job with another `uid`", f"start that job from it; or {REBUILD}")
PARALLELISM = _START.add(
    "parallelism", "the parallelism exceeds `state.max_parallelism`", "set {parallelism} to that number or less"
)
_START.add("sources", "the job would leave a topic that it has not read to its end", "list the topic again")
_START.add("bounded", "a bounded run would continue as a live job, or the reverse", "keep `--bounded` as it was")
for _code, _setting in {
    "max_parallelism": "`state.max_parallelism`", "buckets": "`state.buckets`", "placement": "`state.placement`",
    "deduplicate": "`deduplicate`", "event_id": "`source.event_id`", "outputs": "the name of an output topic",
}.items():
    _START.add(_code, f"{_setting} has changed", f"change it back; or {REBUILD}")
for _code, _cause in {
    "aggregate_key": "an aggregate has another key",
    "aggregate_sum": "a sum was removed, or has another type",
    "aggregate_measure": "another measure was removed, or has another type",
    "aggregate_again": "a new aggregate has the name of a removed one",
}.items():
    _START.add(_code, _cause, f"give the aggregate a new name; or {REBUILD}")

# `recover` passes its codes on to the start of the jobs, whose runs record them.
_RECOVERY = Occasion("Recovering a backup", _STARTING, "guides/recovery.md#recover-a-backup")
_RECOVERY.add(RECORDS_GONE, "an input partition is empty", "restore it", "the missing records are never counted")
WRITTEN_AGAIN = _RECOVERY.add(
    "written_again", "an output topic has records from after the backup", "restore it only up to the backup",
    "output written after the backup is there twice",
)
SEVERAL_PLACES = _RECOVERY.add(
    "several_places", "the records before an offset occur several times", "make sure that the topic kept its offsets",
    "the offset stored in the backup is used",
)
BEGINNING_UNKNOWN = _RECOVERY.add(
    "beginning_unknown", "all records before an offset were deleted", "restore only the records after the backup",
    "the partition is read from its earliest record",
)
JOURNAL_AHEAD = _RECOVERY.add(
    "journal_ahead", "a recount or void came after the backup",
    "restore the journal and the corrections only up to the backup",
    "recounts and voids after the backup may be missing in the numbers, or count twice",
)
JOURNAL_MOVED = _RECOVERY.add(
    "journal_moved", "there is a journal, and offsets differ", "restore the topics with their offsets",
    "a view may have adjusted windows wrong until a recount, and void origins name other records",
)
OUTBOX_BEHIND = _RECOVERY.add(
    "outbox_behind", "Kafka lacks what the readers of outboxes were told", "restore their topic from a mirror",
    "it is restored from the backup, and what the readers were told since then is told again, with new ids",
)
_RECOVERY.add("copy_differs", "the copy does not fit the backup", "restore the topics as they were at the backup")
IDS_MOVED = _RECOVERY.add("ids_moved", "offsets differ, and serve as event ids", "restore the topic with its offsets")

_MOVES = Occasion(
    "Counting again", ("recount", "deploy", "rebuild"), "guides/corrections.md#records-that-change-their-account"
)
TAKES_OUT = _MOVES.add(
    "takes_out", "the rules would reject or filter records that have counted",
    "let the rules accept them again, or give a later `--from`",
    "they no longer count, and the rejected ones become open rejects",
)
REVIVES = _MOVES.add(
    "revives", "the rules would count dismissed rejects", "void them, or give a later `--from`",
    "an event that was sent again may count twice",
)

_REBUILD = Occasion("Rebuilding", ("rebuild", "deploy"), "guides/recovery.md#rebuild")
_REBUILD.add(
    RECORDS_GONE, "Kafka lacks raw records that have counted, or the journal", "restore them",
    "it counts what is left, and queries mark the windows as `incomplete`",
)
NOT_FOUND = _REBUILD.add(
    "not_found", "a void record cannot be found, or its id cannot be carried over",
    "rebuild with the old `event_id` first, or wait until the record has come",
    "that event may count until you void it again",
)
RESTATES = _REBUILD.add(
    "restates", "it would change windows that a `deploy --from` has left alone",
    "let your function choose amounts by the event time, or deploy with an earlier `--from`",
    "these windows get the present rules",
)
_REBUILD.add(
    "unexplained", "the new generation has other numbers without a cause",
    "look for copies with other values, and for a function that depends on more than its record",
    "the new numbers answer",
)

_VOID = Occasion("Voiding", ("void",), "guides/corrections.md#void-events")
_VOID.add(NOT_FOUND, "no record has the id", "check it with `surecount explain`", "the event is void before it comes")
_VOID.add(
    RECORDS_GONE, "Kafka has deleted the record", "restore it",
    "the event stays in the numbers, and only later copies and recounts leave it out",
)
COPIES = _VOID.add(
    "copies", "`close` has refused for retries with another event time", "", "it voids the retries that were found"
)

_CLOSE = Occasion("Closing a period", ("close",), "guides/periods.md#what-close-refuses")
_DOUBT = "the doubt stays in the statement"
_CLOSE.add(RECORDS_GONE, "the run ledger or records are lost", "rebuild", _DOUBT)
INCOMPLETE = _CLOSE.add("incomplete", "Kafka had deleted its start before the first run", "close later times", _DOUBT)
UNAUDITED = _CLOSE.add("unaudited", "Kafka has deleted records that no audit has checked", "name `--audit`", _DOUBT)
VIEW_GAPS = _CLOSE.add(
    "view_gaps", "Kafka has deleted outputs that the view lacks", "make sure that they are older than the period",
    _DOUBT,
)
OTHER_WINDOWS = _CLOSE.add(
    "other_windows", "the audit finds a difference outside the period", "see `surecount audit`", _DOUBT
)
EMPTY = _CLOSE.add("empty", "the period has no rows", "check its bounds, or leave this time out", _DOUBT)
NO_LEDGER = _CLOSE.add("no_ledger", "your own job keeps no run ledger", "rebuild", _DOUBT)
MIXED_RULES = _CLOSE.add(
    "mixed_rules", "an upgrade has changed a setting, the schema file or your code, and no deploy has followed",
    "`deploy`, or recount", _DOUBT,
)
PARTIAL = _CLOSE.add(
    "partial", "an upgrade has added an aggregate or measure during the period", "`deploy`, or recount", _DOUBT
)
_CLOSE.add(PARTIAL, "a rebuild lacked raw records", "restore them, and rebuild", _DOUBT)
LEFT_OPEN = _CLOSE.add("left_open", "a recount has left out open windows", "run it again", _DOUBT)
_CLOSE.add(COPIES, "ids count twice, or copies differ", "recount, or void", _DOUBT)
OVERLAP = _CLOSE.add("overlap", "the period overlaps another in part", "bill a bridge", _DOUBT)
GAP = _CLOSE.add("gap", "usage lies between two periods", "close that time first", _DOUBT)
LOWER_BOUND = _CLOSE.add("lower_bound", "a measure is only a lower bound", "recount", _DOUBT)
UNSETTLED = _CLOSE.add("unsettled", "a measure is unsettled", "recount", _DOUBT)
OPEN_REJECTS = _CLOSE.add("open_rejects", "rejects are open", "replay, recount or dismiss them", _DOUBT)
_CLOSE.add("beyond_horizon", "rejects are open that came too late to be deduplicated", "recount, or dismiss", _DOUBT)
REJECTS_GONE = _CLOSE.add("rejects_gone", "Kafka has deleted rejects that may have been open", "rebuild", _DOUBT)
_CLOSE.add("", "a window is open, or a stopped job has work left", "wait, or `start` the job")
_CLOSE.add("", "the period ends in the future", "wait for its end")
_CLOSE.add("", "a bound cuts a window", "choose other bounds, use `--aggregate`, or give the aggregate `close = false`")
_CLOSE.add("", "the audit finds a difference in the period", "see `surecount audit`")
_CLOSE.add("", "a topic was recreated or has lost its end, or the journal has lost entries", "restore, or rebuild")

_CHECKS = Occasion("Checking", ("doctor", "status", "view --once"), "contracts/exit-codes.md")
_CHECKS.add(
    UNCHECKED, "a check may not look", "grant the rights of `surecount acls PIPELINE`",
    "it passes as unknown; `unchecked:CHECK` accepts one check, and no other",
)

_OLD_LOSS = Occasion("Losses of earlier releases", ("doctor",), "guides/monitoring.md")
LOST_COMMITS = _OLD_LOSS.add(
    "lost_commits", "a release before 0.6.0 has run on after a failed commit",
    "`surecount audit` names the missing results, and `surecount recount` restores them", "the loss is noted as known",
)

_VIEW = Occasion("Filling a view again", ("view --rebuild",), "guides/queries.md")
_VIEW.add(RECORDS_GONE, "Kafka has deleted results that the tables have", "keep the tables", "these results are lost")

_SPOOL = Occasion("Spooling", ("spool",), "guides/producers.md")
_SPOOL.add(
    COPIES, "it is unknown which events Kafka has", "",
    "it sends all after the last known position, and `source.event_id` removes the copies",
)

_DRAFT = Occasion("Drafting a pipeline", ("new",), "guides/files.md")
REPEATED_IDS = _DRAFT.add(
    "repeated_ids", "records of the sample repeat an id", "name the event id with `--event-id`", "each record counts"
)
DIFFERING_COPIES = _DRAFT.add(
    "differing_copies", "records with one event id have other amounts or keys", "name another id with `--event-id`",
    "only the first record of an id counts",
)
REWRITTEN_VALUES = _DRAFT.add(
    "rewritten_values", "ids, keys or times look as if a tool has rewritten them", "correct the data",
    "the values count as they are",
)

_RUN = Occasion("Counting files", ("run",), "guides/files.md")
_RUN.add(OPEN_REJECTS, "records are rejected", "correct the input or the pipeline file", "a minority may be rejected")
_RUN.kinds.extend(kind for kind in _START.kinds if kind.code == TIMES_IN_1970)

_GENERATE = Occasion("Generating events", ("generate",), "reference/commands.md#surecount-generate")
REAL_RECORDS = _GENERATE.add(
    "real_records", "the topic has records that it has not generated", "use another topic",
    "generated events count together with them",
)
# fmt: on

TABLE = (
    _START, _RECOVERY, _MOVES, _REBUILD, _VOID, _CLOSE, _CHECKS, _OLD_LOSS, _VIEW, _SPOOL, _DRAFT, _RUN, _GENERATE,
)  # fmt: skip

UNREAD_RECORDS = "unread_records"
"""The one check of a start that may be unable to look, by its name in the doctor."""


def codes_of(command: str) -> list[str]:
    """The codes that a command's ``--accept`` takes."""
    codes: list[str] = []
    for occasion in TABLE:
        if command in occasion.commands:
            codes += [kind.code for kind in occasion.kinds if kind.if_accepted]
    return list(dict.fromkeys(codes))


def check_codes(command: str, accept: Iterable[str], checks: Collection[str] = (UNREAD_RECORDS,)) -> None:
    """Raise SurecountError for a code that the command does not take. ``checks`` may follow ``unchecked:``."""
    known = codes_of(command)
    for code in accept:
        if code in known:
            continue
        if not is_unchecked(code) or UNCHECKED not in known:
            raise SurecountError(f"--accept {code}: no such code", f"`surecount {command}` takes {', '.join(known)}")
        if code not in map(unchecked_code, checks):
            raise SurecountError(
                f"--accept {code}: no such check", f"after the colon, write one of {', '.join(checks)}"
            )


def unchecked_code(check: str) -> str:
    """The code that lets one check pass that could not look, and no other."""
    return f"{UNCHECKED}:{check}"


def is_unchecked(code: str) -> bool:
    """Whether a code is ``unchecked``, with or without the name of a check."""
    return code.partition(":")[0] == UNCHECKED


def accepts_unchecked(check: str, accept: Collection[str]) -> bool:
    """Whether these codes let a check pass that could not look."""
    return UNCHECKED in accept or unchecked_code(check) in accept


def kind_of_start(code: str) -> RefusalKind:
    """The row of a refusal of a start or a recovery."""
    return next(kind for kind in (*_START.kinds, *_RECOVERY.kinds) if kind.code == code)


class Spelling(NamedTuple):
    """How the launcher of a job spells the options that a cure names. The defaults are those of the commands.

    ``numbered`` has the codes that count only with the number of the run, each as it has to be written.
    """

    snapshot: str = "with --from"
    parallelism: str = "--parallelism"
    numbered: Mapping[str, str] = {}

    def accept(self, code: str) -> str:
        return f"--accept {self.numbered.get(code, code)}"

    def fill(self, cure: str) -> str:
        """A cure of the table, with these options."""
        return cure.format(snapshot=self.snapshot, parallelism=self.parallelism)


OF_COMMANDS = Spelling()


@dataclass(frozen=True)
class Refusal:
    """A reason why a job must not start. Without a ``hint``, its cure is that of the table."""

    code: str
    message: str
    hint: str = ""

    @property
    def is_acceptable(self) -> bool:
        return self.code in codes_of("start")

    def is_accepted(self, accept: Collection[str]) -> bool:
        """Whether the codes of ``--accept`` override it."""
        return accepts_unchecked(UNREAD_RECORDS, accept) if self.code == UNCHECKED else self.code in accept

    def cure(self, spelling: Spelling = OF_COMMANDS) -> str:
        return self.hint or spelling.fill(kind_of_start(self.code).cure)

    def ways_out(self, spelling: Spelling = OF_COMMANDS) -> str:
        """The cure, and what ``--accept`` would do, as the hint of a SurecountError."""
        if not self.is_acceptable:
            return self.cure(spelling)
        return f"{self.cure(spelling)}\n  → or {spelling.accept(self.code)}: {kind_of_start(self.code).if_accepted}"

    def worded(self, spelling: Spelling = OF_COMMANDS) -> str:
        return f"{self.message}\n  → {self.ways_out(spelling)}"

    def to_dict(self) -> dict[str, str]:
        """Convert to JSON."""
        return {"code": self.code, "message": self.message, "hint": self.cure()}

    def __str__(self) -> str:
        return self.worded()


def refuse(
    refusals: Iterable[Refusal], accept: Collection[str] = (), heading: str = "", spelling: Spelling = OF_COMMANDS
) -> None:
    """Raise SurecountError with exit code 1, which lists the refusals that are not accepted, if there are any."""
    left = [refusal for refusal in dict.fromkeys(refusals) if not refusal.is_accepted(accept)]
    if not left:
        return
    if len(left) == 1 and not heading and not left[0].is_acceptable:
        raise SurecountError(left[0].message, left[0].cure(spelling), exit_code=1)
    # All is in the message, which callers keep when they add what they have left running.
    lines = [refusal.worded(spelling) for refusal in left]
    raise SurecountError("\n".join([heading, *lines] if heading else lines), exit_code=1)
