"""Call the functions of a run's archived code in another process.

Its modules have the same names as the present ones, so this process cannot import them. One other process serves all
archives, since a pipeline may have had many. It begins with the first call, and ends when it is idle.
"""

from __future__ import annotations

import atexit
import io
import os
import pickle
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from functools import cache
from importlib import import_module, invalidate_caches
from itertools import count
from multiprocessing.connection import Connection, Pipe
from pathlib import Path
from types import MappingProxyType, ModuleType, NoneType
from typing import Any

import pyarrow as pa

from surecount._util import user_modules
from surecount._util.places import PACKAGE
from surecount.errors import Retry

_IDLE_S = 60
_KEPT_ERRORS = (Retry, pa.ArrowInvalid, KeyError)
"""Callers tell these from other exceptions: to wait, to try fewer digits, and to find that a field is missing."""
_Reply = tuple[Any, tuple[int | None, str, str] | None]
"""A result, or else an exception: its place in ``_KEPT_ERRORS``, its name and its text."""


class ArchivedFunction:
    """The function ``module:name`` in the unpacked archive ``folder``. It raises what that function raises.

    Its result has all that the readers of records know: mappings, lists, texts, numbers and Arrow tables. Of any other
    value only the name of its type remains. If the other process crashes, the call raises Retry, which rejects nothing.
    """

    def __init__(self, folder: Path, path: str) -> None:
        """Import the function. Raises what its import raises."""
        self._place = str(folder), path, os.pathsep.join(sys.path)
        self.surecount_batch = _OTHER.ask("load", *self._place)
        self._ahead: dict[bytes, bytes] = {}

    def surecount_expect(self, values: Sequence[bytes]) -> None:
        """Call a decoder of single records for all ``values`` now: a round trip costs more than most decoders."""
        with suppress(Retry):  # each call then raises it
            self._ahead = dict(zip(values, _OTHER.ask("call_each", *self._place, [*values]), strict=False))

    def __call__(self, value: object) -> Any:
        if isinstance(value, bytes) and (reply := self._ahead.pop(value, None)):
            return _result_of(_loads(reply))
        return _OTHER.ask("call", *self._place, value)


class _OtherProcess:
    """This end of the connection. Threads take turns."""

    def __init__(self) -> None:
        self.forget()

    def forget(self) -> None:
        self._lock = threading.Lock()
        self._running: tuple[subprocess.Popen[bytes], Connection] | None = None
        self.unused: list[tuple[int, int]] = []
        """Mappings that the other process need not keep. The next request names them."""

    def ask(self, method: str, *arguments: object) -> Any:
        """Call a method of :class:`_Server`."""
        with self._lock:
            unused = [self.unused.pop() for _ in range(len(self.unused))]
            reply = _loads(self._exchange(_dumps((method, arguments, unused), {})))
        return _result_of(reply)

    def _exchange(self, request: bytes) -> bytes:
        for _ in range(2):  # the first process may have ended because it was idle
            _, connection = self._running = self._running or _begin()
            try:
                connection.send_bytes(request)
                return connection.recv_bytes()
            except (EOFError, OSError):
                self.end()
            except BaseException:
                self.end()  # after Ctrl+C, the next request would get this one's answer
                raise
        raise Retry("the code of an earlier run has ended its process")

    def end(self) -> None:
        if self._running is not None:
            (process, connection), self._running = self._running, None
            connection.close()
            process.kill()
            process.wait()


def _result_of(reply: _Reply) -> Any:
    result, error = reply
    if error is None:
        return result
    kept, name, text = error
    raise type(name, (Exception if kept is None else _KEPT_ERRORS[kept],), {"__str__": lambda _: text})(text)


def _begin() -> tuple[subprocess.Popen[bytes], Connection]:
    ours, theirs = Pipe()
    # Not the user's folders: a module there may have the name of one that we import.
    search_path = os.pathsep.join([str(PACKAGE.parent), *user_modules.installed_folders()])
    with theirs:
        try:
            process = subprocess.Popen(
                [sys.executable, "-P", "-m", __name__, str(theirs.fileno())],
                env=os.environ | {"PYTHONPATH": search_path},
                stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, pass_fds=[theirs.fileno()], start_new_session=True,
            )  # fmt: skip
        except OSError as error:
            raise Retry(f"no process can be started for the code of an earlier run: {error}") from error
    return process, ours


