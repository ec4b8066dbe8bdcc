"""The table of fates: a temporary database in which each record gets its account.

1. ``filling`` puts records into it, each with the verdicts of its job and of recounts.
2. ``journal_rows`` adds the journal, and ``accounts`` applies it. **The rule for an account is that SQL.**
3. Each command asks its own query. ``queries`` has those that several share.

The database never parses a record: it gets what our readers have found, and compares keys, ids and amounts as bytes.
"""
