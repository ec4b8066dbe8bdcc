"""Superseded by :mod:`surecount.engine.set_pages`."""

from surecount import _released

__getattr__ = _released.names(kept_sets="Kept KeptSets Roots roots_from_json")
