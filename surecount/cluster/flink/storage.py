"""Read and write the folders of Flink's snapshots, local or remote, with pyarrow's file systems."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import lru_cache, partial
from pathlib import Path
from typing import IO, Any
from uuid import uuid4

from pyarrow import ArrowException, fs

from surecount._util.durable import replacing, sync
from surecount._util.private import make_file, make_folder
from surecount.cluster.flink import agreement, s3
from surecount.cluster.flink.outages import OutageError, repeatable
from surecount.errors import DeniedError, SurecountError

_DENIED = ("ACCESS_DENIED", "PERMISSION_DENIED")
_LASTING = (errno.ENOENT, errno.ENOTDIR, errno.EISDIR, errno.EEXIST, errno.EROFS, errno.ENAMETOOLONG)
"""Errors of a file system that tell of a wrong path, and not of an outage."""
# S3 renames an object by copying it, and copies at most 5 GB at once.
_MAX_RENAMED_BYTES = 5_000_000_000
# The SDK's defaults are 1 s and 3 s, which a busy store exceeds. It tries each request three times.
_CONNECT_S, _SILENCE_S = 5, 20


def uri_of(path: str) -> str:
    """Normalize a path or URI: ``/data`` and Flink's ``file:/data`` become ``file:///data``.

    Raises SurecountError for an S3 URI with credentials.
    """
    if s3.is_s3(path):
        s3.path_of(path)
    rest = path.rstrip("/")
    if rest.startswith("file:") and not rest.startswith("file://"):
        rest = rest.removeprefix("file:")
    return f"file://{rest}" if rest.startswith("/") else rest


@dataclass(frozen=True)
class Folder:
    """A folder given by its URI, such as ``file:///data/savepoints`` or ``s3://bucket/savepoints``.

    Methods raise SurecountError if the storage cannot be reached. For S3 see :mod:`surecount.cluster.flink.s3`.
    """

    uri: str

    @property
    def name(self) -> str:
        """The last part of the URI."""
        return self._split()[0].rpartition("/")[2]

    def folder(self, name: str) -> Folder:
        """The subfolder ``name``, which need not exist."""
        place, options = self._split()
        return Folder(f"{place}/{name}{options}")

    def _split(self) -> tuple[str, str]:
        """The URI without S3's options, and these with their question mark."""
        place = self.uri.partition("?")[0] if s3.is_s3(self.uri) else self.uri
        return place.rstrip("/"), self.uri.removeprefix(place)

    def folders(self) -> list[Folder]:
        """The subfolders; empty if this folder does not exist."""
        return [self.folder(entry.base_name) for entry in self._entries() if entry.type == fs.FileType.Directory]

    def files(self) -> list[str]:
        """The sorted names of the files, without unfinished ones; empty if this folder does not exist."""
        names = (entry.base_name for entry in self._entries() if entry.type == fs.FileType.File)
        return sorted(name for name in names if not name.startswith("."))

    def has(self, name: str) -> bool:
        """Whether the file ``name`` exists."""
        return name in self.files()

    @repeatable
    def read(self, name: str) -> bytes:
        """The content of the file ``name``."""
        with self._reached() as (system, path), system.open_input_stream(f"{path}/{name}") as stream:
            return bytes(stream.read())

    @repeatable
    def read_part(self, name: str, start: int, size: int) -> bytes:
        """``size`` bytes of the file ``name``, from the position ``start``."""
        with self._reached() as (system, path), system.open_input_file(f"{path}/{name}") as file:
            return bytes(file.read_at(size, start))

    @contextmanager
    def opened(self, name: str) -> Iterator[IO[bytes]]:
        """The file ``name``, to read parts of it within a block."""
        with self._reached() as (system, path), system.open_input_file(f"{path}/{name}") as file:
            yield file

    @repeatable
    def delete(self, name: str) -> None:
        """Delete the file ``name``, unless somebody else has."""
        with self._reached() as (system, path), suppress(FileNotFoundError):
            system.delete_file(f"{path}/{name}")

    @repeatable
    def modified_ms(self, name: str) -> int:
        """When the file ``name`` was written, in ms since 1970."""
        with self._reached() as (system, path):
            entry = system.get_file_info(f"{path}/{name}")
        if entry.mtime_ns is None:
            raise self._unreachable(FileNotFoundError(f"{name} is missing"))
        return int(entry.mtime_ns) // 1_000_000

    @repeatable
    def write(self, name: str, content: bytes) -> None:
        """Write a file atomically, replacing an existing one. On a local file system it is also synced to disk."""
        self._put(name, content, only_new=False)

    def create(self, name: str, content: bytes) -> bool:
        """Write a file atomically unless it exists. Returns whether this call has created it.

        If several processes create the same file at once, exactly one gets True on local and mounted file systems with
        hard links, and on HDFS, which refuses to rename onto an existing file. On S3, the writers agree on one
        content (:mod:`surecount.cluster.flink.agreement`), and only those with that content get True. On other object
        stores, the file is looked for before and read again after writing, so two processes may both get True.
        """
        attempts = 0

        @repeatable
        def attempt() -> bool:
            nonlocal attempts
            attempts += 1
            if self._put(name, content, only_new=True):
                return True
            # The request that has failed may have created the file.
            return attempts > 1 and self.read(name) == content

        return attempt()

    def prove_writable(self) -> None:
        """Write, list, read and remove a hidden file. Raises SurecountError if one of these fails."""
        name = _draft_name("probe")
        self.write(name, name.encode())
        is_there = any(entry.base_name == name for entry in self._entries()) and self.read(name) == name.encode()
        self.delete(name)
        if not is_there:
            raise SurecountError(
                f"{self.uri} does not show a file that was just written",
                f"use a storage with strong consistency ({s3.PAGE})",
            )

    def _put(self, name: str, content: bytes, *, only_new: bool) -> bool:
        draft = _draft_name(name)
        with self._reached() as (system, path):
            if system.type_name == "s3":
                if s3.allows(self.uri, "allow_bucket_creation"):
                    system.create_dir(path.partition("/")[0])
                objects = _Objects(system, path)
                if only_new:
                    return agreement.create(objects, name, content)
                objects.put(name, content)  # an object appears whole, or not at all
                return True
            if isinstance(system, fs.LocalFileSystem):
                return _put_locally(Path(path), draft, name, content, only_new=only_new)
            system.create_dir(path)
            if only_new and _exists(system, f"{path}/{name}"):
                return False
            with system.open_output_stream(f"{path}/{draft}") as stream:
                stream.write(content)
            try:
                system.move(f"{path}/{draft}", f"{path}/{name}")
            except (OSError, ArrowException):
                if only_new and _exists(system, f"{path}/{name}"):
                    system.delete_file(f"{path}/{draft}")
                    return False
                raise
        return not only_new or self.read(name) == content

    def copy(self, to: Folder, *, private: bool = False) -> None:
        """Copy this folder recursively, each file atomically.

        ``_metadata`` is copied last, since it marks a snapshot as complete. If ``private``, only this user can read the
        copies on a local file system.
        """
        for folder in self.folders():
            folder.copy(to.folder(folder.name), private=private)
        for name in sorted(self.files(), key=lambda name: name == "_metadata"):
            self._copy(name, to, private=private)

    def _copy(self, name: str, to: Folder, *, private: bool) -> None:
        system, path = self._system()
        target, target_path = to._system()
        draft = f"{target_path}/{_draft_name(name)}"
        try:
            if private and isinstance(target, fs.LocalFileSystem):
                make_folder(Path(target_path))
                make_file(Path(draft))
            elif target.type_name != "s3":  # which has no folders, and may deny the markers that Arrow writes for them
                target.create_dir(target_path)
            elif (system.get_file_info(f"{path}/{name}").size or 0) > _MAX_RENAMED_BYTES:
                draft = f"{target_path}/{name}"
            fs.copy_files(f"{path}/{name}", draft, source_filesystem=system, destination_filesystem=target)
            if isinstance(target, fs.LocalFileSystem):
                sync(Path(draft))
            target.move(draft, f"{target_path}/{name}")
        except (OSError, ArrowException) as error:
            with suppress(OSError, ArrowException):
                target.delete_file(draft)
            raise self._unreachable(error) from error

    def all_files(self) -> list[str]:
        """The names of all files, without their folders, subfolders included."""
        return [entry.base_name for entry in self._entries(recursive=True) if entry.type == fs.FileType.File]

    def size(self) -> int:
        """Total size of all files in bytes, subfolders included."""
        return sum(entry.size or 0 for entry in self._entries(recursive=True))

    def remove(self) -> None:
        """Remove this folder recursively.

        ``_metadata`` goes first: if the process is killed, what remains of a snapshot does not count as complete.
        """
        entries = self._entries(recursive=True)
        # Flink or another command may have removed it meanwhile.
        with self._reached() as (system, path), suppress(FileNotFoundError):
            for entry in entries:
                if entry.base_name == "_metadata":
                    system.delete_file(entry.path)
            system.delete_dir(path)

    @repeatable
    def _entries(self, *, recursive: bool = False) -> list[Any]:
        with self._reached() as (system, path):
            selector = fs.FileSelector(path, allow_not_found=True, recursive=recursive)
            # Arrow forgives a missing folder only if it is still missing afterwards. Another command may have made it.
            with suppress(FileNotFoundError):
                return list(system.get_file_info(selector))
            return list(system.get_file_info(selector))

    @contextmanager
    def _reached(self) -> Iterator[tuple[Any, str]]:
        """The file system and this folder's path in it. Its errors in the block become SurecountError."""
        try:
            yield self._system()
        except MemoryError:  # Arrow's is also an ArrowException
            raise
        except (OSError, ArrowException) as error:
            raise self._unreachable(error) from error

    def _system(self) -> tuple[Any, str]:
        try:
            if s3.is_s3(self.uri):
                path, options = s3.path_of(self.uri), s3.options_of(self.uri)
                return _s3_system(
                    path.partition("/")[0],
                    options.get("endpoint_override") or s3.endpoint(os.environ),
                    options.get("region") or s3.region(os.environ),
                    scheme=options.get("scheme"),
                    **{name: s3.allows(self.uri, name) for name in options if name.startswith("allow_")},
                ), path
            system, path = fs.FileSystem.from_uri(self.uri)
        except (OSError, ArrowException) as error:
            raise self._unreachable(error) from error
        return system, path

    def _unreachable(self, error: Exception) -> SurecountError:
        # Arrow passes on the refusal of an object store as text.
        why = s3.redacted(str(error), os.environ)
        is_denied = isinstance(error, PermissionError) or s3.is_denial(why) or any(code in why for code in _DENIED)
        kind: type[SurecountError] = SurecountError
        if is_denied:
            kind = DeniedError
        elif _may_pass(error):
            kind = OutageError
        if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
            return kind(f"{self.uri} cannot be written: {why}", "make room on that disk")
        return kind(
            f"{self.uri} cannot be reached from this machine: {why}",
            s3.hint_for(why) if s3.is_s3(self.uri) else "let this user read and write that folder on this machine",
        )


