"""Tests with real processes that are not part of a story. Each is marked ``release`` or ``soak``."""
