"""Jobs continue from the other kept checkpoints and backups of each release."""

import pytest

from tests.released.continuing import FURTHER, name_of, shop  # noqa: F401  # shop is a fixture

pytestmark = pytest.mark.release


@pytest.mark.usefixtures("shop", "no_jobs_left")  # the jobs end before their topics are deleted
@pytest.mark.parametrize(("scenario", "continues"), FURTHER, ids=name_of)
def test_jobs_continue(shop, scenario, continues):  # noqa: F811
    continues(shop, scenario)
