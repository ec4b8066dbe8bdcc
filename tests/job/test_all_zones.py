"""The windows of job and audit, held against ``zoneinfo`` in all zones. The unit tests take a sample."""

import pytest

from surecount.config.windows import window_of
from surecount.config.zones import zone_info, zone_names
from tests.support.calendar_model import clock_changes
from tests.unit.engine.test_calendar_windows import check_zone


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_windows_agree_with_zoneinfo_in_all_zones_from_1970_to_2040():
    # Many names are links to one zone.
    by_rules = {window_of("1 day", name).rules: name for name in sorted(zone_names())}
    for name in by_rules.values():
        check_zone(name, clock_changes(zone_info(name), 1970, 2040), share=0.02)
