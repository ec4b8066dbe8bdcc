"""Flink's command line for ``--flink``, from the distribution in the apache-flink wheel."""

from __future__ import annotations

import atexit
import json
import os
import shutil
import sys
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from surecount._util.temporary import Folder
from surecount.cluster.flink.client import check_client_tls, client_environment, client_settings
from surecount.cluster.flink.job_jars import SURECOUNT_JAR
from surecount.cluster.flink.rest import Flink
from surecount.cluster.flink.rest_tls import RestTls
from surecount.cluster.local import flink
from surecount.cluster.local.layout import FLINK_CONF, Layout
from surecount.cluster.local.prerequisites import check_prerequisites
from surecount.errors import SurecountError

_LOGGING = "log4j-cli.properties"
_TLS = ("security.ssl.rest.enabled", "security.ssl.enabled")


def environment(url: str) -> dict[str, str]:
    """Prepare a client for the cluster at ``url``, and return its environment. Raises SurecountError.

    Its files are in a folder that only this user can read, and that is removed when this process exits. It takes the
    settings of FLINK_CONF_DIR or FLINK_HOME, if one is set. Without TLS settings there, it uses the PEM files of
    :class:`RestTls`.
    """
    java = check_prerequisites()
    settings = client_settings(os.environ) | {"python.client.executable": sys.executable}
    folder = Folder("client")
    atexit.register(folder.__exit__)
    layout = Layout(folder.path)
    layout.conf.mkdir()
    layout.logs.mkdir()
    if url.startswith("https:") and not any(str(settings.get(key)).lower() == "true" for key in _TLS):
        from surecount.cluster.flink import keystores  # cryptography takes long to import

        settings |= keystores.write(RestTls.from_environment(), layout.conf)
    lines = (f"{json.dumps(key)}: {json.dumps(value, ensure_ascii=False)}\n" for key, value in settings.items())
    (layout.conf / "config.yaml").write_text("".join(lines), encoding="utf-8")
    shutil.copyfile(FLINK_CONF / _LOGGING, layout.conf / _LOGGING)
    flink.link_own_jars(layout)
    kept = {name: os.environ[name] for name in ("FLINK_PLUGINS_DIR", "FLINK_LOG_DIR") if os.environ.get(name)}
    return flink.client_env(layout, java) | kept


def environment_for(flink: Flink) -> dict[str, str]:
    """Return the environment variables for Flink's command line, for any cluster."""
    return _prepared_client(flink.url) or dict(_kept_client(flink.url, frozenset(os.environ.items())))


@lru_cache(8)
def _kept_client(url: str, _variables: frozenset[tuple[str, str]]) -> dict[str, str]:
    """The same environment again, so that its users share a JVM."""
    return environment(url)


def _prepared_client(url: str) -> dict[str, str] | None:
    """The environment of the installation in FLINK_HOME, if it has this version's jars, and keys for TLS if needed."""
    if os.environ.get("FLINK_HOME"):
        with suppress(SurecountError):
            environment = client_environment()
            check_client_tls(url, environment)
            if Path(environment["FLINK_LIB_DIR"], SURECOUNT_JAR).exists():
                return _with_our_logging(environment)
    return None


def _with_our_logging(environment: dict[str, str]) -> dict[str, str]:
    """Flink's own settings let its client log all environment variables, with the key of an object store.

    log4j prefers this property to the older one that ``bin/flink`` sets.
    """
    option = f"-Dlog4j2.configurationFile={(FLINK_CONF / _LOGGING).as_uri()}"
    return environment | {"JVM_ARGS": f"{environment.get('JVM_ARGS', '')} {option}".strip()}
