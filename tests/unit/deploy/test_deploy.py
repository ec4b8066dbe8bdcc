"""Dockerfile, docker-compose.yml and the Kubernetes files agree with the project."""

from __future__ import annotations

import os
import re
import subprocess
import tomllib
import xml.etree.ElementTree as ET
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from zipfile import ZipFile

import pytest
import yaml

from surecount._util.places import PROJECT
from surecount.cli.main import COMMANDS, load
from surecount.cluster.container import health, roles
from surecount.cluster.local import kafka, patience
from surecount.cluster.local import monitoring as local_monitoring
from surecount.cluster.local.flink import conf_value
from surecount.cluster.local.layout import FLINK_CONF, flink_home
from surecount.cluster.local.prerequisites import JAVA_VERSION
from surecount.model import config

ROLE_DIR = "/var/lib/surecount"
IMAGE_ROOT = "/opt/surecount/"
DOCKERFILE = (PROJECT / "Dockerfile").read_text(encoding="utf-8").replace("\\\n", " ")
COMPOSE: dict[str, Any] = yaml.safe_load((PROJECT / "docker-compose.yml").read_text(encoding="utf-8"))
SERVICES: dict[str, Any] = COMPOSE["services"]
OURS = [name for name, service in SERVICES.items() if service["image"] == "surecount:local"]
MONITORING = PROJECT / "deploy" / "monitoring"
BROKERS = [name for name in SERVICES if name.startswith("kafka-")]
KUBERNETES = PROJECT / "deploy" / "kubernetes"
CONF = (FLINK_CONF / "config.yaml").read_text(encoding="utf-8")
DOCUMENTS = [
    PROJECT / "Dockerfile",
    PROJECT / "docker-compose.yml",
    PROJECT / "deploy" / "entrypoint.sh",
    PROJECT / "docs/guides/applications.md",
    PROJECT / "docs/guides/deployment.md",
    *sorted(KUBERNETES.iterdir()),
]


def _copied() -> set[str]:
    """The files and folders of the project that the image copies."""
    lines = re.findall(r"^COPY (?!--from)(.+)$", DOCKERFILE, re.MULTILINE)
    return {source.rstrip("/") for line in lines for source in line.split()[:-1]}


def _in_project(image_path: str) -> Path:
    """Map a path in the image to the file of the project, and check that the image copies it."""
    path = image_path.removeprefix(IMAGE_ROOT)
    assert any(path == source or path.startswith(f"{source}/") for source in _copied()), image_path
    return PROJECT / path


def _load(name: str) -> Any:
    return yaml.safe_load((KUBERNETES / name).read_text(encoding="utf-8"))


def _parts(name: str) -> list[Any]:
    return list(yaml.safe_load_all((KUBERNETES / name).read_text(encoding="utf-8")))


def _entries(lock: str) -> dict[str, str]:
    """The hashes of each ``package==version`` in a lock."""
    text = (PROJECT / lock).read_text(encoding="utf-8").replace("\\\n", " ")
    lines = [line.split(maxsplit=1) for line in text.splitlines() if line and not line.startswith("#")]
    return {name: " ".join(hashes.split()) for name, hashes in lines}


def _locked(package: str) -> str:
    return next(name.partition("==")[2] for name in _entries("requirements.lock") if name.startswith(f"{package}=="))


# --- The image --------------------------------------------------------------------------------
def test_the_build_context_has_exactly_the_files_that_the_image_copies() -> None:
    for source in _copied():
        assert (PROJECT / source).exists(), source
    first, *others = [
        line
        for line in (PROJECT / ".dockerignore").read_text(encoding="utf-8").splitlines()
        if line[:1] not in ("", "#")
    ]
    assert first == "*"
    assert {line.removeprefix("!") for line in others if line.startswith("!")} == _copied()


def test_the_image_has_the_project_folders_that_commands_read() -> None:
    """Commands read these folders of the checkout, so the image needs them too."""
    code = "".join(path.read_text(encoding="utf-8") for path in (PROJECT / "surecount").rglob("*.py"))
    folders = set(re.findall(r'(?:PROJECT|_FILES) / "([^"]+)"', code))
    assert {"flink-conf", "java"} <= folders
    assert folders <= {*_copied(), "java", "Makefile"}  # only a hint depends on the Makefile
    assert "COPY --from=jars /opt/surecount/java/target java/target" in DOCKERFILE


