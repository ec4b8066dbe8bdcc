"""Run Python programs that start Flink's mini-cluster.

``python -m tests.support.mini_cluster ARGUMENT…`` is ``python ARGUMENT…`` with one difference: PyFlink's pool of
workers listens on the loopback address only.
"""

from __future__ import annotations

import os
import runpy
import subprocess
import sys
from pathlib import Path

from surecount._util.places import PROJECT
from tests.support.environment import LESS_CPU


def run_python(folder: Path, *arguments: str | Path, is_activated: bool = False) -> str:
    """Run a script, or ``-m MODULE``, with its files in ``folder``. Returns its standard output.

    ``is_activated`` puts this Python first on the PATH.
    """
    others = [entry for entry in os.environ["PATH"].split(os.pathsep) if Path(entry) != Path(sys.executable).parent]
    variables = {
        "PATH": os.pathsep.join([str(Path(sys.executable).parent)] * is_activated + others),
        "PYTHONPATH": str(PROJECT),
        "TMPDIR": str(folder),
        "FLINK_LOG_DIR": str(folder),
        "JAVA_TOOL_OPTIONS": f"{LESS_CPU['JAVA_TOOL_OPTIONS']} -XX:+UseSerialGC -Djava.io.tmpdir={folder}",
    }
    done = subprocess.run(
        [sys.executable, "-m", __name__, *map(str, arguments)],
        cwd=folder, env=os.environ | variables, capture_output=True, text=True, check=False, timeout=600,
    )  # fmt: skip
    assert done.returncode == 0, f"{done.stdout[-3000:]}\n{done.stderr[:3000]}\n…\n{done.stderr[-6000:]}"
    return done.stdout


if __name__ == "__main__":
    from grpc._server import _Server

    listen = _Server.add_insecure_port
    _Server.add_insecure_port = lambda self, address: listen(self, address.replace("[::]", "127.0.0.1"))
    if sys.argv[1] == "-m":
        del sys.argv[:2]
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    else:
        del sys.argv[0]
        sys.path[0] = str(Path(sys.argv[0]).resolve().parent)
        runpy.run_path(sys.argv[0], run_name="__main__")
