"""The settings window, zone and anchor."""

import tomllib

import pytest

from surecount.errors import SurecountError
from surecount.model.config import parse
from surecount.model.config.stored import config_of
from surecount.model.spec import Window

FILE = 'name = "p"\n[source]\ntopics = ["in"]\nevent_time = "kafka"\n[[aggregate]]\nname = "a"\nkey = []\n'


def pipeline(settings):
    return parse(tomllib.loads(FILE + settings), "p.toml")


def window(settings):
    return pipeline(settings).spec().aggregates[0].window


def test_a_length_keeps_its_windows_and_its_dump():
    assert window('window = "7 d"') == Window(7 * 86_400_000)
    assert pipeline('window = "7 d"').aggregate[0].window == 7 * 86_400_000
    assert config_of(pipeline('window = "168 h"'))["aggregate"] == [
        {"name": "a", "key": [], "sum": [], "window": "7 d"}
    ]


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ('window = "1 day"\nzone = "UTC"', 'window = "1 d"'),
        ('window = "1 quarter"', 'window = "3 months"\nanchor = 2026-04-01'),
        ('window = "1 week"', 'window = "7 d"\nanchor = "2026-12-21 00:00"'),
        ('window = "1 month"\nanchor = 2026-01-15T06:00:00', 'window = "1month"\nanchor = "1950-07-15T06:00"'),
    ],
)
def test_other_spellings_are_the_same_windows_and_survive_the_ledger(one, other):
    assert window(one) == window(other)
    assert window(one).identity == window(other).identity
    assert parse(config_of(pipeline(other)), "ledger", stored=True) == pipeline(other)


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ('window = "31 d"', "outside the range 1 s to 30 d; longer windows follow the calendar"),
        ('window = "2 years"', "outside the range 1 day to 1 year"),
        ('window = "0 days"', "outside the range 1 day to 1 year"),
        ('window = "monthly"', "such as '1 month'"),
        ("window = 5", "is not a duration"),
        ('window = "1 day"\nzone = "berlin"', "did you mean 'Europe/Berlin'"),
        ('window = "1 day"\nzone = "../zones"', "is not a time zone in tzdata 20"),
        ('window = "1 day"\nanchor = "2026-02-30"', "is not a local time"),
        ('window = "1 day"\nanchor = 2026-01-01T00:00:00Z', "without offset"),
    ],
)
def test_wrong_settings_are_explained(settings, message):
    with pytest.raises(SurecountError, match=message):
        pipeline(settings)
