"""Read the token and the password of a view."""

from __future__ import annotations

import os
from pathlib import Path

from surecount._util import text_files
from surecount.errors import SurecountError


def secret(file: str | None, variable: str | None) -> str | None:
    """The content of a secret's file or variable, without the line end; None if neither is given.

    It takes more than :func:`surecount._util.credentials.secret`, which has to agree with Java: variables anywhere in
    the path, values beyond ASCII, and a byte order mark.
    """
    if variable is not None:
        if not (text := os.environ.get(variable, "")):
            raise SurecountError(f"view: the environment variable {variable} is not set", "set it, or name a file")
        return text
    if file is None:
        return None
    try:
        text = text_files.read(Path(os.path.expandvars(file))).removesuffix("\n")
    except OSError as error:
        raise SurecountError(f"view: {file} cannot be read: {error.strerror}") from error
    except UnicodeError:
        text = ""
    if not text or {"\0", "\n", "\r"} & set(text):
        raise SurecountError(f"view: {file} does not hold one line of UTF-8", "write the secret as one line")
    return text