def _may_pass(error: Exception) -> bool:
    """Whether the same request may succeed later. Arrow's own errors tell of a URI that it cannot use."""
    if not isinstance(error, OSError) or isinstance(error, FileNotFoundError):
        return False
    if "Unable to load lib" in str(error):  # this machine has no client for HDFS
        return False
    return error.errno not in _LASTING and not s3.lacks_bucket(str(error))


@lru_cache(maxsize=8)  # a client keeps its connections, and the credentials of a role
def _s3_system(bucket: str, endpoint: str | None, region: str | None, **options: Any) -> Any:
    connect = partial(fs.S3FileSystem, connect_timeout=_CONNECT_S, request_timeout=_SILENCE_S, **options)
    if endpoint:
        return connect(endpoint_override=endpoint, region=region)
    # The look-up asks Amazon's global address, which a private network may not reach.
    if region and _has_bucket(system := connect(region=region), bucket):
        return system
    return connect(region=fs.resolve_s3_region(bucket))


def _has_bucket(system: Any, bucket: str) -> bool:
    """False if the store says that a bucket is in another region than the client's."""
    try:
        system.get_file_info(bucket)
    except OSError as error:
        if "HTTP status 301" in str(error) or "bucket is located in" in str(error):
            return False
        if not s3.is_denial(str(error)):  # a user may have rights to some folders only
            raise
    return True


