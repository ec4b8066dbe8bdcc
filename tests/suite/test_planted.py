"""Each planted fault fails a test that CI runs."""

import pytest

from surecount._util.places import PROJECT
from tests.suite.planted import FAULTS, run_with

each_fault = pytest.mark.parametrize("fault", FAULTS.values(), ids=FAULTS)


@each_fault
def test_a_fault_can_be_planted_and_its_test_exists(fault):
    assert (PROJECT / fault.file).read_text(encoding="utf-8").count(fault.right) == 1
    file, _, name = fault.test.partition("::")
    assert f"\ndef {name or 'test_'}" in (PROJECT / "tests" / file).read_text(encoding="utf-8")


@pytest.mark.release
@each_fault
def test_a_fault_is_caught(fault, tmp_path):
    """A bare pytest leaves out what CI does not run. A failure with other words does not count."""
    output = run_with(fault, tmp_path)
    errors = [line for line in output.splitlines() if line.startswith("E ")]
    assert any(fault.failure in line for line in errors), f"CI misses that {fault.what}:\n{output}"
