"""The ``[view]`` table: the databases that a view fills, and the limits of queries."""

from __future__ import annotations

import re
from typing import Annotated, Any, Self
from urllib.parse import parse_qs, urlsplit

from pydantic import AfterValidator, Field, model_validator

from surecount.model.config.base import Model
from surecount.model.config.security import FilePath, Variable
from surecount.model.config.units import duration

_SHAPES = "sqlite:///FILE, or postgresql://USER@HOST:PORT/DATABASE"
_NO_SECRET = (
    "holds a password, but pipeline files hold no secrets; write the password to a file and name it in password_file, "
    "or name an environment variable in password_env"
)


def _url(value: str) -> str:
    """Return a database URL if it is usable and has no password. No message repeats the URL, which might have one."""
    value = re.sub(r"^postgres:", "postgresql:", value)  # libpq takes both, and hosted databases print this one
    try:
        parts = urlsplit(value)
        # For SQLAlchemy, a password may have characters at which urlsplit ends the host.
        has_password = re.match(r"\w+://[^:/]*:[^@]*@", value) is not None
        has_password |= any("password" in name for name in parse_qs(parts.query, keep_blank_values=True))
        is_remote = parts.scheme == "postgresql" and bool(parts.path.strip("/"))
        for host in parts.netloc.rpartition("@")[2].split(","):  # libpq takes a list
            _ = urlsplit(f"//{host}").port
    except ValueError:
        raise ValueError(f"is not the URL of a database; write {_SHAPES}") from None
    if has_password:
        raise ValueError(_NO_SECRET)
    if not (is_remote or re.fullmatch(r"sqlite:///[^?#\0]+", value)):
        raise ValueError(f"is not the URL of a database; write {_SHAPES}")
    return value


StoreUrl = Annotated[str, AfterValidator(_url)]


class Store(Model):
    """A database, and its password."""

    store: StoreUrl | None = None
    """URL of the database: `sqlite:///FILE`, or `postgresql://USER@HOST/DATABASE` (also `postgres://`, and
    with several hosts). Default: `sqlite:///NAME.db`. A relative file is created in the working directory, and also
    found beside the pipeline file."""
    password_file: FilePath | None = None
    """File that holds the database's password."""
    password_env: Variable | None = None
    """Environment variable that holds the database's password."""

    @model_validator(mode="after")
    def _one_password(self) -> Self:
        given = [name for name in ("password_file", "password_env") if getattr(self, name) is not None]
        if len(given) > 1:
            raise ValueError("password_file and password_env are both given; one of them is enough")
        if given and not (self.store or "").startswith("postgresql:"):
            raise ValueError(f"{given[0]}: only a postgresql: store has a password")
        return self


class View(Store):
    """Results and corrections in a database, for queries. `surecount view` fills it."""

    alternate: Store | None = None
    """A second database with the same content. It answers queries while the first one does not."""
    keep: duration("1 min", "36500 d") | None = None  # type: ignore[valid-type]
    """How long to keep windows, in event time. Without it, they are kept forever."""
    open_after: int = Field(3, ge=1, le=100)
    """Number of failures in a row after which a database counts as down."""
    probe_every: duration("100 ms", "1 h") = 5_000  # type: ignore[valid-type]
    """Time between two attempts to reach a database that is down."""
    token_file: FilePath | None = None
    """File that holds the bearer token of HTTP queries. A missing one is created. Default: `NAME.token`, in the
    place of the default database."""
    totals_token_file: FilePath | None = None
    """File that holds a second bearer token. It reads totals, and neither the records behind them nor rejects."""
    explain: bool = True
    """Whether HTTP and the page list the records behind a number. The view then reads the raw topics."""
    raw_values: bool = False
    """Whether such a list has whole records, and not only their ids, keys and measured fields."""

    @model_validator(mode="before")
    @classmethod
    def _refuse_password(cls, data: Any) -> Any:
        tables = [data, data.get("alternate")] if isinstance(data, dict) else []
        if any(isinstance(table, dict) and "password" in table for table in tables):
            raise ValueError(f"password: {_NO_SECRET}")
        return data

    @model_validator(mode="after")
    def _two_stores(self) -> Self:
        if self.alternate is not None and self.alternate.store in (None, self.store):
            raise ValueError("alternate.store must name another database than store")
        if self.totals_token_file is not None and self.token_file == self.totals_token_file:
            raise ValueError("totals_token_file needs another token than token_file")
        return self
