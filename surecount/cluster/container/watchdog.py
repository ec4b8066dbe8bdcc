"""``python -m surecount.cluster.container.watchdog PID CHECK``: kill a server that stays out of service.

``deploy/entrypoint.sh`` runs it for ``--watch=CHECK``. The container ends with its server, and Docker restarts it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import suppress

import psutil

from surecount._util import clock
from surecount.cluster.container import health
from surecount.cluster.local.patience import LOOK_EVERY_S, Patience
from surecount.cluster.local.processes import is_alive


def watch(server: psutil.Process, is_in_service: Callable[[], bool]) -> None:
    """Return when the server has ended, or has been killed."""
    patience = Patience()
    while is_alive(server):
        if patience.has_run_out(is_in_service=is_in_service()):
            print("error: the server stays out of service, so it is killed", file=sys.stderr, flush=True)
            server.kill()  # a process that hangs would not handle SIGTERM
            return
        clock.sleep(LOOK_EVERY_S)


def main() -> None:
    pid, check = sys.argv[1:]
    with suppress(psutil.NoSuchProcess):
        server = psutil.Process(int(pid))
        try:
            arguments = health.parser().parse_args(check.split())
            watch(server, lambda: arguments.check(arguments))
        finally:
            server.kill()  # after a wrong CHECK, too: the server must not seem to be watched


if __name__ == "__main__":
    main()
