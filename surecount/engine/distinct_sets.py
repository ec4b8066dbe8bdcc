"""Superseded by :mod:`surecount.engine.set_pages`."""

from surecount import _released

__getattr__ = _released.names(distinct_sets="DistinctSet Node")
