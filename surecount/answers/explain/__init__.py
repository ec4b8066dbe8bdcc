"""List the records behind a number, each with its origin and its account (docs/guides/corrections.md)."""

from __future__ import annotations

from surecount.answers.explain.answer import TooSlowError, explain, to_json

__all__ = ["TooSlowError", "explain", "to_json"]
