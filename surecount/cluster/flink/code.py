"""Collect the Python code of a job, ours and the user's, in the folder that Flink ships to its workers.

All of ours is in the package ``surecount`` there, so the user's modules may have any other name.
"""

from __future__ import annotations

import hashlib
import io
import marshal
import sys
import zipfile
from collections.abc import Iterable, Mapping
from importlib import machinery, util
from pathlib import Path

from surecount._util import code_digests, shared_names, user_modules
from surecount._util.code_digests import NO_CODE, Code
from surecount._util.places import PACKAGE, PROJECT
from surecount.errors import SurecountError
from surecount.model import loaded_code
from surecount.model.config import JobKind, Pipeline
from surecount.model.spec import Format

_SHIPPED = (
    *("__init__.py", "errors.py", "pipelines.py", "settings.py"),
    "client.py",  # it only works where surecount is installed, but a module with the user's functions may import it
    *("_util/*.py", "_util/private_parts.txt"),
    *("model/**/*.py", "engine/**/*.py"),
    *("jobs/*.py", "udfs/*.py", "datastream/*.py", "_workers/*.py"),
    *("cluster/__init__.py", "cluster/kafka/__init__.py", "cluster/kafka/security.py"),
)
_SHIPPED_FOR_AUDITS = ("audit/**/*.py", "history/**/*.py", "cluster/**/*.py")
_CHECKED_BY_HASH = (0b11).to_bytes(4, "little")
MAX_DATA_BYTES = 64 << 20
"""The limit for ``source.files``. Each run's code is kept in the run ledger, and Flink uploads it with each start."""


def users_files(pipeline_file: Path, pipeline: Pipeline) -> dict[str, Path]:
    """The user's modules and data files that workers need, by relative path. Raises SurecountError."""
    modules = map(_module, pipeline.source.functions.values())
    data = _data_files(pipeline_file, pipeline)
    return user_modules.files_of(pipeline_file.resolve().parent, modules, data) | data


def users_code(pipeline_file: Path, pipeline: Pipeline) -> Code:
    """The digests of :func:`users_files`, as a run would record them. Raises SurecountError."""
    if not pipeline.source.functions:
        return NO_CODE
    try:
        return code_digests.of_files(users_files(pipeline_file, pipeline))
    except OSError as error:
        raise SurecountError(f"{error.filename} cannot be read: {error.strerror}") from error


def kept_files(pipeline_file: Path, pipeline: Pipeline) -> dict[str, Path]:
    """The pipeline file, and all the user's files that it needs in another folder, by relative path."""
    folder = pipeline_file.resolve().parent
    imported = user_modules.files_of(folder, [pipeline_file.stem]) if pipeline_file.suffix == ".py" else {}
    schema = Path(pipeline.source.schema_file or "/")
    schemas = (schema, *(schema.parent / name for name in pipeline.source.schema_imports))
    read = {str(path): folder / path for path in schemas if not path.is_absolute() and ".." not in path.parts}
    read = {name: path for name, path in read.items() if path.is_file()}
    return {pipeline_file.name: pipeline_file} | imported | read | users_files(pipeline_file, pipeline)


def _data_files(pipeline_file: Path, pipeline: Pipeline) -> dict[str, Path]:
    folder, source = pipeline_file.resolve().parent, pipeline.source
    try:
        files = user_modules.data_files(folder, map(_module, source.functions.values()), source.data_patterns)
    except (FileNotFoundError, ValueError) as error:
        raise SurecountError(
            f"{pipeline_file}: source.files: no file matches {error}", f"write paths relative to {folder}"
        ) from error
    if (size := sum(path.stat().st_size for path in files.values())) > MAX_DATA_BYTES:
        raise SurecountError(
            f"{pipeline_file}: source.files has {size:,} bytes, and the limit is {MAX_DATA_BYTES >> 20} MiB",
            "put larger files on the workers, and read them there by an absolute path",
        )
    return files


def package_for(target: Path, pipeline_file: Path, pipeline: Pipeline) -> None:
    """Copy the code of a pipeline's jobs into the folder ``target``: ours, and :func:`users_files`."""
    package_users_files(target, pipeline_file, pipeline)
    _write(target, _with_bytecode(_our_files()))


def package_users_files(target: Path, pipeline_file: Path, pipeline: Pipeline) -> None:
    """Copy the user's part of :func:`package_for` into the folder ``target``."""
    theirs = users_files(pipeline_file, pipeline)
    # Without an __init__.py, any other package of that name on a worker would hide the user's.
    tops = {name.partition("/")[0] for name in theirs}
    inits = {f"{top}/__init__.py": b"" for top in shared_names.PACKAGES if top in tops}
    # Not as a zip: Flink 2.3's client fails to unpack one, because it has two versions of commons-io.
    files = inits | {name: path.read_bytes() for name, path in theirs.items()}
    _write(target, files)


def add_audit(target: Path) -> None:
    """Add the audit's code to a folder of :func:`package_for`. Only the audit's own job needs it."""
    _write(target, _with_bytecode(_matching(_SHIPPED_FOR_AUDITS)))


