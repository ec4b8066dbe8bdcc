"""Find the records that a recount or a rebuild puts into another account (docs/internals/journal.md).

A recount's job writes only sums. So this package reads the records once more, by the old rules and by the new ones.

1. ``counters``: who has counted a record last, a job or an earlier recount, and by which rules.
2. ``finding``: compare the two verdicts on each record.
3. ``summary``: how many records make each move. ``consent`` refuses those that nobody has accepted.
4. ``new_rejects``: the records for the rejects topic.
"""
