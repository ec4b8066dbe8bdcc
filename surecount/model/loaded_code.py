"""Which version of the user's code this process runs.

Python keeps a module once it is imported, whatever happens to its file. So the digests are taken before the import,
and a process that runs for long can tell that the files have changed since.
"""

from __future__ import annotations

import importlib
import sys
from contextlib import suppress
from dataclasses import dataclass
from importlib.util import cache_from_source
from itertools import islice
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from surecount._util import user_modules
from surecount._util.code_digests import NO_CODE, Code, of_files
from surecount.model.config.source import Source


class _Wanted(NamedTuple):
    """The modules of a source's functions, and the patterns of its ``files``."""

    modules: tuple[str, ...]
    patterns: tuple[str, ...]


@dataclass
class _Loaded:
    """The files that were found from the pipeline file's ``folder``. ``stamps`` saves reading them again.

    ``code`` has those that travel with a job. ``whole`` also has the functions' packages if these are installed.
    """

    folder: Path
    wanted: _Wanted
    paths: dict[str, Path]
    code: Code
    whole: Code
    stamps: dict[str, object]


_MOST_INSTALLED = 200

_loaded: dict[_Wanted, _Loaded] = {}
_folders: list[Path] = []
"""That of the pipeline file which was loaded last."""


def take_up(folder: Path, source: Source) -> None:
    """Note the code of a pipeline file in ``folder``, before its functions are imported."""
    _folders[:] = [folder]
    if source.functions:
        reload_changed()
        wanted = _wanted_by(source)
        _loaded[wanted] = _load(folder, wanted)


def folder() -> Path:
    """Where the user's code is searched first."""
    return _folders[0] if _folders else Path()


def code_of(source: Source) -> Code:
    """The code that runs here for a source's functions. The source may be that of an earlier run."""
    return _loaded_for(source).code if source.functions else NO_CODE


def digest_of(source: Source) -> str:
    """A digest for what this process has counted. It is that of :func:`code_of`, unless a function is installed."""
    return _loaded_for(source).whole.digest if source.functions else ""


def has_changed(source: Source) -> bool:
    """Whether the files differ from what was loaded. A function may read them at any time, and so mix both."""
    if not source.functions:
        return False
    own = _loaded_for(source).folder
    return any(_has_changed(loaded) for loaded in [*_loaded.values()] if loaded.folder == own)


def reload_changed() -> None:
    """Let the next import take the present files. Whoever has a function already keeps the earlier one."""
    for wanted, loaded in [*_loaded.items()]:
        if not _has_changed(loaded):
            continue
        _forget_modules(loaded)
        _loaded[wanted] = _load(loaded.folder, wanted)
        if not _loaded[wanted].paths:
            del _loaded[wanted]


def _wanted_by(source: Source) -> _Wanted:
    modules = (function.partition(":")[0] for function in source.functions.values())
    return _Wanted(tuple(modules), source.data_patterns)


def _loaded_for(source: Source) -> _Loaded:
    wanted = _wanted_by(source)
    if wanted not in _loaded:
        _loaded[wanted] = _load(folder(), wanted)
    return _loaded[wanted]


def _load(folder: Path, wanted: _Wanted) -> _Loaded:
    data = _data_files(folder, wanted)
    paths = user_modules.files_of(folder, wanted.modules, data) | data
    installed = _installed_modules(wanted, paths)
    paths |= installed
    stamps = _stamps(paths)  # first, so that a change during the reading shows later
    whole = _readable(paths)
    for path in paths.values():
        _drop_stale_bytecode(path)
    code = Code({name: digest for name, digest in whole.files.items() if name not in installed})
    return _Loaded(folder, wanted, paths, code, whole, stamps)


def _installed_modules(wanted: _Wanted, travelling: dict[str, Path]) -> dict[str, Path]:
    tops = {name.partition("/")[0].removesuffix(".py") for name in travelling}
    paths: dict[str, Path] = {}
    for module in wanted.modules:
        top = module.partition(".")[0]
        root = next((Path(entry) for entry in sys.path if user_modules.file_of(Path(entry), module)), None)
        if top in tops or root is None:
            continue
        # A function may use any module of its package. That of a large library is not the user's.
        package = [*islice((root / top).rglob("*.py"), _MOST_INSTALLED + 1)]
        if len(package) <= _MOST_INSTALLED:
            paths |= {f"installed {file.relative_to(root).as_posix()}": file for file in package}
        if file := user_modules.file_of(root, module):
            paths[f"installed {module}"] = file
    return paths


def _data_files(folder: Path, wanted: _Wanted) -> dict[str, Path]:
    paths: dict[str, Path] = {}
    for pattern in wanted.patterns:
        with suppress(OSError, ValueError):  # an earlier run may name files that are gone
            paths |= user_modules.data_files(folder, wanted.modules, [pattern])
    return paths


def _readable(paths: dict[str, Path]) -> Code:
    files: dict[str, str] = {}
    for name, path in paths.items():
        with suppress(OSError):
            files |= of_files({name: path}).files
    return Code(files)


def _stamps(paths: dict[str, Path]) -> dict[str, object]:
    stamps: dict[str, object] = {}
    for name, path in paths.items():
        with suppress(OSError):
            status = path.stat()
            stamps[name] = status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
    return stamps


def _has_changed(loaded: _Loaded) -> bool:
    """A new module matters only once a known one imports it, but a new data file matters at once."""
    paths = loaded.paths | _data_files(loaded.folder, loaded.wanted)
    stamps = _stamps(paths)
    if stamps != loaded.stamps and _readable(paths) != loaded.whole:
        return True
    loaded.stamps = stamps
    return False


def _forget_modules(loaded: _Loaded) -> None:
    files = {str(path) for path in loaded.paths.values() if path.exists()}
    travelling = {str(path) for name, path in loaded.paths.items() if name in loaded.code.files}
    for name, module in [*sys.modules.items()]:
        # Not by getattr, which would load a lazy module.
        file = vars(module).get("__file__") if type(module) is ModuleType and name != "__main__" else None
        # We use the standard library, too, and would not catch the errors of a second copy.
        is_standard = name.partition(".")[0] in sys.stdlib_module_names and file not in travelling
        if file in files and not is_standard:
            del sys.modules[name]
    importlib.invalidate_caches()


def _drop_stale_bytecode(source: Path) -> None:
    """Python tells a stale cache by size and whole seconds only. It would run other code than the digest names."""
    with suppress(OSError):
        cache = Path(cache_from_source(str(source)))
        if source.suffix == ".py" and cache.stat().st_ctime_ns <= source.stat().st_ctime_ns:
            cache.unlink()
