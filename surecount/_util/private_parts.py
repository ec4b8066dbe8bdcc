"""The only way from Python to private parts of PyFlink, Beam and Flink: those that ``private_parts.txt`` lists.

Functions take a name as that file writes it, without its module or package. They raise KeyError if it is not listed,
and SurecountError if the part is missing.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache, reduce
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple

from surecount.errors import SurecountError

FILE = Path(__file__).with_suffix(".txt")


class PrivatePart(NamedTuple):
    """A Python module or Java class, or a ``member`` of it. ``heading`` has the words of its section's heading."""

    heading: tuple[str, ...]
    owner: str
    member: str

    def missing(self) -> SurecountError:
        """The error if it does not exist."""
        switch = ", or set performance.replace_internals = false" if "optional" in self.heading else ""
        return SurecountError(
            f"surecount needs a private part that is missing: {self.owner}.{self.member}".rstrip("."),
            f"use the versions of Flink and Beam that surecount comes with{switch}",
        )


def listed(*heading: str) -> Iterator[PrivatePart]:
    """The parts of all sections whose heading begins with these words."""
    return (part for part in _read() if part.heading[: len(heading)] == heading)


def require(section: str) -> None:
    """Check that all Python parts of a section exist. That imports their modules."""
    for part in listed("python", section):
        _resolve(part)


def load(name: str) -> Any:
    """A class or function of a Python module."""
    return _resolve({part.member or part.owner: part for part in listed("python")}[name])


def replace(name: str, ours: Any) -> None:
    """Put a function in place of one of a Python module or class."""
    part = {part.member: part for part in listed("python")}[name]
    _resolve(part)
    holder, _, attribute = name.rpartition(".")
    setattr(_resolve(part._replace(member=holder)), attribute, ours)


def java_of(wrapper: Any) -> Any:
    """The Java object behind PyFlink's stream, environment or configuration."""
    return getattr(wrapper, java_attribute(type(wrapper)))


def java_attribute(wrapper: type) -> str:
    """The name of the attribute in which a class of PyFlink keeps its Java object."""
    by_class = {part.member.partition(".")[0]: part for part in listed("python", "wrappers")}
    part = by_class[next((kind.__name__ for kind in wrapper.__mro__ if kind.__name__ in by_class), wrapper.__name__)]
    _resolve(part)
    return part.member.rpartition(":")[2]


def java_class(jvm: Any, name: str) -> Any:
    """A Java class, from py4j's view of a JVM."""
    part = {part.owner.rpartition(".")[2]: part for part in listed("java")}[name]
    java = getattr(jvm, part.owner)
    if type(java).__name__ != "JavaClass":  # py4j takes any unknown name for a package
        raise part._replace(member="").missing()
    return java


def java_member(jvm: Any, name: str) -> Any:
    """A Java field, method or constructor, such as ``Owner.new()``, made accessible. It picks among no overloads."""
    part = {f"{part.owner.rpartition('.')[2]}.{part.member}": part for part in listed("java")}[name]
    try:
        owner, method = jvm.java.lang.Class.forName(part.owner), part.member.removesuffix("()")
        if "(" in method:
            (member,) = (found for found in owner.getDeclaredMethods() if method.startswith(f"{found.getName()}("))
        elif method == part.member:
            member = owner.getDeclaredField(method)
        else:
            member = owner.getDeclaredConstructor(None) if method == "new" else owner.getDeclaredMethod(method, None)
    except Exception as error:  # Java's, through py4j
        raise part.missing() from error
    member.setAccessible(True)
    return member


def _resolve(part: PrivatePart) -> Any:
    path, _, inner = part.member.partition(":")
    try:
        resolved: Any = reduce(getattr, filter(None, path.split(".")), import_module(part.owner))
        if inner and inner not in (*resolved.__code__.co_names, *resolved.__code__.co_varnames):
            raise AttributeError(inner)
    except (ImportError, AttributeError) as error:
        raise part.missing() from error
    return resolved


@cache
def _read() -> list[PrivatePart]:
    parts, heading = list[PrivatePart](), tuple[str, ...]()
    for line in re.sub(r"\n +", " ", FILE.read_text(encoding="utf-8")).splitlines():
        if line.startswith("["):
            heading = tuple(line.strip("[]").split())
        elif line and not line.startswith("#"):
            owner, *members = line.split()
            parts += (PrivatePart(heading, owner, member) for member in members or [""])
    return parts
