"""Two versions of a package run side by side, each with its own modules and files."""

import sys
from importlib import import_module
from pathlib import Path

import pytest

from surecount._util.private_imports import mount

WAYS = {
    "a module": "import rates\ndef rate(): return rates.RATE",
    "a dotted name": "import shop.rates\ndef rate(): return shop.rates.RATE",
    "another name": "import shop.rates as table\ndef rate(): return table.RATE",
    "a member": "from shop import rates\ndef rate(): return rates.RATE",
    "a relative name": "from .rates import RATE\ndef rate(): return RATE",
    "a late import": "def rate():\n    from rates import RATE\n    return RATE",
    "a file": "import pathlib\ndef rate(): return int(pathlib.Path(__file__).with_name('rate').read_text())",
    "a resource": "from importlib.resources import files\ndef rate(): return int((files('shop') / 'rate').read_text())",
    "a resource by its full name": (
        "import importlib.resources\ndef rate(): return int((importlib.resources.files('shop') / 'rate').read_text())"
    ),
    "data": "import pkgutil\ndef rate(): return int(pkgutil.get_data('shop', 'rate'))",
    "a computed name": "from importlib import import_module\ndef rate(): return import_module('shop.rates').RATE",
}


@pytest.mark.parametrize("way", WAYS)
def test_each_version_finds_its_own(way: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "meta_path", [*sys.meta_path])
    packages = {rate: f"_version_{rate}_{way.replace(' ', '_')}" for rate in (2, 3)}
    for rate, package in packages.items():
        shop = tmp_path / package / "shop"
        shop.mkdir(parents=True)
        files = {"__init__.py": "", "price.py": WAYS[way], "rates.py": f"RATE = {rate}", "rate": str(rate)}
        for name, text in files.items():
            (shop / name).write_text(text)
        (shop.parent / "rates.py").write_text(f"RATE = {rate}")
        mount(package, shop.parent)

    assert [import_module(f"{package}.shop.price").rate() for package in packages.values()] == [2, 3]
    assert not {"shop", "rates"} & sys.modules.keys()
