"""What Compose needs to bring up docker-compose.yml: one build, writable volumes, rules and dashboards."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from surecount._util.places import PROJECT
from surecount.cluster.container import health
from surecount.cluster.local.layout import EXAMPLES
from surecount.model import config
from tests.support.commands import run_command
from tests.support.examples import full_suite_only
from tests.support.installed import needs_prometheus
from tests.unit.deploy.test_deploy import DOCKERFILE, MONITORING, OURS, SERVICES


def test_one_service_builds_the_image_and_none_pulls_it() -> None:
    [builder] = [service for service in SERVICES.values() if "build" in service]
    assert builder["image"] == "surecount:local" and "profiles" not in builder
    assert {SERVICES[name]["pull_policy"] for name in OURS} == {"never"}


def test_no_command_needs_the_address_of_flink() -> None:
    for name in ("surecount", "serve", "view", "monitor"):
        assert SERVICES[name]["environment"]["SURECOUNT_FLINK"] == "http://jobmanager-1:8081,http://jobmanager-2:8081"


def test_only_commands_have_a_volume_without_a_name() -> None:
    """`down` would leave it behind."""
    unnamed = [name for name, service in SERVICES.items() if any(":" not in volume for volume in service["volumes"])]
    assert unnamed == ["surecount"]


def test_no_argument_of_a_health_check_has_a_blank() -> None:
    """Podman would split it."""
    checks = [service["healthcheck"]["test"] for service in SERVICES.values() if "healthcheck" in service]
    assert [word for check in checks for word in check if " " in word] == []


def test_each_server_of_ours_with_a_health_check_is_watched_and_restarted():
    with_job = yaml.safe_load((PROJECT / "deploy/with-job/compose.yml").read_text())["services"]["meter"]
    for service in (with_job, *(SERVICES[name] for name in OURS if "healthcheck" in SERVICES[name])):
        first = [*service.get("entrypoint", ())[1:], *service["command"]][0]
        assert first.startswith("--watch=")
        check = first.removeprefix("--watch=").split()
        health.parser().parse_args(check)
        # /healthz also fails for a refused file, which no restart cures.
        reported = [word.replace("/healthz", "/livez") for word in service["healthcheck"]["test"][3:]]
        assert check == reported[: len(check)]
        assert service["restart"] == "unless-stopped"


def test_the_images_user_owns_every_folder_for_a_volume() -> None:
    """Docker gives a new volume the owner of the image's folder, or else root."""
    made, owned = (
        set(re.findall(rf"{run} ((?:/\S+ *)+)", DOCKERFILE)[0].split()) for run in ("mkdir -p", r"chown \S+")
    )
    volumes = {volume.split(":")[-1] for name in OURS for volume in SERVICES[name]["volumes"]} - {"ro"}
    of_the_spool = re.findall(
        r"--volume spool:(\S+)", (PROJECT / "docs/guides/producers.md").read_text(encoding="utf-8")
    )
    assert of_the_spool
    assert {*volumes, *of_the_spool} <= owned <= made


def test_postgres_has_a_random_password_that_lasts_and_that_its_clients_find(tmp_path: Path) -> None:
    maker, postgres = SERVICES["password"], SERVICES["postgres"]
    made = []
    for volume in (tmp_path / "one", tmp_path / "one", tmp_path / "another"):
        volume.mkdir(exist_ok=True)
        subprocess.run([*maker["entrypoint"], *maker["command"]], cwd=volume, check=True)
        made.append((volume / "postgres").read_text().strip())
    assert made[0] == made[1] != made[2] and len(made[0]) == 32
    assert maker["volumes"] == [f"password:{maker['working_dir']}"]

    assert "trust" not in str(postgres["environment"])
    file = config.load(EXAMPLES / "shop-compose.toml").view.password_file
    assert postgres["environment"]["POSTGRES_PASSWORD_FILE"] == file == "/password/postgres"
    for name in ("postgres", "serve", "view", "monitor", "surecount"):
        assert "password:/password:ro" in SERVICES[name]["volumes"]
        assert SERVICES[name]["depends_on"].keys() & {"password", "postgres"}
        assert {*SERVICES[name]["profiles"]} <= {*maker["profiles"]}


def test_grafana_lets_nobody_edit_without_a_login() -> None:
    assert SERVICES["grafana"]["environment"]["GF_AUTH_ANONYMOUS_ORG_ROLE"] == "Viewer"


@pytest.fixture(scope="module")
def generated(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The volume ``generated`` after the service ``rules`` has run."""
    volume, service = tmp_path_factory.mktemp("generated"), SERVICES["rules"]
    assert "generated:/generated" in service["volumes"]
    run_command(EXAMPLES, *(word.replace("/generated", str(volume)) for word in service["command"]))
    return volume


@pytest.mark.parametrize("name", ["prometheus", "grafana"])
def test_readers_of_generated_files_wait_for_them(name: str) -> None:
    assert SERVICES[name]["depends_on"] == {"rules": {"condition": "service_completed_successfully"}}
    assert "generated:/generated:ro" in SERVICES[name]["volumes"]
    assert SERVICES["rules"]["restart"] == "no"


@needs_prometheus
def test_prometheus_finds_the_rules(generated: Path, tmp_path: Path) -> None:
    file = tmp_path / "prometheus.yml"
    file.write_text((MONITORING / file.name).read_text(encoding="utf-8").replace("/generated", str(generated)))
    checked = subprocess.run(["promtool", "check", "config", file], capture_output=True, text=True, check=True)
    assert re.search(r"SUCCESS: [1-9]\d+ rules found", checked.stdout), checked.stdout


@full_suite_only
def test_grafana_finds_the_dashboards(generated: Path) -> None:
    [provider] = yaml.safe_load((MONITORING / "grafana" / "dashboards" / "surecount.yaml").read_text())["providers"]
    folder = generated / Path(provider["options"]["path"]).relative_to("/generated")
    dashboards = [json.loads(file.read_text(encoding="utf-8")) for file in folder.glob("*.json")]
    assert dashboards and all(dashboard["panels"] for dashboard in dashboards)


@pytest.mark.release
@pytest.mark.skipif(not shutil.which("docker-compose"), reason="needs docker-compose (conda-forge), but no engine")
def test_compose_accepts_the_file() -> None:
    command = ["docker-compose", "--profile", "*", "config", "--format", "json"]
    services = json.loads(subprocess.run(command, cwd=PROJECT, capture_output=True, check=True).stdout)["services"]
    assert services.keys() == SERVICES.keys()
    assert [name for name, service in services.items() if "build" in service] == ["kafka-1"]
