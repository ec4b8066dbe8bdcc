"""The codes that ``--accept`` takes, each with its consequence. The run ledger stores those that a start accepted."""

from __future__ import annotations

from collections.abc import Collection

from surecount.errors import SurecountError

NAMESAKE, TIMES_IN_1970 = "namesake", "times_in_1970"
JOURNAL_AHEAD, JOURNAL_MOVED = "journal_ahead", "journal_moved"
FAILS_TRIAL = "fails_trial"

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


def check_accepted(accepted: Collection[str]) -> None:
    """Raise SurecountError if one of the codes given with ``--accept`` does not exist."""
    if unknown := sorted(set(accepted) - set(ACCEPTABLE)):
        raise SurecountError(f"--accept {unknown[0]}: no such code", f"use one of {', '.join(ACCEPTABLE)}")
