"""Superseded by :mod:`surecount.engine.window_state`."""

from surecount import _released

__getattr__ = _released.names(window_manifest="Manifest OpenWindow VERSION")
