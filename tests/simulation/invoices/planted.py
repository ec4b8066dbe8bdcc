"""For each kind of evidence, a fault that takes it away, and a history whose invoice is then wrong."""

from __future__ import annotations

from tests.simulation.histories.planted import Planted

_EVIDENCE = "surecount.history.evidence"

FAULTS = {
    "input": Planted(f"{_EVIDENCE}.input.landmarks", "digests.get(at) != landmark.digest", "False"),
    "rules": Planted(f"{_EVIDENCE}.rules", "= _digest(measure.field)", '= ""'),
    "once": Planted(f"{_EVIDENCE}.once", "if overlaps:", "if False:"),
    "exact": Planted(f"{_EVIDENCE}.exact", "if rows:", "if False:"),
    "continuous": Planted(f"{_EVIDENCE}.continuous", "switches.append(entry)", "pass"),
    "whole": Planted(f"{_EVIDENCE}.whole", "if invalid := {", "if invalid := {} and {"),
}
FINDERS = {
    "input": "no_voids raw_end.cut state.deleted",
    "rules": "no_voids sum.default none",
    "once": "inline none calendar.east.rebuilt",
    "exact": "inline calendar.window.rebuilt late.straggler",
    "continuous": "inline none rehearsal",
    "whole": "team none none none types.quoted none none",
}
