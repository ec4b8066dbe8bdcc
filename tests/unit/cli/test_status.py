"""What `surecount status` shows, and its exit code."""

from __future__ import annotations

from surecount.cli import status
from surecount.doctor.health import JobHealth
from surecount.local.status import StackStatus
from tests.support.terminal import printed


def test_the_id_of_a_job_is_on_one_line() -> None:
    stack = StackStatus(".surecount", True, True, None, None, None, (), ())
    job = JobHealth("0123456789abcdef" * 2, "orders-of-europe.relay.frankfurt-am-main", "RUNNING", 0)
    assert job.id in " ".join(printed(status.view(stack, [job], [], 1_000_000)))
