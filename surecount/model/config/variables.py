"""Replace ``${NAME}`` in a pipeline file by the environment variable. Pure.

This happens once, when the file is loaded. Jobs and the run ledger get the values, so the cluster needs no variable.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any

from surecount.model.config.python_files import Location

_VARIABLE = re.compile(r"\$\{([A-Za-z_][A-Za-z0-9_]*)\}")
_FOLDER = re.compile(r"\$\{[A-Z_][A-Z0-9_]*\}/")
_IN_CAPITALS = re.compile(r"\$\{[A-Z_][A-Z0-9_]*\}")
"""In other settings, only this spelling is taken for a variable. Records may well have a text like ``${user}``."""

_EXPANDED = (
    "name",
    *("kafka.bootstrap_servers", "source.pathway.bootstrap_servers", "source.registry.url", "*.security.token_url"),
    *("source.topics", "source.pathway.topics", "view.store", "view.alternate.store", "audit.store"),
    *("source.schema_file", "aggregate.publish"),
)
_CREDENTIALS = ("*.security.*_file", "source.registry.*_file", "view.*_file", "spool.*_file")
"""A variable that is the folder of such a path stays. Each machine that opens the file has its own value."""
_VERBATIM = ("source.schema_text", "source.schema_imports.*", "*.security.token_command")


class VariableError(ValueError):
    """A variable cannot be replaced in the setting at ``location``. The message has no value of any variable."""

    def __init__(self, location: Location, message: str) -> None:
        super().__init__(message)
        self.location = location


def expanded(content: Any, environment: Mapping[str, str], location: Location = ()) -> Any:
    """Return the content of a pipeline file with the values of its variables. Raises VariableError."""
    if isinstance(content, dict):
        return {name: expanded(value, environment, (*location, name)) for name, value in content.items()}
    if isinstance(content, list):
        return [expanded(item, environment, (*location, index)) for index, item in enumerate(content)]
    if not isinstance(content, str) or "${" not in content or _is_one_of(location, _VERBATIM):
        return content
    if _is_one_of(location, _CREDENTIALS):
        folder = _FOLDER.match(content)
        kept = folder.end() if folder else 0
        return content[:kept] + _replaced(content[kept:], environment, location)
    if _is_one_of(location, _EXPANDED) or _is_output_topic(location):
        return _replaced(content, environment, location)
    if variable := _IN_CAPITALS.search(content):
        raise VariableError(
            location,
            f"{variable[0]} cannot be used here: only name, addresses and paths take variables; write a rule out, and "
            "give a secret by a setting such as password_file or password_env",
        )
    return content


def _is_one_of(location: Location, patterns: tuple[str, ...]) -> bool:
    setting = ".".join(part for part in location if isinstance(part, str))
    return any(fnmatchcase(setting, pattern) for pattern in patterns)


def _is_output_topic(location: Location) -> bool:
    return _is_one_of(location, ("topics.*",)) and location[-1] != "retention"


def _replaced(text: str, environment: Mapping[str, str], location: Location) -> str:
    if "${" in _VARIABLE.sub("", text):
        raise VariableError(location, "write a variable as ${NAME}, with letters, digits and _; it has no default")
    for name in _VARIABLE.findall(text):
        if name not in environment:
            raise VariableError(location, f"the environment variable {name} is not set")
        if "${" in environment[name]:  # the job would look for that one on the cluster
            raise VariableError(location, f"the environment variable {name} has another variable in its value")
    return _VARIABLE.sub(lambda variable: environment[variable[1]], text)
