"""The reference page of the Python interface is current and complete."""

from __future__ import annotations

import surecount as sc
from docs import python_reference
from surecount import datastream, settings
from tests.support.examples import full_suite_only


def test_the_page_is_up_to_date() -> None:
    """`python -m docs.generate` writes it."""
    assert python_reference.PAGE.read_text(encoding="utf-8").endswith(python_reference.text())


@full_suite_only
def test_the_page_has_every_exported_name() -> None:
    later = [name for names in vars(sc)["_LATER"].values() for name in names]
    at_once = [name for name, value in vars(sc).items() if getattr(value, "__module__", "").startswith("surecount.")]
    names = {f"surecount.{name}" for name in (*later, *at_once) if name not in settings.__all__}
    names |= {f"surecount.datastream.{name}" for name in datastream.__all__}
    assert set(python_reference.described()) == {*names, "settings"}
    assert all(f"`sc.{name}`" in python_reference.text() for name in settings.__all__)
