"""The modules up to 0.4.0. ``python -m tests.released.modules`` lists them again, and needs a full clone."""

from __future__ import annotations

import json
import subprocess

from tests.released.checkout import HERE, ROOT, WITH_PYTHON_NAMES

_FILE = HERE / "modules.json"
_PACKAGES = ("surecount", "jobs", "udfs")


def kept() -> dict[str, list[str]]:
    """The ``releases`` that were listed, their ``modules``, and the ``programs`` among these for ``python -m``."""
    return json.loads(_FILE.read_text())


def _modules(commit: str, pattern: str) -> set[str]:
    """The modules of a commit with a line that matches."""
    command = ["git", "grep", "--name-only", "-E", pattern, commit, "--", *(f"{top}/*.py" for top in _PACKAGES)]
    lines = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout.splitlines()
    paths = (line.partition(":")[2].removesuffix(".py").removesuffix("/__init__") for line in lines)
    return {path.replace("/", ".") for path in paths if not path.startswith("surecount/_released")}


def _write() -> None:
    modules, programs = set(), set()
    for release in WITH_PYTHON_NAMES:
        modules |= _modules(release.commit, "")
        programs |= _modules(release.commit, '^if __name__ == "__main__"')
    modules |= {module.rpartition(".")[0] for module in modules if "." in module}  # git finds nothing in empty files
    listed = {"releases": [*map(str, WITH_PYTHON_NAMES)], "modules": sorted(modules), "programs": sorted(programs)}
    _FILE.write_text(json.dumps(listed, indent=0) + "\n")


if __name__ == "__main__":
    _write()
