"""The local Flink installation whose command line submits jobs: its environment, settings and versions."""

from __future__ import annotations

import os
import platform
from collections.abc import Iterator, Mapping
from functools import lru_cache
from importlib import metadata
from pathlib import Path
from typing import Any

import yaml

from surecount import __version__
from surecount.errors import SurecountError
from surecount.model.config.zones import tzdata_version


def versions(environment: dict[str, str]) -> dict[str, str]:
    """The versions of the software that a job uses, by name. ``jars`` lists file names."""
    jars = sorted(path.name for path in Path(environment["FLINK_LIB_DIR"]).glob("*.jar"))
    return {
        "surecount": __version__,
        "python": platform.python_version(),
        **{name: metadata.version(name) for name in ("apache-flink", "apache-beam", "pyarrow", "numpy")},
        "tzdata": tzdata_version(),
        "jars": " ".join(jars),
    }


def direct_to_workers(environment: Mapping[str, str]) -> dict[str, str]:
    """The variable that keeps gRPC from asking a proxy for the connections between Python workers and their JVM.

    All other libraries, and gRPC for all other hosts, still follow the proxy in ``environment``.
    """
    others = environment.get("no_grpc_proxy") or environment.get("no_proxy")  # gRPC reads only the first that is set
    return {"no_grpc_proxy": ",".join(filter(None, [others, "localhost,127.0.0.1,::1"]))}


def client_environment() -> dict[str, str]:
    """The environment for the command line of the Flink installation in FLINK_HOME."""
    home = os.environ.get("FLINK_HOME")
    if home is None:
        raise SurecountError(
            "--flink needs a local Flink installation to submit with, and FLINK_HOME is not set",
            "set FLINK_HOME to the folder that contains bin/flink; FLINK_CONF_DIR and FLINK_LIB_DIR if they are "
            "elsewhere",
        )
    environment = {"FLINK_LIB_DIR": str(Path(home) / "lib"), **os.environ, "FLINK_BIN_DIR": str(Path(home) / "bin")}
    lib = environment["FLINK_LIB_DIR"]
    # Otherwise Flink's client loads it from opt/, where surecount's jar in lib/ cannot see it.
    if not [*Path(lib).glob("flink-python-*.jar")]:
        raise SurecountError(
            f"{lib}, the client's lib folder, has no flink-python jar",
            "copy it from Flink's opt folder into this folder",
        )
    return environment


def client_settings(environment: Mapping[str, str]) -> dict[str, Any]:
    """The settings in the ``config.yaml`` of FLINK_CONF_DIR, or else of FLINK_HOME, with flat keys.

    Empty if neither is set. Raises SurecountError if the file is invalid, or if FLINK_CONF_DIR has none.
    """
    if folder := environment.get("FLINK_CONF_DIR"):
        return read_settings(Path(folder) / "config.yaml")
    file = Path(environment.get("FLINK_HOME", ""), "conf", "config.yaml")
    return read_settings(file) if environment.get("FLINK_HOME") and file.is_file() else {}


def read_settings(file: Path) -> dict[str, Any]:
    """Read a ``config.yaml`` of Flink, flat or nested. Values are texts or lists. Raises SurecountError."""
    hint = "fix the file, or name another folder in FLINK_CONF_DIR"
    try:
        content = _parsed(file.read_bytes())
    except OSError as error:
        raise SurecountError(f"{file}: {error.strerror}", hint) from error
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        # The error's own text quotes the line, which may have a password.
        raise SurecountError(f"{file} is not valid YAML{f' in line {mark.line + 1}' if mark else ''}", hint) from None
    if not isinstance(content, dict):
        raise SurecountError(f"{file} has no lines of `key: value`", hint)
    return dict(_flat(content))


@lru_cache(maxsize=4)
def _parsed(text: bytes) -> Any:
    # This loader keeps each value as a text, and builds no objects.
    return yaml.load(text, yaml.BaseLoader) or {}


def _flat(content: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for key, value in content.items():
        if isinstance(value, dict):
            yield from _flat(value, f"{prefix}{key}.")
        elif value not in ("", "~", "null"):
            yield f"{prefix}{key}", value


def check_client_tls(url: str, environment: Mapping[str, str]) -> None:
    """Raise SurecountError if ``url`` needs TLS and the configuration of Flink's command line does not set it up.

    The command line takes its keys from there only, and would connect without TLS.
    """
    folder = Path(environment.get("FLINK_CONF_DIR") or Path(environment["FLINK_BIN_DIR"]).with_name("conf"))
    file = folder / "config.yaml"
    if url.startswith("https:") and not (file.is_file() and "ssl" in file.read_text(encoding="utf-8")):
        raise SurecountError(
            f"--flink {url}: {file} has no TLS settings, and Flink's command line reads its keys from there",
            "set security.ssl.rest.enabled: true and the keystore in that file (docs/guides/deployment.md), "
            "let only you read it, and set FLINK_CONF_DIR to its folder",
        )
