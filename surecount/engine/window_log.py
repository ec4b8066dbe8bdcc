"""Superseded by :mod:`surecount.engine.bucket_windows`."""

from surecount import _released

__getattr__ = _released.names(window_log="Appended MANIFEST_VERSION Merged NO_WATERMARK WindowLog")
