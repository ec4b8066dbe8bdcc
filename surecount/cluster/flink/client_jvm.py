"""The one JVM in which a command asks Kafka's Java client, reads snapshots, and runs Flink's command line.

A JVM takes seconds to start, and a job's start needs one up to six times. So all uses with the same environment share
one, which ends some seconds after the last of them. It also ends with this process, even after a kill: it waits for
the end of its standard input. It listens on loopback, and answers only a caller with the token that it has printed.
"""

from __future__ import annotations

import atexit
import logging
import os
import shlex
import shutil
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

from surecount._util import clock
from surecount._util.private_parts import listed
from surecount.cluster.flink.client import client_settings
from surecount.errors import SurecountError

OF_PROGRAMS = "SURECOUNT_"
"""Variables with this prefix tell a job about its run. They differ between uses, so they do not choose the JVM."""

_LINGER_S = 15.0
_LIFE_S = 600.0
"""It frees no object that Python has seen. So a service that keeps asking gets a new JVM after this time."""
_EXIT_S = 5.0
_SHOWN_CHARS = 2_000
_Key = frozenset[tuple[str, str]]


class JvmEndedError(SurecountError):
    """The JVM has ended while it was used. ``code`` is its exit code, negative for a signal."""

    def __init__(self, code: int, printed: str) -> None:
        super().__init__(f"the JVM of Flink's client has ended with exit code {code}\n{printed}".rstrip())
        self.code = code


class _Jvm:
    def __init__(self, environment: Mapping[str, str]) -> None:
        from py4j.java_gateway import GatewayParameters, JavaGateway  # most commands need no JVM

        logging.getLogger().addFilter(_is_not_of_py4j)
        self.users, self.began_s = 0, clock.monotonic()
        self.timer: threading.Timer | None = None
        self._errors = TemporaryFile("w+", errors="replace")  # noqa: SIM115  # closed by end()
        try:
            # In a session of its own, Ctrl-C does not reach it, so the command can still roll back.
            self.process = subprocess.Popen(
                _command(environment), env=environment, text=True, start_new_session=True,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self._errors,
            )  # fmt: skip
        except OSError as error:
            raise SurecountError(f"Java cannot be started: {error}", "point JAVA_HOME at a JDK") from error
        lines = (line.strip() for line in self.process.stdout or ())
        port = next((line for line in lines if line.isdecimal()), None)  # the JVM may print warnings first
        if port is None:
            raise self.ended()
        # Without memory management, py4j sends no request for each object that Python drops.
        parameters = GatewayParameters(
            port=int(port), auth_token=next(lines), auto_convert=True, enable_memory_management=False
        )
        self.gateway = JavaGateway(gateway_parameters=parameters)
        # Nobody reads the pipe from now on, and a full one would block the JVM.
        system = self.gateway.jvm.java.lang.System
        system.setOut(system.err)

    def ended(self) -> JvmEndedError:
        code = self.process.wait()
        self._errors.seek(0)
        return JvmEndedError(code, self._errors.read()[-_SHOWN_CHARS:])

    def end(self) -> None:
        if self.timer is not None:
            self.timer.cancel()
        self.gateway.close()
        with self._errors, self.process:
            try:
                self.process.communicate(timeout=_EXIT_S)  # at the end of its input, it removes its files and exits
            except subprocess.TimeoutExpired:
                self.process.kill()


_running: dict[_Key, _Jvm] = {}
_lock = threading.Lock()


