"""What the releases up to 0.5.0 run on: Python 3.11 with Flink 2.3, and Java 17."""

from __future__ import annotations

import fcntl
import os
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]
_LOCKED_BY = "1eef47c4"
_VENV = ROOT / ".cache" / "released" / "venv"


def java_17() -> Path:
    """The home of a JDK 17: ``$JAVA_17_HOME``, or Debian's."""
    found = os.environ.get("JAVA_17_HOME") or next(Path("/usr/lib/jvm").glob("java-17-openjdk-*"), None)
    assert found, "install openjdk-17-jdk-headless, or set JAVA_17_HOME"
    return Path(found)


def released_venv() -> Path:
    """A venv with the locked packages of 0.5.0, made at the first call by ``$PYTHON_3_11``, or Debian's Python."""
    _VENV.parent.mkdir(parents=True, exist_ok=True)
    with (_VENV.parent / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several groups of tests run at once
        if not (done := _VENV / ".installed").exists():
            locked = _VENV.parent / "requirements.lock"
            locked.write_bytes(subprocess.check_output(["git", "show", f"{_LOCKED_BY}:requirements.lock"], cwd=ROOT))
            python = os.environ.get("PYTHON_3_11", "/usr/bin/python3.11")
            subprocess.run([python, "-m", "venv", "--clear", _VENV], check=True)
            install = [_VENV / "bin" / "python", ROOT / "deploy" / "install.py", "--require-hashes", "-r", locked]
            # Without the overrides in our pyproject.toml.
            subprocess.run(install, env=os.environ | {"UV_NO_CONFIG": "1"}, check=True)
            done.touch()
    return _VENV
