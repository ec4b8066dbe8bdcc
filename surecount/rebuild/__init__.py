"""Count a new generation from the raw topics, prove it, and switch to it (docs/rebuild.md).

1. ``plan``: find what Kafka lacks, and what the new generation has to take over.
2. ``jobs``: start its jobs, which know the void ids before their first record, and wait until they have caught up.
3. ``voids``: take out what is void in another way, by ordinary entries of the new generation.
4. ``differences``: compare it with the statements of closed periods, and with the old generation.
5. ``switching``: audit it, ask, write the entry, and stop the old jobs.

Each step finds in the run ledger and the journal what is done. So the command can be killed anywhere, and run again.
"""
