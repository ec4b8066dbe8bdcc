"""The codes that ``--accept`` takes, each with its consequence. The run ledger stores those that a start accepted."""

from __future__ import annotations

from collections.abc import Collection

from surecount._util.accepted_checks import check_names, is_accepted, is_unchecked
from surecount.errors import UNCHECKED, SurecountError

NAMESAKE, TIMES_IN_1970 = "namesake", "times_in_1970"
JOURNAL_AHEAD, JOURNAL_MOVED = "journal_ahead", "journal_moved"
FAILS_TRIAL = "fails_trial"
_UNREAD = "unread_records"
"""The one check of a start that may be unable to look, by its name in the doctor."""

ACCEPTABLE = {
    NAMESAKE: "if the other job still runs, both read all records and write them twice",
    TIMES_IN_1970: "these records count in windows of 1970",
    FAILS_TRIAL: "the job rejects such records, or fails, unless its workers have what is missing here",
    "not_newest": "results written after the snapshot are written again",
    "drained": "a late event may become a result, which the adjustments of a closed period lack",
    "records_gone": "the deleted records are never counted",
    "records_replaced": "the records that have got the offsets of lost ones are never counted",
    "topic_made_anew": "the job reads on at that offset, or from the earliest record if the partition ends before it",
    "unchecked": "if records are deleted, the job fails until a start accepts records_gone",
    "transactions_gone": "the records in those transactions are missing from the outputs",
    "written_again": "output written after the backup is there twice",
    "several_places": "the offset stored in the backup is used",
    "beginning_unknown": "the partition is read from its earliest record",
    JOURNAL_AHEAD: "recounts and voids after the backup may be missing in the numbers, or count twice",
    JOURNAL_MOVED: "a view may have adjusted windows wrong until a recount, and void origins name other records",
    "compacted_source": "records that compaction removes before the job reads them are never counted, and the audit "
    "cannot check those that it removes later",
}


def accepts(accepted: Collection[str], code: str) -> bool:
    """Whether the codes given with ``--accept`` override the refusal with this ``code``."""
    return is_accepted(_UNREAD, accepted) if code == UNCHECKED else code in accepted


def check_accepted(accepted: Collection[str]) -> None:
    """Raise SurecountError if one of the codes given with ``--accept`` does not exist."""
    check_names(accepted, [_UNREAD])
    if unknown := sorted(code for code in accepted if code not in ACCEPTABLE and not is_unchecked(code)):
        raise SurecountError(f"--accept {unknown[0]}: no such code", f"use one of {', '.join(ACCEPTABLE)}")
