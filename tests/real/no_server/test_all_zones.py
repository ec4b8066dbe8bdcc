"""The windows of job and audit, held against ``zoneinfo``: in other zones with each commit, and in all as a soak."""

import random

import pytest

from surecount.model.config.windows import window_of
from surecount.model.config.zones import zone_info, zone_names
from tests.support import seeds
from tests.support.calendar_model import clock_changes
from tests.unit.engine.test_calendar_windows import check_zone

pytestmark = pytest.mark.release

FIXED = ("Europe/Berlin", "Australia/Lord_Howe", "Pacific/Apia")


def different_zones():
    """Many names are links to one zone."""
    return [*{window_of("1 day", name).rules: name for name in sorted(zone_names())}.values()]


def check(names):
    for name in names:
        print(name)
        check_zone(name, clock_changes(zone_info(name), 1970, 2040), share=0.02)


def test_windows_agree_with_zoneinfo_in_a_sample_of_zones_from_1970_to_2040():
    check([*FIXED, *random.Random(seeds.SEED).sample(different_zones(), 4)])


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_windows_agree_with_zoneinfo_in_all_zones_from_1970_to_2040():
    check(different_zones())
