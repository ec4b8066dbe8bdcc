"""Each module of the releases up to 0.4.0 is still found by its old name, although most have no file there."""

from __future__ import annotations

import inspect
import logging
import pickle
import subprocess
import sys
from importlib import import_module, util
from pathlib import Path

import pytest

from surecount._released.moved import present_name
from surecount.cluster.flink import code
from surecount.cluster.local.layout import PROJECT
from tests.released import modules
from tests.released.checkout import RELEASES, WITH_PYTHON_NAMES
from tests.unit.released.test_interface import INTERNAL

KEPT = modules.kept()
GONE = {module for module in INTERNAL if present_name(module) == module and util.find_spec(module) is None}
"""The modules of 0.1.0 all of whose names are on the closed list of exceptions."""
MODULES = [module for module in KEPT["modules"] if module not in GONE]
MOVED = [module for module in MODULES if present_name(module) != module]

ON_WORKERS = ["engine", "config", "registry", "clock", "credentials", "foreign_text", "user_modules", "private_parts"]
"""What 0.4.0 has shipped with a job, and has moved since. Of ``kafka``, it shipped only ``security``."""
LOGGERS = {
    "surecount.engine.batches": "_LOG",
    "surecount.engine.encodings.readers": "_LOG",
    "surecount.engine.encodings.well_known": "_LOG",
    "surecount.engine.patience": "_LOG",
    "surecount.engine.transform": "_LOG",
    "surecount.engine.window_migration": "_log",
}


def python(*arguments, folder=PROJECT):
    """Run a Python that has imported nothing yet."""
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


def test_the_list_has_each_release_with_python_names():
    assert KEPT["releases"] == [*map(str, WITH_PYTHON_NAMES)]
    for release in WITH_PYTHON_NAMES:
        assert {*release.kept("interface.json")["python"]} <= {*KEPT["modules"]}


def test_each_module_is_imported_in_each_way():
    for name in MODULES:
        package, _, last = name.rpartition(".")
        if not package:
            continue
        found = {}
        exec(f"import {name}; as_attribute = {name}; from {package} import {last} as from_package", found)
        assert found["as_attribute"] is found["from_package"] is import_module(name), name
        assert import_module(name) is import_module(present_name(name)), name


def test_a_moved_module_has_no_file_at_its_old_place():
    places = [PROJECT.joinpath(*name.split(".")) for name in MOVED]
    assert [place for place in places if place.with_suffix(".py").exists() or (place / "__init__.py").exists()] == []


def test_a_pickle_finds_each_class_by_its_old_name():
    found = 0
    for module, names in RELEASES[1].kept("interface.json")["python"].items():
        for name in names:
            if inspect.isclass(value := getattr(import_module(module), name, None)):
                assert pickle.loads(f"c{module}\n{name}\n.".encode()) is value
                found += 1
    assert found > 500


@pytest.mark.parametrize(
    "program",
    [
        "import surecount.kafka.security; surecount.kafka.security.__file__",
        "from surecount.kafka import security; from surecount.cluster.kafka import security as s; assert s is security",
        "import pickle; pickle.loads(b'csurecount.engine.spec\\nSpec\\n.')",
        # Importing one package used to import others, which then were attributes.
        "import surecount; surecount.kafka; surecount.clock.now_ms()",
        "import surecount.audit; surecount.audit.books; surecount.audit.spill",
    ],
)
def test_an_old_name_works_as_the_first_import(program):
    done = python("-c", program)
    assert done.returncode == 0, done.stderr


def test_another_name_is_not_found():
    for package in map(import_module, ("surecount", "surecount.audit", "surecount.kafka")):
        assert not hasattr(package, "absent")
        with pytest.raises(ModuleNotFoundError):
            import_module(f"{package.__name__}.absent")


def test_python_m_gets_the_code_of_each_program():
    """As runpy does. They are not run: most of these programs would start a JVM, or wait for input."""
    finding = f"""
from importlib import util
import surecount
for name in {KEPT["programs"]}:
    program = util.find_spec(name).loader.get_code(name)
    assert "__main__" in program.co_consts, name
    print(program.co_filename)
"""
    done = python("-c", finding)
    assert done.returncode == 0, done.stderr
    for name, file in zip(KEPT["programs"], done.stdout.splitlines(), strict=True):
        assert Path(file).samefile(PROJECT / f"{present_name(name).replace('.', '/')}.py")


def test_python_m_runs_a_package_by_its_old_name():
    done = python("-m", "surecount.container")
    assert done.returncode == 2 and done.stderr.startswith("error: ") and "role" in done.stderr


def test_a_function_on_a_worker_imports_old_paths_from_the_shipped_code(tmp_path):
    code.package(tmp_path, tmp_path / "shop.toml", None)
    names = [name for name in MOVED if name.split(".")[1] in ON_WORKERS] + ["surecount.kafka.security"]
    names += [name for name in MODULES if name.startswith(("jobs.", "udfs."))]
    program = f"import importlib, surecount\nfor name in {names}: print(importlib.import_module(name).__file__)"
    done = python("-c", program, folder=tmp_path)
    assert done.returncode == 0, done.stderr
    files = done.stdout.splitlines()
    assert len(files) == len(names) > 100 and all(Path(file).is_relative_to(tmp_path) for file in files)


def test_loggers_keep_their_names():
    for name, attribute in LOGGERS.items():
        assert getattr(import_module(name), attribute) is logging.getLogger(name)
    assert import_module("surecount.kafka.clients").log is logging.getLogger("surecount.kafka")
    assert import_module("surecount.ops.life").log_note == logging.getLogger("surecount.ops.life").warning
