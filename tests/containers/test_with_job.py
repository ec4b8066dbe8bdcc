"""The Compose file of `serve --with-job` counts through a crash, and a new image is a deploy."""

import json
import shlex
import shutil
from datetime import UTC, datetime

import pytest

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from tests.containers.cluster import PATIENCE_S
from tests.containers.engines import IMAGE, running_engine

pytestmark = [pytest.mark.soak, pytest.mark.timeout(3_600)]

TEAMS_IMAGE = f"{IMAGE}-meter"
WITH_KAFKA = f"""
services:
  meter:
    image: {TEAMS_IMAGE}
    build: !reset null
    tmpfs: !override ["/tmp:noexec", "/var/tmp:ro"]
  kafka:
    image: {IMAGE}
    hostname: kafka
    command: [broker, "1"]
    environment: {{SURECOUNT_CLUSTER_ID: c3VyZWNvdW50LWRvY2tlcg, SURECOUNT_BROKERS: "kafka:9092:9093"}}
"""
FILE = "/pipelines/meter.toml"


@pytest.fixture
def team(tmp_path):
    with running_engine() as engine:
        team = Team(engine, shutil.copytree(PROJECT / "deploy/with-job", tmp_path / "meter"))
        try:
            if not engine.is_podman:
                engine.build(IMAGE, PROJECT)
            team.compose("up --detach kafka")
            yield team
        finally:
            print(team.compose("logs meter", codes=None))
            team.compose("down --volumes --timeout 1")


class Team:
    def __init__(self, engine, folder):
        self.engine, self.folder = engine, folder
        (folder / "kafka.yml").write_text(WITH_KAFKA)
        files = f"{folder}/compose.yml:{folder}/kafka.yml"
        self._variables = {"COMPOSE_PROJECT_NAME": "surecount-test-meter", "COMPOSE_FILE": files, "KAFKA": "kafka:9092"}

    def compose(self, line, codes=(0,)):
        command = [*self.engine.compose, "--progress=quiet", *shlex.split(line)]
        return self.engine.run(*command, codes=codes, variables=self._variables).stdout

    def build_and_start(self):
        self.engine.build(TEAMS_IMAGE, f"--build-arg=SURECOUNT_IMAGE={IMAGE}", self.folder)
        self.compose(f"up --detach --no-deps --wait --wait-timeout={PATIENCE_S} meter")

    def send(self, event_id, model, tokens):
        time = f"{datetime.now(UTC):%FT%TZ}"
        event = json.dumps({"id": event_id, "time": time, "customer": "ada", "model": model, "tokens": tokens})
        self.compose(shlex.join(["exec", "-T", "meter", "sh", "-c", f"echo '{event}' | surecount send {FILE} -"]))

    def wait_for(self, aggregate, tokens):
        login = f"Authorization: Bearer {self.compose('exec -T meter cat meter.token').strip()}"

        def sums():
            url = f"localhost:8080/v1/{aggregate}?open=true"
            answer = self.engine.run("curl", "--silent", "--fail", "--header", login, url, codes=None).stdout
            return sorted(row["sum"]["tokens"] for row in json.loads(answer)["rows"]) if answer else []

        wait_until(lambda: sums() == tokens, PATIENCE_S, f"{aggregate} to have {tokens}", poll_s=3, seen=sums)


def test_one_container_counts_through_a_crash_and_a_new_image(team):
    team.build_and_start()
    team.send("e1", "small", 40)
    team.wait_for("monthly", [40])

    team.compose("exec -T meter sh -c 'kill -9 -1'", codes=None)
    wait_until(lambda: "resumes from" in team.compose("logs meter"), PATIENCE_S, "the job to resume", poll_s=3)
    team.send("e2", "large", 2)
    team.wait_for("monthly", [42])

    by_model = (
        '[[aggregate]]\nname = "by_model"\nkey = ["model"]\nsum = ["tokens"]\nwindow = "1 month"\nrunning = "5 s"'
    )
    file = team.folder / "meter.toml"
    file.write_text(f"{file.read_text()}\n{by_model}\n")
    team.build_and_start()
    team.wait_for("by_model", [2, 40])
    assert "books balance" in team.compose(f"exec -T meter surecount audit {FILE}")
    print(team.compose("stats --no-stream", codes=None))
