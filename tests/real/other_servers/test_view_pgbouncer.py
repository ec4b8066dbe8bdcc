"""The commands of a view work behind PgBouncer in transaction mode, and leave nothing in its sessions."""

from __future__ import annotations

import json
import subprocess
import time
from collections.abc import Callable

import pytest

from surecount._util.waiting import wait_until
from tests.support.commands import COMMAND, run_command, run_for
from tests.support.pgbouncer import needs_pgbouncer, running_pgbouncer
from tests.support.pipelines import PIPELINE, Running, send
from tests.support.postgres import PASSWORD, needs_postgres, running_postgres

pytestmark = pytest.mark.release


def _seen_by_the_doctor(run: Running) -> str:
    """Its findings about the view. Its exit code also depends on what other tests have done to the stack."""
    command = [*COMMAND, "doctor", run.file, "--dir", run.stack.directory, "--json"]
    rows = json.loads(subprocess.run(command, capture_output=True, check=False).stdout)
    return "".join(finding["seen"] for row in rows if row["id"] == "view" for finding in row["findings"])


@needs_postgres
@needs_pgbouncer
def test_view_query_audit_and_doctor(make: Callable[..., Running], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VIEW_PASSWORD", PASSWORD)
    with running_postgres() as postgres, running_pgbouncer(postgres) as bouncer:
        run = make(f'{PIPELINE}[view]\nstore = "{bouncer.url}"\npassword_env = "VIEW_PASSWORD"\n')
        folder, file = run.file.parent, run.file.name
        send(run, 100, time.time_ns() // 1_000_000 - 60_000, keys=4)
        run.submit(bounded=True)

        assert "is complete" in run_command(folder, "view", file, "--once")
        assert "c3,25," in run_for(run, "query", "--group-by", "customer", "--csv")
        run_command(folder, "view", file, "--rebuild")  # writes after a reader has used the sessions
        assert "5 rows of windows: equal to the topics" in run_for(run, "audit", "--bounded", "--view")
        with subprocess.Popen([*COMMAND, "view", file], cwd=folder) as view:
            try:
                wait_until(lambda: "has all results" in _seen_by_the_doctor(run), 180, "a current view", poll_s=3)
            finally:
                view.terminate()
        assert bouncer.left_behind() == []
