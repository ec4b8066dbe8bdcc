"""With `source.remember`, `explain` finds the duplicates of hours that were sent again, far from their time."""

from __future__ import annotations

from collections import Counter

import pytest

from tests.support.examples import few_cases
from tests.unit.answers.explain.world import HOUR, T0, World


def hour_of(hour):
    return [
        {"id": f"{hour}-{n}", "customer": f"c{n % 3}", "ts": T0 + hour * HOUR + n * 24_000, "amount": n + 1}
        for n in range(150)
    ]


@few_cases(1)
@pytest.mark.parametrize("sent_again_after", [27, 43, 59])
def test_the_missed_event_is_a_correction_and_all_others_are_duplicates(sent_again_after):
    world = World(ids=True, remembers=True)
    for hour in range(60):
        for n, event in enumerate(hour_of(hour)):
            if event["id"] != "2-75":
                world.send(0 if event["customer"] == "c0" else n % 2, **event)
        world.close(T0 + hour * HOUR)
        if hour == sent_again_after:
            for n, event in enumerate([*hour_of(1), *hour_of(2), *hour_of(3)]):
                world.send(0 if event["customer"] == "c0" else n % 2, **event)
    answer = world.explain("c0", T0 + 2 * HOUR)
    assert answer["verdict"] == "adds_up"
    assert Counter(record["account"] for record in answer["records"]) == {
        "result": 49,
        "correction": 1,
        "duplicate": 49,
    }
    assert answer["read"]["offsets"] < answer["read"]["of"] / 2
