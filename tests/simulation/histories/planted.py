"""Faults that the histories have to find. Each changes one place of the product as it is imported, and no file."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from importlib.machinery import SourceFileLoader
from types import CodeType


@dataclass(frozen=True)
class Planted:
    """``right`` is a text that the module has once."""

    module: str
    right: str
    wrong: str


FAULTS = {
    "ingest_passes_copies": Planted(
        "surecount.udfs.deduplicate", "~(admitted.duplicate | admitted.too_old)", "~admitted.too_old"
    ),
    "ingest_ignores_voids": Planted("surecount.udfs.deduplicate", "self._log(bucket).void(void)", "pass"),
    "old_copies_need_their_time": Planted(
        "surecount.engine.dedup.id_log", "is_recent, self._horizon_ms)", "is_recent, 0)"
    ),
    "late_batch_loses_open_rows": Planted(
        "surecount.engine.windowing.bucket_windows", "if not is_late.all():", "if False:"
    ),
    "added_aggregate_is_not_partial": Planted(
        "surecount.engine.windowing.bucket_windows", "or start <= state.started", "or False and start <= state.started"
    ),
    "remainders_are_dropped": Planted(
        "surecount.history.outputs.totals", "left_out.get(name) if left_out else None", "None"
    ),
    "oldest_total_wins": Planted(
        "surecount.history.outputs.merging",
        "adjustment.number > self.newest.number",
        "adjustment.number < self.newest.number",
    ),
    "total_ignores_its_cut": Planted(
        "surecount.history.outputs.merging", "offset >= offsets[partition]", "offset >= 0"
    ),
    "void_takes_open_windows_as_closed": Planted(
        "surecount.operate.amend.void_windows", "return end <= self.cut.closed_until", "return True"
    ),
    "recount_counts_void_origins": Planted(
        "surecount.operate.amend.recount", "void_origins=self._journal.void_origins.keys()", "void_origins=()"
    ),
    "rebuild_forgets_void_origins": Planted("surecount.operate.rebuild.voids", "parts(kept_out.origins)", "()"),
    "rebuild_obeys_old_recounts": Planted(
        "surecount.engine.dedup.void_markers", "if _is_of(single, generation)", "if generation"
    ),
    "rebuild_trusts_old_replays": Planted(
        "surecount.engine.decoding.arrivals", "any_age=np.array(any_age, bool)", "any_age=np.ones(len(any_age), bool)"
    ),
    "rebuild_restates_nothing": Planted(
        "surecount.history.periods.restated",
        "if is_amount or not _have_same_others(before.whole, after, measures):",
        "if False:",
    ),
    "two_commands_both_write": Planted(
        "surecount.history.journal.writing",
        "len(present.entries) != len(seen.entries) or entry.number != len(present.entries) + 1",
        "False",
    ),
    "replay_sends_recounted_events": Planted(
        "surecount.fates.rejects.event_search", "self._database.run(states.RECOUNTED_IN)", "pass"
    ),
    "ingest_ignores_recounts": Planted("surecount.udfs.deduplicate", "self._log(bucket).admit(*counted,", "(*counted,"),
    "close_ignores_old_rejects": Planted(
        "surecount.history.evidence.whole", "if spans := rejects.too_old:", "if spans := []:"
    ),
    "view_skips_a_record": Planted(
        "surecount.answers.view.fill",
        "run.since(position.next_offset)",
        "run.since(position.next_offset + 1)",
    ),
    "audit_passes_changed_rows": Planted("surecount.audit.proofs.view.merged_rows", "if here != there:", "if False:"),
    "audit_excuses_all_after_a_deletion": Planted(
        "surecount.audit.count.residual_table", "starts <= reach.input", "np.full(len(starts), reach.input > NEVER)"
    ),
    "followed_windows_stay_unproven": Planted("surecount.audit.follow.proven", "if has_lost or not", "if True or not"),
    "digests_lack_outputs": Planted("surecount.audit.follow.proven", "add_outputs(digests, _values(runs))", "pass"),
}


def plant(fault: Planted) -> None:
    """Call this before the module is imported."""
    get_code = SourceFileLoader.get_code
    assert fault.module not in sys.modules

    def changed_code(loader: SourceFileLoader, module: str) -> CodeType | None:
        if module != fault.module:
            return get_code(loader, module)
        return compile(loader.get_source(module).replace(fault.right, fault.wrong), loader.path, "exec")

    SourceFileLoader.get_code = changed_code
