"""Records as other people write them, with their right values."""

from __future__ import annotations

import pytest

from surecount.model import config
from surecount.testing import Record, run

DAY, TIME = "2026-10-01T00:00:00Z", "2026-10-01T09:00:00Z"
RFC_3339 = {"event_time": {"field": "ts", "unit": "rfc3339"}}


def counted(source, aggregates, values):
    tables = [{"name": f"a{n}", "key": [], "window": "1 d", **one} for n, one in enumerate(aggregates)]
    pipeline = config.parse({"name": "t", "source": {"topics": ["in"], **source}, "aggregate": tables}, "t")
    return run(pipeline, [value if isinstance(value, Record) else Record(value) for value in values])


def rows(results):
    return [(one["start"], *one["key"].values(), one["count"], *one["sum"].values()) for one in results]


def test_lenient_takes_fractions_and_strings_and_a_path_takes_dots():
    source = {"lenient": True, "event_time": {"field": "ts", "unit": "s"}}
    values = [{"ts": 1790845200.25, "id.host": 7, "n": "40"}, {"ts": "1790845201", "id.host": "7", "n": 2.0}]
    outcome = counted(source, [{"key": [{"path": ["id.host"], "name": "host"}], "sum": ["n"]}], values)
    assert rows(outcome.results) == [(DAY, "7", 2, 42)] and outcome.results[0]["key"] == {"host": "7"}


@pytest.mark.parametrize(("mode", "total"), [("half-even", "0.30"), ("half-up", "0.29")])
def test_each_value_is_rounded_by_the_chosen_mode(mode, total):
    money = {"field": "n", "type": "decimal", "scale": 2, "round": mode}
    values = [{"ts": TIME, "n": n} for n in (0.30000000000000004, "-0.005", "0.015", "-0.015")]
    assert rows(counted(RFC_3339, [{"sum": [money]}], values).results) == [(DAY, 4, total)]


@pytest.mark.parametrize(
    ("settings", "text", "start"),
    [
        ({"format": "%d/%b/%Y:%H:%M:%S %z"}, "01/Oct/2026:09:00:00 +0200", "2026-10-01T07:00:00Z"),
        ({"unit": "iso8601"}, "2026-10-01T09:00+0530", "2026-10-01T03:30:00Z"),
        ({"unit": "iso8601", "zone": "Europe/Berlin"}, "2026-10-02", "2026-10-01T22:00:00Z"),
        ({"unit": "iso8601", "zone": "Europe/Berlin"}, "2026-10-25 02:30:00", "2026-10-25T00:30:00Z"),  # twice
        ({"unit": "iso8601", "zone": "Europe/Berlin"}, "2026-03-29 02:30:00", "2026-03-29T01:30:00Z"),  # skipped
    ],
)
def test_a_time_as_text_is_one_instant(settings, text, start):
    outcome = counted({"event_time": {"field": "ts", **settings}}, [{"window": "1 s"}], [{"ts": text}])
    assert rows(outcome.results) == [(start, 1)]


def test_two_kinds_of_event_do_not_reject_each_other():
    calls = {"where": [{"field": "type", "equals": "call"}], "key": ["route"]}
    tokens = {"where": [{"field": "type", "equals": "prompt"}], "sum": ["tokens"]}
    values = [{"ts": TIME, "type": "call", "route": "/x"}, {"ts": TIME, "type": "prompt", "tokens": 7}, {}]
    outcome = counted(RFC_3339, [calls, tokens], [*values, {"ts": TIME, "type": "call"}])
    assert rows(outcome.results) == [(DAY, "/x", 1), (DAY, 1, 7)]
    assert outcome.filtered == {"a0": [1, 2], "a1": [0, 2]}
    assert [(one.record, one.reason) for one in outcome.rejects] == [(3, "missing_field")]


@pytest.mark.parametrize(
    ("value", "setting"),
    [
        ({"ts": TIME}, "its new name in aliases, if it was renamed,"),
        ({"ts": TIME, "n": "40"}, "source.lenient = true"),
        ({"ts": TIME, "n": 1.5}, 'type = "decimal" with a scale'),
        ({"ts": "2026-10-01 09:00:00", "n": 1}, 'unit = "iso8601" with a zone'),
        (b'\xef\xbb\xbf{"n":1}', "source.lenient = true"),
    ],
)
def test_a_reject_names_the_setting_that_accepts_it(value, setting):
    [reject] = counted(RFC_3339, [{"sum": ["n"]}], [value]).rejects
    assert reject.detail.endswith(f"; {setting} accepts it")


def test_flinks_window_test_data_gives_its_counts_and_sums():
    """The figures are those of Apache Flink's WindowAggregateITCase. Flink drops the late row."""
    seconds = [1, 2, 3, 4, 7, 6, 8, 4, 16, 32, 34]
    amounts = [1.11, 2.22, 2.22, 5.55, None, 6.66, 3.33, 5.55, 4.44, 7.77, 3.33]
    names = [*"aaaabbaab", None, "b"]
    values = [
        {"ts": f"2020-10-10 00:00:{second:02}", "n": amount, "name": name}
        for second, amount, name in zip(seconds, amounts, names, strict=True)
    ]
    source = {"event_time": {"field": "ts", "unit": "iso8601", "zone": "UTC"}, "out_of_orderness": "1 s"}
    total = {"field": "n", "type": "decimal", "scale": 2, "optional": True}
    aggregate = {"key": [{"field": "name", "optional": True}], "sum": [total], "window": "5 s"}
    outcome = counted(source, [aggregate], values)
    assert [(int(start[17:19]), *rest) for start, *rest in rows(outcome.results)] == [
        (0, "a", 4, "11.10"), (5, "a", 1, "3.33"), (5, "b", 2, "6.66"), (15, "b", 1, "4.44"), (30, "b", 1, "3.33"),
        (30, None, 1, "7.77"),
    ]  # fmt: skip
    assert rows(outcome.corrections) == [("2020-10-10T00:00:00Z", "a", 1, "5.55")]
