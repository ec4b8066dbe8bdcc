"""The version markers of stored formats. docs/internals/stored-formats.md lists the formats."""

from __future__ import annotations

from collections.abc import Mapping

from surecount.errors import SurecountError


class NewerFormatError(SurecountError):
    """A later release has written the data."""


def version_of(content: object, known: int, what: str) -> int:
    """Return the member ``version`` of a JSON object; 1 if it has none.

    Raises NewerFormatError if it is above ``known``, and ValueError if ``content`` is no object or the member no
    version. ``what`` names the data in the error.
    """
    if not isinstance(content, Mapping):
        raise ValueError("not a JSON object")
    version = content.get("version", 1)
    if type(version) is not int or version < 1:
        raise ValueError(f"{version!r} is not a version")
    if version > known:
        raise NewerFormatError(
            f"{what} was written by a newer version of surecount: its format is {version}, and this version reads up "
            f"to {known}",
            "use the version that wrote it, or a later one",
        )
    return version
