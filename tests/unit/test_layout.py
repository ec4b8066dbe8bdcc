"""What the import contracts in pyproject.toml cannot say about the package."""

from __future__ import annotations

import ast
from graphlib import TopologicalSorter

import grimp
import pytest

from surecount._util.places import PROJECT
from tests.support.examples import full_suite_only

PARTS = ("model", "engine", "cluster", "history", "audit", "feed", "fates", "answers", "operate", "cli", "_util")


@full_suite_only
def test_no_files_import_each_other_in_a_circle():
    """Imports inside functions count, and those for type checkers. Only the package itself may name what it likes."""
    graph = grimp.build_graph("surecount", cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules - {"surecount"}}
    TopologicalSorter(imports).prepare()  # raises CycleError, with the files


@pytest.mark.parametrize("part", PARTS)
def test_a_door_imports_nothing_and_names_files_that_exist(part):
    """Workers import the doors without the rest of a part, and the build backend without any library."""
    folder = PROJECT / "surecount" / part
    door = ast.parse((folder / "__init__.py").read_text())
    assert not any(isinstance(node, ast.Import | ast.ImportFrom) for node in ast.walk(door))
    words = (word.rstrip(".,:") for word in ast.get_docstring(door).split())
    files = [word for word in words if word.endswith(".py")]
    assert files and all((folder / file).is_file() for file in files)
