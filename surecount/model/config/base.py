"""The base class of every table in a pipeline file."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Any, ClassVar, Self

from pydantic import (
    BaseModel,
    ConfigDict,
    SerializerFunctionWrapHandler,
    ValidationError,
    ValidationInfo,
    ValidatorFunctionWrapHandler,
    field_validator,
    model_serializer,
)

STORED = "stored"
"""The context in which the settings of an earlier run are validated."""

_OUT_OF_RANGE = {"greater_than", "greater_than_equal", "less_than", "less_than_equal"}
_FOLDER: ContextVar[Path | None] = ContextVar("folder", default=None)


@contextmanager
def files_in(folder: Path) -> Iterator[None]:
    """Find the files that settings name by relative paths in this folder, and not in the working directory."""
    token = _FOLDER.set(folder)
    try:
        yield
    finally:
        _FOLDER.reset(token)


def folder_of_files() -> Path | None:
    """The folder of :func:`files_in`. None if the settings are not from a file."""
    return _FOLDER.get()


def is_stored(info: ValidationInfo) -> bool:
    """Whether the settings are those of an earlier run. No range applies to them: it may have changed since."""
    return bool(info.context == STORED)


class Model(BaseModel):
    """A frozen table that refuses unknown settings and converts no types."""

    model_config = ConfigDict(extra="forbid", frozen=True, strict=True)

    dumped_if_set: ClassVar[tuple[str, ...]] = ()
    """Settings that dumps leave out while they have their default. List each new setting here: the run ledger compares
    dumps, and an earlier release has to read those of a file without new settings."""

    def is_stated(self, setting: str) -> bool:
        """Whether the file states a setting. A stored configuration states all that it has."""
        return setting in self.model_fields_set

    def with_defaults(self, **values: Any) -> Self:
        """A copy with these values, which count as not stated."""
        copy = self.model_copy()
        copy.__dict__.update(values)
        return copy

    @field_validator("*", mode="wrap")
    @classmethod
    def _any_number_if_stored(cls, value: Any, validate: ValidatorFunctionWrapHandler, info: ValidationInfo) -> Any:
        try:
            return validate(value)
        except ValidationError as error:
            if is_stored(info) and type(value) is int and {entry["type"] for entry in error.errors()} <= _OUT_OF_RANGE:
                return value
            raise

    @model_serializer(mode="wrap")
    def _without_unset(self, dump: SerializerFunctionWrapHandler) -> Any:
        content = dump(self)
        for name in self.dumped_if_set:
            if not self._is_dumped(name):
                content.pop(name, None)
        return content

    def _is_dumped(self, name: str) -> bool:
        field: Any = type(self).model_fields[name]  # get_default would inspect the factory each time
        return bool(getattr(self, name) != (field.default_factory() if field.default_factory else field.default))
