"""The benchmarks' own tests use the stack of the product's tests, and keep its logs after a failure."""

from tests.conftest import no_jobs_left, pytest_runtest_makereport, stack

__all__ = ["no_jobs_left", "pytest_runtest_makereport", "stack"]