def copy_users_files(folder: Path, target: Path) -> bool:
    """Copy the user's part of a folder of :func:`package_for` into ``target``. Returns whether there is one."""
    paths = (path.relative_to(folder) for path in _files_in(folder))
    theirs = {str(path): (folder / path).read_bytes() for path in paths if path.parts[0] != PACKAGE.name}
    _write(target, theirs)
    return bool(theirs)


def users_code_in(folder: Path) -> Code:
    """The digests of the user's part of a folder of :func:`package_for`."""
    paths = (path.relative_to(folder) for path in _files_in(folder))
    return code_digests.of_files({path.as_posix(): folder / path for path in paths if path.parts[0] != PACKAGE.name})


def _with_bytecode(ours: Mapping[str, Path]) -> dict[str, bytes]:
    files = {name: path.read_bytes() for name, path in ours.items()}
    modules = (name for name in ours if name.endswith(".py"))
    return files | dict(_bytecode(name, ours[name], files[name]) for name in modules)


def _bytecode(name: str, path: Path, source: bytes) -> tuple[str, bytes]:
    """The name and content of a module's cache file, without which each worker would compile it at each start.

    Flink changes the times of files, so the cache is of the kind that Python checks by the hash of the source.
    """
    code = machinery.SourceFileLoader(name, str(path)).get_code(name)
    assert code is not None
    cache = Path(name).parent / "__pycache__" / Path(util.cache_from_source(name)).name
    return str(cache), util.MAGIC_NUMBER + _CHECKED_BY_HASH + util.source_hash(source) + marshal.dumps(code)


def program(folder: Path, kind: JobKind) -> Path:
    """The program of a job in a folder of :func:`package_for`. The code of earlier releases has it in ``jobs``."""
    ours = folder / "surecount" / "jobs"
    return (ours if ours.is_dir() else folder / "jobs") / f"{kind}.py"


def can_place_evenly(folder: Path) -> bool:
    """Whether the code in a folder of :func:`package_for` knows the even placement. That of 0.3.0 does not."""
    return any((folder / "surecount" / "engine").rglob("placement.py"))


def _our_files() -> dict[str, Path]:
    return _matching(_SHIPPED)


def _matching(patterns: Iterable[str]) -> dict[str, Path]:
    files: dict[str, Path] = {}
    for pattern in patterns:
        paths = [*PACKAGE.glob(pattern)]
        if not paths:
            raise SurecountError(
                f"surecount cannot ship its code to the workers: {PACKAGE / pattern} is missing",
                "install surecount again, with `pip install --force-reinstall` and its wheel, folder or URL",
            )
        files |= {str(path.relative_to(PROJECT)): path for path in paths}
    return files


def _module(function: str) -> str:
    return function.partition(":")[0]


def _write(target: Path, files: Mapping[str, bytes]) -> None:
    for name, content in files.items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        (target / name).write_bytes(content)


def _files_in(folder: Path) -> list[Path]:
    return sorted(path for path in folder.rglob("*") if path.is_file() and "__pycache__" not in path.parts)


def hash_of_code(folder: Path) -> str:
    """A short hash of the names and contents of a folder's files."""
    digest = hashlib.sha256()
    for path in _files_in(folder):
        digest.update(str(path.relative_to(folder)).encode() + b"\0" + path.read_bytes() + b"\0")
    return digest.hexdigest()[:16]


def zip_code(folder: Path) -> bytes:
    """The files of a folder as a zip archive."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
        for path in _files_in(folder):
            archive.write(path, path.relative_to(folder))
    return content.getvalue()


def unzip_code(archive: bytes, target: Path) -> None:
    """Extract an archive of :func:`zip_code` into the folder ``target``."""
    zipfile.ZipFile(io.BytesIO(archive)).extractall(target)


def check_decode(pipeline_file: Path, pipeline: Pipeline) -> None:
    """Import the user's functions, if the pipeline has any, in the same way as the workers.

    A module beside the pipeline file takes precedence over others of its name. Commands call this before they need a
    function. Raises SurecountError if one cannot be imported, or if the schema file does not compile.
    """
    _check_schema(pipeline_file, pipeline.source.schemas)
    if pipeline.source.requirements is not None:
        from surecount.cluster.flink import requirements  # slow, and few pipelines need it

        requirements.check(pipeline_file.resolve().parent / pipeline.source.requirements)
    _data_files(pipeline_file, pipeline)
    loaded_code.take_up(pipeline_file.resolve().parent, pipeline.source)
    for name, path in pipeline.source.functions.items():
        _check_function(f"{pipeline_file}: {name} = {path!r}", pipeline_file.resolve().parent, path)


def _check_schema(pipeline_file: Path, of: Format | None) -> None:
    if of is not None and of.schema is not None:
        from surecount.engine.decoding.encodings.readers import compile_reader  # slow, and few pipelines need it

        try:
            compile_reader(of.schema, of)
        except SurecountError as error:
            raise error.saying(f"{pipeline_file}: source.schema_file cannot be used: {error.message}") from error


def _check_function(setting: str, folder: Path, path: str) -> None:
    from surecount.engine.decoding.own_decode import resolve  # slow, and few pipelines need it

    try:
        user_modules.make_importable(folder, _module(path))
        function = resolve(path)
    except Exception as error:  # importing a user's module may raise anything
        if place := user_modules.place_of(error):
            raise SurecountError(f"{setting}: {user_modules.text_of(error)}, at {place}") from error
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
