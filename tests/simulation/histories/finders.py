"""For each planted fault, a history that finds it. Most are a few steps, so that they are quick."""

from __future__ import annotations

from dataclasses import replace

from tests.simulation.histories.plan import Plan, Step, plain_plan_of
from tests.simulation.histories.rules import Rules

_IDS = Rules()
_NO_IDS = Rules(has_ids=False)
_ADDS_AN_AGGREGATE = Step("upgrade", 1)
_WIDENS_THE_FILTER = Step("upgrade", 7)


def _plan(seed: int, rules: Rules, *steps: str | int | Step) -> Plan:
    """A number is so many days, and a text the kind of a step."""
    made = []
    for step_seed, step in enumerate(steps, 10 * seed):
        if isinstance(step, int):
            made.append(Step("days", step_seed, days=step))
        else:
            made.append(Step(step, step_seed) if isinstance(step, str) else step)
    return Plan(seed, rules, tuple(made))


FINDERS = {
    "ingest_passes_copies": _plan(1, _IDS, 2, "copies", "query"),
    "ingest_ignores_voids": plain_plan_of(11),
    "old_copies_need_their_time": _plan(0, replace(_IDS, remembers=True), 2, 20, "old", "old", "query"),
    "late_batch_loses_open_rows": _plan(0, _NO_IDS, 2, "late", "late", 1, "query"),
    "added_aggregate_is_not_partial": _plan(0, _NO_IDS, 2, "late", _ADDS_AN_AGGREGATE, "late", "late", 1, "query"),
    "remainders_are_dropped": _plan(2, _NO_IDS, 3, *["late"] * 5, "query"),
    "oldest_total_wins": _plan(0, _NO_IDS, 9, 9, 20, "dispute"),
    "total_ignores_its_cut": _plan(0, _NO_IDS, 3, "late", "late", "late", 1, "void", "void", "query"),
    "void_takes_open_windows_as_closed": _plan(0, _NO_IDS, 2, "void"),
    "recount_counts_void_origins": _plan(0, _NO_IDS, 5, "void", 1, "recount_all"),
    "two_commands_both_write": _plan(
        0, _NO_IDS, 5, 1, Step("recount", 2, 0, "twice", 1), Step("void", 3, 0, "twice", 1), "void"
    ),
    "replay_sends_recounted_events": _plan(2, _IDS, 9, 33, "backfill"),
    "ingest_ignores_recounts": _plan(
        0, replace(_IDS, remembers=True), 2, 20, _WIDENS_THE_FILTER, "recount_all", "old", "old", "query"
    ),
    "close_ignores_old_rejects": _plan(0, _IDS, 9, 33, "old", "close"),
    "view_skips_a_record": _plan(0, _NO_IDS, 3, "query"),
    "audit_passes_changed_rows": _plan(0, _NO_IDS, 3, "tamper"),
    "audit_excuses_all_after_a_deletion": plain_plan_of(78),
    "followed_windows_stay_unproven": plain_plan_of(3),
    "rebuild_forgets_void_origins": _plan(0, _NO_IDS, 3, "void", "rebuild"),
    "rebuild_obeys_old_recounts": _plan(
        0, replace(_IDS, remembers=True), 2, 20, _WIDENS_THE_FILTER, "recount_all", Step("rebuild", 3)
    ),
    "rebuild_trusts_old_replays": Plan(
        5,
        replace(_IDS, zone="Europe/Berlin"),
        (
            Step("days", 534, 20),
            Step("old", 3),
            Step("old", 5),
            Step("replay", 469),
            Step("days", 966, 33),
            Step("rebuild", 3),
        ),
        reads_replays_last=True,
    ),
    "rebuild_restates_nothing": _plan(
        0, _NO_IDS, 9, 33, "close", "old", "old", Step("rebuild", 1), "periods", "periods"
    ),
    "digests_lack_outputs": plain_plan_of(7),
}
