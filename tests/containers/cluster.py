"""The services of ``docker-compose.yml`` on an engine, under a project name of their own."""

from __future__ import annotations

import json
import shlex
import shutil
import time
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

import yaml

from surecount._util.places import PROJECT
from surecount._util.waiting import wait_until
from surecount.cli.step_log import LINE
from tests.containers.engines import IMAGE, Engine

FILE = "shop-compose.toml"
PATIENCE_S = 600
_SERVICES = yaml.safe_load((PROJECT / "docker-compose.yml").read_text(encoding="utf-8"))["services"]
_PORTS = {"jobmanager-1": 8081, "jobmanager-2": 8082}


def documented_commands() -> set[str]:
    """The arguments of each `docker compose` that the docs show."""
    page = (PROJECT / "docs/guides/applications.md").read_text(encoding="utf-8")
    lines = [line for line in page.splitlines() if line.startswith("    docker compose ")]
    return {line.removeprefix("    docker compose ") for line in lines}


class Cluster:
    def __init__(self, engine: Engine, folder: Path) -> None:
        self.engine, self.folder = engine, folder
        self.pipelines = shutil.copytree(PROJECT / "examples", folder / "pipelines")
        self.done: set[str] = set()
        """The documented commands that have run."""
        (folder / "test.yml").write_text("\n".join(["services:", *map(self._override, _SERVICES)]))
        self._variables = {
            "COMPOSE_PROJECT_NAME": "surecount-test",
            "COMPOSE_FILE": f"{PROJECT}/docker-compose.yml:{folder}/test.yml",
            "PIPELINES": str(self.pipelines),
        }

    def _override(self, service: str) -> str:
        settings = []
        if _SERVICES[service]["image"] == "surecount:local":
            settings.append(f'image: "${{TEST_IMAGE:-{IMAGE}}}"')
        if self.engine.is_podman:  # as under Docker
            settings.append('tmpfs: !override ["/tmp:noexec", "/var/tmp:ro"]')
        return f"  {service}: {{{', '.join(settings)}}}"

    def compose(self, line: str, codes=(0,), **variables: str) -> CompletedProcess[str]:
        words = shlex.split(line.replace("--wait", f"--wait --wait-timeout={PATIENCE_S}"))
        if self.engine.is_podman:
            words = _for_podman(words)
        command = [*self.engine.compose, "--progress=quiet", *words]
        return self.engine.run(*command, codes=codes, variables=self._variables | variables)

    def documented(self, line: str, codes=(0,)) -> str:
        """Run a command as the docs show it, and return its output."""
        assert line in documented_commands()
        self.done.add(line)
        if line == "build" and self.engine.is_podman:
            return ""
        done = self.compose(line, codes)
        return done.stdout + LINE.sub("", done.stderr)

    def surecount(self, command: str, *arguments: object, file: str = FILE, **options: Any) -> CompletedProcess[str]:
        return self.compose(shlex.join(["run", "--rm", "surecount", command, file, *map(str, arguments)]), **options)

    def audit(self, file: str = FILE) -> Any:
        return json.loads(self.surecount("audit", "--json", file=file, codes=(0, 1)).stdout)

    def crash(self, service: str) -> None:
        """`kill -9` all processes of a container but its entrypoint. The engine restarts it."""
        self.compose(f"exec -T {service} sh -c 'kill -9 -1'", codes=None)

    def get(self, url: str, *options: str) -> Any:
        """The JSON at a published port, or None."""
        done = self.engine.run("curl", "--silent", "--fail", "--max-time", 20, *options, url, codes=None)
        return None if done.returncode else json.loads(done.stdout)

    def flink(self, path: str) -> Any:
        answers = (self.get(f"localhost:{port}{path}") for port in _PORTS.values())
        return next(filter(None, answers), None)

    def wait_for_checkpoint(self) -> None:
        """Wait for a complete checkpoint that begins after this call."""
        since_ms = time.time() * 1_000

        def has_completed() -> bool:
            jobs = (self.flink("/jobs") or {}).get("jobs", ())
            answers = [self.flink(f"/jobs/{job['id']}/checkpoints") for job in jobs if job["status"] == "RUNNING"]
            newest = [answer["latest"]["completed"] for answer in answers if answer]
            return any(checkpoint and checkpoint["trigger_timestamp"] > since_ms for checkpoint in newest)

        wait_until(has_completed, PATIENCE_S, "a checkpoint", poll_s=3, seen=lambda: self.flink("/jobs/overview"))

    def leader(self) -> str:
        """The JobManager that has completed the last checkpoint."""

        def last_checkpoint(service: str) -> str:
            lines = self.compose(f"logs --no-log-prefix --tail 200 {service}").stdout.splitlines()
            return max((line for line in lines if "Completed checkpoint" in line), default="")

        return max(_PORTS, key=last_checkpoint)

    def listed(self, *command: str) -> list[str]:
        return self.engine.run(self.engine.program, *command).stdout.split()


def _for_podman(words: list[str]) -> list[str]:
    """Avoid two faults of Podman 4.3's API.

    It reports a network's name as its id, so Compose would recreate each container. With --rm, each exit code is 0.
    """
    added = {"up": ["--no-recreate"], "run": ["--no-deps"]}
    return [part for word in words if word != "--rm" for part in (word, *added.get(word, ()))]
