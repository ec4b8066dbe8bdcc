"""Run Flink's command line inside the command's JVM, which the checks before a start have warmed.

The command line starts a Python that builds the job. That stays a process of its own: it imports the code that travels
with the job, which may be that of an earlier version.
"""

from __future__ import annotations

import json
import os
import threading
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, wait
from contextlib import ExitStack, contextmanager, suppress
from itertools import count
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Any

from surecount._util.private_parts import java_member
from surecount.cluster.flink.client_jvm import OF_PROGRAMS, JvmEndedError, client_jvm

_LOOK_S = 0.05
_ENTRY = """\
import json, os, runpy
with open({variables!r}, encoding="utf-8") as file:
    os.environ.update(json.load(file))
runpy.run_path({program!r}, run_name="__main__")
"""

_busy: set[int] = set()
_lock = threading.Lock()


def write_entry(entry: Path, program: Path, environment: Mapping[str, str]) -> None:
    """Write the module that Flink runs: it sets the variables of this run, and runs the job's ``program``.

    The JVM may have started before these variables were known, so its Python does not inherit them.
    """
    own = {name: value for name, value in environment.items() if name.startswith(OF_PROGRAMS)}
    variables = entry.with_name("variables.json")
    # Those of this process are inherited. They may be secrets, so no file gets them.
    variables.write_text(json.dumps(dict(own.items() - os.environ.items())), encoding="utf-8")
    entry.write_text(_ENTRY.format(variables=str(variables), program=str(program)), encoding="utf-8")


@contextmanager
def _free_jvm(environment: Mapping[str, str]) -> Iterator[Mapping[str, str]]:
    """The environment that chooses a JVM in which no command line runs: that uses the JVM's standard streams."""
    with _lock:
        number = next(number for number in count() if number not in _busy)
        _busy.add(number)
    try:
        yield {**environment, "FLINK_IDENT_STRING": f"surecount-{number}"} if number else environment
    finally:
        _busy.remove(number)


class FlinkRun:
    """One call of Flink's command line, which runs from now until :meth:`finish`. Raises SurecountError."""

    def __init__(self, arguments: Sequence[str], environment: Mapping[str, str]) -> None:
        self._exit_code: Future[int] = Future()
        self._result = -1, ""  # if Ctrl-C interrupts the first call of finish()
        with ExitStack() as stack:
            environment = stack.enter_context(_free_jvm(environment))
            self._jvm = stack.enter_context(client_jvm(environment)).jvm
            self._output = stack.enter_context(NamedTemporaryFile(prefix="surecount-client-"))
            self._input = self._redirect(self._jvm, stack)
            self._stack: ExitStack | None = stack.pop_all()
        # A daemon: after Ctrl-C, the process must not wait for Flink's answer.
        threading.Thread(target=self._run, args=(arguments, environment), daemon=True).start()

    def _redirect(self, jvm: Any, stack: ExitStack) -> Any:
        system, io = jvm.java.lang.System, jvm.java.io
        printed, usual = io.PrintStream(self._output.name, "UTF-8"), system.err
        system.setOut(printed)
        system.setErr(printed)

        @stack.callback
        def restore() -> None:
            with suppress(Exception):  # the JVM may have ended
                system.setOut(usual)
                system.setErr(usual)
                printed.close()

        written = io.PipedOutputStream()
        system.setIn(io.PipedInputStream(written, 1 << 16))
        return written

    def _run(self, arguments: Sequence[str], environment: Mapping[str, str]) -> None:
        try:
            with client_jvm(environment) as gateway:
                words = gateway.new_array(gateway.jvm.java.lang.String, len(arguments))
                for place, word in enumerate(arguments):
                    words[place] = word
                parameters = gateway.new_array(gateway.jvm.java.lang.Object, 1)
                parameters[0] = words
                # main() would exit the JVM.
                main = java_member(gateway.jvm, "CliFrontend.mainInternal(String[])")
                self._exit_code.set_result(main.invoke(None, parameters))
        except JvmEndedError as error:
            self._exit_code.set_result(error.code or -1)
        except BaseException as error:  # noqa: BLE001  # finish() raises it
            self._exit_code.set_exception(error)

    @property
    def has_ended(self) -> bool:
        """Whether :meth:`finish` would return at once."""
        return self._exit_code.done()

    def prints(self, line: str) -> bool:
        """Wait until the program has printed this line, or has ended without it."""
        while not wait([self._exit_code], _LOOK_S).done:
            if line in self._printed().splitlines():
                return True
        return False

    def finish(self, typed: str = "") -> tuple[int, str]:
        """End the standard input after ``typed``. Returns the exit code and all output, also if it is called again."""
        if self._stack is not None:
            with self._stack:
                self._stack = None
                with suppress(Exception):  # the program or the JVM may have ended; its exit code tells
                    self._input.write(typed.encode())
                    self._input.close()
                try:
                    self._result = self._exit_code.result(), self._printed()
                finally:
                    if not self.has_ended:  # after Ctrl-C, the job must not be submitted behind a rollback's back
                        with suppress(Exception):
                            self._jvm.java.lang.System.exit(1)
        return self._result

    def _printed(self) -> str:
        return Path(self._output.name).read_text(encoding="utf-8", errors="replace")
