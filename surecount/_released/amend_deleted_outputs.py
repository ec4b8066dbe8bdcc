"""The former ``surecount.amend.deleted_outputs``."""

from __future__ import annotations

from surecount.amend.recount_range import kept_from
from surecount.config import Pipeline
from surecount.engine.spec import Window
from surecount.history.deletions import outputs
from surecount.history.deletions.outputs import first_records as first_records
from surecount.history.versions import History
from surecount.journal.entries import Cut, Span
from surecount.journal.log import Journal


class DeletedOutputs(outputs.DeletedOutputs):
    """It also computes with windows."""

    def kept_from(self, span: Span, window: Window) -> int:
        """The start from which on the windows of a span have all their outputs. It may be after the span."""
        return kept_from(self, span, window)

    def touches(self, span: Span, window: Window) -> bool:
        """Whether a window of a span may have lost outputs."""
        return self.kept_from(span, window) > span.begin


def deleted_outputs(pipeline: Pipeline, cut: Cut, journal: Journal, history: History | None = None) -> DeletedOutputs:
    """Ask Kafka. Call it after the outputs are read. Raises SurecountError."""
    return DeletedOutputs(**vars(outputs.deleted_outputs(pipeline, cut, journal, history)))
