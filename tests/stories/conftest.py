import pytest

from tests.support.commands_run import noting_processes


@pytest.fixture(scope="package", autouse=True)
def _noting_commands():
    with noting_processes():
        yield
