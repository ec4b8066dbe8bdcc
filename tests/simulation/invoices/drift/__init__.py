"""Producers drift, and an owner follows them by deploys. The oracle bills what the producers meant.

- Each invoice, which is a statement and its adjustments, equals :mod:`.usage`. No refusal is an excuse.
- The owner knows what the team meant, but takes only a way out that a refusal names.
- A refused deploy has changed nothing. After one that succeeds, ``close`` asks for no recount.
- The books balance at the end.
"""
