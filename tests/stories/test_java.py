"""The tests in ``java/src/test``. The set-up compiles them, and does not run them."""

import re
import subprocess

from surecount._util.places import PROJECT
from surecount.cluster.local.layout import flink_home


def test_the_tests_of_the_jar_pass():
    command = ["mvn", "--batch-mode", "--file", "java/pom.xml", f"-Dflink.home={flink_home()}", "surefire:test"]
    done = subprocess.run(command, cwd=PROJECT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-8_000:]
    assert int(re.findall(r"Tests run: (\d+), Failures: 0, Errors: 0", done.stdout)[-1]) > 0
