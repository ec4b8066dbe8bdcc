"""A signal ends a process and its children, even while threads start more of them."""

from __future__ import annotations

import signal
import subprocess
import sys

import pytest

from surecount._util.waiting import wait_until
from tests.support.marked import marked_environment, processes_of

STARTS_CHILDREN = """
import subprocess, threading
from surecount.operate.monitor.ending import end_at_once_on_signals

def start_again_and_again():
    while True:
        subprocess.run(["sh", "-c", "sleep 60 & wait"])

end_at_once_on_signals()
for _ in range(3):
    threading.Thread(target=start_again_and_again).start()
print("ready", flush=True)
# Like the monitor's server. Python misses a signal that comes just before a wait, until that ends.
while True:
    threading.Event().wait(0.5)
"""


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
def test_a_signal_leaves_no_process(number: signal.Signals, code: int) -> None:
    environment = marked_environment()
    command = [sys.executable, "-c", STARTS_CHILDREN]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == "ready\n"
            seen = lambda: processes_of(environment)  # noqa: E731
            wait_until(lambda: len(seen()) == 7, 10, "three children with a child each", seen=seen)
            process.send_signal(number)
            assert process.wait(30) == code
            assert seen() == []
        finally:
            for left in processes_of(environment):
                left.kill()
