"""Tell a reader, such as a billing system, each change of an aggregate's totals once (docs/guides/outbox.md).

1. ``topic``: Kafka keeps each reader's ``state``, and the last of its ``items`` for each key and window.
2. ``told``: a database indexes these items, so that a batch costs only what has changed.
3. ``comparison``: the view's totals less these items are the next batch.
4. ``reader``: commits that batch, hands it out, and stores the acknowledgements.
5. ``periods``: compares what readers have acknowledged with a statement.

Late events, voids, recounts and rebuilds change only the view's totals, so they need no code here. Decision 0106 has
the reasons.
"""
