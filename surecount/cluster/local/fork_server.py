"""Start Python programs from a process that has already loaded their libraries.

At each start and recovery of a job, a Python worker of Flink spends a second of CPU time on imports of Beam and
PyFlink. In a local stack a server beside each TaskManager imports them once. Each worker is a fork of the server, and
shares its pages. The parts of ``surecount serve`` are forks of another server, which has imported surecount.

    python -IS fork_server.py ARGUMENT…               like `python ARGUMENT…`, but from the server if it answers
    python -IS fork_server.py --at FOLDER ARGUMENT…   the same, for a server in FOLDER
    python fork_server.py --serve MODULE…             the server, with the modules to load

The socket is in the server's ``TMPDIR``, which each TaskManager has for itself, and only its owner can connect.

Do not import surecount here: a worker must load the code that its job was submitted with. And import slow modules only
where the server needs them: each worker waits for the client.
"""

from __future__ import annotations

import gc
import json
import os
import select
import signal
import socket
import sys

SERVE, AT = "--serve", "--at"
SOCKET = "python.sock"
WORKER = "python-worker"
"""The name of a forked process in the process table."""

_FLAGS = ("-P", "-u")
"""The options of Python that may precede ``-m``. A server for such programs has to have them, too."""
_LENGTH_BYTES = 8
_FILES = 3
"""Standard input, output and error."""
_REQUEST_S = 10.0
_SET_NAME = 15  # PR_SET_NAME of Linux
_Request = tuple[list[str], dict[str, str], str, int | None]
"""Arguments, environment, folder, and the process group to join."""


def run(arguments: list[str], at: str | None = None) -> None:
    """Run Python with ``arguments``, and exit with its code. ``at`` is the folder of the server, if not TMPDIR."""
    first = next((argument for argument in arguments if argument not in _FLAGS), None)
    code = _run_in_fork(arguments, at) if first in ("-m", "-c") else None
    if code is None:
        os.execv(sys.executable, [sys.executable, *arguments])
    sys.exit(code)


def _run_in_fork(arguments: list[str], at: str | None) -> int | None:
    """Return the exit code, or None if no server answers."""
    folder = os.getcwd()  # noqa: PTH109  # pathlib is slow to import
    # The children of a part have to end with its group. A TaskManager's group is in another session than its server.
    request = json.dumps([arguments, dict(os.environ), folder, os.getpgrp() if at else None]).encode()
    try:
        # The address of a socket has room for some 100 bytes, so a long path must be left out.
        os.chdir(at or os.environ.get("TMPDIR", ""))
        with socket.socket(socket.AF_UNIX) as server:
            server.connect(SOCKET)
            socket.send_fds(server, [len(request).to_bytes(_LENGTH_BYTES)], [*range(_FILES)])
            server.sendall(request)
            if pid := int.from_bytes(server.recv(_LENGTH_BYTES, socket.MSG_WAITALL)):
                if at:
                    signal.signal(signal.SIGTERM, lambda number, _: _pass_on(number, pid))
                # If this process is killed, the fork sees the end of the connection, and ends.
                code = server.recv(1)
                return code[0] if code else 1
    except OSError:
        pass
    os.chdir(folder)
    return None


def _pass_on(number: int, pid: int) -> None:
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        return  # it has ended, and its exit code follows


def serve(modules: list[str]) -> None:
    """Fork for each connection. Returns only in a fork, after its Python code has ended."""
    import importlib
    import warnings

    os.chdir(os.environ["TMPDIR"])
    listener = socket.socket(socket.AF_UNIX)
    before = os.umask(0o177)
    listener.bind(SOCKET)
    os.umask(before)
    listener.listen()
    for module in modules:
        importlib.import_module(module)
    # The garbage collector would write to these objects' memory, and each fork would get a copy.
    gc.collect()
    gc.freeze()
    ended, on_signal = os.pipe()
    os.set_blocking(on_signal, False)
    signal.set_wakeup_fd(on_signal)
    signal.signal(signal.SIGCHLD, lambda *_: None)
    clients: dict[int, socket.socket] = {}
    while True:
        ready, _, _ = select.select([listener.fileno(), ended], [], [])
        if ended in ready:
            os.read(ended, 1024)
            _report_exits(clients)
        if listener.fileno() not in ready:
            continue
        client, _ = listener.accept()
        try:
            request, files = _receive(client)
        except (OSError, ValueError):  # the client has gone
            client.close()
            continue
        # The only threads are those of numpy and Arrow, which prepare themselves for a fork.
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            pid = os.fork()
        if pid == 0:
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            for other in (listener, *clients.values()):
                other.close()
            os.close(ended)
            os.close(on_signal)
            _become(request, files, client)
            return
        clients[pid] = client
        _send(client, pid.to_bytes(_LENGTH_BYTES))
        for file in files:
            os.close(file)


def _receive(client: socket.socket) -> tuple[_Request, list[int]]:
    client.settimeout(_REQUEST_S)
    head, files, _, _ = socket.recv_fds(client, _LENGTH_BYTES, _FILES)
    left, parts = int.from_bytes(head), []
    while left:
        if not (part := client.recv(left)):
            raise ValueError("the request is incomplete")
        parts.append(part)
        left -= len(part)
    client.settimeout(None)
    arguments, environment, folder, group = json.loads(b"".join(parts))
    return (arguments, environment, folder, group), files


def _send(client: socket.socket, data: bytes) -> None:
    try:
        client.sendall(data)
    except OSError:
        return  # the client has gone, and the fork ends


def _report_exits(clients: dict[int, socket.socket]) -> None:
    """Tell the clients of ended forks their exit codes, as a shell does: 128 + N for signal N."""
    while clients:
        pid, status = os.waitpid(-1, os.WNOHANG)
        if pid == 0:
            return
        code = os.waitstatus_to_exitcode(status)
        client = clients.pop(pid)
        _send(client, bytes([code if code >= 0 else 128 - code]))
        client.close()


def _become(request: _Request, files: list[int], client: socket.socket) -> None:
    """Do in this fork what the client was asked to do."""
    import ctypes
    import runpy
    import tempfile
    import threading

    arguments, environment, folder, group = request
    if group is not None:
        os.setpgid(0, group)
    for number, file in enumerate(files):
        os.dup2(file, number)
        os.close(file)
    os.environ.clear()
    os.environ.update(environment)
    tempfile.tempdir = None  # an import may have noted the server's
    os.chdir(folder)
    libc = ctypes.CDLL(None)
    if group is None and hasattr(libc, "prctl"):
        libc.prctl(_SET_NAME, WORKER.encode())
    if numpy := sys.modules.get("numpy"):
        numpy.random.seed()  # else all workers draw the same numbers

    def end_with_client() -> None:
        client.recv(1)
        os.kill(os.getpid(), signal.SIGKILL)

    threading.Thread(target=end_with_client, daemon=True).start()
    is_safe = arguments[0] == "-P"
    while arguments[0] in _FLAGS:
        del arguments[0]
    option, target, *rest = arguments
    paths = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    sys.path[:0] = [*([] if is_safe else [folder if option == "-m" else ""]), *filter(None, paths)]
    sys.argv = [option, *rest]
    if option == "-m":
        runpy.run_module(target, run_name="__main__", alter_sys=True)
    else:
        exec(compile(target, "<string>", "exec"), {"__name__": "__main__"})


if __name__ == "__main__":
    if sys.argv[1:2] == [SERVE]:
        serve(sys.argv[2:])
    elif sys.argv[1:2] == [AT]:
        run(sys.argv[3:], sys.argv[2])
    else:
        run(sys.argv[1:])
