"""Marks for tests that need further programs. CI does without them, and `.ci/install` installs the programs."""

from __future__ import annotations

import pytest

needs_prometheus = pytest.mark.release
"""Marks a test that runs Prometheus or Alertmanager."""

needs_chromium = pytest.mark.release
"""Marks a test that runs Chromium."""
