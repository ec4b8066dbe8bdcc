"""What a process forgets when the user's files change."""

import json
import sys

from surecount.model import loaded_code
from surecount.model.config.source import Source


def test_a_function_of_the_standard_library_stays_loaded(tmp_path, monkeypatch):
    """A second ``json`` raises errors that the modules which have the first one do not catch."""
    monkeypatch.setattr(loaded_code, "_loaded", {})
    monkeypatch.setattr(loaded_code, "_folders", [])
    for name in [name for name in sys.modules if name.partition(".")[0] == "json"]:
        monkeypatch.setitem(sys.modules, name, sys.modules[name])  # restores it if this test fails
    source = Source(topics=["in"], decode="json:loads", files=["rates.csv"])
    (tmp_path / "rates.csv").write_text("1")
    loaded_code.take_up(tmp_path, source)

    (tmp_path / "rates.csv").write_text("22")
    assert loaded_code.has_changed(source)
    loaded_code.reload_changed()

    assert not loaded_code.has_changed(source)
    assert sys.modules.get("json") is json
