"""Tests of the tests: the planted faults, which show what CI catches, and a run with all examples."""
