"""Find the records that a recount or a rebuild puts into another account (docs/internals/journal.md).

A recount's job writes only sums. So this package reads the records once more, by the old rules and by the new ones.

1. ``verdicts`` puts them into a table of fates, which gives each the account that it has.
2. ``comparison`` joins these accounts with the new verdicts. ``finding`` runs it, a page of records at a time.
3. ``summary``: how many records make each move. ``consent`` refuses those that nobody has accepted.
4. ``new_rejects``: the records for the rejects topic.
"""
