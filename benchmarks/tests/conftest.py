"""The benchmarks' own tests share the stack and the hooks of the product's tests."""

from tests.conftest import no_jobs_left, pytest_configure, pytest_runtest_makereport, stack

__all__ = ["no_jobs_left", "pytest_configure", "pytest_runtest_makereport", "stack"]
