"""`surecount serve --with-job` depends only on Kafka and its folder."""

import os
import threading
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from surecount._util.waiting import wait_until
from tests.support.small_team import PATIENCE_S, Project
from tests.support.wheels import install

pytestmark = [pytest.mark.release, pytest.mark.timeout(1_800)]

WITH_JOB = ("--with-job", "--data=data")
ONLY_THE_VIEW = ("--without=audit", "--without=monitor")
RESUMED = "aggregate resumes from"


@pytest.fixture
def project(broker, tmp_path):
    return Project(tmp_path, "alone", broker.bootstrap_servers)


@pytest.fixture
def proxy():
    """The variables for a proxy that refuses all. It must get no request."""
    asked = []

    class Refusing(BaseHTTPRequestHandler):
        def parse_request(self):
            asked.append(self.raw_requestline)
            if super().parse_request():
                self.send_error(HTTPStatus.FORBIDDEN)
            return False

    with ThreadingHTTPServer(("127.0.0.1", 0), Refusing) as server:
        threading.Thread(target=server.serve_forever).start()
        url = f"http://127.0.0.1:{server.server_port}"
        variables = {"http_proxy": url, "https_proxy": url, "all_proxy": url, "no_proxy": ""}
        yield variables | {name.upper(): value for name, value in variables.items()}
        server.shutdown()
    assert asked == []


def test_it_resumes_from_a_moved_folder_behind_a_proxy_and_without_pip(project, proxy, monkeypatch):
    site = project.folder / "site"
    install(site, "rate_card", "1.0", "CENTS = 2\n")
    install(site, "pip", "1.0", "raise SystemExit('No module named pip')")
    monkeypatch.setenv("PYTHONPATH", str(site), prepend=os.pathsep)
    (project.folder / "requirements.txt").write_text("rate_card==1.0\n")
    project.edit("PRICE = 2", "from rate_card import CENTS as PRICE", "prices.py")
    project.edit('event_id = "id"', 'event_id = "id"\nrequirements = "requirements.txt"')

    with project.serving(*WITH_JOB, *ONLY_THE_VIEW, "--dir=old", **proxy) as served:
        served.wait_for("job: deployed")
        with project.traffic.flowing():
            # Small state is within a checkpoint's metadata, and would move without help.
            wait_until(lambda: [*project.folder.glob("data/checkpoints/*/shared/*")], PATIENCE_S, "a file of state")
            served.wait_until_counting()
    (project.folder / "data").rename(project.folder / "another-disk")

    with project.serving("--with-job", "--data=another-disk", **proxy) as served:
        with project.traffic.flowing():
            served.wait_for("have moved to")
            served.wait_for(RESUMED)
            served.wait_until_counting()
        served.wait_until_exact()
        assert "books balance" in project.command("audit")
    assert not (project.folder / "data").exists()
