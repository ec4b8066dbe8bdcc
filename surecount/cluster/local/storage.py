"""A folder outside of a stack for its snapshots and run ledger, and what Flink needs to reach it."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote

from surecount._util.private import make_folder
from surecount.cluster.flink import s3
from surecount.cluster.flink.snapshots import CHECKPOINT_DIR, SAVEPOINT_DIR, Folders
from surecount.cluster.flink.storage import Folder, uri_of
from surecount.cluster.local.layout import FLINK_PLUGINS, flink_home
from surecount.cluster.local.prerequisites import check_path
from surecount.errors import SurecountError

_PLUGINS_VARIABLE = "FLINK_PLUGINS_DIR"
_FOR_OTHER_STORES = {
    "s3.path.style.access": "true",
    "s3.chunked-encoding.enabled": "false",
    "s3.checksum-validation.enabled": "false",
}
"""Most stores other than Amazon's lack its host names for buckets, and its extensions."""
_SUBFOLDERS = {CHECKPOINT_DIR: "checkpoints", SAVEPOINT_DIR: "savepoints"}


@dataclass(frozen=True)
class Storage:
    """A local folder, or one on S3."""

    folder: Folder

    @classmethod
    def of(cls, place: str) -> Storage:
        """The storage at a path or URI. Raises SurecountError if Flink could not use it."""
        if s3.is_s3(place):
            storage = cls(Folder(uri_of(place)))
            if s3.options_of(place):
                raise SurecountError(f"{place}: Flink takes no options there", f"set the variables in {s3.PAGE}")
            if not any(_plugins().glob("*/flink-s3-fs-*.jar")):
                raise SurecountError(
                    f"{_plugins()} lacks Flink's plugin for S3",
                    f"use surecount's image, or name a folder with that plugin in {_PLUGINS_VARIABLE} ({s3.PAGE})",
                )
            return storage
        local = place.removeprefix("file://")
        if not local or "://" in local:
            raise SurecountError(f"{place!r} is neither a path nor a folder on S3", "write data, or s3://BUCKET/FOLDER")
        path = Path(local).resolve()
        check_path(path, "choose another folder")
        return cls(Folder(path.as_uri()))

    def make_folders(self) -> None:
        """Make the local folders for their owner only, since Flink writes by the umask. Raises SurecountError."""
        for uri in () if self._is_s3 else self.folders().values():
            try:
                make_folder(Path(unquote(uri.removeprefix("file://"))))
            except OSError as error:
                raise SurecountError(f"{error.filename}: {error.strerror}", "choose another folder") from error

    def folders(self) -> dict[str, str]:
        """Flink's settings for its two folders."""
        return {setting: self.folder.folder(name).uri for setting, name in _SUBFOLDERS.items()}

    def snapshots(self) -> Folders:
        """The two folders, as Flink will name them."""
        uris = self.folders()
        return Folders(savepoints=Folder(uris[SAVEPOINT_DIR]), checkpoints=Folder(uris[CHECKPOINT_DIR]))

    def settings(self) -> dict[str, str]:
        """The settings with which Flink reaches the store that commands reach. Both take their keys from variables."""
        if not self._is_s3:
            return {}
        settings = {"security.delegation.tokens.enabled": "false"}  # each process has the keys itself
        if endpoint := s3.endpoint(os.environ):
            settings |= {"s3.endpoint": endpoint, **_FOR_OTHER_STORES}
        if region := s3.region(os.environ):
            settings["s3.region"] = region
        return settings

    def variables(self) -> dict[str, str]:
        """The environment variables for Flink's processes."""
        return {_PLUGINS_VARIABLE: str(_plugins())} if self._is_s3 else {}

    @property
    def _is_s3(self) -> bool:
        return s3.is_s3(self.folder.uri)


def _plugins() -> Path:
    """The image's variable names the plugins in Flink's wheel, which have none for S3."""
    named = Path(os.environ.get(_PLUGINS_VARIABLE) or FLINK_PLUGINS).resolve()
    return FLINK_PLUGINS if named == (flink_home() / "plugins").resolve() else named
