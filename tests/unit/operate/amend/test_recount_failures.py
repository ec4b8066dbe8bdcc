"""Which rejects of the jobs excuse the failures of a recount."""

import orjson
import pytest

from surecount.engine.recount.failures import Failure
from surecount.engine.recount.task import Receipt
from surecount.errors import SurecountError
from surecount.fates.rejects.reading import Reject
from surecount.history.versions import ConfigVersion, Past
from surecount.operate.amend.counting import Counted, Tally
from surecount.operate.amend.recount_failures import check

FAILED = Failure("orders", "1", "12", "5000")
AS_STARTED = {"aggregate": Past([ConfigVersion(None, started_ms=1)])}
RECOVERED = {"aggregate": Past([ConfigVersion(None, started_ms=None)])}


def reject(reason="decode_failed", **changes):
    headers = FAILED._replace(**changes)._asdict() | {"reason": reason}
    return Reject(0, 0, 0, None, None, tuple((f"surecount.{name}", text.encode()) for name, text in headers.items()))


def counted(*failures):
    receipt = orjson.dumps(Receipt([], 0, {}, [[*one] for one in failures]))
    tally = Tally(reasons={"decode_failed": len(failures), "not_json": 9})
    return Counted(tally, _written=lambda: iter([(b"", receipt)]))


@pytest.mark.parametrize(
    ("rejects", "history", "is_excused"),
    [
        ([reject()], AS_STARTED, True),
        ([reject("out_of_memory")], AS_STARTED, True),
        ([reject("too_old")], AS_STARTED, False),
        ([reject(offset="13")], AS_STARTED, False),
        ([reject(partition="0")], AS_STARTED, False),
        ([reject(topic="other")], AS_STARTED, False),
        ([reject(offset="13")], RECOVERED, True),
        ([reject(timestamp="5001")], RECOVERED, False),
    ],
)
def test_only_a_failure_on_the_same_record_excuses(rejects, history, is_excused):
    assert f"has {int(is_excused)} of these" in check(counted(FAILED), rejects, history, is_lowered=False)
    if is_excused:
        assert check(counted(FAILED), rejects, history, is_lowered=True)
    else:
        with pytest.raises(SurecountError, match="such as orders-1@12"):
            check(counted(FAILED), rejects, history, is_lowered=True)


def test_a_record_and_its_replay_each_need_a_reject():
    assert check(counted(FAILED, FAILED), [reject(), reject()], AS_STARTED, is_lowered=True)
    with pytest.raises(SurecountError, match="has 1 of these"):
        check(counted(FAILED, FAILED), [reject()], AS_STARTED, is_lowered=True)


def test_without_failures_no_reject_is_read():
    rejects = iter([reject()])
    assert check(counted(), rejects, AS_STARTED, is_lowered=True) is None
    assert [*rejects] == [reject()]
