"""Pipelines in Python: the same settings, checks and hash as TOML, with errors that name file and line."""

from __future__ import annotations

import json
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path

import pytest

import surecount as sc
from docs import typed_settings
from surecount import testing
from surecount._util.places import PROJECT
from surecount.cluster.flink import code
from surecount.cluster.flink.run_ledger import hash_of
from surecount.cluster.local.layout import EXAMPLES
from surecount.model import config
from surecount.model.config.stored import config_of
from tests.support.examples import full_suite_only

FILE = """import surecount as sc
from helpers import RATE

def decode(value):
    return {"customer": value.decode(), "amount": RATE}

totals = sc.Aggregate(
    name="totals", key=["customer"], sum=("amount",),
    window="10 s",
)
pipeline = sc.Pipeline(
    name="shop",
    source=sc.Source(topics=["in"], decode=decode, event_id=None),
    aggregate=[totals],
)
"""


@pytest.fixture(autouse=True)
def _in_own_folder(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[None]:
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.chdir(tmp_path)
    (tmp_path / "helpers.py").write_text("RATE = 3\n\ndef fail():\n    return 1 / 0\n")
    yield
    for name, module in [*sys.modules.items()]:
        if (getattr(module, "__file__", None) or "").startswith(str(tmp_path)):
            del sys.modules[name]


def written(text: str, name: str = "shop-eu.py") -> Path:
    Path(name).write_text(text)
    return Path(name)


@pytest.mark.parametrize("toml", sorted(EXAMPLES.rglob("*.toml")), ids=lambda path: path.name)
def test_a_pipeline_in_python_equals_that_in_toml(toml: Path) -> None:
    file = written(f"import surecount\npipeline = surecount.Pipeline(**{tomllib.loads(toml.read_text())!r})")
    toml = written(toml.read_text(), toml.name)  # a relative path is read beside its file
    assert config.load(file) == config.load(toml)
    assert hash_of(config_of(config.load(file))) == hash_of(config_of(config.load(toml)))


def test_a_function_of_the_file_reaches_workers_which_import_no_heavy_library(tmp_path: Path) -> None:
    file = written(FILE.replace("as sc\n", "as sc\nfrom surecount import Client\n"))
    pipeline = config.load(file)
    assert pipeline.source.decode == "shop-eu:decode"
    code.package_for(tmp_path / "code", file, pipeline)
    program = """
import importlib, sys
print(importlib.import_module("shop-eu").decode(b"ada"))
print({"pydantic", "confluent_kafka", "pyflink", "py4j", "pyarrow", "numpy"} & set(sys.modules))
"""
    # Without site-packages, and so without the installed surecount.
    done = subprocess.run(
        [sys.executable, "-SE", "-c", program], cwd="code", capture_output=True, text=True, check=False
    )
    assert done.stdout == "{'customer': 'ada', 'amount': 3}\nset()\n", done.stderr


@pytest.mark.parametrize(
    ("right", "wrong", "said"),
    [
        ('"10 s"', '"10 parsecs"', "shop-eu.py:9: aggregate[0].window"),
        ("event_id=None", "evnt_id='id'", "shop-eu.py:13: source.evnt_id is not a setting"),
        ('    name="shop",\n', "", "shop-eu.py:11: name is missing"),
        ("sum=(", "sum=((", "shop-eu.py:"),
        ('window="10 s"', "window=WINDOW", "shop-eu.py:9: NameError: name 'WINDOW' is not defined"),
        ("import RATE", "import fail; fail()", "helpers.py:4: ZeroDivisionError"),
        ("import RATE", "import RATE; raise SystemExit(0)", "shop-eu.py:2: SystemExit"),
        ("decode=decode", "decode=lambda value: {}", "shop-eu.py:13: source.decode: workers cannot import <lambda>"),
        ("pipeline =", "other =", "shop-eu.py has no variable pipeline"),
    ],
)
def test_errors_name_file_and_line(right: str, wrong: str, said: str) -> None:
    with pytest.raises(sc.SurecountError) as raised:
        sc.check(written(FILE.replace(right, wrong)))
    assert raised.value.message.startswith(said)


def test_a_pipeline_that_a_test_has_imported_runs_without_a_cluster() -> None:
    written(FILE, "imported_shop.py")
    sys.path.insert(0, str(Path.cwd()))
    [result] = testing.run(import_module("imported_shop").pipeline, [testing.Record(b"ada", 10**12)]).results
    assert (result["key"], result["sum"]) == ({"customer": "ada"}, {"amount": 3})


def test_a_changed_file_is_read_again_and_its_output_goes_to_standard_error(capsys: pytest.CaptureFixture[str]) -> None:
    windows = [config.load(written(f"print(1)\n{FILE.replace('10 s', text)}")).spec() for text in ("10 s", "20 s")]
    assert windows[0] != windows[1]
    assert capsys.readouterr() == ("", "1\n1\n")


def test_a_file_with_the_name_of_another_module_works_unless_workers_need_it() -> None:
    assert config.load(written(FILE.replace("decode=decode", "decode=None"), "json.py")).name == "shop"
    assert sys.modules["json"] is json
    with pytest.raises(sc.SurecountError, match=r"workers cannot import json\.py by its name"):
        config.load(written(FILE, "json.py"))


@full_suite_only
def test_a_program_that_workers_would_run_again_is_refused() -> None:
    outputs = [
        subprocess.run([sys.executable, written(FILE + end, "job.py")], capture_output=True, text=True, check=False)
        for end in ("sc.check(pipeline)\n", "if __name__ == '__main__':\n    sc.check(pipeline)\n")
    ]
    assert "would run the whole program" in outputs[0].stderr
    assert (outputs[1].returncode, outputs[1].stderr) == (0, "")


@full_suite_only
def test_data_files_travel_and_are_part_of_the_code(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = written(FILE.replace("event_id=None", "files=['rates/*.csv']"))
    with pytest.raises(sc.SurecountError, match=r"no file matches rates/\*\.csv"):
        sc.check(file)
    Path("rates").mkdir()
    Path("rates/secret.txt").touch()
    hashes = set()
    for content in ("1", "22"):
        Path("rates/eur.csv").write_text(content)
        code.package_for(tmp_path / content, file, config.load(file))
        code.unzip_code(code.zip_code(tmp_path / content), tmp_path / "kept")
        assert [path.read_text() for path in Path("kept/rates").iterdir()] == [content]
        hashes.add(code.hash_of_code(tmp_path / content))
    assert len(hashes) == 2
    assert [*code.kept_files(file, config.load(file))] == ["shop-eu.py", "helpers.py", "rates/eur.csv"]
    monkeypatch.setattr(code, "MAX_DATA_BYTES", 1)
    with pytest.raises(sc.SurecountError, match="has 2 bytes, and the limit is"):
        sc.check(file)
    with pytest.raises(sc.SurecountError, match=r"source\.files\[0\]"):
        sc.check(written(FILE.replace("event_id=None", "files=['../rates.csv']")))


def test_the_types_have_every_setting() -> None:
    """`python -m docs.generate` writes them."""
    assert typed_settings.FILE.read_text(encoding="utf-8") == typed_settings.text()


WRONG = [
    'sc.Aggregate(name="a", key="customer", window="1 s")',
    'sc.Aggregate(name="a", key=[], window=10)',
    'sc.Aggregate(name="a", key=[])',
    'sc.Source(topic=["in"])',
    'sc.Source(event_time={"field": "ts", "unit": "days"})',
    'sc.Source(format="xml")',
    'sc.Pipeline(name="a", source=sc.Source(), aggregate=[], checkpoint={"every": "1 s"})',
    "sc.Clint",
]
RIGHT = """
def decode(value: bytes) -> dict[str, int]: return {}
keys = ["a", "b"]
pipeline = sc.Pipeline(
    name="a",
    source=sc.Source(topics=["in"], decode=decode, event_time={"field": "ts"}, where=[{"field": "a", "one_of": [1]}]),
    aggregate=[
        sc.Aggregate(name="a", key=keys, sum=["n", {"field": "c", "type": "decimal", "scale": 2}], window="1 s"),
        {"name": "b", "key": (), "distinct": ["user"], "window": "1 month", "zone": "Europe/Berlin"},
    ],
)
"""


@full_suite_only
def test_mypy_accepts_right_settings_and_no_wrong_one(tmp_path: Path) -> None:
    """With the modules that ``import surecount`` loads: the others would take mypy half a minute."""
    for name in ("__init__.py", "errors.py", "pipelines.py", "settings.py"):
        (tmp_path / "surecount").mkdir(exist_ok=True)
        (tmp_path / "surecount" / name).write_bytes((PROJECT / "surecount" / name).read_bytes())
    file = written("\n".join(["import surecount as sc", *WRONG, RIGHT]), "typed.py")
    command = [sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", "--no-site-packages", file]
    output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    lines = {int(line.split(":")[1]) for line in output.splitlines() if ": error:" in line}
    assert lines == set(range(2, 2 + len(WRONG))), output
    assert (PROJECT / "surecount" / "py.typed").exists()
