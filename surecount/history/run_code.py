"""The user's functions as a run had them, from the archive in the run ledger.

A function fits only the fields and outputs of its own version. So whoever reads a record as the job did takes its spec
from here. If the run had other code than this process has loaded, that spec names the functions in the archive,
which run in another process (``code_process.py``).

The loaded code stands in if the ledger has no archive, or if the archive's functions cannot be imported here.
"""

from __future__ import annotations

import io
import threading
import zipfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from surecount._util import temporary, user_modules
from surecount._util.foreign_text import visible
from surecount.cluster.flink.run_ledger import CodeArchive
from surecount.errors import Retry, SurecountError
from surecount.history.journal.entries import Recount
from surecount.history.versions import ConfigVersion
from surecount.model import loaded_code
from surecount.model.spec import Spec


@dataclass
class _Unpacked:
    """The user's files of an archive, with the top-level modules ``tops``. Specs name them as parts of ``package``."""

    folder: temporary.Folder
    package: str
    tops: set[str]
    failures: dict[str, str] = field(default_factory=dict)
    """For each function that was tried, why it cannot be imported. It is empty if it can."""

    def has(self, function: str) -> bool:
        """Whether the function's module has travelled with the run. Otherwise it is installed."""
        return function.partition(":")[0].partition(".")[0] in self.tops

    def path_of(self, function: str) -> str:
        return f"{self.package}.{function}" if self.has(function) else function

    def failure(self, functions: Iterable[str]) -> str:
        """Why one of some functions cannot be imported. It is empty if all can."""
        for function in filter(self.has, functions):
            if function not in self.failures:
                self.failures[function] = self._load(function)
            if self.failures[function]:
                return self.failures[function]
        return ""

    def _load(self, function: str) -> str:
        from surecount.history.code_process import ArchivedFunction  # it loads Arrow, which few commands need

        try:
            user_modules.ARCHIVED[self.path_of(function)] = ArchivedFunction(self.folder.path, function)
        except Retry as error:  # a passing outage must not let other code count for the rest of this process
            raise SurecountError(f"{function} of an earlier run cannot be imported: {error}", "try again") from error
        except Exception as error:  # noqa: BLE001 - importing a user's module may raise anything
            return visible(user_modules.text_of(error)[:300])
        return ""


_unpacked: dict[str, _Unpacked] = {}
"""By the digest of the code. Functions may read their files at any time, so the folders last as long as the process."""
_unpacking = threading.Lock()


def spec_of(version: ConfigVersion) -> Spec:
    """The rules of a version for raw records, with its own functions. Raises SurecountError."""
    return with_code_of(version, version.pipeline.spec())


def aggregate_spec_of(version: ConfigVersion) -> Spec:
    """The rules of a version for the aggregate job's input, with its own functions. Raises SurecountError."""
    return with_code_of(version, version.pipeline.aggregate_spec())


def spec_of_recount(entry: Recount, spec: Spec, versions: Sequence[ConfigVersion]) -> Spec:
    """The ``spec`` of a recount, with the functions that it had. Raises SurecountError.

    A recount is refused unless it has the code of the job, which had these ``versions``. Entries of earlier releases do
    not name their code.
    """
    alike = [version for version in versions if entry.code in ("", version.code)]
    begun = [version for version in alike if (version.began_ms or 0) <= entry.at]
    if not alike:
        return spec
    return with_code_of(begun[-1] if begun else alike[0], spec)


def with_code_of(version: ConfigVersion, spec: Spec) -> Spec:
    """A spec whose functions are those of a version. Raises SurecountError if the ledger cannot be read."""
    code = _usable(version)
    if code is None:
        return spec
    if spec.decode is not None:
        spec = replace(spec, decode=code.path_of(spec.decode))
    if spec.transform is not None:
        spec = replace(spec, transform=replace(spec.transform, function=code.path_of(spec.transform.function)))
    return spec


def digest_of(version: ConfigVersion) -> str:
    """A digest of the code that reads a version's records in this process. Raises SurecountError."""
    source = version.pipeline.source
    code = _usable(version)
    if code is None:
        return loaded_code.digest_of(source)
    if all(map(code.has, source.functions.values())):
        return version.code
    return version.code + loaded_code.digest_of(source)  # which covers the installed function


def notes_on(versions: Iterable[ConfigVersion]) -> Iterator[str]:
    """A note for each version whose own code is needed, but cannot run here. Raises SurecountError."""
    for version in versions:
        if not _has_other_code(version):
            continue
        if version.archive is None:
            why = "the run ledger has lost it"
        else:
            why = _unpack(version.archive).failure(version.pipeline.source.functions.values())
        if why:
            yield f"the code of a run cannot be imported, so its records are counted by the present code: {why}"


def _has_other_code(version: ConfigVersion) -> bool:
    return bool(version.code) and version.code != loaded_code.code_of(version.pipeline.source).digest


def _usable(version: ConfigVersion) -> _Unpacked | None:
    """The code of a version's archive. None if the loaded code is the same, or has to stand in."""
    if version.archive is None or not _has_other_code(version):
        return None
    code = _unpack(version.archive)
    functions = version.pipeline.source.functions.values()
    if not any(map(code.has, functions)) or code.failure(functions):
        return None
    return code


def _unpack(archive: CodeArchive) -> _Unpacked:
    digest = archive.code.digest
    with _unpacking:
        if digest not in _unpacked:
            folder = temporary.Folder("code")
            try:
                with zipfile.ZipFile(io.BytesIO(archive.read())) as packed:
                    packed.extractall(folder.path, archive.code.files)
            except (zipfile.BadZipFile, KeyError) as error:
                raise SurecountError(f"{archive} cannot be read: {error}", "restore the file from a backup") from error
            _unpacked[digest] = _Unpacked(folder, f"_surecount_code_{digest}", user_modules.top_names(folder.path))
        return _unpacked[digest]