_OTHER = _OtherProcess()
atexit.register(_OTHER.end)
os.register_at_fork(after_in_child=_OTHER.forget)


class _MappingThere(Mapping[Any, Any]):
    """A mapping of the user's own class. It stays where it is, as it may compute a field, or raise, when it is read."""

    def __init__(self, handle: tuple[int, int]) -> None:
        self._handle = handle

    def __getitem__(self, key: object) -> Any:
        return _OTHER.ask("read", self._handle, "__getitem__", key)

    def __contains__(self, key: object) -> bool:
        return bool(_OTHER.ask("read", self._handle, "__contains__", key))

    def get(self, key: object, default: Any = None) -> Any:
        try:
            return _OTHER.ask("read", self._handle, "get", key)
        except KeyError:
            return default

    def __iter__(self) -> Iterator[Any]:
        yield from _OTHER.ask("read", self._handle, "keys", None)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def __del__(self) -> None:
        _OTHER.unused.append(self._handle)


class _Server:
    """The other end. It runs one call at a time, so it can exchange the modules of two archives between calls."""

    def __init__(self) -> None:
        self.mappings: dict[tuple[int, int], Mapping[Any, Any]] = {}
        self._folder = ""
        self._modules: dict[str, dict[str, ModuleType]] = {}
        """Those of each archive but the present one."""
        self._hidden: dict[str, ModuleType] = {}
        """Other modules that have the names of the present archive's."""

    def load(self, folder: str, path: str, search_path: str) -> bool:
        return getattr(self._function(folder, path, search_path), "surecount_batch", False) is True

    def call(self, folder: str, path: str, search_path: str, value: object) -> object:
        try:
            function = self._function(folder, path, search_path)
        except Exception as error:  # an earlier process has imported it, so no record is to blame
            raise Retry(f"{path} of an earlier run can no longer be imported: {error}") from error
        return function(value)

    def call_each(self, folder: str, path: str, search_path: str, values: list[bytes]) -> list[bytes]:
        replies = []
        for value in values:
            reply = _reply(self.call, folder, path, search_path, value)
            replies.append(self.written(reply))  # at once, as a decoder may reuse its dict
            if reply[1] is not None and reply[1][0] == _KEPT_ERRORS.index(Retry):
                break  # the others would meet the same outage
        return replies

    def read(self, handle: tuple[int, int], method: str, key: object) -> object:
        if handle not in self.mappings:
            raise Retry("the code of an earlier run has ended its process")
        mapping = self.mappings[handle]
        if method == "get":
            if (value := mapping.get(key, self)) is self:
                raise KeyError(key)
            return value
        return [*mapping] if method == "keys" else getattr(mapping, method)(key)

    def written(self, reply: _Reply) -> bytes:
        """The bytes of a reply. No record may end this process, or it would stop each audit."""
        try:
            return _dumps(reply, self.mappings)
        except RecursionError as error:
            if isinstance(reply[0], dict):  # it stays here, as the readers may need no field that is so deep
                return _dumps((MappingProxyType(reply[0]), None), self.mappings)
            return _dumps((None, (None, type(error).__name__, str(error))), {})

    def _function(self, folder: str, path: str, search_path: str) -> Any:
        if folder != self._folder:
            self._modules[self._folder] = _take_modules(self._folder)
            sys.modules.update(self._hidden)
            self._folder, self._hidden = folder, _take_modules(folder)
            sys.modules.update(self._modules.pop(folder, {}))
            sys.path[:] = [folder, *search_path.split(os.pathsep)]
            invalidate_caches()
        module, _, name = path.partition(":")
        return getattr(sys.modules.get(module) or import_module(module), name)


