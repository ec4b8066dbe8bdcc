"""The former place of this name."""

from surecount.history.evidence.input.lost_books import check_may_amend as check_may_amend
