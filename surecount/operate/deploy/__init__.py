"""Make the jobs and the numbers follow a pipeline file (docs/guides/lifecycle.md).

1. ``jobs``: find what each job needs, or why only a new generation can take the change.
2. ``numbers``: find the rejects that the new rules accept, and the unbilled windows that other rules have counted.
3. ``run``: show that ``plan``, and call the operations that are commands, too.

The plan follows from the run ledger and the journal alone. So the command can be killed anywhere, and run again.
"""