def _take_modules(folder: str) -> dict[str, ModuleType]:
    """Remove the modules that have the names of an archive's from ``sys.modules``."""
    tops = _tops_of(folder)
    return {name: sys.modules.pop(name) for name in [*sys.modules] if name.partition(".")[0] in tops}


@cache
def _tops_of(folder: str) -> set[str]:
    tops = user_modules.top_names(Path(folder)) if folder else set()
    for top in tops:
        # Without this file, Python would prefer a package of that name in the user's present folder.
        if not Path(folder, f"{top}.py").exists():
            Path(folder, top, "__init__.py").touch()
    return tops


_PLAIN = frozenset([NoneType, bool, int, float, str, bytes, list, tuple, dict])
_BASES: tuple[tuple[type, Callable[[Any], object]], ...] = (
    (str, str.__str__), (int, int.__int__), (float, float.__float__), (list, list), (tuple, list),
)  # fmt: skip
"""The readers of records take a subclass, such as a StrEnum, as its base."""
_numbers = count()


class _Pickler(pickle.Pickler):
    """Writes no class of the user's: the reading process would import the present module of that name."""

    mappings: dict[tuple[int, int], Mapping[Any, Any]]

    def persistent_id(self, value: Any) -> tuple[str, object] | None:
        if type(value) in _PLAIN:
            return None
        if isinstance(value, pa.Array):
            return "array", _bytes_of(pa.table({"": value}))
        if isinstance(value, pa.Table | pa.RecordBatch):
            return "table", _bytes_of(value)
        if isinstance(value, Decimal):
            return "decimal", Decimal.__str__(value)
        if isinstance(value, Mapping):
            handle = os.getpid(), next(_numbers)
            self.mappings[handle] = value
            return "mapping", handle
        for base, plain in _BASES:
            if isinstance(value, base):
                return "plain", plain(value)
        return "other", type(value).__name__


class _Unpickler(pickle.Unpickler):
    def persistent_load(self, written: tuple[str, Any]) -> object:
        match written:
            case "array", content:
                return pa.ipc.open_stream(content).read_all().column(0).combine_chunks()
            case "table", content:
                return pa.ipc.open_stream(content).read_all()
            case "decimal", text:
                return Decimal(text)
            case "mapping", handle:
                return _MappingThere(handle)
            case "other", name:
                return type(name, (), {})()
        return written[1]


def _bytes_of(table: pa.Table | pa.RecordBatch) -> bytes:
    """Unlike a pickle, Arrow's stream of a slice lacks the other rows."""
    sink = io.BytesIO()
    with pa.ipc.new_stream(sink, table.schema) as writer:
        writer.write(table)
    return sink.getvalue()


def _dumps(content: object, mappings: dict[tuple[int, int], Mapping[Any, Any]]) -> bytes:
    written = io.BytesIO()
    pickler = _Pickler(written)
    pickler.mappings = mappings
    pickler.dump(content)
    return written.getvalue()


def _loads(content: bytes) -> Any:
    return _Unpickler(io.BytesIO(content)).load()


def _serve(connection: Connection) -> None:
    server = _Server()
    while True:
        signal.alarm(_IDLE_S)  # ends this process, so a service that runs for months does not keep it
        try:
            request = connection.recv_bytes()
        except EOFError:
            return
        signal.alarm(0)
        method, arguments, unused = _loads(request)
        for handle in unused:
            server.mappings.pop(handle, None)
        connection.send_bytes(server.written(_reply(getattr(server, method), *arguments)))


def _reply(function: Callable[..., object], *arguments: object) -> _Reply:
    try:
        return function(*arguments), None
    except BaseException as error:  # noqa: BLE001 - the user's code may raise anything
        kept = next((at for at, kind in enumerate(_KEPT_ERRORS) if isinstance(error, kind)), None)
        return None, (kept, type(error).__name__, _text_of(error))


def _text_of(error: BaseException) -> str:
    try:
        return str(error.msg if isinstance(error, SyntaxError) else error)
    except BaseException:  # noqa: BLE001 - the user's exception may raise in turn
        return ""


if __name__ == "__main__":
    _serve(Connection(int(sys.argv[1])))
