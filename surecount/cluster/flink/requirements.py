"""Check the file of ``source.requirements``, whose packages PyFlink installs on the TaskManagers with pip.

The file is part of the user's code, so its digest is a rule. That digest stands for the packages only if the file pins
each of them. Commands call the user's functions, too, so this machine must have the same versions.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from importlib import metadata
from pathlib import Path

from packaging.requirements import InvalidRequirement, Requirement
from packaging.utils import canonicalize_name

from surecount._util import text_files
from surecount.errors import SurecountError

_COMMENT = re.compile(r"(^|\s)#.*")
_INDEX_OPTION = re.compile(
    r"(-i|--index-url|--extra-index-url|-f|--find-links|--trusted-host|--only-binary|--no-binary)[ =].*"
    r"|--no-index|--prefer-binary|--require-hashes"
)
_LOGIN = re.compile(r"://([^/\s]*)@")
_BY_VARIABLES = re.compile(r"([^:]*:)?\$\{[A-Z0-9_]+\}")
"""A login whose secret pip takes from the environment of the TaskManager."""


def check(file: Path) -> None:
    """Raise SurecountError unless a file pins all that it needs, and these versions are installed here."""
    pinned = [pin for pin in _pins(file) if _applies(pin)]
    for pin in pinned:
        version = _installed_version(pin.name)
        if version is None or not pin.specifier.contains(version, prereleases=True):
            raise SurecountError(
                f"{file} has {pin.name}{pin.specifier}, but this Python has {version or 'no such package'}; "
                "commands call your functions, too",
                f"run `pip install -r {file}`",
            )
    if unpinned := _needed_by(pinned) - {canonicalize_name(pin.name) for pin in pinned}:
        lines = [f"{name}=={_installed_version(name) or 'VERSION'}" for name in sorted(unpinned)]
        raise SurecountError(
            f"{file} lacks packages that the listed ones need, so workers could get any version of them",
            f"add {', '.join(lines)}",
        )


def are_installed(file: Path) -> bool:
    """Whether a file passes :func:`check`, so that pip would add nothing to this Python."""
    try:
        check(file)
    except SurecountError:
        return False
    return True


def _pins(file: Path) -> Iterator[Requirement]:
    """Read the packages of a file. No message repeats a line, which may have a password."""
    for number, line in _lines(file):
        if any(not _BY_VARIABLES.fullmatch(login) for login in _LOGIN.findall(line)):
            raise SurecountError(
                f"{file}:{number}: a URL has a login, but the run ledger keeps this file",
                "write the password as ${NAME}, and set that variable on the TaskManagers",
            )
        if _INDEX_OPTION.fullmatch(line):
            continue
        try:
            pin = Requirement(re.sub(r"\s--hash[ =]\S+", "", line))
        except InvalidRequirement:
            pin = None
        if pin is None or not any(one.operator in ("==", "===") and "*" not in one.version for one in pin.specifier):
            raise SurecountError(
                f"{file}:{number}: this line names no exact version, but the versions of packages are rules",
                "write NAME==VERSION for each package, as `pip freeze` does, and include no other file",
            )
        yield pin


def _lines(file: Path) -> Iterator[tuple[int, str]]:
    """Return the lines without comments, each with its number. A backslash at its end continues a line."""
    try:
        text = text_files.read(file)
    except OSError as error:
        raise SurecountError(f"source.requirements: {file} cannot be read: {error.strerror}") from error
    except UnicodeError as error:
        raise SurecountError(f"{file}: {error}", text_files.SAVE_AS_UTF8) from error
    begun = ""
    for number, written in enumerate([*text.splitlines(), ""], 1):
        line = begun + _COMMENT.sub("", written).strip()
        begun = f"{line[:-1]} " if line.endswith("\\") else ""
        if line.strip() and not begun:
            yield number, line.strip()


def _applies(package: Requirement, extra: str = "") -> bool:
    return package.marker is None or package.marker.evaluate({"extra": extra})


def _installed_version(name: str) -> str | None:
    try:
        return metadata.version(name)
    except metadata.PackageNotFoundError:
        return None


def _needed_by(pinned: list[Requirement]) -> set[str]:
    """Return the names of all packages that pip would install with these, as far as installed ones tell."""
    seen: set[tuple[str, str]] = set()
    waiting = [*pinned]
    while waiting:
        package = waiting.pop()
        name = canonicalize_name(package.name)
        for extra in ("", *package.extras):
            if (name, extra) in seen:
                continue
            seen.add((name, extra))
            declared = metadata.requires(name) if _installed_version(name) else None
            waiting += [needed for needed in map(Requirement, declared or ()) if _applies(needed, extra)]
    return {name for name, _ in seen}
