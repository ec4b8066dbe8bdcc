"""The one process starts with files that no job runs, and the bill stays true."""

import pytest
import requests

from surecount._util.waiting import wait_until
from tests.support.small_team import PATIENCE_S, Project

pytestmark = pytest.mark.release


@pytest.mark.timeout(1_800)
def test_a_rename_without_an_alias_and_a_typo_leave_the_old_version_counting(broker, tmp_path):
    project = Project(tmp_path, "renamed", broker.bootstrap_servers)
    traffic = project.traffic

    def status(page):
        return requests.get(f"http://127.0.0.1:{served.metrics_port}/{page}", timeout=20).status_code

    with project.serving("--with-job", "--data=data") as served:
        served.wait_for("job: deployed")
        with traffic.flowing():
            served.wait_until_counting()
        served.terminate()

        project.edit('{ field = "tokens", type', '{ field = "n_tokens", name = "tokens", type')
        project.edit("PRICE = 2", "PRICE = 3", "prices.py")
        served.start()
        served.wait_for("counted → rejected")
        served.wait_for("the old version keeps running")
        with traffic.flowing():
            served.wait_until_counting()
        served.wait_until_exact(price=2)
        wait_until(lambda: status("healthz") == 503, PATIENCE_S, "the monitor to fail")
        assert status("livez") == 200
        served.kill_all()

        project.edit("[source]", "[source")
        traffic.amount = "n_tokens"
        counted, renamed_from = traffic.totals(["customer"], 2), len(traffic.sent)
        served.start()
        with traffic.flowing():
            served.wait_for("the old version keeps running")
        wait_until(lambda: served.totals() == counted, PATIENCE_S, "the totals from before the rename", poll_s=1)
        assert len(traffic.sent) > renamed_from
        served.terminate()

        project.edit("[source", "[source]")
        project.edit('name = "tokens",', 'name = "tokens", aliases = ["tokens"],')
        served.start()
        served.wait_for("job: deployed")
        served.wait_until_exact(price=3)
        wait_until(lambda: status("healthz") == 200, PATIENCE_S, "the monitor to pass")
        assert "books balance" in project.command("audit")
        assert "missing_field" not in project.command("rejects count")
