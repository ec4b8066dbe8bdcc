"""Each change is one `deploy` under live traffic, and `serve` follows without a restart."""

import json

import pytest

from tests.support.small_team import Project

pytestmark = pytest.mark.release

BY_MODEL = """
[[aggregate]]
name = "by_model"
key = ["model"]
sum = ["cents"]
window = "1 month"
running = "1 s"
"""


@pytest.mark.timeout(1_800)
def test_four_changes_apply_to_the_open_month(broker, tmp_path):
    project = Project(tmp_path, "live", broker.bootstrap_servers)
    traffic = project.traffic

    def deploy():
        with traffic.flowing():
            done = json.JSONDecoder().raw_decode(project.command("deploy", "--yes", "--json"))[0]
            assert "books balance" in project.command("audit")
        return done["plan"]["steps"]

    with project.serving("--with-job", "--data=data") as served:
        served.wait_for("job: deployed")
        with traffic.flowing():
            served.wait_until_counting()

        project.file.write_text(project.file.read_text() + BY_MODEL)
        assert deploy() == ["upgrade", "recount"]
        served.wait_until_exact("by_model", ["model"])

        project.edit("PRICE = 2", "PRICE = 3", "prices.py")
        assert deploy() == ["upgrade", "recount"]
        served.wait_until_exact(price=3)

        traffic.amount = "n_tokens"
        with traffic.flowing():
            while "missing_field" not in project.command("rejects count"):
                pass
        project.edit('type = "int" }', 'type = "int", aliases = ["n_tokens"] }')
        assert "replay" in deploy()
        served.wait_until_exact(price=3)
        assert "missing_field" not in project.command("rejects count")

        project.edit('key = ["customer"]', 'key = ["customer", "model"]')
        assert deploy() == ["rebuild"]
        served.wait_until_exact(keys=["customer", "model"], price=3)

        assert served.process.poll() is None
        assert served.log.read_text().count("job: deployed") == 1

        served.kill_all()
        served.start()
        with traffic.flowing():
            served.wait_for("live.g2.aggregate resumes from")
        served.wait_until_exact(keys=["customer", "model"], price=3)
