"""The code that surecount ships to Flink workers, with the user's decode function."""

from __future__ import annotations

import os
import py_compile
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from surecount._util.places import PROJECT
from surecount.cli import templates
from surecount.cluster.flink.code import check_decode
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config import Pipeline
from tests.support.examples import full_suite_only
from tests.support.projects import package


def with_decode(file: Path, decode: str) -> Pipeline:
    """The pipeline of a template's file, with a decode function of the user."""
    content = config.load(file).model_dump(mode="json")
    content["source"]["decode"] = decode
    return config.parse(content, str(file))


@pytest.fixture(autouse=True)
def _restore_imports(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[None]:
    monkeypatch.setattr(sys, "path", [*sys.path])
    yield
    for name, module in [*sys.modules.items()]:
        if (getattr(module, "__file__", None) or "").startswith(str(tmp_path)):
            del sys.modules[name]


@full_suite_only
@pytest.mark.parametrize("function", ["decode", "decode_fast"])
def test_the_decode_functions_of_the_template_work_on_a_worker(tmp_path: Path, function: str) -> None:
    file, _ = templates.write(tmp_path, "csv-one")
    path = f"udfs.csv_one:{function}"
    check_decode(file, with_decode(file, path))
    package(tmp_path / "code", file, path)
    program = f"""
from surecount.engine.decoding.decode import Batch, Decoder
from surecount.model.spec import *
import numpy as np
import pyarrow as pa
a = Aggregate("a", (Field("customer", "string"),), (Field("amount", "int"),), 1000)
spec = Spec((a,), EventTime("ts"), 0, 1 << 20, 4, {path!r})
columns, rejected = Decoder(spec)(Batch(pa.array([b"5,ada,7", b"x,ada,7", b"6,bob,8"], pa.binary()), np.full(3, 9)))
print(sorted(zip(columns.time_ms.tolist(), columns.fields["amount"].to_pylist())), [r.reason for r in rejected])
"""
    # As on a worker: nothing but the shipped folder on the path.
    done = subprocess.run(
        [sys.executable, "-c", program],
        env={"PYTHONPATH": str(tmp_path / "code")},
        cwd=tmp_path / "code",
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.stdout.strip() == "[(5, 7), (6, 8)] ['decode_failed']", done.stderr


@pytest.mark.parametrize("path", ["udfs.nowhere:decode", "udfs.decode:nothing", "nowhere:decode", "udfs.rows:REJECTS"])
def test_a_decode_function_that_does_not_exist_is_a_clear_error(tmp_path: Path, path: str) -> None:
    file, _ = templates.write(tmp_path, "x")
    with pytest.raises(SurecountError, match=r"source\.decode"):
        check_decode(file, with_decode(file, path))


@pytest.mark.parametrize("name", ["typing", "string", "pydantic"])
def test_a_module_that_another_one_hides_is_refused(tmp_path: Path, name: str) -> None:
    file, _ = templates.write(tmp_path, "x")
    (tmp_path / f"{name}.py").write_text("def capwords(value): pass\ncast = BaseModel = capwords\n")
    function = {"typing": "cast", "string": "capwords", "pydantic": "BaseModel"}[name]
    with pytest.raises(SurecountError, match=f"another module {name}, .*{name}"):
        check_decode(file, with_decode(file, f"{name}:{function}"))


def test_a_module_that_was_imported_from_a_deleted_file_is_refused(tmp_path: Path) -> None:
    folders = [tmp_path / "before", tmp_path / "now"]
    for folder in folders:
        folder.mkdir()
        file, _ = templates.write(folder, "x")
        (folder / "moved_module.py").write_text("def decode(value): pass\n")
        if folder == folders[0]:
            check_decode(file, with_decode(file, "moved_module:decode"))
            (folder / "moved_module.py").unlink()
    with pytest.raises(SurecountError, match="another module moved_module"):
        check_decode(file, with_decode(file, "moved_module:decode"))


def test_a_module_that_fails_is_a_clear_error(tmp_path: Path) -> None:
    file, _ = templates.write(tmp_path, "x")
    (tmp_path / "broken.py").write_text("1 / 0")
    with pytest.raises(SurecountError, match="broken:decode': ZeroDivisionError: division by zero"):
        check_decode(file, with_decode(file, "broken:decode"))


# It imports a module of the user's in each way.
METRICS = """
import udfs.rows
from udfs import windows
from . import worker

def decode(value):
    from udfs.deduplicate import NAME
    return {"ts": 1, "customer": " ".join([udfs.rows.NAME, windows.NAME, worker.NAME, NAME]), "amount": int(value)}
"""


@full_suite_only
def test_a_users_modules_with_the_names_of_ours_are_found_by_commands(tmp_path: Path) -> None:
    file, _ = templates.write(tmp_path, "metrics")
    file.write_text(file.read_text().replace("# decode =", "decode ="))
    (tmp_path / "udfs" / "metrics.py").write_text(METRICS)
    for name in ("rows", "windows", "worker", "deduplicate"):
        (tmp_path / "udfs" / f"{name}.py").write_text(f"NAME = {name!r}\n")
    program = f"""
from surecount.udfs.metrics import Flows
from surecount import testing
from surecount.model import config
from surecount.audit.records.truth import Truth
from surecount.engine.decoding.samples import Sample
from surecount.operate.lifecycle import trial
print(testing.run({str(file)!r}, [testing.Record(b"7", 1)]).results[0]["key"]["customer"])
pipeline = config.load(__import__("pathlib").Path({str(file)!r}))
print(next(iter(Truth(pipeline).judge_columns([b"7"], [1]).columns.values()))[0])
print([reason for reason, _ in trial.rejects_of(pipeline, [Sample(b"7", 1), Sample(b"x", 1)])])
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.stdout.splitlines() == [*["rows windows worker deduplicate"] * 2, "['decode_failed']"], done.stderr


def test_our_code_is_shipped_as_it_is(tmp_path: Path) -> None:
    package(tmp_path, PROJECT / "shop.toml", "udfs.decode:batchwise")
    shipped = [path for path in tmp_path.rglob("*") if path.is_file() and path.suffix != ".pyc"]
    assert shipped and all(path.read_bytes() == (PROJECT / path.relative_to(tmp_path)).read_bytes() for path in shipped)


def test_a_missing_part_of_our_code_is_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Workers would use whatever version they have installed, or fail at the first record."""
    monkeypatch.setattr("surecount.cluster.flink.code.PACKAGE", tmp_path / "surecount")
    with pytest.raises(SurecountError, match="cannot ship its code to the workers"):
        package(tmp_path / "code", tmp_path / "shop.toml", None)


def test_a_function_that_changes_within_a_second_and_keeps_its_size_is_compiled_again(tmp_path: Path) -> None:
    file, _ = templates.write(tmp_path, "shop")
    module = tmp_path / "quickly_edited.py"
    module.write_text("def decode(value): return 1\n")
    written = module.stat()
    py_compile.compile(str(module))
    module.write_text("def decode(value): return 2\n")
    os.utime(module, ns=(written.st_atime_ns, written.st_mtime_ns))
    check_decode(file, with_decode(file, "quickly_edited:decode"))
    assert sys.modules["quickly_edited"].decode(b"") == 2
