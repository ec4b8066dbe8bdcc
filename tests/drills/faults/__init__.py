"""Causes of alerts. Each one is there while a ``with`` block runs, and is mended at its end, as the runbook says."""
