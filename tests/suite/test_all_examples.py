"""CI gives each property test a fifth of its examples. With a seed, it draws all."""

import os
import subprocess
import sys

import pytest

from surecount._util.places import PROJECT
from tests.support.seeds import SEED


@pytest.mark.release
@pytest.mark.timeout(7_200)
def test_the_unit_tests_pass_with_all_their_examples():
    command = [sys.executable, "-m", "pytest", "-q", "-n", "auto", f"--hypothesis-seed={SEED}", "tests/unit"]
    environment = os.environ | {"SURECOUNT_SEED": str(SEED)}
    done = subprocess.run(command, cwd=PROJECT, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-20_000:]
