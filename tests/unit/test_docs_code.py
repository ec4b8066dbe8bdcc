"""The Python code of the docs runs."""

from __future__ import annotations

import re
from pathlib import Path
from types import SimpleNamespace

import pytest

from surecount import testing
from surecount._util.places import PROJECT

SHOP = """
name = "shop"
[source]
topics = ["shop.orders"]
event_time = { field = "ts", unit = "ms" }
[[aggregate]]
name = "per_customer"
key = ["customer"]
sum = ["amount"]
window = "1 min"
"""

_BLOCK = re.compile(r"^```python.*?\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_TABLE = re.compile(r'^```\w+ title="([\w-]+\.csv)"\n(.*?)^```$', re.MULTILINE | re.DOTALL)
"""A data file that the code of its page may read."""
CODE = {
    f"{page.relative_to(PROJECT)}:{number}": code
    for page in sorted(
        [*PROJECT.glob("*.md"), *(p for f in ("docs", "deploy", "examples") for p in (PROJECT / f).rglob("*.md"))]
    )
    for number, code in enumerate(_BLOCK.findall(page.read_text(encoding="utf-8")), 1)
}


@pytest.mark.timeout(60)  # for a program that reads without end
@pytest.mark.parametrize("name", CODE)
def test_code_of_the_docs_runs(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """If the code contains tests, they run with ``surecount.testing.run`` instead of a stack."""
    (tmp_path / "shop.toml").write_text(SHOP, encoding="utf-8")
    page = (PROJECT / name.partition(":")[0]).read_text(encoding="utf-8")
    for title, table in _TABLE.findall(page):
        (tmp_path / title).write_text(table, encoding="utf-8")
    monkeypatch.chdir(tmp_path)
    defined: dict[str, object] = {"__file__": str(tmp_path / "code.py")}
    exec(compile(CODE[name], name, "exec"), defined)
    for function in (value for key, value in defined.items() if key.startswith("test_") and callable(value)):
        function(SimpleNamespace(run=testing.run))
