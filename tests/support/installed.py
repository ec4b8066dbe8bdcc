"""Skip tests whose Debian packages are missing. `make setup` does not install them; `.ci/run` does."""

from __future__ import annotations

import shutil

import pytest

from tests.support.environment import is_ci

_MONITORING = (("prometheus",), ("promtool",), ("alertmanager", "prometheus-alertmanager"), ("amtool",))

needs_prometheus = pytest.mark.skipif(
    not is_ci() and not all(any(map(shutil.which, names)) for names in _MONITORING),
    reason="needs Prometheus and Alertmanager (Debian: apt install prometheus prometheus-alertmanager)",
)
"""Skips a test if Prometheus or Alertmanager is missing. In CI the test runs, and fails."""

needs_chromium = pytest.mark.skipif(
    not is_ci() and not shutil.which("chromium"), reason="needs Chromium (Debian: apt install chromium)"
)
"""Skips a test if Chromium is missing. In CI the test runs, and fails."""