def test_the_image_does_not_run_as_root_and_its_entrypoint_is_executable() -> None:
    assert re.search(r"^USER 9999:9999$", DOCKERFILE, re.MULTILINE)
    entrypoint = re.search(r'^ENTRYPOINT \["([^"]+)"\]$', DOCKERFILE, re.MULTILINE)
    assert entrypoint is not None
    assert os.access(_in_project(entrypoint[1]), os.X_OK)


def test_deployment_files_do_not_repeat_versions() -> None:
    pom = ET.parse(PROJECT / "java" / "pom.xml").getroot()
    space = {"m": "http://maven.apache.org/POM/4.0.0"}
    named = {element.text or "" for element in pom.findall("m:properties/*", space) if element.tag.endswith("version")}
    named -= {element.text for element in pom.findall("m:properties/*", space) if "plugin" in element.tag}
    named |= {_locked(package) for package in ("apache-flink-libraries", "apache-beam", "pyarrow", "confluent-kafka")}
    named -= {"2.13"}
    assert len(named) >= 8
    for document in DOCUMENTS:
        text = document.read_text(encoding="utf-8")
        assert not [version for version in named if version in text], document


def test_the_image_has_the_python_and_java_versions_of_the_project() -> None:
    required = tomllib.loads((PROJECT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["requires-python"]
    pythons = set(re.findall(r"^ARG PYTHON\w*=python:3\.(\d+)", DOCKERFILE, re.MULTILINE))
    low, high = map(int, re.findall(r"3\.(\d+)", required))
    assert len(pythons) == 1
    assert low <= int(pythons.pop()) < high
    assert set(re.findall(r"eclipse-temurin[:-](\d+)", DOCKERFILE)) == {str(JAVA_VERSION)}


def test_every_base_image_can_be_pinned_by_digest() -> None:
    images = dict(re.findall(r"^ARG (\w+)=(.+)$", DOCKERFILE, re.MULTILINE))
    stages = set(re.findall(r" AS (\w+)$", DOCKERFILE, re.MULTILINE))
    assert set(re.findall(r"^FROM (\S+)", DOCKERFILE, re.MULTILINE)) - stages == {f"${{{name}}}" for name in images}
    assert set(re.findall(r"--from=(\S+)", DOCKERFILE)) <= stages
    assert set(SERVICES["kafka-1"]["build"]["args"]) == set(images)
    for service in SERVICES.values():
        if pinnable := re.fullmatch(r"\$\{(\w+_IMAGE):-(.+)\}", service["image"]):
            images[pinnable[1]] = pinnable[2]
    makefile = (PROJECT / "Makefile").read_text(encoding="utf-8")
    script = re.search(r"^images:.*\n\t@(sed (?:.*\\\n)*?.*?) \|", makefile, re.MULTILINE)
    assert script is not None
    printed = subprocess.run(
        ["sh", "-c", script[1].replace("$$", "$")], cwd=PROJECT, capture_output=True, text=True, check=True
    ).stdout
    assert dict(line.split(" ", 1) for line in printed.splitlines()) == images
    pinned = PROJECT / "deploy" / "images.env"
    if pinned.exists():
        found = dict(line.split("=", 1) for line in pinned.read_text(encoding="utf-8").splitlines())
        assert found.keys() == images.keys()
        for name, image in images.items():
            assert re.fullmatch(re.escape(image) + "@sha256:[0-9a-f]{64}", found[name])


@pytest.mark.parametrize("lock", ["requirements.lock", "requirements-dev.lock"])
def test_locks_have_hashes_and_no_urls(lock: str) -> None:
    entries = _entries(lock)
    assert all(re.fullmatch(r"(--hash=sha256:[0-9a-f]{64} ?)+", hashes) for hashes in entries.values())
    assert "://" not in (PROJECT / lock).read_text(encoding="utf-8")


def test_the_image_installs_a_subset_of_the_versions_that_are_tested() -> None:
    production, developing = _entries("requirements.lock"), _entries("requirements-dev.lock")
    assert production.items() < developing.items()
    assert not {"pytest", "mypy", "ruff", "hypothesis"} & {name.partition("==")[0] for name in production}
    assert "--require-hashes -r requirements.lock" in DOCKERFILE
    makefile = (PROJECT / "Makefile").read_text(encoding="utf-8")
    assert "--require-hashes -r requirements-dev.lock" in makefile


# --- Compose ----------------------------------------------------------------------------------
def test_compose_has_the_expected_services_with_restricted_rights() -> None:
    kinds = [name.partition("-")[0] for name in SERVICES]
    counts = {kind: kinds.count(kind) for kind in kinds}
    servers = {"kafka": 3, "zookeeper": 1, "jobmanager": 2, "taskmanager": 2}
    others = ("surecount", "serve", "view", "monitor", "postgres", "rules", "prometheus", "alertmanager", "grafana")
    assert counts == servers | dict.fromkeys((*others, "password"), 1)
    for name, service in SERVICES.items():
        assert set(service.get("depends_on", {})) <= set(SERVICES), name
        volumes = [volume.partition(":")[0] for volume in service["volumes"]]
        assert {volume for volume in volumes if volume[0] not in "$./"} <= set(COMPOSE["volumes"]), name
        assert all(port.startswith("127.0.0.1:") for port in service.get("ports", [])), name
        values = [key for key in service.get("environment", {}) if not key.endswith("_FILE")]
        assert not [key for key in values if re.search("PASSW|SECRET|TOKEN", key)], name
        assert (service["read_only"], service["cap_drop"]) == (True, ["ALL"]), name
        assert service["security_opt"] == ["no-new-privileges:true"], name
        assert service["cpus"] and service["mem_limit"] and service["pids_limit"], name
        # Roles write everything else to this volume. It is on disk, and native libraries can be executed from it.
        assert name not in OURS or "/var/lib/surecount" in {volume.rpartition(":")[2] for volume in service["volumes"]}
        assert service["tmpfs"] == ["/tmp"], name


@pytest.mark.parametrize("name", [name for name in OURS if "profiles" not in SERVICES[name]])
def test_the_health_check_of_a_server_asks_its_own_address(name: str) -> None:
    service = SERVICES[name]
    kind, entrypoint, role, *words = service["healthcheck"]["test"]
    assert (kind, role, service["hostname"]) == ("CMD", "health", name)
    assert os.access(_in_project(entrypoint), os.X_OK)
    arguments = health.parser().parse_args(words)
    assert service["command"][:2] == [f"--watch={' '.join(words)}", arguments.role]
    own = {"broker": "address", "zookeeper": "address", "jobmanager": "url", "taskmanager": "name"}[arguments.role]
    address = getattr(arguments, own)
    assert (urlsplit(address).hostname if "//" in address else address.partition(":")[0]) == name
    if arguments.role == "taskmanager":
        assert [urlsplit(url).hostname for url in arguments.urls] == ["jobmanager-1", "jobmanager-2"]


@pytest.mark.parametrize("name", [name for name in OURS if name not in (*BROKERS, "password")])
def test_a_service_is_configured_by_flink_conf_and_its_own_lines(name: str, tmp_path: Path) -> None:
    service = SERVICES[name]
    environ = {**service.get("environment", {}), "SURECOUNT_ROLE_DIR": str(tmp_path)}
    words = [*service.get("entrypoint", [None])[1:], *service["command"]]
    command = roles.prepare([word for word in words if not word.startswith("--watch=")], environ)
    assert Path(command.argv[0]).is_file()
    written = (tmp_path / "conf" / "config.yaml").read_text(encoding="utf-8")
    own = roles.parse_properties(service.get("environment", {}).get("FLINK_PROPERTIES", ""))
    for line in CONF.splitlines():
        if line and not line.startswith("#"):
            key, _, value = line.partition(": ")
            assert conf_value(written, key) == own.get(key, value)
    for key, value in own.items():
        assert conf_value(written, key) == value
        if value.startswith("file://"):
            assert "state:/state" in service["volumes"]
            assert value.startswith("file:///state/")


def test_brokers_replicate_and_are_reached_from_inside_and_outside() -> None:
    nodes = roles.parse_nodes(SERVICES["kafka-1"]["environment"]["SURECOUNT_BROKERS"])
    assert [node.host for node in nodes] == BROKERS
    for node in nodes:
        service = SERVICES[node.host]
        assert service["command"][1:] == ["broker", str(node.number)]
        assert service["ports"] == [f"127.0.0.1:{node.outside_port}:{node.outside_port}"]
        text = kafka.server_properties(node, nodes, Path("data"))
        settings = dict(line.split("=", 1) for line in text.splitlines())
        inside, outside = f"{node.host}:9092", node.outside_port
        assert settings["advertised.listeners"] == f"PLAINTEXT://{inside},OUTSIDE://127.0.0.1:{outside}"
        assert f"OUTSIDE://{node.host}:{outside}" in settings["listeners"].split(",")
        assert settings["controller.quorum.voters"] == "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093"
        assert (settings["default.replication.factor"], settings["min.insync.replicas"]) == ("3", "2")
        assert settings["auto.create.topics.enable"] == "false"
    cluster_ids = {SERVICES[name]["environment"]["SURECOUNT_CLUSTER_ID"] for name in BROKERS}
    assert len(cluster_ids) == 1
    assert re.fullmatch(r"[A-Za-z0-9_][A-Za-z0-9_-]{21}", cluster_ids.pop())


@pytest.mark.parametrize("file", ["examples/shop-compose.toml", "deploy/kubernetes/shop.toml"])
def test_deployed_examples_differ_from_the_shop_example_only_in_their_servers(file: str) -> None:
    example, here = (config.load(PROJECT / path) for path in ("examples/shop.toml", file))
    assert here.model_copy(update={"kafka": example.kafka, "view": example.view}) == example
    assert here.view.store == "postgresql://surecount@postgres/surecount"
    if "compose" in file:
        assert here.kafka.bootstrap_servers == ",".join(f"{name}:9092" for name in BROKERS)


def test_monitoring_is_optional_and_reads_every_process_of_flink() -> None:
    optional = {name for name, service in SERVICES.items() if service.get("profiles") == ["monitoring"]}
    assert optional == {"monitor", "rules", "prometheus", "alertmanager", "grafana"}
    files = {path.name: yaml.safe_load(path.read_text(encoding="utf-8")) for path in MONITORING.glob("*.yml")}
    port = conf_value(CONF, "metrics.reporter.prom.port").partition("-")[0]  # the first of the range is free
    reporters = {name: f"{name}:{port}" for name in SERVICES if "manager-" in name}
    assert files["prometheus.yml"] == local_monitoring.prometheus_config(
        f"/generated/{local_monitoring.GENERATED_RULES}", reporters, "monitor:9464", "alertmanager:9093"
    )
    assert files["alertmanager.yml"] == local_monitoring.ALERTMANAGER_CONFIG
    for name in optional - {"monitor", "rules"}:
        assert "./deploy/monitoring:/monitoring:ro" in SERVICES[name]["volumes"]
    assert "--listen=monitor:9464" in SERVICES["monitor"]["command"].split()
    (source,) = yaml.safe_load((MONITORING / "grafana/datasources/prometheus.yaml").read_text())["datasources"]
    assert source["url"] == "http://prometheus:9090"


# --- Kubernetes -------------------------------------------------------------------------------
@pytest.mark.parametrize("file", ["session.yaml", "application.yaml"])
def test_a_flink_deployment_has_all_of_flink_conf(file: str) -> None:
    deployment = _load(file)
    spec = deployment["spec"]
    assert (deployment["apiVersion"], deployment["kind"]) == ("flink.apache.org/v1beta1", "FlinkDeployment")
    major, minor, _ = _locked("apache-flink-libraries").split(".")
    assert spec["flinkVersion"] == f"v{major}_{minor}"
    settings = spec["flinkConfiguration"]
    sizes = {
        "jobmanager.memory.process.size": spec["jobManager"]["resource"]["memory"],
        "taskmanager.memory.process.size": spec["taskManager"]["resource"]["memory"],
    }
    for line in CONF.splitlines():
        # ZooKeeper's settings have no effect here: Kubernetes provides high availability.
        if not line or line.startswith(("#", "high-availability.zookeeper.")):
            continue
        key, _, value = line.partition(": ")
        if key in sizes:
            assert sizes[key] == value.replace(" gb", "g")
        else:
            assert settings[key] == value
    assert os.access(_in_project(settings["kubernetes.entry.path"]), os.X_OK)
    assert "COPY --from=packages /opt/surecount/.venv .venv" in DOCKERFILE
    assert settings["python.executable"] == settings["python.client.executable"] == f"{IMAGE_ROOT}.venv/bin/python"
    # A second JobManager and savepoints need these settings.
    assert settings["high-availability.type"] == "kubernetes"
    for key in ("execution.checkpointing.dir", "execution.checkpointing.savepoint-dir", "high-availability.storageDir"):
        assert settings[key].startswith("file:///state/")
    assert all(isinstance(value, str) for value in settings.values())


@pytest.mark.parametrize("file", ["session.yaml", "application.yaml"])
def test_kubernetes_restarts_a_jobmanager_that_is_out_of_service(file):
    spec = _load(file)["spec"]
    [container] = spec["jobManager"]["podTemplate"]["spec"]["containers"]
    assert container["name"] == spec["podTemplate"]["spec"]["containers"][0]["name"]
    probe = container["livenessProbe"]
    assert probe["httpGet"] == {"path": "/taskmanagers", "port": 8081}
    assert probe["periodSeconds"] * probe["failureThreshold"] == patience.OUTAGE_S
    assert (
        container["startupProbe"]["periodSeconds"] * container["startupProbe"]["failureThreshold"] == patience.START_S
    )


def test_the_application_runs_a_job_of_the_project_with_valid_options() -> None:
    job = _load("application.yaml")["spec"]["job"]
    options = dict(zip(job["args"][::2], job["args"][1::2], strict=True))
    assert _in_project(options.pop("--python")).is_file()
    known = (PROJECT / "surecount/datastream/submission.py").read_text(encoding="utf-8")
    assert all(f'"{option}"' in known for option in options)
    # --parallelism would override spec.job.parallelism, and --name the name of a later generation.
    assert [*options] == ["--pipeline"]
    assert (KUBERNETES / Path(options["--pipeline"]).name).is_file()
    assert (job["upgradeMode"], job.get("jarURI")) == ("savepoint", None)
    (jar,) = (flink_home() / "opt").glob("flink-python-*.jar")
    with ZipFile(jar) as classes:
        classes.getinfo(job["entryClass"].replace(".", "/") + ".class")


def test_kustomize_names_existing_files_and_pods_mount_existing_objects() -> None:
    kustomization = _load("kustomization.yaml")
    made = {part["metadata"]["name"] for name in kustomization["resources"] for part in _parts(name)}
    for generator in kustomization["configMapGenerator"]:
        assert all((KUBERNETES / file).is_file() for file in generator["files"])
        made.add(generator["name"])
    pods = [_load(name)["spec"]["podTemplate"]["spec"] for name in ("session.yaml", "application.yaml")]
    for pod in [
        *pods,
        *(_load(name)["spec"]["template"]["spec"] for name in ("commands.yaml", "serve.yaml", "view.yaml")),
    ]:
        volumes = {volume["name"]: volume for volume in pod["volumes"]}
        assert pod["securityContext"] == {
            "runAsNonRoot": True,
            "runAsUser": 9999,
            "runAsGroup": 9999,
            "fsGroup": 9999,
            "seccompProfile": {"type": "RuntimeDefault"},
        }
        assert pod["containers"][0]["securityContext"] == {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        }
        mounts = {mount["mountPath"]: mount["name"] for mount in pod["containers"][0]["volumeMounts"]}
        assert volumes[mounts["/tmp"]]["emptyDir"] == volumes[mounts[ROLE_DIR]]["emptyDir"] == {}
        assert {mount["name"] for mount in pod["containers"][0]["volumeMounts"]} == set(volumes)
        for volume in volumes.values():
            if "emptyDir" in volume:
                continue
            source = volume.get("persistentVolumeClaim", {}).get("claimName") or volume["configMap"]["name"]
            assert source in made


def test_flinks_pods_have_an_account_in_every_namespace() -> None:
    assert "account.yaml" in _load("kustomization.yaml")["resources"]
    account, role, binding = _parts("account.yaml")
    assert not [part for part in (account, role, binding) if "namespace" in part["metadata"]]
    assert binding["subjects"] == [{"kind": account["kind"], "name": account["metadata"]["name"]}]
    assert (binding["roleRef"]["kind"], binding["roleRef"]["name"]) == (role["kind"], role["metadata"]["name"])
    assert {"pods", "configmaps", "deployments"} <= {name for rule in role["rules"] for name in rule["resources"]}
    for file in ("session.yaml", "application.yaml"):
        assert _load(file)["spec"]["serviceAccount"] == account["metadata"]["name"]


def test_between_pods_only_flinks_own_ports_are_open() -> None:
    policies = {part["metadata"]["name"]: part["spec"] for part in _parts("network.yaml")}
    assert {spec["podSelector"]["matchLabels"].get("component") for spec in policies.values()} == {
        *("jobmanager", "taskmanager"),
        None,
    }
    assert all(spec["policyTypes"] == ["Ingress"] for spec in policies.values())
    for name in ("commands", "view"):
        assert "ingress" not in policies[f"surecount-{name}"]
        labels = _load(f"{name}.yaml")["spec"]["template"]["metadata"]["labels"]
        assert policies[f"surecount-{name}"]["podSelector"]["matchLabels"] == labels
    opened = {
        name: {port["port"] for rule in spec.get("ingress", []) for port in rule["ports"]}
        for name, spec in policies.items()
    }
    for file in ("session.yaml", "application.yaml"):
        settings = _load(file)["spec"]["flinkConfiguration"]
        queries = int(settings["metrics.internal.query-service.port"])
        ports = {int(settings["taskmanager.rpc.port"]), int(settings["taskmanager.data.port"]), queries}
        metrics = int(settings["metrics.reporter.prom.port"].partition("-")[0])
        assert opened["surecount-taskmanager"] == {*ports, metrics}
        # The default ports of a JobManager on Kubernetes.
        assert opened["surecount-jobmanager"] == {6123, 6124, 8081, queries, metrics}
        for name in ("jobmanager", "taskmanager"):
            between_flinks_pods = policies[f"surecount-{name}"]["ingress"][0]
            assert queries in {port["port"] for port in between_flinks_pods["ports"]}
    app = _load("commands.yaml")["spec"]["template"]["metadata"]["labels"]
    allowed = policies["surecount-jobmanager"]["ingress"][1]["from"][0]["podSelector"]["matchLabels"]
    assert allowed == app == policies["surecount-commands"]["podSelector"]["matchLabels"]


def test_both_deployments_run_serve_with_lasting_state_and_access_to_flink() -> None:
    pod = _load("serve.yaml")["spec"]["template"]
    [container] = pod["spec"]["containers"]
    compose, kubernetes = (
        load(name).make_context(name, words).params
        for name, *words in (SERVICES["serve"]["command"], container["args"][1:])
    )
    token_file = config.load(PROJECT / "examples" / compose["pipeline"]).view.token_file
    assert Path(compose["state"]).parent == Path(token_file).parent == Path("/state")
    assert Path(SERVICES["surecount"]["environment"]["SURECOUNT_DIR"], "audit") == Path(compose["state"])  # for `close`
    assert {"name": "audit", "mountPath": str(kubernetes["state"])} in container["volumeMounts"]
    assert {"application.yaml", "session.yaml"} & {*_load("kustomization.yaml")["resources"]} == {"application.yaml"}
    assert urlsplit(kubernetes["flink"]).hostname == f"{_load('application.yaml')['metadata']['name']}-rest"
    to_rest = _parts("network.yaml")[0]["spec"]["ingress"][1]["from"]
    assert {"podSelector": {"matchLabels": pod["metadata"]["labels"]}} in to_rest
    assert "serve.yaml" in _load("kustomization.yaml")["resources"]


def test_released_profiles_and_deployments_keep_their_names():
    of_view = {name for name in SERVICES if "view" in SERVICES[name].get("profiles", ())}
    assert of_view == {"view", "postgres", "password"}
    assert SERVICES["serve"]["profiles"] == ["serve"]
    assert "view.yaml" in _load("kustomization.yaml")["resources"]
    assert _load("view.yaml")["metadata"]["name"] == "surecount-view"


# --- Commands in documents ---------------------------------------------------------------------
def test_commands_and_options_in_documents_exist() -> None:
    seen = set()
    for document in DOCUMENTS:
        for name, rest in re.findall(r"\bsurecount ([a-z]+)((?: +[^\s`|#]+)*)", document.read_text(encoding="utf-8")):
            if name in COMMANDS and "--" in rest:
                options = {option for one in load(name).params for option in (*one.opts, *one.secondary_opts)}
                assert set(re.findall(r"--[a-z-]+", rest)) <= options, (document, name, rest)
                seen.add(name)
    assert "submit" in seen


def test_the_entrypoint_is_a_valid_script() -> None:
    subprocess.run(["bash", "-n", PROJECT / "deploy" / "entrypoint.sh"], check=True)
