"""A signal may arrive in generated code, such as that of a dataclass."""

import subprocess
import sys

_PROGRAM = """
import signal
from surecount.cli.console import run
run(lambda **_: exec("signal.raise_signal(signal.SIGTERM)"))
"""


def test_sigterm_in_generated_code_ends_with_143(tmp_path):
    (tmp_path / "program.py").write_text(_PROGRAM)
    done = subprocess.run([sys.executable, "-m", "program"], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (143, "interrupted\n")
