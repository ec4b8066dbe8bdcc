"""Count a new generation from the raw topics, prove it, and switch to it (docs/guides/recovery.md).

1. ``plan``: find what Kafka lacks, and what the new generation has to take over. ``moves`` finds the records that
   would change their account.
2. ``jobs``: start its jobs, which know the void ids before their first record, and wait until they have caught up.
3. ``voids``, ``recounts``: take out what is void in another way, and take in what came too late, by ordinary entries.
4. ``memory``, ``told``: ask all that remembers the old generation's numbers, and what billing was told of them.
5. ``restating``: compare the closed periods row by row.
6. ``proving``: audit it, compare its windows (``differences``), and find their ``causes`` and the ``findings``.
7. ``switching``: refuse or ask, stop the old jobs, and write the entry.

Each step finds in the run ledger and the journal what is done. So the command can be killed anywhere, and run again.
"""
