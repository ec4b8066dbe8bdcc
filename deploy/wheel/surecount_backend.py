"""The build backend (PEP 517): setuptools, after the jars are built.

A wheel has the jars, Flink's settings and the examples in ``surecount/bundle``. An editable install finds them in the
checkout. On Python 3.14, both bring PyFlink.
Wheels and sdists are built from a copy, so that no build sees what an earlier one has left.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import chdir, contextmanager
from pathlib import Path
from typing import Any

import jar_licenses
import jars
import pyflink_files
from setuptools import build_meta

Settings = Mapping[str, Any] | None

_PACKAGED = ("pyproject.toml", "README.md", "LICENSE", "NOTICE", "surecount")
"""A copy of ``surecount`` has the files of ``jobs`` and ``udfs`` in place of its links to them."""
_BUNDLED = ("flink-conf", "examples")
_FOR_BUILDING = ("java", "deploy/wheel", "jobs", "udfs")
_LEFT_OUT = shutil.ignore_patterns("__pycache__", ".*", "target")

prepare_metadata_for_build_wheel = build_meta.prepare_metadata_for_build_wheel
prepare_metadata_for_build_editable = build_meta.prepare_metadata_for_build_editable


def get_requires_for_build_wheel(config_settings: Settings = None) -> list[str]:  # noqa: ARG001
    """Check for Java and Maven. Installers call this first, before they download hundreds of MB of dependencies."""
    jars.check_tools()
    return [jars.flink_requirement(), "pip"]


def get_requires_for_build_editable(config_settings: Settings = None) -> list[str]:
    """As for a wheel, unless the jars are skipped."""
    return ["pip"] if (config_settings or {}).get("jars") == "skip" else get_requires_for_build_wheel()


def build_wheel(wheel_directory: str, config_settings: Settings = None, metadata_directory: str | None = None) -> str:  # noqa: ARG001
    """Build a wheel that needs only Python and Java."""
    target = Path(wheel_directory).resolve()
    with _copy_of(*_PACKAGED) as tree:
        bundle = tree / "surecount" / "bundle"
        _copy(_BUNDLED, bundle)
        jars.build(bundle)
        jar_licenses.declare(bundle, tree / "NOTICE")
        # Without the prepared metadata: its NOTICE does not list the jars.
        return pyflink_files.add_to(target / build_meta.build_wheel(str(target), config_settings)).name


def build_sdist(sdist_directory: str, config_settings: Settings = None) -> str:
    """Build an archive of all sources that :func:`build_wheel` needs."""
    target = Path(sdist_directory).resolve()
    with _copy_of(*_PACKAGED, *_BUNDLED, *_FOR_BUILDING) as tree:
        (tree / "MANIFEST.in").write_text("global-include *\n", encoding="utf-8")
        return build_meta.build_sdist(str(target), config_settings)


def build_editable(
    wheel_directory: str, config_settings: Settings = None, metadata_directory: str | None = None
) -> str:
    """Install the checkout itself. `make setup` passes ``jars=skip``, and builds them itself."""
    is_of_make = (config_settings or {}).get("jars") == "skip"
    if not is_of_make:
        jars.build_in_place()
    name = build_meta.build_editable(wheel_directory, config_settings, metadata_directory)
    # `make setup` installs the lock, which has no PyFlink for any version of Python.
    return pyflink_files.add_to(Path(wheel_directory, name), is_needed=is_of_make or pyflink_files.IS_NEEDED).name


@contextmanager
def _copy_of(*names: str) -> Iterator[Path]:
    """Work in a temporary folder with these files and folders of the project."""
    with tempfile.TemporaryDirectory(prefix="surecount-build-") as folder, chdir(folder):
        _copy(names, Path(folder))
        yield Path(folder)


def _copy(names: tuple[str, ...], target: Path) -> None:
    for name in names:
        source = jars.PROJECT / name
        if source.is_dir():
            shutil.copytree(source, target / name, ignore=_LEFT_OUT)
        else:
            shutil.copyfile(source, target / name)
