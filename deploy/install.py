"""Install packages into the virtual environment that runs this file. The arguments are those of `pip install`.

uv downloads and unpacks in parallel, checks hashes as pip does, and compiles no module before it is imported. It does
not read pip's settings, so this file passes them on. If uv fails, pip does the work.
"""

from __future__ import annotations

import ast
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

_LOCK = Path(__file__).with_name("installer.lock")
_UV = Path(sys.executable).with_name("uv")
_PIP = (sys.executable, "-m", "pip", "--disable-pip-version-check")
_SECTIONS = ("global", "install", ":env:")
"""The sections of `pip config list`. A later one overrides an earlier one."""
_VARIABLES = {
    "index-url": "UV_INDEX_URL",
    "extra-index-url": "UV_EXTRA_INDEX_URL",
    "trusted-host": "UV_INSECURE_HOST",
    "cert": "SSL_CERT_FILE",
    "client-cert": "SSL_CLIENT_CERT",
    "proxy": "ALL_PROXY",
}
"""Settings of pip, each with the environment variable that means the same to uv."""
_OFFLINE = "no-index"


def settings_of(listed: str) -> dict[str, str]:
    """The settings of `pip install`, from the output of `pip config list`."""
    lines = dict(line.split("=", 1) for line in listed.splitlines() if "=" in line)
    settings = {}
    for section in _SECTIONS:
        for key, value in lines.items():
            if key.startswith(f"{section}."):
                settings[key.removeprefix(f"{section}.")] = ast.literal_eval(value)
    return settings


def variables_for_uv(settings: Mapping[str, str]) -> dict[str, str]:
    """Variables, not arguments: the address of a mirror may hold a password."""
    variables = {_VARIABLES[name]: " ".join(value.split()) for name, value in settings.items() if name in _VARIABLES}
    # Like pip, take a version from any index that has it. The hashes leave an index no choice of files.
    return variables | {"UV_INDEX_STRATEGY": "unsafe-first-match"}


def _install_with_uv(arguments: list[str]) -> bool:
    listed = subprocess.run([*_PIP, "config", "list"], capture_output=True, text=True, check=False)
    settings = settings_of(listed.stdout)
    if _OFFLINE in settings:
        return False
    if not _UV.exists() and subprocess.call([*_PIP, "install", "--quiet", "--require-hashes", "-r", _LOCK]) != 0:
        return False
    command = [_UV, "pip", "install", "--quiet", "--python", sys.executable, *arguments]
    return subprocess.call(command, env=variables_for_uv(settings) | dict(os.environ)) == 0


def main(arguments: list[str]) -> int:
    if _install_with_uv(arguments):
        return 0
    print("installing with pip instead of uv, which takes some minutes …", flush=True)
    return subprocess.call([*_PIP, "install", "--quiet", "--use-pep517", "--no-compile", *arguments])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
