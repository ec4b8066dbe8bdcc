"""The token that every question to the view's server needs: its file, and the link that logs a browser in."""

from __future__ import annotations

import os
import secrets
from pathlib import Path
from urllib.parse import quote

from surecount.answers.view import places
from surecount.answers.view.secret_files import secret
from surecount.cluster.flink.storage import Folder
from surecount.errors import SurecountError
from surecount.model.config import Pipeline


def ensure_token(pipeline: Pipeline, pipeline_file: Path) -> Path:
    """Return the token's file. If it is missing, it is made with a random token. Raises SurecountError.

    Without ``view.token_file``, it has the place of the default database.
    """
    if pipeline.view.token_file is None:
        file = places.find(Path(f"{pipeline.name}.token"), pipeline_file, above=False).absolute()
    else:
        file = Path(os.path.expandvars(pipeline.view.token_file)).absolute()
    if not os.access(file, os.R_OK) and os.access(file.parent, os.W_OK):
        # Of two views that start at once, one makes the file, and both read it.
        Folder(file.parent.as_uri()).create(file.name, f"{secrets.token_urlsafe()}\n".encode())
    if not os.access(file, os.R_OK):
        raise SurecountError(
            f"the view's token {file} can be neither read nor created",
            "set view.token_file to a file in a folder that this user can write",
        )
    return file


def login_link(url: str, token_file: Path) -> str:
    """The page's address with the token. It is in the fragment, which no server, proxy or Referer gets."""
    reachable = url.replace("//0.0.0.0:", "//localhost:").replace("//[::]:", "//localhost:")
    token = secret(str(token_file), None) or ""
    return f"{reachable}/#token={quote(token, safe='')}"
