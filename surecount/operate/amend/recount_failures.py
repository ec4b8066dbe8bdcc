"""Keep a recount from taking out records that the jobs have counted, only because it fails on them now."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from surecount.engine.recount.failures import PASSING, Failure
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import Reject
from surecount.history.versions import History
from surecount.operate.amend.counting import Counted


def check(counted: Counted, rejects: Iterable[Reject], history: History, *, is_lowered: bool) -> str | None:
    """Return a note if the recount has failed on records. Only then does it read the jobs' ``rejects``.

    Raises SurecountError if the recount would lower a number, and the jobs have not failed on one of these records.
    """
    if not (by_reason := counted.tally.failures):
        return None
    may_have_moved = was_recovered(history)

    def identity(failure: Failure) -> Failure:
        return failure._replace(offset="") if may_have_moved else failure

    # A replayed record has the origin of its original. The recount may read both, and each needs a reject.
    unmatched = Counter(
        identity(Failure._make(map(reject.header, Failure._fields))) for reject in rejects if reject.reason in PASSING
    )
    matched, example = 0, None
    for failure in counted.failures():
        if unmatched[identity(failure)]:
            unmatched[identity(failure)] -= 1
            matched += 1
        else:
            example = example or failure

    listed = ", ".join(f"{number:,} {reason}" for reason, number in by_reason.items())
    message = f"records could not be decoded, and do not count: {listed}; the rejects topic has {matched:,} of these"
    if is_lowered and matched < sum(by_reason.values()):
        such_as = f", such as {example.topic}-{example.partition}@{example.offset}" if example else ""
        raise SurecountError(
            f"{message}, and the recount would take the others out of the numbers{such_as}",
            "remove the cause, and run the command again; to take records out, filter or void them",
            exit_code=1,
        )
    return message


def was_recovered(history: History) -> bool:
    """A mirror keeps the timestamps of records, but not the offsets that earlier rejects state."""
    return any(version.started_ms is None for past in history.values() for version in past.versions)
