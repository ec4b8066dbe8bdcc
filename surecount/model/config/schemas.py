"""The ``[source.registry]`` table, and the content of ``source.schema_file``."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any, Self

from pydantic import model_validator

from surecount._util import text_files
from surecount.model.config.base import Model, folder_of_files
from surecount.model.config.security import FilePath, Username, Variable, matching
from surecount.model.registry import schemas
from surecount.model.spec import PathUses, Spec

_IMPORT = re.compile(r"""//[^\n]*|/\*.*?\*/|\bimport\s+(?:public\s+|weak\s+)?["']([^"'\n]+)["']\s*;""", re.DOTALL)
_URL = matching(
    r"https?://([A-Za-z0-9._-]+|\[[0-9A-Fa-f:]+\])(:[0-9]{1,5})?(/[\w.~:/+%-]*)?",
    "must be a URL like https://registry.example, in ASCII, without user and password",
)


class Registry(Model):
    """The schema registry, for `avro`, `protobuf` and `json-schema`. Flink's TaskManagers need the files, too."""

    dumped_if_set = ("token_file", "token_env", "cert_file", "key_file")

    url: Annotated[str, _URL]
    """Base of Confluent's REST API. For Apicurio, it ends with `/apis/ccompat/v7`."""
    username: Username | None = None
    """User name or API key for HTTP's basic authentication."""
    password_file: FilePath | None = None
    """File that holds the password."""
    password_env: Variable | None = None
    """Environment variable that holds the password."""
    ca_file: FilePath | None = None
    """Certificates of the authorities to trust, in PEM format. Default: those of the system."""
    token_file: FilePath | None = None
    """File that holds a bearer token, in place of a user and a password. It is read for each request."""
    token_env: Variable | None = None
    """Environment variable that holds the token."""
    cert_file: FilePath | None = None
    """Client certificate, in PEM format."""
    key_file: FilePath | None = None
    """Its private key, in PEM format and not encrypted."""

    @model_validator(mode="before")
    @classmethod
    def _no_password(cls, data: Any) -> Any:
        if isinstance(data, dict) and "password" in data:
            raise ValueError(
                "password is not a setting, since pipeline files hold no secrets; write the password to a file and "
                "name it in password_file, or name an environment variable in password_env"
            )
        return data

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        if bool(self.password_file) + bool(self.password_env) != bool(self.username):
            raise ValueError("a login needs username, and either password_file or password_env")
        if sum(map(bool, (self.username, self.token_file, self.token_env))) > 1:
            raise ValueError("a login has one of username, token_file and token_env")
        if bool(self.cert_file) != bool(self.key_file):
            raise ValueError("a client certificate needs cert_file and key_file")
        if (self.ca_file or self.cert_file) and not self.url.startswith("https:"):
            raise ValueError(f"{'ca_file' if self.ca_file else 'cert_file'}: only with a url that begins with https")
        return self

    def spec(self) -> schemas.Registry:
        """The settings as plain values."""
        return schemas.Registry(**self.model_dump())


def with_fitted_format(spec: Spec) -> Spec:
    """Tell a format with schemas which fields the pipeline names."""
    if spec.schemas is None:
        return spec
    uses, time = _uses(spec), spec.event_time.field
    fitted = replace(
        spec.schemas,
        uses=uses,
        names=frozenset(str(part) for parts, _ in uses for part in parts),
        time_names=frozenset(str(part) for place in (time.places if time else ()) for part in place.parts[-1:]),
        # The ids in state are hashes of whole keys.
        reads_keys=spec.schemas.registry is not None and all(field.place.kind != "key" for field in spec.event_id),
    )
    return replace(spec, schemas=fitted)


def _uses(spec: Spec) -> PathUses:
    fields = [(spec.event_time.field, "time"), *((field, "id") for field in spec.event_id)]
    fields += [(condition.field, "where") for condition in (*spec.where, *spec.checks)]
    for aggregate in spec.aggregates:
        fields += [(field, f"{aggregate.name} key") for field in aggregate.key]
        fields += [(measure.field, f"{aggregate.name} {measure.kind}") for measure in aggregate.measures]
        fields += [(condition.field, f"{aggregate.name} where") for condition in aggregate.where]
    columns = spec.transform.inputs if spec.transform else ()
    inputs = [(place.parts, column) for column in columns for place in column.field.places if place.kind == "value"]
    for parts, column in inputs:
        inputs += [((*parts, 0, *place.parts), member) for member in column.each for place in member.field.places]
    # A transform may return a column under the name of an input, so other uses of that name say nothing.
    given = {parts: "transform" for parts, _ in inputs}
    paths = [(place.parts, use) for field, use in fields if field for place in field.places if place.kind == "value"]
    return frozenset((*given.items(), *((parts, use) for parts, use in paths if parts not in given)))


def with_content(source: dict[str, Any]) -> dict[str, Any]:
    """Add to the settings of a source the content of its schema file, and of the files that this imports.

    Jobs and the run ledger get these settings. So they need no file, and a changed file is a changed pipeline.
    """
    name = source.get("schema_file")
    if not isinstance(name, str) or source.get("schema_text") is not None:
        return source
    path = (folder_of_files() or Path()) / name
    text, imports = _read(path), dict[str, str]()
    if source.get("format") == "protobuf":
        _add_imports(text, path.parent, imports, set())
    return {**source, "schema_text": text, "schema_imports": imports}


def _add_imports(text: str, folder: Path, imports: dict[str, str], seen: set[str]) -> None:
    for name in filter(None, _IMPORT.findall(text)):
        if name not in seen and (folder / name).is_file():  # protoc has the others, or names them
            seen.add(name)
            inner = _read(folder / name)
            _add_imports(inner, folder, imports, seen)
            imports[name] = inner


def _read(path: Path) -> str:
    try:
        return text_files.read(path)
    except OSError as error:
        raise ValueError(f"schema_file: {path} cannot be read: {error.strerror}") from error
    except UnicodeError as error:
        raise ValueError(f"schema_file: {path}: {error}; it must be an .avsc, .proto or .json file in UTF-8") from error
