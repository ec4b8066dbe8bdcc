"""Make the jobs and the numbers follow a pipeline file (docs/guides/lifecycle.md).

1. ``jobs``: find what each job needs, or why only a new generation can take the change.
2. ``numbers``, ``accepted_rejects``: find the unbilled windows that other rules have counted, and rejects to replay.
3. ``restating``: count those windows dry, so that each refusal comes before any change.
4. ``run``: show that ``plan``, and call the operations that are commands, too.

The plan follows from the run ledger and the journal alone. So the command can be killed anywhere, and run again.
"""
