"""A replayed reject counts once, whichever generation it was sent for."""

import pytest

from tests.simulation.meter import FORGETS
from tests.simulation.owner import INGEST, INLINE, REBUILD, Owner
from tests.support.examples import cases_in_ci


def replay_a_reject(simulate, ids):
    """January has an event of 500, which the first rules rejected. Its id is forgotten by now."""
    source = f'{ids}\n{FORGETS}\ncheck = [{{ field = "amount", max = 100 }}]'
    owner = Owner(simulate, source, has_past=False, more="[state]\nbuckets = 1\n")
    owner.send(500)
    owner.upgrade("max = 100", "max = 1000")
    for date in ("2025-01-08", "2025-01-14", "2025-01-20"):
        owner.skip_to(date)
    return owner


@cases_in_ci(1)
@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
@pytest.mark.parametrize("is_during", [False, True], ids=["before", "during"])
def test_a_replay_of_an_earlier_generation_counts_once(simulate, ids, is_during):
    owner = replay_a_reject(simulate, ids)
    if is_during:
        owner.set_generation(2)
        assert owner.run.attempt(*REBUILD, kill_after_ms=6_000).killed
        assert owner.cluster.settle() and "rebuild" not in owner.kinds()
        owner.set_generation(1)
    owner.command("rejects replay")
    owner.rebuild()
    owner.command("rejects replay", "--reason", "beyond_horizon")
    owner.skip_to("2025-02-03")
    assert [row["sum"]["amount"] for row in owner.rows()] == [500]
    owner.command("audit")


@cases_in_ci(1)
@pytest.mark.parametrize("ids", [INLINE, INGEST], ids=["inline", "ingest"])
def test_a_replay_of_the_present_generation_may_have_any_age(simulate, ids):
    owner = Owner(simulate, f"{ids}\n{FORGETS}")
    owner.rebuild()
    for date in ("2025-02-12", "2025-02-20"):
        owner.skip_to(date)
    owner.send(700, at="2025-02-01")
    assert owner.ask("rejects replay", "--reason", "beyond_horizon")["replayed"][0]["count"] == 1
    assert owner.close_february() == (730, 700)


def test_a_replayed_reject_counts_once_without_ids(simulate):
    owner = Owner(simulate, 'check = [{ field = "amount", max = 100 }]', has_past=False)
    now_ms = owner.world.now_ms
    for _ in range(2):
        owner.send(500, ts=now_ms, id="same")
    owner.upgrade("max = 100", "max = 1000")
    owner.command("rejects replay")
    for number in (2, 3):
        owner.rebuild(number)
    owner.skip_to("2025-02-03")
    assert [row["sum"]["amount"] for row in owner.rows()] == [1_000]
