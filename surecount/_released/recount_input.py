"""What has moved from ``surecount.amend.recount_input``."""

from surecount.history.evidence.input.trimmed import Trimmed as Trimmed
