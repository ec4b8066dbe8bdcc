"""The functions of archives run side by side, each with its own modules and files, and answer as they would here."""

import os
import sys
from decimal import Decimal

import pyarrow as pa
import pytest

from surecount.errors import Retry
from surecount.history import code_process
from surecount.history.code_process import ArchivedFunction

WAYS = {
    "a module": "import rates\ndef rate(_): return rates.RATE",
    "a dotted name": "import shop.rates\ndef rate(_): return shop.rates.RATE",
    "another name": "import shop.rates as table\ndef rate(_): return table.RATE",
    "a member": "from shop import rates\ndef rate(_): return rates.RATE",
    "a relative name": "from .rates import RATE\ndef rate(_): return RATE",
    "a late import": "def rate(_):\n    from rates import RATE\n    return RATE",
    "a file": "import pathlib\ndef rate(_): return int(pathlib.Path(__file__).with_name('rate').read_text())",
    "a resource": "from importlib.resources import read_text\ndef rate(_): return int(read_text('shop', 'rate'))",
    "a resource by its full name": (
        "import importlib.resources\ndef rate(_): return int((importlib.resources.files('shop') / 'rate').read_text())"
    ),
    "data": "import pkgutil\ndef rate(_): return int(pkgutil.get_data('shop', 'rate'))",
    "a computed name": "from importlib import import_module\ndef rate(_): return import_module('shop.rates').RATE",
}


@pytest.mark.parametrize("way", WAYS)
def test_each_version_finds_its_own(way, tmp_path, monkeypatch):
    for rate in (1, 2, 3):
        shop = tmp_path / str(rate) / "shop"
        shop.mkdir(parents=True)
        files = {"price.py": WAYS[way], "rates.py": f"RATE = {rate}", "rate": str(rate)}
        for name, text in files.items():
            (shop / name).write_text(text)
        (shop.parent / "rates.py").write_text(f"RATE = {rate}")
    # The present code has an __init__.py, so Python would prefer it to a package without one.
    (tmp_path / "1/shop/__init__.py").touch()
    monkeypatch.syspath_prepend(tmp_path / "1")
    second, third = (ArchivedFunction(tmp_path / rate, "shop.price:rate") for rate in "23")

    assert [second(None), third(None), second(None)] == [2, 3, 2]
    assert not {"shop", "rates"} & sys.modules.keys()


def archived(folder, code):
    (folder / "own.py").write_text(code)
    return ArchivedFunction(folder, "own:function")


OWN_TYPES = """
import enum, threading
from collections.abc import Mapping
from decimal import Decimal

class Plan(enum.StrEnum):
    FREE = "free"

class Lazy(Mapping):
    def __getitem__(self, key): return {"TOKENS": 1}[key.upper()] if key != "broken" else 1 // 0
    def __iter__(self): return iter(["broken"])
    def __len__(self): return 1

def function(value):
    record = {"plan": Plan.FREE, "price": Decimal("0.10"), "lock": threading.Lock(), "usage": Lazy(), "raw": value}
    record["itself"] = record
    return record
"""


def test_values_of_the_users_classes_read_as_they_would_here(tmp_path):
    record = archived(tmp_path, OWN_TYPES)(b"x")

    assert (record["plan"], str(record["price"]), record["raw"]) == ("free", "0.10", b"x")
    assert isinstance(record["price"], Decimal) and type(record["lock"]).__name__ == "lock"
    usage = record["usage"]
    assert (usage["tokens"], usage.get("Tokens"), usage.get("other", 7), [*usage]) == (1, 1, 7, ["broken"])
    assert "tokens" in usage and "other" not in usage
    with pytest.raises(Exception, match="by zero") as raised:
        usage.get("broken")
    assert type(raised.value).__name__ == "ZeroDivisionError"


DEEP = """
def function(_):
    junk = []
    for _ in range(200_000):
        junk = [junk]
    return {"data": {"tokens": 7, "junk": junk}}
"""


def test_a_field_that_is_too_deep_to_cross_does_not_hide_the_others(tmp_path):
    assert archived(tmp_path, DEEP)(b"").get("data").get("tokens") == 7


def test_arrow_crosses_in_both_directions(tmp_path):
    function = archived(tmp_path, "import surecount\n@surecount.batchwise\ndef function(values): return values")
    table = pa.table({"price": pa.array([Decimal("1.5"), None, Decimal("2.5")], pa.decimal256(38, 1))})
    values = pa.array([b"a", None, b"c"])

    assert function.surecount_batch
    assert function(table[1:]).equals(table[1:]) and function(values[1:]).equals(values[1:])


@pytest.mark.parametrize(
    ("raising", "kind", "name"),
    [
        ("type('Down', (surecount.Retry,), {})('why')", Retry, "Down"),
        ("pyarrow.ArrowInvalid('why')", pa.ArrowInvalid, "ArrowInvalid"),
        ("SystemExit('why')", Exception, "SystemExit"),
    ],
)
def test_an_exception_keeps_its_name_and_text_and_what_callers_catch(raising, kind, name, tmp_path):
    with pytest.raises(kind, match=r"^why$") as raised:
        archived(tmp_path, f"import pyarrow, surecount\ndef function(_): raise {raising}")(None)
    assert type(raised.value).__name__ == name


def test_expected_values_are_decoded_in_one_round_trip_and_fail_alone(tmp_path, monkeypatch):
    function = archived(tmp_path, "kept = {}\ndef function(value):\n    kept['amount'] = int(value)\n    return kept")
    function.surecount_expect([b"1", b"x", b"2"])
    monkeypatch.setattr(code_process, "_OTHER", None)

    assert [function(b"2"), function(b"1")] == [{"amount": 2}, {"amount": 1}]
    with pytest.raises(Exception, match="invalid literal"):
        function(b"x")


def test_a_process_that_has_ended_is_replaced_and_a_crash_rejects_nothing(tmp_path):
    function = archived(tmp_path, "import os\ndef function(crash): return os._exit(1) if crash else os.getpid()")
    first = function(False)
    os.kill(first, 9)
    assert function(False) not in (first, os.getpid())
    with pytest.raises(Retry, match="ended its process"):
        function(True)
