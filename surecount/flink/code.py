"""Collect the Python code of a job, ours and the user's, in the folder that Flink ships to its workers.

All of ours is in the package ``surecount`` there, so the user's modules may have any other name.
"""

from __future__ import annotations

import hashlib
import io
import sys
import zipfile
from collections.abc import Mapping
from pathlib import Path

from surecount import released_names, user_modules
from surecount.config import JobKind, Pipeline
from surecount.engine.own_decode import resolve
from surecount.engine.spec import Format
from surecount.errors import SurecountError

PROJECT = Path(__file__).resolve().parents[2]
_SHIPPED = (
    *("__init__.py", "credentials.py", "errors.py", "foreign_text.py", "released_names.py", "jobs/*.py", "udfs/*.py"),
    *("engine/**/*.py", "registry/*.py", "config/*.py", "kafka/__init__.py", "kafka/security.py"),
)
_FUNCTIONS = ("decode", "transform")
"""The settings of ``[source]`` that name a function of the user."""


def functions_of(pipeline: Pipeline) -> dict[str, str]:
    """The user's functions that a pipeline names, as ``module:function``, by setting."""
    return {setting: path for setting in _FUNCTIONS if (path := getattr(pipeline.source, setting, None))}


def users_files(pipeline_file: Path, pipeline: Pipeline) -> dict[str, Path]:
    """The user's Python files that the workers of a pipeline need, by relative path."""
    return user_modules.files_of(pipeline_file.resolve().parent, map(_module, functions_of(pipeline).values()))


def package(target: Path, pipeline_file: Path, decode: str | None = None, *functions: str) -> None:
    """Copy the code of a job into the folder ``target``: ours, and the user's for ``decode`` and other functions."""
    modules = [_module(path) for path in (decode, *functions) if path]
    files = user_modules.files_of(pipeline_file.resolve().parent, modules) | _our_files()
    # Without an __init__.py, any other package of that name on a worker would hide the user's.
    tops = {name.partition("/")[0] for name in files}
    inits = {f"{top}/__init__.py": b"" for top in released_names.PACKAGES if top in tops}
    # Not as a zip: Flink 2.3's client fails to unpack one, because it has two versions of commons-io.
    _write(target, inits | {name: path.read_bytes() for name, path in files.items()})


def program(folder: Path, kind: JobKind) -> Path:
    """The program of a job in a folder of :func:`package`. The code of earlier releases has it in ``jobs``."""
    ours = folder / "surecount" / "jobs"
    return (ours if ours.is_dir() else folder / "jobs") / f"{kind}.py"


def _our_files() -> dict[str, Path]:
    found = (path for pattern in _SHIPPED for path in (PROJECT / "surecount").glob(pattern))
    return {str(path.relative_to(PROJECT)): path for path in found}


def _module(function: str) -> str:
    return function.partition(":")[0]


def _write(target: Path, files: Mapping[str, bytes]) -> None:
    for name, content in files.items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        (target / name).write_bytes(content)


def hash_of_code(folder: Path) -> str:
    """A short hash of the names and contents of a folder's Python files."""
    digest = hashlib.sha256()
    for path in sorted(folder.rglob("*.py")):
        digest.update(str(path.relative_to(folder)).encode() + b"\0" + path.read_bytes() + b"\0")
    return digest.hexdigest()[:16]


def zip_code(folder: Path) -> bytes:
    """The Python files of a folder as a zip archive."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
        for path in sorted(folder.rglob("*.py")):
            archive.write(path, path.relative_to(folder))
    return content.getvalue()


def unzip_code(archive: bytes, target: Path) -> None:
    """Extract an archive of :func:`zip_code` into the folder ``target``."""
    zipfile.ZipFile(io.BytesIO(archive)).extractall(target)


def beside(folder: Path, decode: str) -> dict[str, Path]:
    """The files of the module or package that holds a function, by relative path.

    Empty if it is not in ``folder``, the pipeline file's folder.
    """
    return user_modules.in_folder(folder, _module(decode).partition(".")[0])


def check_decode(pipeline_file: Path, pipeline: Pipeline) -> None:
    """Import the user's functions, if the pipeline has any, in the same way as the workers.

    A module beside the pipeline file takes precedence over others of its name. Commands call this before they need a
    function. Raises SurecountError if one cannot be imported, or if the schema file does not compile.
    """
    _check_schema(pipeline_file, pipeline.source.schemas)
    for name, path in functions_of(pipeline).items():
        _check_function(f"{pipeline_file}: source.{name} = {path!r}", pipeline_file.resolve().parent, path)


def _check_schema(pipeline_file: Path, of: Format | None) -> None:
    if of is not None and of.schema is not None:
        from surecount.engine.encodings.readers import compile_reader  # slow, and few pipelines need it

        try:
            compile_reader(of.schema, of)
        except SurecountError as error:
            raise error.saying(f"{pipeline_file}: source.schema_file cannot be used: {error.message}") from error


def _check_function(setting: str, folder: Path, path: str) -> None:
    try:
        user_modules.make_importable(folder, _module(path))
        function = resolve(path)
    except Exception as error:  # importing a user's module may raise anything
        raise SurecountError(
            f"{setting}: {type(error).__name__}: {error}",
            "write it as package.module:function; the module must be beside the pipeline file, in the working "
            "directory, on PYTHONPATH, or installed here and on the workers",
        ) from error
    if not callable(function):
        raise SurecountError(f"{setting} is not a function")
    _check_not_shadowed(setting, folder, _module(path))


def _check_not_shadowed(setting: str, folder: Path, module: str) -> None:
    """Raise SurecountError if this process has loaded another module of that name than the workers would."""
    root = user_modules.root_of(folder, module)
    own = None if root is None else user_modules.file_of(root, module)
    loaded = getattr(sys.modules[module], "__file__", None)
    if own is not None and not (loaded and Path(loaded).exists() and own.samefile(loaded)):
        raise SurecountError(
            f"{setting}: there is another module {module}, {loaded or 'built into Python'}", "rename your module"
        )
