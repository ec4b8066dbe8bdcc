"""Flink's own distribution."""
