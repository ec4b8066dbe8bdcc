"""The setting `source.remember`: its errors, and its place in Python pipelines and stored runs."""

from __future__ import annotations

import pytest

import surecount
from surecount.errors import SurecountError
from surecount.model import config
from surecount.model.config.python_files import content_of
from surecount.model.config.stored import config_of

DAY = 86_400_000
AGGREGATE = [{"name": "a", "key": ["customer"], "window": "1 h"}]


def parsed(**source):
    return config.parse(
        {"name": "shop", "source": {"topics": ["orders"], **source}, "aggregate": AGGREGATE}, "shop.toml"
    )


def test_a_stored_run_keeps_it():
    pipeline = parsed(event_id="id", horizon="1 d", remember="400 d")
    stored = config_of(pipeline)
    assert pipeline.source.remember == 400 * DAY
    assert stored["source"]["remember"] == "400 d"
    assert config.parse(stored, "a run", stored=True).source.remember == 400 * DAY


def test_python_pipelines_and_cloudevents_take_it():
    source = {"topics": ["orders"], "format": "cloudevents", "remember": "35 d"}
    written = surecount.Pipeline(name="shop", source=source, aggregate=AGGREGATE)
    assert config.parse(content_of(written), "shop.py").source.remember == 35 * DAY


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ({"remember": "35 d"}, "remember keeps event ids, but there are none; set event_id"),
        (
            {"event_id": "id", "remember": "30 min", "horizon": "1 h"},
            'remember = "30 min" is shorter than horizon = "1 h"',
        ),
        ({"event_id": "id", "remember": "40000 d"}, "source.remember: '40000 d' is outside the range 1 s to 36500 d"),
        ({"event_id": "id", "remember": "forever"}, "source.remember: 'forever' is not a duration"),
    ],
)
def test_errors_name_the_cause(source, message):
    with pytest.raises(SurecountError) as raised:
        parsed(**source)
    assert message in str(raised.value)
