"""Delete all that a pipeline has made, and nothing else (docs/guides/removal.md).

1. ``traces``: read what the file, the run ledger and the journal know of all its generations.
2. ``in_kafka``, ``in_folders``: find what of that exists, and what has to stay.
3. ``activity``: refuse while something runs that the command cannot stop.
4. ``run``: show that ``plan``, and delete.

Whatever names other things is deleted after them, the run ledger last. So the command can be killed anywhere, and run
again.
"""
