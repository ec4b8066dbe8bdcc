"""What has moved from ``surecount.amend.recount_input``."""

from surecount.history.deletions.inputs import Trimmed as Trimmed