@contextmanager
def client_jvm(environment: Mapping[str, str], within_s: float | None = None) -> Iterator[Any]:
    """Yield py4j's gateway to a JVM with Flink's classes. ``environment`` is that of Flink's command line.

    Threads may use it at the same time. Raises SurecountError if it does not start, and JvmEndedError if it ends.
    It is killed if the block takes longer than ``within_s``.
    """
    shared = {name: value for name, value in environment.items() if not name.startswith(OF_PROGRAMS)}
    # Those of this process may hold the passwords that Kafka's client looks up.
    shared |= {
        name: value for name, value in os.environ.items() if name.startswith(OF_PROGRAMS) and name in environment
    }
    key = frozenset(shared.items())
    with _lock:
        if key in _running and _running[key].process.poll() is not None:
            _running.pop(key).end()
        jvm = _running[key] = _running.get(key) or _Jvm(shared)
        jvm.users += 1
    deadline = threading.Timer(within_s or 0, jvm.process.kill)
    if within_s is not None:
        deadline.start()
    try:
        yield jvm.gateway
    except Exception as error:
        if not is_lost(error):
            raise
        try:
            jvm.process.wait(_EXIT_S)
        except subprocess.TimeoutExpired:
            raise SurecountError(f"the JVM of Flink's client does not answer as expected: {error}") from error
        raise jvm.ended() from error
    finally:
        deadline.cancel()
        _release(key, jvm)


def is_lost(error: BaseException) -> bool:
    """Whether an error says that the JVM did not answer, and not that Java or Python has thrown."""
    from py4j.protocol import Py4JError, Py4JJavaError

    return isinstance(error, Py4JError) and not isinstance(error, Py4JJavaError)


def _is_not_of_py4j(record: logging.LogRecord) -> bool:
    """py4j prints a traceback through the root logger when a JVM ends. Our error says it in one line."""
    return Path(record.pathname).parent.name != "py4j"


def _release(key: _Key, jvm: _Jvm) -> None:
    def end_if_idle() -> None:
        with _lock:
            if jvm.users == 0 and _running.get(key) is jvm:
                _running.pop(key).end()

    with _lock:
        jvm.users -= 1
        if jvm.timer is not None:
            jvm.timer.cancel()
        jvm.timer = threading.Timer(_LINGER_S if clock.monotonic() < jvm.began_s + _LIFE_S else 0, end_if_idle)
        jvm.timer.daemon = True
        jvm.timer.start()


@atexit.register
def end_idle() -> None:
    """End the JVMs that nobody uses, to free their memory now."""
    with _lock:
        for key in [key for key, jvm in _running.items() if jvm.users == 0]:
            _running.pop(key).end()


def class_path(lib: Path) -> list[Path]:
    """The jars of a folder in the order of Flink's scripts: by name, and flink-dist last."""
    return sorted(lib.glob("*.jar"), key=lambda jar: (jar.name.startswith("flink-dist"), jar.name))


def _command(environment: Mapping[str, str]) -> list[str]:
    """What Flink's ``bin/flink`` would run, with py4j's server as the main class."""
    settings = client_settings(environment)
    home = environment.get("JAVA_HOME") or settings.get("env.java.home")
    java = f"{home}/bin/java" if home else shutil.which("java", path=environment.get("PATH")) or "java"
    options = shlex.split(environment.get("JVM_ARGS", ""))
    for key in ("env.java.opts.all", "env.java.opts.client"):
        options += [option for option in str(settings.get(key, "")).split() if option not in options]

    flink_home = environment.get("FLINK_HOME", "")
    logging = f"file:{environment.get('FLINK_CONF_DIR', f'{flink_home}/conf')}/log4j-cli.properties"
    log = f"{environment.get('FLINK_LOG_DIR', f'{flink_home}/log')}/flink-surecount-client-{os.uname().nodename}.log"
    jars = [*map(str, class_path(Path(environment["FLINK_LIB_DIR"])))]
    jars += filter(None, (environment.get(name) for name in ("HADOOP_CLASSPATH", "HADOOP_CONF_DIR")))
    (server,) = (part.owner for part in listed("java", "gateway") if part.owner.rpartition(".")[2] == "GatewayServer")
    return [
        java, "-XX:+IgnoreUnrecognizedVMOptions", *options,
        f"-Dlog.file={log}", f"-Dlog4j.configuration={logging}", f"-Dlog4j.configurationFile={logging}",
        "-classpath", os.pathsep.join(jars), server, "--die-on-broken-pipe", "--enable-auth", "0",
    ]  # fmt: skip