@dataclass(frozen=True)
class _Objects:
    """A folder of an object store, as :class:`surecount.cluster.flink.agreement.Objects`."""

    system: Any
    path: str

    def names(self) -> list[str]:
        selector = fs.FileSelector(self.path, allow_not_found=True)
        return [entry.base_name for entry in self.system.get_file_info(selector)]

    def exists(self, name: str) -> bool:
        return _exists(self.system, f"{self.path}/{name}")

    def get(self, name: str) -> bytes:
        try:
            with self.system.open_input_stream(f"{self.path}/{name}") as stream:
                return bytes(stream.read())
        except OSError:
            if not self.exists(name):  # removed between Arrow's two requests, which is a plain OSError
                raise FileNotFoundError(name) from None
            raise

    def put(self, name: str, content: bytes) -> None:
        with self.system.open_output_stream(f"{self.path}/{name}") as stream:
            stream.write(content)

    def delete(self, name: str) -> None:
        self.system.delete_file(f"{self.path}/{name}")


def _exists(system: Any, path: str) -> bool:
    return bool(system.get_file_info(path).type != fs.FileType.NotFound)


def _put_locally(folder: Path, draft: str, name: str, content: bytes, *, only_new: bool) -> bool:
    """Write and sync a draft, then rename it. Returns False if ``only_new`` and the file exists."""
    make_folder(folder)
    rename = _link if only_new else Path.replace
    try:
        with replacing(folder / name, draft=folder / draft, rename=rename) as file:
            file.write(content)
    except FileExistsError:
        return False
    return True


def _draft_name(name: str) -> str:
    """A temporary name for an unfinished file. :meth:`Folder.files` does not list such names."""
    return f".{name}.{uuid4().hex[:8]}"


def _link(draft: Path, target: Path) -> None:
    """Rename a draft to ``target``. Raises FileExistsError if that exists."""
    try:
        os.link(draft, target)
    except FileExistsError:
        raise
    except OSError:
        # The file system has no hard links. Two processes may both pass this check.
        if target.exists():
            raise FileExistsError(target) from None
        draft.replace(target)
